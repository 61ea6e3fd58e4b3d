import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Random;
import java.util.Scanner;
import java.util.stream.IntStream;
import java.util.stream.LongStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Commits one transaction after another, round robin over all partitions, with the default settings of Kafka's clients. After each round,
 * it reads every record back with read_committed.
 *
 * <p>Arguments: ADDRESS TOPIC COMMIT_MS SIZE. A transaction takes records for COMMIT_MS milliseconds, and at least one. Each line of the
 * input is the duration of a round in seconds, and its topic. A latency is that of a commit, which includes sending the records that are still buffered.
 */
public final class Transactions {
    private static final long READ_NANOS_MAX = 120_000_000_000L;
    private final KafkaProducer<byte[], byte[]> producer;
    private final KafkaConsumer<byte[], byte[]> consumer;
    private final String topic;
    private final long commitNanos;
    private final byte[] template;
    private final int partitions;
    // For each partition, the number of the next record to read. Numbers continue across rounds, so that a late duplicate is noticed.
    private final long[] expected;
    private long written;

    private Transactions(String[] arguments, String topic) {
        this.topic = topic;
        producer = new KafkaProducer<>(Map.of("bootstrap.servers", arguments[0], "transactional.id", topic),
                new ByteArraySerializer(), new ByteArraySerializer());
        consumer = new KafkaConsumer<>(Map.of("bootstrap.servers", arguments[0], "isolation.level", "read_committed"),
                new ByteArrayDeserializer(), new ByteArrayDeserializer());
        commitNanos = Long.parseLong(arguments[2]) * 1_000_000;
        template = new byte[Integer.parseInt(arguments[3])];
        new Random(1).nextBytes(template);
        partitions = producer.partitionsFor(topic).size();
        expected = LongStream.range(0, partitions).toArray();
        List<TopicPartition> all = IntStream.range(0, partitions).mapToObj(it -> new TopicPartition(topic, it)).toList();
        consumer.assign(all);
        all.forEach(consumer::position);
        producer.initTransactions();
    }

    public static void main(String[] arguments) {
        try {
            Transactions transactions = new Transactions(arguments, arguments[1]);
            for (Scanner input = new Scanner(System.in); input.hasNext(); ) {
                double seconds = Double.parseDouble(input.next());
                String topic = input.next();
                if (!topic.equals(transactions.topic)) {
                    transactions.producer.close();
                    transactions.consumer.close();
                    transactions = new Transactions(arguments, topic);
                }
                transactions.round((long) (seconds * 1e9));
            }
        } catch (RuntimeException error) {
            // Java 17 fails to print the exceptions of other threads for a program that runs from its source.
            error.printStackTrace();
            System.exit(1);
        }
    }

    private void round(long roundNanos) {
        long before = written;
        long start = System.nanoTime();
        LongStream.Builder commits = LongStream.builder();
        do {
            commits.add(transact());
        } while (System.nanoTime() - start < roundNanos);
        double seconds = (System.nanoTime() - start) / 1e9;
        System.out.println("measured");
        read(written - before);
        long[] nanos = commits.build().sorted().toArray();
        System.out.printf(Locale.ROOT, "{\"records\": %d, \"seconds\": %f, \"p50\": %d, \"p99\": %d, \"p99.9\": %d}%n", written - before,
                seconds, micros(nanos, 0.5), micros(nanos, 0.99), micros(nanos, 0.999));
    }

    private static long micros(long[] sortedNanos, double quantile) {
        return sortedNanos[(int) (sortedNanos.length * quantile)] / 1000;
    }

    private byte[] value(long number) {
        return ByteBuffer.wrap(template.clone()).putLong(number).array();
    }

    /** Returns the duration of the commit, which throws if a record has failed. */
    private long transact() {
        producer.beginTransaction();
        long begun = System.nanoTime();
        do {
            producer.send(new ProducerRecord<>(topic, (int) (written % partitions), null, value(written)));
            written++;
        } while (System.nanoTime() - begun < commitNanos);
        long committing = System.nanoTime();
        producer.commitTransaction();
        return System.nanoTime() - committing;
    }

    private void read(long records) {
        long start = System.nanoTime();
        for (long left = records; left > 0; ) {
            check(System.nanoTime() - start < READ_NANOS_MAX, "records are missing");
            for (var record : consumer.poll(Duration.ofSeconds(1))) {
                check(Arrays.equals(record.value(), value(expected[record.partition()])), "a record is wrong, repeated or out of order");
                expected[record.partition()] += partitions;
                left--;
            }
        }
    }

    private static void check(boolean holds, String reason) {
        if (!holds) {
            throw new IllegalStateException(reason);
        }
    }
}
