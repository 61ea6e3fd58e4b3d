import io.debezium.engine.DebeziumEngine;
import io.debezium.engine.format.Json;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Properties;

/** Runs Debezium's engine with the settings of a file until the input ends, and prints each change. */
final class Changes {
    private Changes() {
    }

    public static void main(String[] arguments) throws Exception {
        Properties settings = new Properties();
        try (var file = Files.newBufferedReader(Path.of(arguments[0]))) {
            settings.load(file);
        }
        var builder = DebeziumEngine.create(Json.class).using(settings).using(Changes::ended);
        try (var engine = builder.notifying(change -> System.out.println("change " + change.value())).build()) {
            new Thread(engine).start();
            System.in.readAllBytes();
        }
        System.exit(0);
    }

    private static void ended(boolean success, String message, Throwable error) {
        if (!success) {
            new IllegalStateException(message, error).printStackTrace();
            System.exit(1);
        }
    }
}
