import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.BatchMessageListener;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.kafka.listener.KafkaMessageListenerContainer;
import org.springframework.kafka.transaction.KafkaTransactionManager;

/** Copies the topic "text" to "copy" with a listener that rolls back every tenth transaction. */
public class Copier {
    public static void main(String[] args) {
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"),
            "group.id", "copier",
            "group.instance.id", "copier",
            "auto.offset.reset", "earliest",
            "isolation.level", "read_committed");
        var producers = new DefaultKafkaProducerFactory<>(
            settings, new StringSerializer(), new StringSerializer());
        producers.setTransactionIdPrefix("copier-");
        var template = new KafkaTemplate<>(producers);
        var transactions = new AtomicInteger();

        var container = new ContainerProperties("text");
        container.setKafkaAwareTransactionManager(new KafkaTransactionManager<>(producers));
        container.setMessageListener((BatchMessageListener<String, String>) records -> {
            records.forEach(record -> template.send("copy", record.key(), record.value()));
            template.flush();
            if (transactions.incrementAndGet() % 10 == 0) {
                throw new IllegalStateException("a deliberate rollback");
            }
        });
        var consumers = new DefaultKafkaConsumerFactory<>(
            settings, new StringDeserializer(), new StringDeserializer());
        new KafkaMessageListenerContainer<>(consumers, container).start();
    }
}
