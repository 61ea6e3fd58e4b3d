import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.function.Function;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ListGroupsOptions;
import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.ShareGroupDescription;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.consumer.ShareConsumer;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;

/**
 * The share consumer, and Admin's calls for share groups: {@code ShareCalls ADDRESS REPLICAS}. The cases run at the same time,
 * each with a topic and a group of its own. Prints the case, the call and the outcome, separated by tabs.
 */
public final class ShareCalls {
    private static final Duration POLL = Duration.ofMillis(200);
    private static final Duration WAIT = Duration.ofSeconds(90);
    private static final Map<String, String> PATIENT = Map.of("request.timeout.ms", "30000", "default.api.timeout.ms", "60000",
        "delivery.timeout.ms", "60000", "max.block.ms", "60000");
    private static final String EARLIEST = "share.auto.offset.reset=earliest";
    private static final String EXPLICIT = "share.acknowledgement.mode=explicit";

    private interface Case {
        void run(ShareCalls calls) throws Exception;
    }

    private static final Map<String, Case> CASES = Map.of(
        "outcomes", ShareCalls::outcomes, "start", ShareCalls::start, "record limit", ShareCalls::recordLimit,
        "locks", ShareCalls::locks, "transactions", ShareCalls::transactions, "administration", ShareCalls::administration,
        "other types", ShareCalls::otherTypes);

    private final Clients clients;
    private final Admin admin;
    private final String name;
    private final TopicPartition partition;
    private final Outcomes outcomes = new Outcomes();

    private ShareCalls(Clients clients, Admin admin, String name) {
        this.clients = clients;
        this.admin = admin;
        this.name = name;
        partition = new TopicPartition(name, 0);
    }

    public static void main(String[] arguments) throws Exception {
        Clients clients = new Clients(arguments[0]);
        try (Admin admin = clients.admin(PATIENT)) {
            List<Thread> threads = new ArrayList<>();
            for (String title : CASES.keySet()) {
                ShareCalls calls = new ShareCalls(clients, admin, "share-" + title.replace(' ', '-'));
                clients.create(admin, new NewTopic(calls.name, 1, Short.parseShort(arguments[1])));
                threads.add(new Thread(() -> calls.run(title)));
            }
            threads.forEach(Thread::start);
            for (Thread thread : threads) {
                thread.join();
            }
        }
    }

    private void run(String title) {
        try {
            CASES.get(title).run(this);
        } catch (Exception error) {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
        outcomes.byCall.forEach((call, outcome) -> System.out.println(title + "\t" + call + "\t" + outcome));
    }

    private void outcomes() throws Exception {
        configure(EARLIEST);
        send("ACCEPT", "RELEASE", "REJECT", "ACCEPT");
        try (var consumer = subscribe(EXPLICIT)) {
            note("deliveries", work(consumer, 8, record -> AcknowledgeType.valueOf(record.value())));
            send("last");
            note("after the delivery limit", accept(consumer, 1));
            note("lock duration", consumer.acquisitionLockTimeoutMs());
        }
    }

    private void start() throws Exception {
        send("before");
        try (var consumer = subscribe()) {
            // Kafka does not tell when it has chosen the start.
            List<String> values = new ArrayList<>();
            until(() -> {
                send("after");
                consumer.poll(POLL).forEach(record -> values.add(record.value()));
                return !values.isEmpty();
            });
            note("first record", values.get(0));
            note("implicit acknowledgement", consumer.commitSync());
        }
    }

    private void recordLimit() throws Exception {
        configure(EARLIEST);
        send("a", "b", "c", "d", "e", "f".repeat(2000));
        try (var exact = subscribe(EXPLICIT, "max.poll.records=2", "share.acquire.mode=record_limit");
             var whole = subscribe(EXPLICIT, "max.poll.records=2")) {
            note("record_limit", deliveries(poll(exact)));
            exact.close();
            // The first member may have fetched further records in advance, so their delivery counts vary.
            note("after a member has closed", accept(whole, 6).stream().sorted().limit(2).toList());
        }
    }

    private void locks() throws Exception {
        // The shortest duration that Kafka allows.
        configure(EARLIEST, "share.record.lock.duration.ms=15000");
        send("slow");
        try (var slow = subscribe(EXPLICIT); var other = subscribe(EXPLICIT)) {
            var held = poll(slow);
            var again = work(other, 1, record -> AcknowledgeType.RENEW);
            // The slow member may have fetched the record once more in advance, so its delivery count varies.
            note("after the lock has expired", again.stream().map(text -> text.replaceAll("delivery [2-9]", "delivered again")).toList());
            held.forEach(slow::acknowledge);
            note("late acknowledgement", slow.commitSync());
            note("a renewal is no further delivery", accept(other, 1).equals(again));
        }
    }

    private void transactions() throws Exception {
        configure(EARLIEST, "share.isolation.level=read_committed");
        try (Producer<String, String> producer = clients.producer(settings("transactional.id=" + name))) {
            producer.initTransactions();
            for (String value : List.of("first", "aborted", "last")) {
                producer.beginTransaction();
                producer.send(new ProducerRecord<>(name, value)).get();
                if (value.equals("aborted")) {
                    producer.abortTransaction();
                } else {
                    producer.commitTransaction();
                }
            }
        }
        try (var consumer = subscribe(EXPLICIT)) {
            note("read_committed", accept(consumer, 2));
        }
    }

    private void administration() throws Exception {
        send("a", "b", "c");
        outcomes.call("alter a new group", () -> alter(partition, 1));
        try (var consumer = subscribe(EXPLICIT)) {
            outcomes.call("offsets after the reset", this::offsets);
            note("records after the reset", accept(consumer, 2));
            note("members", describe().members().stream()
                .map(member -> List.of(member.clientId(), member.host(), member.assignment())).toList());
            changeAll("with a member");
        }
        until(() -> describe().members().isEmpty());
        outcomes.call("alter an unknown partition", () -> alter(new TopicPartition(name, 7), 0));
        outcomes.call("alter an unknown topic", () -> alter(new TopicPartition("share-missing", 0), 0));
        outcomes.call("delete offsets of an unknown topic", () -> admin.deleteShareGroupOffsets(name, Set.of("share-missing")).all().get());
        outcomes.call("describe as a consumer group", () -> admin.describeConsumerGroups(List.of(name)).all().get());
        changeAll("without members");
        outcomes.call("describe a deleted group", this::describe);
        outcomes.call("offsets of a deleted group", this::offsets);
    }

    private void otherTypes() throws Exception {
        admin.alterConsumerGroupOffsets(name, Map.of(partition, new OffsetAndMetadata(0))).all().get();
        try (var consumer = subscribe()) {
            outcomes.call("join a consumer group", () -> deliveries(poll(consumer)));
        }
        changeAll("of a consumer group");
    }

    private void changeAll(String when) {
        outcomes.call("state " + when, () -> describe().groupState());
        outcomes.call("list " + when, () -> admin.listGroups(ListGroupsOptions.forShareGroups()).all().get().stream()
            .filter(group -> group.groupId().equals(name)).toList());
        outcomes.call("alter " + when, () -> alter(partition, 0));
        outcomes.call("delete offsets " + when, () -> admin.deleteShareGroupOffsets(name, Set.of(name)).all().get());
        outcomes.call("delete " + when, () -> admin.deleteShareGroups(List.of(name)).all().get());
    }

    private ShareGroupDescription describe() throws Exception {
        return admin.describeShareGroups(List.of(name)).all().get().get(name);
    }

    private Map<TopicPartition, ?> offsets() throws Exception {
        return admin.listShareGroupOffsets(Map.of(name, new ListShareGroupOffsetsSpec())).partitionsToOffsetInfo(name).get();
    }

    private Object alter(TopicPartition altered, long offset) throws Exception {
        return admin.alterShareGroupOffsets(name, Map.of(altered, offset)).all().get();
    }

    private void configure(String... configs) throws Exception {
        List<AlterConfigOp> changes = new ArrayList<>();
        parse(configs).forEach((key, value) -> changes.add(new AlterConfigOp(new ConfigEntry(key, value), AlterConfigOp.OpType.SET)));
        admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, name), changes)).all().get();
    }

    /** Sends one batch. */
    private void send(String... values) {
        try (Producer<String, String> producer = clients.producer(settings("linger.ms=10000"))) {
            for (String value : values) {
                producer.send(new ProducerRecord<>(name, value));
            }
        }
    }

    /** The consumer fetches nothing before its first poll. */
    private ShareConsumer<String, String> subscribe(String... more) {
        ShareConsumer<String, String> consumer = clients.shareConsumer(name, settings(more));
        consumer.subscribe(List.of(name));
        return consumer;
    }

    private void note(String call, Object outcome) {
        outcomes.call(call, () -> outcome);
    }

    private static Map<String, String> settings(String... more) {
        Map<String, String> settings = parse(more);
        settings.putAll(PATIENT);
        return settings;
    }

    private static Map<String, String> parse(String... assignments) {
        Map<String, String> values = new HashMap<>();
        for (String assignment : assignments) {
            String[] parts = assignment.split("=");
            values.put(parts[0], parts[1]);
        }
        return values;
    }

    private static List<String> accept(ShareConsumer<String, String> consumer, int count) throws Exception {
        return work(consumer, count, record -> AcknowledgeType.ACCEPT);
    }

    /** Acknowledges at least so many deliveries. Returns them, and the errors of their acknowledgements. */
    private static List<String> work(ShareConsumer<String, String> consumer, int count,
                                     Function<ConsumerRecord<String, String>, AcknowledgeType> outcome) throws Exception {
        List<String> all = new ArrayList<>();
        while (all.size() < count) {
            var records = poll(consumer);
            all.addAll(deliveries(records));
            records.forEach(record -> consumer.acknowledge(record, outcome.apply(record)));
            consumer.commitSync().values().forEach(result -> result.ifPresent(error -> all.add(error.toString())));
        }
        return all;
    }

    private static List<ConsumerRecord<String, String>> poll(ShareConsumer<String, String> consumer) throws Exception {
        List<ConsumerRecord<String, String>> records = new ArrayList<>();
        until(() -> {
            consumer.poll(POLL).forEach(records::add);
            return !records.isEmpty();
        });
        return records;
    }

    private static List<String> deliveries(List<ConsumerRecord<String, String>> records) {
        return records.stream()
            .map(record -> "%.10s at %d, delivery %d".formatted(record.value(), record.offset(), record.deliveryCount().get())).toList();
    }

    private static void until(Callable<Boolean> condition) throws Exception {
        Instant deadline = Instant.now().plus(WAIT);
        while (!condition.call()) {
            if (Instant.now().isAfter(deadline)) {
                throw new IllegalStateException("no result within " + WAIT);
            }
        }
    }
}
