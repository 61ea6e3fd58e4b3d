import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.ElectionType;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.WakeupException;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.LongSerializer;

/**
 * The clients of bench/groups: ADDRESS rebalance MEMBERS, ADDRESS handover 1, or ADDRESS idle PARTITIONS.
 * Each line of input starts a round, whose figures are one line of output.
 */
final class Groups {
    private static final String TOPIC = "measured";
    private static final TopicPartition BUSY = new TopicPartition(TOPIC, 0);
    private static final int RECORDS_PER_SECOND = 200;
    private static final Random RANDOM = new Random();

    private static String address;
    private static Admin admin;

    interface Round {
        String run(String input) throws Exception;
    }

    public static void main(String[] arguments) {
        try {
            address = arguments[0];
            admin = Admin.create(Map.of("bootstrap.servers", address));
            int size = Integer.parseInt(arguments[2]);
            Round round = switch (arguments[1]) {
                case "rebalance" -> new Rebalance(size);
                case "handover" -> new Handover();
                default -> new Idle(size);
            };
            var input = new BufferedReader(new InputStreamReader(System.in));
            for (String line = input.readLine(); line != null; line = input.readLine()) {
                System.out.println(round.run(line));
            }
        } catch (Exception e) {
            e.printStackTrace();
            System.exit(1);
        }
        System.exit(0);
    }

    private static void create(int partitions, int replicas) throws Exception {
        while (admin.describeCluster().nodes().get().size() < replicas) {
            Thread.sleep(100);
        }
        admin.createTopics(List.of(new NewTopic(TOPIC, partitions, (short) replicas))).all().get();
    }

    private static KafkaConsumer<Long, Long> consumer(Map<String, Object> more) {
        Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", address));
        settings.putAll(more);
        return new KafkaConsumer<>(settings, new LongDeserializer(), new LongDeserializer());
    }

    /** A member joins and leaves a group that has two partitions per member. */
    private static final class Rebalance implements Round {
        private final Map<Member, Set<TopicPartition>> owned = new HashMap<>();
        private final int partitions;

        Rebalance(int members) throws Exception {
            partitions = 2 * members;
            create(partitions, 1);
            for (int started = 1; started < members; started++) {
                new Member().start();
            }
            awaitStable();
        }

        @Override
        public String run(String input) throws Exception {
            Member member = new Member();
            pause();
            long start = System.nanoTime();
            member.start();
            long joined = awaitStable() - start;
            pause();
            start = System.nanoTime();
            member.leave();
            long left = awaitStable() - start;
            member.join();
            return joined / 1e6 + " " + left / 1e6;
        }

        /** Each change comes at a random place in the heartbeat interval, after all members have the last epoch. */
        private void pause() throws InterruptedException {
            Thread.sleep(6000 + RANDOM.nextInt(5000));
        }

        /** Waits until each partition has one owner, and the members differ by at most one partition. */
        private synchronized long awaitStable() throws InterruptedException {
            while (true) {
                var counts = owned.values().stream().mapToInt(Set::size).summaryStatistics();
                long distinct = owned.values().stream().flatMap(Set::stream).distinct().count();
                if (counts.getSum() == partitions && distinct == partitions && counts.getMax() - counts.getMin() <= 1) {
                    return System.nanoTime();
                }
                wait();
            }
        }

        private synchronized void change(Runnable change) {
            change.run();
            notifyAll();
        }

        private final class Member extends Thread implements ConsumerRebalanceListener {
            private final KafkaConsumer<Long, Long> consumer = consumer(Map.of("group.id", "measured", "group.protocol", "consumer"));
            private final Set<TopicPartition> mine = new HashSet<>();

            @Override
            public void start() {
                change(() -> owned.put(this, mine));
                super.start();
            }

            void leave() {
                change(() -> owned.remove(this));
                consumer.wakeup();
            }

            @Override
            public void run() {
                try (consumer) {
                    consumer.subscribe(List.of(TOPIC), this);
                    while (true) {
                        consumer.poll(Duration.ofMillis(100));
                    }
                } catch (WakeupException e) {
                    // It has left.
                }
            }

            @Override
            public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
                change(() -> mine.addAll(partitions));
            }

            @Override
            public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
                change(() -> mine.removeAll(partitions));
            }
        }
    }

    /** Writes consecutive numbers to one partition at a steady rate, and reads them back. */
    private static final class Stream {
        private final KafkaProducer<Long, Long> producer =
            new KafkaProducer<>(Map.of("bootstrap.servers", address), new LongSerializer(), new LongSerializer());
        private long sent;
        private long read;

        /** Completes with the longest time from a send to its acknowledgement, in nanoseconds. */
        CompletableFuture<Long> write(int seconds) {
            long first = sent;
            long end = sent += (long) seconds * RECORDS_PER_SECOND;
            return CompletableFuture.supplyAsync(() -> {
                AtomicLong longest = new AtomicLong();
                long start = System.nanoTime();
                for (long number = first; number < end; number++) {
                    LockSupport.parkNanos(start + (number - first) * 1_000_000_000 / RECORDS_PER_SECOND - System.nanoTime());
                    long at = System.nanoTime();
                    producer.send(new ProducerRecord<>(TOPIC, 0, null, number),
                        (metadata, error) -> longest.accumulateAndGet(System.nanoTime() - at, Math::max));
                }
                producer.flush();
                return longest.get();
            }, task -> new Thread(task).start());
        }

        void readBack(KafkaConsumer<Long, Long> consumer) {
            consumer.seek(BUSY, read);
            while (read < sent) {
                for (var record : consumer.poll(Duration.ofMillis(100))) {
                    if (record.value() != read++) {
                        throw new IllegalStateException("offset " + record.offset() + " has the record " + record.value());
                    }
                }
            }
        }
    }

    /** The longest wait of a record in four seconds without a change of leader, and in four with one. */
    private static final class Handover implements Round {
        private final Stream stream = new Stream();
        private final List<Integer> replicas = new ArrayList<>(List.of(1, 2, 3));

        Handover() throws Exception {
            create(1, 3);
        }

        private int leader() throws Exception {
            return admin.describeTopics(List.of(TOPIC)).allTopicNames().get().get(TOPIC).partitions().get(0).leader().id();
        }

        @Override
        public String run(String input) throws Exception {
            long steady = stream.write(4).get();
            int before = leader();
            Collections.rotate(replicas, -replicas.indexOf(before) - 1);
            var writing = stream.write(4);
            admin.alterPartitionReassignments(Map.of(BUSY, Optional.of(new NewPartitionReassignment(replicas)))).all().get();
            Thread.sleep(1000);
            admin.electLeaders(ElectionType.PREFERRED, Set.of(BUSY)).partitions().get();
            long pause = writing.get();
            if (leader() == before) {
                throw new IllegalStateException("the leader has not changed");
            }
            try (var consumer = consumer(Map.of())) {
                consumer.assign(List.of(BUSY));
                stream.readBack(consumer);
            }
            return steady / 1e6 + " " + pause / 1e6;
        }
    }

    /** The input is the number of partitions that a consumer reads; only the first gets records. */
    private static final class Idle implements Round {
        private final Stream stream = new Stream();

        Idle(int partitions) throws Exception {
            create(partitions, 1);
        }

        @Override
        public String run(String input) throws Exception {
            try (var consumer = consumer(Map.of())) {
                consumer.assign(IntStream.range(0, Integer.parseInt(input)).mapToObj(it -> new TopicPartition(TOPIC, it)).toList());
                pass(consumer, 3);
                System.out.println("start");
                pass(consumer, 10);
                System.out.println("end");
            }
            return "";
        }

        private void pass(KafkaConsumer<Long, Long> consumer, int seconds) throws Exception {
            var writing = stream.write(seconds);
            stream.readBack(consumer);
            writing.get();
        }
    }
}
