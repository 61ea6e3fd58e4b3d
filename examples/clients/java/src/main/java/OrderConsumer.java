import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Prints the records of the topic "orders" as a member of the group "billing", until Ctrl-C. */
public final class OrderConsumer {
    private static volatile boolean running = true;

    private OrderConsumer() {}

    public static void main(String[] args) {
        Map<String, Object> config = Map.of(
                "bootstrap.servers", System.getenv().getOrDefault("LAMINARMQ_BROKERS", "localhost:9092"),
                "group.id", "billing",
                "auto.offset.reset", "earliest",
                "enable.auto.commit", false);

        // After Ctrl-C, the JVM waits until the consumer has committed and left the group.
        var closed = new CompletableFuture<Void>();
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            running = false;
            closed.join();
        }));

        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("orders"));
            while (running) {
                var records = consumer.poll(Duration.ofMillis(500));
                if (!records.isEmpty()) {
                    records.forEach(OrderConsumer::process);
                    consumer.commitSync();
                }
            }
        } finally {
            closed.complete(null);
        }
    }

    private static void process(ConsumerRecord<String, String> record) {
        System.out.println(record.partition() + "/" + record.offset() + " " + record.key() + " " + record.value());
    }
}
