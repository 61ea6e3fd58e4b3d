import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.serialization.StringSerializer;

/** Writes three records to the topic "orders", and fails unless the broker has acknowledged all of them. */
public final class OrderProducer {
    private OrderProducer() {}

    public static void main(String[] args) throws ExecutionException, InterruptedException {
        Map<String, Object> config = Map.of(
                "bootstrap.servers", System.getenv().getOrDefault("LAMINARMQ_BROKERS", "localhost:9092"),
                "acks", "all",
                // Retries neither duplicate nor reorder records.
                "enable.idempotence", true);
        List<ProducerRecord<String, String>> orders = List.of(
                new ProducerRecord<>("orders", "order-1", "created"),
                new ProducerRecord<>("orders", "order-2", "created"),
                new ProducerRecord<>("orders", "order-1", "paid"));

        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            List<Future<RecordMetadata>> deliveries = orders.stream().map(producer::send).toList();
            for (var delivery : deliveries) {
                // Throws if the record was not acknowledged.
                delivery.get();
            }
        }
        System.out.println("wrote " + orders.size() + " records");
    }
}
