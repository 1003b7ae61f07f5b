import java.nio.file.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.serialization.*;

/** Runs the scenarios in a file such as ../transaction_reports.txt. An instance is one scenario. */
public class TransactionReports {
    static final Admin admin = Admin.create(Clients.settings(Map.of()));
    static final int BATCH_LIMIT = 10_000;

    final String name = UUID.randomUUID().toString(); // of the topic, the group and the first id
    final TopicPartition partition = new TopicPartition(name, 0);
    final Set<TopicPartition> partitions = Set.of(partition);
    final Map<String, KafkaProducer<String, String>> producers = new HashMap<>();
    final KafkaConsumer<String, String> committed = consumer("read_committed");
    final KafkaConsumer<String, String> uncommitted = consumer("read_uncommitted");
    KafkaProducer<String, String> producer;
    ConsumerGroupMetadata member = committed.groupMetadata();
    int timeoutMs = 60_000;

    KafkaConsumer<String, String> consumer(String isolation) {
        var consumer = new KafkaConsumer<>(
            Clients.settings(Map.of("group.id", name, "isolation.level", isolation,
                                    "enable.auto.commit", false, "fetch.max.wait.ms", 100)),
            new StringDeserializer(), new StringDeserializer());
        consumer.assign(partitions);
        return consumer;
    }

    KafkaProducer<String, String> start(String label) {
        var started = Clients.producer(Map.of(
            "transactional.id", label.equals("other") ? name + label : name,
            "transaction.timeout.ms", timeoutMs, "max.block.ms", 20_000,
            "request.timeout.ms", 10_000, "delivery.timeout.ms", 15_000));
        started.initTransactions();
        return started;
    }

    static void until(Callable<Boolean> condition) throws Exception {
        for (long end = System.currentTimeMillis() + 20_000; !condition.call(); Thread.sleep(100))
            if (System.currentTimeMillis() > end)
                throw new TimeoutException();
    }

    void create() throws Exception {
        var topic = new NewTopic(name, Optional.of(1), Optional.empty());
        topic.configs(Map.of("max.message.bytes", "" + BATCH_LIMIT));
        admin.createTopics(List.of(topic)).all().get();
    }

    /** A record's time follows from the first letter of its value. */
    static long time(String value) { return Clients.FIRST_TIME + value.charAt(0); }

    Future<RecordMetadata> send(String value) {
        return producer.send(new ProducerRecord<>(name, 0, time(value), "key", value));
    }

    /** Returns the values up to the end offset, which the position must reach. */
    String read(KafkaConsumer<String, String> consumer, String from) throws Exception {
        until(() -> !state().startsWith("Prepare"));
        if (from.isEmpty())
            consumer.seekToBeginning(partitions);
        else
            consumer.seek(partition, Long.parseLong(from));
        long end = consumer.endOffsets(partitions).get(partition);
        var values = new StringBuilder();
        until(() -> {
            consumer.poll(Duration.ofMillis(100)).forEach(record -> values.append(record.value()));
            return consumer.position(partition) >= end;
        });
        return values.toString();
    }

    String state() throws Exception {
        return admin.describeTransactions(List.of(name)).description(name).get().state().toString();
    }

    Object search(KafkaConsumer<String, String> consumer, String value) {
        var found = consumer.offsetsForTimes(Map.of(partition, time(value))).get(partition);
        return found == null ? "none" : found.offset();
    }

    long listOffset(OffsetSpec spec) throws Exception {
        var options = new ListOffsetsOptions(IsolationLevel.READ_COMMITTED);
        return admin.listOffsets(Map.of(partition, spec), options).all().get().get(partition)
            .offset();
    }

    Object groupOffset() {
        var found = committed.committed(partitions, Duration.ofSeconds(5)).get(partition);
        return found == null ? "none" : found.offset() + found.metadata();
    }

    Map<TopicPartition, OffsetAndMetadata> offsets(String offset) {
        return Map.of(partition, new OffsetAndMetadata(Long.parseLong(offset), "m"));
    }

    void join() throws Exception {
        uncommitted.unsubscribe();
        uncommitted.subscribe(List.of(name));
        until(() -> {
            uncommitted.poll(Duration.ofMillis(100));
            return !uncommitted.assignment().isEmpty();
        });
    }

    String act(String verb, String argument) throws Exception {
        switch (verb) {
        case "timeout" -> timeoutMs = Integer.parseInt(argument);
        case "first", "successor", "other" ->
            producer = producers.computeIfAbsent(verb, this::start);
        case "begin" -> producer.beginTransaction();
        case "send" -> send(argument).get();
        case "queue" -> argument.chars().forEach(letter -> send(Character.toString(letter)));
        case "oversize" -> send("x".repeat(3 * BATCH_LIMIT)).get();
        case "offsets" -> producer.sendOffsetsToTransaction(offsets(argument), member);
        case "commit" -> producer.commitTransaction();
        case "abort" -> producer.abortTransaction();
        case "expire" -> until(() -> state().equals("CompleteAbort"));
        case "sleep" -> Thread.sleep(Long.parseLong(argument));
        case "fence" -> admin.fenceProducers(List.of(name)).all().get();
        case "create" -> create();
        case "delete" -> admin.deleteTopics(List.of(name)).all().get();
        case "trim" -> admin.deleteRecords(
            Map.of(partition, RecordsToDelete.beforeOffset(Long.parseLong(argument)))).all().get();
        case "join" -> join();
        case "identify" -> member = uncommitted.groupMetadata();
        case "plainOffsets" -> committed.commitSync(offsets(argument));
        case "deleteOffsets" -> admin.deleteConsumerGroupOffsets(name, partitions).all().get();
        case "deleteGroup" -> admin.deleteConsumerGroups(List.of(name)).all().get();
        default -> throw new IllegalArgumentException(verb);
        }
        return "";
    }

    /** Returns the step's result, or the short name of its innermost exception. */
    Object step(String verb, String argument) {
        try {
            return switch (verb) {
                case "read" -> read(committed, argument);
                case "readAll" -> read(uncommitted, argument);
                case "search" -> search(committed, argument);
                case "searchAll" -> search(uncommitted, argument);
                case "stable" -> listOffset(OffsetSpec.latest());
                case "newest" -> listOffset(OffsetSpec.maxTimestamp());
                case "lag" -> committed.currentLag(partition).orElse(-1);
                case "group" -> groupOffset();
                case "state" -> state();
                default -> act(verb, argument);
            };
        } catch (Exception exception) {
            Throwable cause = exception;
            while (cause.getCause() != null)
                cause = cause.getCause();
            return cause.getClass().getSimpleName().replace("Exception", "");
        }
    }

    /** Returns the scenario with the actual results. */
    String run(String scenario) throws Exception {
        create();
        var actual = new StringJoiner(" ");
        for (String word : scenario.split(" ")) {
            String call = word.split("=")[0];
            String[] parts = (call + ":").split(":", -1);
            Object result = step(parts[0], parts[1]);
            actual.add(result.equals("") ? call : call + "=" + result);
        }
        producers.values().forEach(each -> each.close(Duration.ZERO));
        committed.close();
        uncommitted.close();
        return actual.toString();
    }

    public static void main(String[] arguments) throws Exception {
        var threads = Executors.newFixedThreadPool(8);
        var results = new LinkedHashMap<String, Future<String>>();
        for (String line : Files.readString(Path.of(arguments[0])).replace("\n ", "").split("\n"))
            if (!line.isEmpty() && !line.startsWith("#"))
                results.put(line, threads.submit(() -> new TransactionReports().run(line)));
        for (var entry : results.entrySet())
            Clients.equal("a scenario", entry.getValue().get(), entry.getKey());
        System.out.printf("reports: %d checks, %d failed%n", Clients.checks, Clients.failures);
        System.exit(Clients.failures == 0 ? 0 : 1);
    }
}
