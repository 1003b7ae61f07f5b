import java.nio.file.*;
import java.time.Duration;
import java.util.*;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Reads 1,000 partitions with fetch sessions, and prints what a Fetch costs. The arguments are the
 * process ids of the nodes, of which it kills the first. */
public class Sessions {
    static final int PARTITIONS = 1000, PHASE_MS = 10_000;
    static final long[] written = new long[PARTITIONS], read = new long[PARTITIONS];
    static final KafkaProducer<String, String> producer = Clients.producer(Map.of("linger.ms", 0));
    static final KafkaConsumer<String, String> consumer = new KafkaConsumer<>(
        Clients.settings(Map.of("auto.offset.reset", "none")),
        new StringDeserializer(), new StringDeserializer());
    static String[] nodes;

    static double metric(String name) {
        return consumer.metrics().values().stream()
            .filter(m -> m.metricName().name().equals(name) && m.metricName().tags().size() == 1)
            .mapToDouble(m -> (double) m.metricValue()).sum();
    }

    static double cpuMs() throws Exception {
        double ns = 0;
        for (String pid : nodes) {
            for (var thread : Path.of("/proc", pid, "task").toFile().listFiles()) {
                ns += Long.parseLong(Files.readString(Path.of(thread + "/schedstat")).split(" ")[0]);
            }
        }
        return ns / 1e6;
    }

    static double bytes() {
        return metric("incoming-byte-total") + metric("outgoing-byte-total");
    }

    static void write(int partition) {
        producer.send(new ProducerRecord<>("wide", partition, null, "" + written[partition]++));
    }

    static void pollFor(long ms) {
        for (long end = System.currentTimeMillis() + ms; ms > 0;
             ms = end - System.currentTimeMillis()) {
            for (var record : consumer.poll(Duration.ofMillis(ms))) {
                Clients.equal("the next record", record.value(), "" + read[record.partition()]++);
            }
        }
    }

    static void writeAndReadEverywhere() {
        IntStream.range(0, PARTITIONS).forEach(Sessions::write);
        for (int i = 0; i < 120 && !Arrays.equals(read, written); i++) {
            pollFor(1000);
        }
        Clients.equal("all records arrive", Arrays.equals(read, written), true);
    }

    static void measure(String phase, int pauseMs) throws Exception {
        double fetches = metric("fetch-total"), bytes = bytes(), cpu = cpuMs();
        for (long end = System.currentTimeMillis() + PHASE_MS; System.currentTimeMillis() < end;) {
            if (pauseMs < PHASE_MS) {
                write(0);
            }
            pollFor(pauseMs);
        }
        cpu = cpuMs() - cpu;
        fetches = metric("fetch-total") - fetches;
        bytes = (bytes() - bytes) / fetches;
        System.out.printf("%s: %.0f fetches of %.0f bytes, %.0f ms of the nodes' CPU%n",
                          phase, fetches, bytes, cpu);
        Clients.equal(phase + ": a Fetch omits the quiet partitions", bytes < 2000, true);
    }

    public static void main(String[] args) throws Exception {
        nodes = args;
        Thread.sleep(PHASE_MS); // lets the new replicas settle
        double cpu = cpuMs();
        Thread.sleep(PHASE_MS);
        System.out.printf("no consumer: %.0f ms of the nodes' CPU%n", cpuMs() - cpu);
        consumer.assign(
            IntStream.range(0, PARTITIONS).mapToObj(i -> new TopicPartition("wide", i)).toList());
        consumer.assignment().forEach(partition -> consumer.seek(partition, 0));
        pollFor(PHASE_MS);
        measure("quiet", PHASE_MS);
        measure("one busy partition", 20);
        writeAndReadEverywhere();
        ProcessHandle.of(Long.parseLong(nodes[0])).orElseThrow().destroyForcibly();
        writeAndReadEverywhere();
        consumer.close();
        producer.close();
        System.out.printf("sessions: %d checks, %d failed%n", Clients.checks, Clients.failures);
    }
}
