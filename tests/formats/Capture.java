// Runs Debezium's PostgreSQL connector without Kafka, and prints its records in Connect's JSON.
// Usage: Capture PORT CHANGES SETTINGS...
// Each of SETTINGS ("a=b,c=d") is a run. After the snapshot, the SQL in CHANGES is executed, which
// must end by truncating the table `finished`. A line has the run's number, the key and the value.
import io.debezium.connector.postgresql.PostgresConnectorTask;
import java.lang.reflect.Proxy;
import java.nio.charset.StandardCharsets;
import java.sql.DriverManager;
import java.util.HashMap;
import java.util.Map;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.json.JsonConverter;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.source.SourceTaskContext;
import org.apache.kafka.connect.storage.OffsetStorageReader;

public class Capture {
    static final JsonConverter CONVERTER = new JsonConverter();

    static String convert(Schema schema, Object value) {
        byte[] json = CONVERTER.fromConnectData("t", schema, value);
        return json == null ? "" : new String(json, StandardCharsets.UTF_8);
    }

    /** Returns an object whose methods return these results by their names, or else null. */
    static <T> T stub(Class<T> type, Map<String, Object> results) {
        return type.cast(Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type},
            (proxy, method, arguments) -> results.get(method.getName())));
    }

    static void capture(int run, String port, String changes, String settings) throws Exception {
        String password = System.getenv("PGPASSWORD");
        Map<String, String> config = new HashMap<>(Map.of(
            "plugin.name", "pgoutput", "topic.prefix", "run" + run, "slot.name", "run" + run,
            "database.hostname", "127.0.0.1", "database.port", port, "database.dbname", "postgres",
            "database.user", "postgres", "database.password", password,
            "skipped.operations", "none", "poll.interval.ms", "50"));
        config.put("connector.class", "io.debezium.connector.postgresql.PostgresConnector");
        for (String setting : settings.split(",")) {
            config.put(setting.split("=")[0], setting.split("=")[1]);
        }
        Object offsets = stub(OffsetStorageReader.class, Map.of("offsets", new HashMap<>()));
        PostgresConnectorTask task = new PostgresConnectorTask();
        task.initialize(stub(SourceTaskContext.class,
            Map.of("offsetStorageReader", offsets, "configs", config)));
        task.start(config);
        boolean finished = false;
        while (!finished) {
            for (SourceRecord r : task.poll()) {
                String value = convert(r.valueSchema(), r.value());
                System.out.println(run + "\t" + convert(r.keySchema(), r.key()) + "\t" + value);
                finished |= r.topic().endsWith(".finished");
                if (value.contains("\"snapshot\":\"last\"")) {
                    String url = "jdbc:postgresql://127.0.0.1:" + port + "/postgres";
                    try (var connection = DriverManager.getConnection(url, "postgres", password)) {
                        connection.createStatement().execute(changes);
                    }
                }
            }
        }
        task.stop();
    }

    public static void main(String[] arguments) throws Exception {
        Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1); // the connector's threads would keep the program running
        });
        CONVERTER.configure(Map.of("replace.null.with.default", "false"), false);
        for (int i = 2; i < arguments.length; i++) {
            capture(i - 2, arguments[0], arguments[1], arguments[i]);
        }
        System.exit(0);
    }
}
