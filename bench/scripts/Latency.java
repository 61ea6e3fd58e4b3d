import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.BitSet;
import java.util.Locale;
import java.util.Map;
import java.util.Random;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Writes at a fixed rate, round robin over all partitions, with the default settings of Kafka's clients, and reads every record back.
 *
 * <p>Arguments: ADDRESS TOPIC produce|tail RATE SIZE. Each line of the input is the duration of a round in seconds, and its topic. A latency counts from
 * the time at which a record was due, to its acknowledgement (produce) or to the consumer (tail).
 */
public final class Latency {
    private static final long READ_NANOS_MAX = 120_000_000_000L;
    private final KafkaProducer<byte[], byte[]> producer;
    private final KafkaConsumer<byte[], byte[]> consumer;
    private final String topic;
    private final boolean tails;
    private final long intervalNanos;
    private final byte[] template;
    private final int partitions;

    private Latency(String[] arguments, String topic) {
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0]);
        producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
        consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        this.topic = topic;
        tails = arguments[2].equals("tail");
        intervalNanos = 1_000_000_000L / Long.parseLong(arguments[3]);
        template = new byte[Integer.parseInt(arguments[4])];
        new Random(1).nextBytes(template);
        var all = producer.partitionsFor(topic).stream().map(it -> new TopicPartition(topic, it.partition())).toList();
        partitions = all.size();
        consumer.assign(all);
        all.forEach(consumer::position);
    }

    public static void main(String[] arguments) {
        Latency latency = new Latency(arguments, arguments[1]);
        for (Scanner input = new Scanner(System.in); input.hasNext(); ) {
            double seconds = Double.parseDouble(input.next());
            String topic = input.next();
            if (!topic.equals(latency.topic)) {
                latency.producer.close();
                latency.consumer.close();
                latency = new Latency(arguments, topic);
            }
            latency.round((int) (seconds * 1e9 / latency.intervalNanos));
        }
    }

    private void round(int records) {
        long start = System.nanoTime();
        var reading = tails ? CompletableFuture.supplyAsync(() -> read(records, start)) : null;
        long[] acknowledged = write(records, start);
        long[] nanos = tails ? reading.join() : acknowledged;
        double seconds = (System.nanoTime() - start) / 1e9;
        System.out.println("measured");
        if (!tails) {
            read(records, start);
        }
        Arrays.sort(nanos);
        System.out.printf(Locale.ROOT, "{\"records\": %d, \"seconds\": %f, \"p50\": %d, \"p99\": %d, \"p99.9\": %d}%n", records, seconds,
                nanos[records / 2] / 1000, nanos[(int) (records * 0.99)] / 1000, nanos[(int) (records * 0.999)] / 1000);
    }

    private byte[] value(int number, long start) {
        return ByteBuffer.wrap(template.clone()).putInt(number).putLong(start).array();
    }

    private long[] write(int records, long start) {
        long[] nanos = new long[records];
        for (int next = 0; next < records; next++) {
            int number = next;
            long due = start + number * intervalNanos;
            while (System.nanoTime() < due) {
                // A wake-up for each record would take much of a core.
                LockSupport.parkNanos(500_000);
            }
            producer.send(new ProducerRecord<>(topic, number % partitions, null, value(number, start)), (metadata, error) -> {
                check(error == null, error);
                nanos[number] = System.nanoTime() - due;
            });
        }
        producer.flush();
        return nanos;
    }

    private long[] read(int records, long start) {
        long[] nanos = new long[records];
        BitSet seen = new BitSet();
        for (int left = records; left > 0; ) {
            check(System.nanoTime() - start < records * intervalNanos + READ_NANOS_MAX, "records are missing");
            for (var record : consumer.poll(Duration.ofSeconds(1))) {
                int number = ByteBuffer.wrap(record.value()).getInt();
                check(Arrays.equals(record.value(), value(number, start)) && !seen.get(number), "a record is wrong or repeated");
                nanos[number] = System.nanoTime() - start - number * intervalNanos;
                seen.set(number);
                left--;
            }
        }
        return nanos;
    }

    private static void check(boolean holds, Object reason) {
        if (!holds) {
            System.err.println(reason);
            Runtime.getRuntime().halt(1);
        }
    }
}
