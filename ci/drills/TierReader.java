import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import java.util.zip.CRC32;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * The reader of tiering_clients.py, with the Java client. Arguments: the topic, and configs as NAME=VALUE. Each line of its input has a
 * time, and the last offset of each partition. The response is a line for each record, and an empty one.
 */
public class TierReader {
    private static final Duration SILENCE = Duration.ofMinutes(2);

    public static void main(String[] arguments) throws Exception {
        Map<String, Object> config = new HashMap<>(Map.of("isolation.level", "read_committed", "auto.offset.reset", "none"));
        for (String argument : List.of(arguments).subList(1, arguments.length)) {
            String[] pair = argument.split("=", 2);
            config.put(pair[0], pair[1]);
        }
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            List<Long> numbers = List.of(line.split(" ")).stream().map(Long::valueOf).toList();
            try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new ByteArrayDeserializer())) {
                System.out.println(read(consumer, arguments[0], numbers.get(0), numbers.subList(1, numbers.size())));
            }
        }
    }

    private static StringBuilder read(KafkaConsumer<String, byte[]> consumer, String topic, long time, List<Long> lasts) {
        var partitions = IntStream.range(0, lasts.size()).mapToObj(number -> new TopicPartition(topic, number)).toList();
        consumer.assign(partitions);
        if (time > 0) {
            var times = partitions.stream().collect(Collectors.toMap(partition -> partition, partition -> time));
            consumer.offsetsForTimes(times, SILENCE).forEach((partition, found) -> consumer.seek(partition, found.offset()));
        } else {
            consumer.seekToBeginning(partitions);
        }
        var lines = new StringBuilder();
        long deadline = System.nanoTime() + SILENCE.toNanos();
        while (consumer.paused().size() < partitions.size()) {
            if (System.nanoTime() > deadline) {
                throw new IllegalStateException("no record for " + SILENCE);
            }
            for (var record : consumer.poll(Duration.ofSeconds(1))) {
                deadline = System.nanoTime() + SILENCE.toNanos();
                long last = lasts.get(record.partition());
                if (record.offset() <= last) {
                    var checksum = new CRC32();
                    checksum.update(record.value());
                    lines.append(record.partition() + " " + record.offset() + " " + record.timestamp() + " " + record.key() + " "
                            + checksum.getValue() + "\n");
                }
                if (record.offset() >= last) {
                    consumer.pause(List.of(partitions.get(record.partition())));
                }
            }
        }
        return lines;
    }
}
