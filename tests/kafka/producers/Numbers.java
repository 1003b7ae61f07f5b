import java.util.Map;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** A Java producer with default settings. See ../../registry/kafka_write_limits.py. */
public class Numbers {
    public static void main(String[] args) {
        String topic = args[0], key = args[1];
        int count = Integer.parseInt(args[2]), size = Integer.parseInt(args[3]);
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"), "client.id", topic);
        Callback exitOnError = (metadata, error) -> {
            if (error != null) {
                error.printStackTrace();
                Runtime.getRuntime().halt(1);
            }
        };
        var strings = new StringSerializer();
        try (var producer = new KafkaProducer<>(settings, strings, strings)) {
            for (int i = 0; i < count; i++) {
                String value = i + " " + "x".repeat(size);
                producer.send(new ProducerRecord<>(topic, key, value), exitOnError);
                if (i % 1000 == 0) {
                    String now = "" + System.currentTimeMillis();
                    producer.send(new ProducerRecord<>(topic + "-quiet", "" + i, now), exitOnError);
                }
            }
        }
    }
}
