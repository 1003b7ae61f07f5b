import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.Map;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * Counts the words of the topic "text" into "counts", with Flink in this process. The arguments are
 * the strategy for transactional ids, the directory for checkpoints, and a checkpoint to restore.
 */
public class WordCount {
    private static final String SERVERS = System.getenv("KAFKA_BOOTSTRAP_SERVERS");

    private record Field(int index) implements SerializationSchema<Tuple2<String, Integer>> {
        @Override
        public byte[] serialize(Tuple2<String, Integer> count) {
            return count.getField(index).toString().getBytes(UTF_8);
        }
    }

    private static KafkaSink<Tuple2<String, Integer>> createSink(String naming) {
        return KafkaSink.<Tuple2<String, Integer>>builder()
            .setBootstrapServers(SERVERS)
            .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
            .setTransactionalIdPrefix("words")
            .setTransactionNamingStrategy(TransactionNamingStrategy.valueOf(naming))
            // Flink's default of one hour exceeds the default limit of both Kafka and Sluice.
            .setProperty("transaction.timeout.ms", "900000")
            .setRecordSerializer(KafkaRecordSerializationSchema.<Tuple2<String, Integer>>builder()
                .setTopic("counts")
                .setKeySerializationSchema(new Field(0))
                .setValueSerializationSchema(new Field(1))
                .build())
            .build();
    }

    public static void main(String[] args) throws Exception {
        var settings = Configuration.fromMap(Map.of(
            "execution.checkpointing.interval", "1s",
            "execution.checkpointing.dir", "file://" + args[1],
            "execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION",
            "jobmanager.bind-host", "127.0.0.1",
            "rest.bind-address", "127.0.0.1"));
        if (args.length > 2) {
            settings.setString("execution.state-recovery.path", "file://" + args[2]);
        }
        var source = KafkaSource.<String>builder()
            .setBootstrapServers(SERVERS)
            .setTopics("text")
            .setValueOnlyDeserializer(new SimpleStringSchema())
            .build();
        var flink = StreamExecutionEnvironment.createLocalEnvironment(2, settings);
        flink.fromSource(source, WatermarkStrategy.noWatermarks(), "text")
            .map(word -> Tuple2.of(word, 1))
            .returns(Types.TUPLE(Types.STRING, Types.INT))
            .keyBy(count -> count.f0)
            .sum(1)
            .sinkTo(createSink(args[0]));
        flink.execute();
    }
}
