import java.io.File;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Behaves like tests/kafka/recovery_producer.py. After a fatal error, the abort fails too. */
public final class RecoveryProducer {
    private static final String SERVERS = System.getenv("KAFKA_BOOTSTRAP_SERVERS");
    private static final int PARTITIONS = 6;
    private static String name;
    private static String phase;

    private static void pause(int number, String at, String file) throws Exception {
        if (number == 1 && at.equals(phase)) {
            new File(name + ".waiting").createNewFile();
            while (!new File(file).exists()) {
                Thread.sleep(100);
            }
        }
    }

    private static void retry(Runnable call) {
        while (true) {
            try {
                call.run();
                return;
            } catch (TimeoutException e) {
                System.out.println(name + " " + phase + " " + e);
            }
        }
    }

    private static void transact(KafkaProducer<String, String> producer,
        ConsumerGroupMetadata group, int number) throws Exception {
        pause(number, "begin", "recovered");
        producer.beginTransaction();
        for (int partition = 0; partition < PARTITIONS; partition++) {
            if (partition == 1) {
                producer.flush();
                pause(number, "produce", "recovered");
            }
            producer.send(new ProducerRecord<>("s", partition, null, name + " " + number));
        }
        producer.flush();
        pause(number, "offsets", "recovered");
        var offsets = Map.of(new TopicPartition("s", 0), new OffsetAndMetadata(number));
        retry(() -> producer.sendOffsetsToTransaction(offsets, group));
        pause(number, "end", "recovered");
        pause(number, "commit", "lost");
        retry(producer::commitTransaction);
    }

    public static void main(String[] arguments) throws Exception {
        name = arguments[0];
        phase = arguments[1];
        var writer = new StringSerializer();
        var reader = new StringDeserializer();
        Map<String, Object> id = Map.of("bootstrap.servers", SERVERS, "transactional.id", name);
        Map<String, Object> group = Map.of("bootstrap.servers", SERVERS, "group.id", name);
        try (var producer = new KafkaProducer<>(id, writer, writer);
             var consumer = new KafkaConsumer<>(group, reader, reader)) {
            producer.initTransactions();
            for (int committed = 0; committed < 3;) {
                try {
                    transact(producer, consumer.groupMetadata(), committed);
                    committed++;
                } catch (KafkaException e) {
                    System.out.println(name + " " + phase + " " + e);
                    retry(producer::abortTransaction);
                }
            }
        }
    }
}
