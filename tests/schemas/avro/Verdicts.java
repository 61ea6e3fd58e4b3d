import java.io.BufferedReader;
import java.io.InputStreamReader;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;

/** Reads lines with the schemas of a reader and a writer, separated by a tab, and prints whether they are compatible. */
public class Verdicts {
    public static void main(String[] arguments) {
        new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> {
            String[] texts = line.split("\t");
            try {
                Schema reader = new Schema.Parser().parse(texts[0]), writer = new Schema.Parser().parse(texts[1]);
                System.out.println(SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getType());
            } catch (RuntimeException error) {
                System.out.println("INVALID");
            }
        });
    }
}
