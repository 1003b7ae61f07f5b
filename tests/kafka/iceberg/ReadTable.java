// Prints the column "id" of every row in an Iceberg table.
// Usage: ReadTable DIRECTORY
import org.apache.iceberg.data.IcebergGenerics;
import org.apache.iceberg.hadoop.HadoopTables;

public class ReadTable {
    public static void main(String[] args) throws Exception {
        try (var rows = IcebergGenerics.read(new HadoopTables().load(args[0])).build()) {
            rows.forEach(row -> System.out.println(row.getField("id")));
        }
    }
}
