import java.nio.ByteBuffer;
import java.util.HexFormat;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.ApiMessageType;
import org.apache.kafka.common.protocol.types.*;

/**
 * Prints tests/golden/kafka_messages.hex with Apache Kafka's own encoder:
 *
 * <pre>java -cp 'kafka-clients.jar:slf4j-api.jar' GoldenMessages.java messages.h</pre>
 */
public class GoldenMessages {
    static int counter;

    static Object sample(Type type) {
        if (type instanceof Schema schema) {
            Struct struct = new Struct(schema);
            for (BoundField field : schema.fields()) {
                struct.set(field, sample(field.def.type));
            }
            return struct;
        }
        if (type instanceof TaggedFields) {
            return new java.util.TreeMap<Integer, Object>();
        }
        if (type.isArray()) {
            return new Object[] {sample(type.arrayElementType().get())};
        }
        byte n = (byte) ++counter;
        return switch (type.toString().replaceAll("COMPACT_|NULLABLE_", "")) {
            case "BOOLEAN" -> true;
            case "INT8" -> n;
            case "INT16" -> (short) n;
            case "INT32" -> (int) n;
            case "INT64" -> (long) -n;
            case "FLOAT64" -> (double) n;
            case "UUID" -> new Uuid(n, n);
            case "STRING" -> "s" + n;
            case "BYTES" -> ByteBuffer.wrap(new byte[] {n});
            case "RECORDS" -> Type.COMPACT_RECORDS.read(ByteBuffer.wrap(new byte[] {2, n}));
            default -> throw new IllegalArgumentException(type.toString());
        };
    }

    static void print(ApiMessageType api, int version, int side, Schema schema) {
        counter = 0;
        Struct message = (Struct) sample(schema);
        ByteBuffer bytes = ByteBuffer.allocate(message.sizeOf());
        message.writeTo(bytes);
        System.out.printf("%02x %02x %02x %02x %s%n", api.apiKey(), version, side,
            bytes.capacity(), HexFormat.of().formatHex(bytes.array()));
    }

    public static void main(String[] args) throws Exception {
        System.out.println("# Written by tests/kafka/GoldenMessages.java. Values count up from 1.");
        System.out.println("# API key, version, 0 (request) or 1 (response), length, body");
        String header = java.nio.file.Files.readString(java.nio.file.Path.of(args[0]));
        var row = java.util.regex.Pattern.compile("\", (\\d+), (\\d+), (\\d+)\\)").matcher(header);
        while (row.find()) {
            ApiMessageType api = ApiMessageType.fromApiKey(Short.parseShort(row.group(1)));
            System.out.println("# " + api.name);
            for (int v = Integer.parseInt(row.group(2)); v <= Integer.parseInt(row.group(3)); v++) {
                print(api, v, 0, api.requestSchemas()[v]);
                print(api, v, 1, api.responseSchemas()[v]);
            }
        }
    }
}
