import java.io.FileOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeSet;
import java.util.stream.Collectors;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/** The program `group-member` with the Java client: ADDRESS TOPIC GROUP STRATEGY JOURNAL. The strategy is `consumer` or `range`. */
final class GroupMember implements ConsumerRebalanceListener {
    private final TreeSet<Integer> assigned = new TreeSet<>();
    private final PrintStream journal;

    private GroupMember(PrintStream journal) {
        this.journal = journal;
    }

    public static void main(String[] arguments) throws IOException {
        Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", arguments[0], "group.id", arguments[2],
            "enable.auto.commit", false, "auto.offset.reset", "earliest", "fetch.max.wait.ms", 100, "default.api.timeout.ms", 5000));
        settings.putAll(arguments[3].equals("consumer")
            ? Map.of("group.protocol", "consumer") : Map.of("session.timeout.ms", 6000, "heartbeat.interval.ms", 500));
        Thread input = new Thread(GroupMember::awaitEndOfInput);
        input.setDaemon(true);
        input.start();
        GroupMember member = new GroupMember(new PrintStream(new FileOutputStream(arguments[4])));
        try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.subscribe(List.of(arguments[1]), member);
            boolean isCommitted = true;
            while (input.isAlive()) {
                for (var record : consumer.poll(Duration.ofMillis(100))) {
                    member.journal.print("R " + record.partition() + " " + record.offset() + "\n");
                    isCommitted = false;
                }
                isCommitted = isCommitted || commit(consumer);
            }
        }
    }

    private static void awaitEndOfInput() {
        try {
            System.in.readAllBytes();
        } catch (IOException e) {
            throw new IllegalStateException(e);
        }
    }

    private static boolean commit(KafkaConsumer<?, ?> consumer) {
        try {
            consumer.commitSync();
            return true;
        } catch (CommitFailedException | RebalanceInProgressException | RetriableException e) {
            return false;
        }
    }

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
        partitions.forEach(it -> assigned.add(it.partition()));
        writeAssignment();
    }

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
        partitions.forEach(it -> assigned.remove(it.partition()));
        writeAssignment();
    }

    private void writeAssignment() {
        journal.print("A " + assigned.stream().map(String::valueOf).collect(Collectors.joining(",")) + "\n");
    }
}
