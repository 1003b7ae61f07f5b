import java.io.FileReader;
import java.util.Properties;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Sends numbers until it gets a line of input, and prints the outcome of each. Its settings are the
 * defaults, except for the address and credentials in a file. See ../handover_producers.py.
 */
public class Steady {
    public static void main(String[] args) throws Exception {
        var settings = new Properties();
        settings.load(new FileReader(args[0]));
        var strings = new StringSerializer();
        try (var producer = new KafkaProducer<>(settings, strings, strings)) {
            for (int i = 0; System.in.available() == 0; i++) {
                String value = "" + i;
                producer.send(new ProducerRecord<>(args[1], "" + i % 10, value),
                    (metadata, error) -> System.out.println(error == null ? value : error));
                Thread.sleep(20);
            }
        }
    }
}
