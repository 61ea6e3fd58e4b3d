import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Takes addresses from the queue "mails", and sends a mail to each, until Ctrl-C. */
public final class MailWorker {
    private static volatile boolean running = true;

    private MailWorker() {}

    public static void main(String[] args) {
        Map<String, Object> config = Map.of(
                "bootstrap.servers", System.getenv().getOrDefault("LAMINARMQ_BROKERS", "localhost:9092"),
                // The group of a queue has its name.
                "group.id", "mails",
                // Otherwise a worker that starts before its queue exists creates an ordinary topic.
                "allow.auto.create.topics", false,
                "share.acknowledgement.mode", "explicit",
                // All jobs of a poll must end within the lease.
                "max.poll.records", 10,
                "share.acquire.mode", "record_limit");

        // After Ctrl-C, the JVM waits until the worker has finished its jobs and left the group.
        var closed = new CompletableFuture<Void>();
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            running = false;
            closed.join();
        }));

        try (var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("mails"));
            while (running) {
                for (var job : consumer.poll(Duration.ofMillis(500))) {
                    consumer.acknowledge(job, process(job));
                }
                for (var failure : consumer.commitSync().values()) {
                    failure.ifPresent(error -> System.err.println("jobs may be delivered again: " + error));
                }
            }
        } finally {
            closed.complete(null);
        }
    }

    private static AcknowledgeType process(ConsumerRecord<String, String> job) {
        if (job.value() == null || !job.value().contains("@")) {
            // No retry can help, so the job becomes a dead letter.
            return AcknowledgeType.REJECT;
        }
        try {
            sendMail(job.value());
            return AcknowledgeType.ACCEPT;
        } catch (RuntimeException error) {
            System.err.println("delivery " + job.deliveryCount().orElseThrow() + " failed: " + error);
            return AcknowledgeType.RELEASE;
        }
    }

    private static void sendMail(String address) {
        System.out.println("mail to " + address);
    }
}
