import java.time.Duration;
import java.util.*;
import java.util.concurrent.Future;
import java.util.function.BooleanSupplier;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.header.Headers;
import org.apache.kafka.common.serialization.*;

/** Tests the Java producer, consumer and admin client. The argument is the group protocol. */
public class Clients {
    static final int PARTITIONS = 4, RECORDS_PER_CODEC = 200;
    static final long FIRST_TIME = System.currentTimeMillis() - 60_000;
    static final Map<Integer, List<String>> sent = new TreeMap<>(), received = new TreeMap<>();
    static int checks, failures, produced, consumed;
    static String protocol, name;

    static void equal(String what, Object actual, Object expected) {
        checks++;
        if (!Objects.equals(actual, expected)) {
            failures++;
            System.out.printf("FAIL: %s: %.300s instead of %.300s%n", what, actual, expected);
        }
    }

    static Map<String, Object> settings(Map<String, Object> more) {
        var all = new HashMap<>(more);
        all.put("bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"));
        return all;
    }

    static KafkaProducer<String, String> producer(Map<String, Object> more) {
        return new KafkaProducer<>(settings(more), new StringSerializer(), new StringSerializer());
    }

    static KafkaConsumer<String, String> member() {
        var consumer = new KafkaConsumer<>(
            settings(Map.of("group.id", name, "group.protocol", protocol,
                            "auto.offset.reset", "earliest")),
            new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(name));
        return consumer;
    }

    static void note(Map<Integer, List<String>> log, int partition, long offset, long time,
                     String key, String value, Headers headers) {
        log.computeIfAbsent(partition, p -> new ArrayList<>()).add(
            Arrays.asList(offset, time, key, value, List.of(headers.toArray())).toString());
    }

    static void produce(String codec) throws Exception {
        var pending = new LinkedHashMap<Future<RecordMetadata>, ProducerRecord<String, String>>();
        try (var producer = producer(Map.of("compression.type", codec))) {
            for (int i = 0; i < RECORDS_PER_CODEC; i++) {
                var record = new ProducerRecord<>(name, null, FIRST_TIME + produced++,
                    i % 7 == 0 ? null : "key " + i, i % 11 == 0 ? null : codec.repeat(i));
                record.headers().add("h", codec.getBytes()).add("h", null);
                pending.put(producer.send(record), record);
            }
        }
        for (var entry : pending.entrySet()) {
            var at = entry.getKey().get();
            var r = entry.getValue();
            note(sent, at.partition(), at.offset(), r.timestamp(), r.key(), r.value(), r.headers());
        }
    }

    static void pollUntil(List<KafkaConsumer<String, String>> members, BooleanSupplier done) {
        while (!done.getAsBoolean()) {
            for (var member : members) {
                for (var r : member.poll(Duration.ofMillis(50))) {
                    note(received, r.partition(), r.offset(), r.timestamp(), r.key(), r.value(),
                         r.headers());
                    consumed++;
                }
            }
        }
    }

    static void sharePartitions(Admin admin) throws Exception {
        try (var a = member(); var b = member()) {
            var both = List.of(a, b);
            pollUntil(both, () -> a.assignment().size() == 2 && b.assignment().size() == 2);
            for (var codec : List.of("none", "gzip", "snappy", "lz4", "zstd")) {
                produce(codec);
            }
            pollUntil(both, () -> consumed >= produced);
            equal("two members read what was sent", received, sent);
            var group = admin.describeConsumerGroups(List.of(name)).all().get().get(name);
            equal("members", group.members().size(), 2);
            equal("group type", group.type().name().toLowerCase(), protocol);
        }
    }

    static void resume(Admin admin) throws Exception {
        produce("none");
        try (var member = member()) {
            pollUntil(List.of(member), () -> consumed >= produced);
            equal("a new member resumes at the committed offsets", received, sent);
        }
        var offsets = admin.listConsumerGroupOffsets(name).partitionsToOffsetAndMetadata().get();
        equal("committed records",
              offsets.values().stream().mapToLong(o -> o.offset()).sum(), (long) produced);
    }

    static void describeFeatures(Admin admin) throws Exception {
        var features = admin.describeFeatures().featureMetadata().get().finalizedFeatures();
        equal("KIP-890", features.get("transaction.version").maxVersionLevel(), (short) 2);
    }

    public static void main(String[] args) throws Exception {
        protocol = args[0];
        name = "java-" + protocol;
        try (var admin = Admin.create(settings(Map.of()))) {
            var topic = new NewTopic(name, Optional.of(PARTITIONS), Optional.empty());
            admin.createTopics(List.of(topic)).all().get();
            sharePartitions(admin);
            resume(admin);
            describeFeatures(admin);
        }
        System.out.printf("%s: %d checks, %d failed%n", name, checks, failures);
    }
}
