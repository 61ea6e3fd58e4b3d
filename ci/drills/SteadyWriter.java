import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * The writer of writers.py, with the Java client. Arguments: brokers, topic, partitions. A "p" on its input prints the longest pause
 * since the last one; anything else ends it.
 */
public class SteadyWriter {
    public static void main(String[] arguments) throws Exception {
        int partitions = Integer.parseInt(arguments[2]);
        long[] acknowledgedAt = new long[partitions];
        var longest = new AtomicLong();
        var failure = new AtomicReference<Exception>();
        Map<String, Object> config = Map.of("bootstrap.servers", arguments[0], "enable.idempotence", true);
        int count = 0;
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            for (; ; count++) {
                if (System.in.available() > 0) {
                    if (System.in.read() != 'p') {
                        break;
                    }
                    System.out.println("pause " + longest.getAndSet(0) / 1e9);
                }
                for (int number = 0; number < partitions; number++) {
                    int partition = number;
                    String value = count + " ".repeat(100 * (1 + partition));
                    producer.send(new ProducerRecord<>(arguments[1], partition, null, value), (metadata, error) -> {
                        long now = System.nanoTime();
                        if (acknowledgedAt[partition] != 0) {
                            longest.accumulateAndGet(now - acknowledgedAt[partition], Math::max);
                        }
                        acknowledgedAt[partition] = now;
                        failure.compareAndSet(null, error);
                    });
                }
                if (count == 0) {
                    producer.flush();
                    System.out.println("writing");
                }
                Thread.sleep(100);
            }
        }
        if (failure.get() != null) {
            throw failure.get();
        }
        System.out.println(count + " " + longest.get() / 1e9);
    }
}
