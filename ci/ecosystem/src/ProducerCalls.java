import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.Callable;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ListOffsetsOptions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.admin.TransactionDescription;
import org.apache.kafka.clients.admin.TransactionState;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.IsolationLevel;
import org.apache.kafka.common.TopicPartition;

/** Every call of Producer. */
final class ProducerCalls {
    private static final long DAY_MS = 86_400_000;
    private static final TopicPartition TRANSACTED = new TopicPartition("transacted", 0);
    private static final int END_TRIES = 100;

    private final Admin admin;
    private final Clients clients;
    private final Outcomes outcomes;

    ProducerCalls(Admin admin, Clients clients, Outcomes outcomes) {
        this.admin = admin;
        this.clients = clients;
        this.outcomes = outcomes;
    }

    private void call(String name, Callable<?> call) {
        outcomes.call("producer: " + name, call);
    }

    private static Object sent(Producer<String, String> producer, ProducerRecord<String, String> record) throws Exception {
        RecordMetadata at = producer.send(record).get();
        return List.of(at.topic(), at.partition(), at.offset(), at.hasTimestamp(), at.serializedKeySize(), at.serializedValueSize());
    }

    private void sends(String name, Map<String, String> settings, ProducerRecord<String, String> record) {
        call("send " + name, () -> {
            try (Producer<String, String> producer = clients.producer(settings)) {
                return sent(producer, record);
            }
        });
    }

    private static ProducerRecord<String, String> to(String topic) {
        return new ProducerRecord<>(topic, 0, "key", "value");
    }

    private static ProducerRecord<String, String> at(String topic, long timestamp) {
        return new ProducerRecord<>(topic, 0, timestamp, "key", "value");
    }

    void run() throws Exception {
        Map<String, Map<String, String>> topics = new TreeMap<>(Map.of(
            "produced", Map.of(),
            "transacted", Map.of(),
            "small", Map.of("max.message.bytes", "200"),
            "append-time", Map.of("message.timestamp.type", "LogAppendTime"),
            "two-in-sync", Map.of("min.insync.replicas", "2")));
        for (Map.Entry<String, Map<String, String>> topic : topics.entrySet()) {
            call("topic " + topic.getKey(), () ->
                admin.createTopics(List.of(new NewTopic(topic.getKey(), 1, (short) 1).configs(topic.getValue()))).all().get());
        }
        for (String acks : List.of("0", "1", "all")) {
            sends("with acks=" + acks, Map.of("acks", acks, "enable.idempotence", "false"), to("produced"));
        }
        for (String codec : List.of("gzip", "snappy", "lz4", "zstd")) {
            sends("with " + codec, Map.of("compression.type", codec), to("produced"));
        }
        sends("without a value", Map.of(), new ProducerRecord<>("produced", "key", null));
        sends("to an unknown partition", Map.of(), new ProducerRecord<>("produced", 9, "key", "value"));
        sends("to a new topic", Map.of(), to("created-by-producer"));
        sends("to an invalid topic", Map.of(), to("a/b"));
        sends("to an internal topic", Map.of(), to("__consumer_offsets"));
        sends("too much for the topic", Map.of(), new ProducerRecord<>("small", "x".repeat(500)));
        sends("too much for the client", Map.of("max.request.size", "100"), new ProducerRecord<>("produced", "x".repeat(500)));
        sends("an old record", Map.of(), at("produced", 1000));
        sends("a record of tomorrow", Map.of(), at("produced", System.currentTimeMillis() + DAY_MS));
        sends("with the time of the broker", Map.of(), at("append-time", 1000));
        sends("with more replicas in sync than there are", Map.of(), to("two-in-sync"));
        try (Producer<String, String> producer = clients.producer(Map.of())) {
            call("partitionsFor", () -> producer.partitionsFor("produced"));
            call("partitionsFor an invalid topic", () -> producer.partitionsFor("a/b"));
            call("flush", () -> {
                producer.flush();
                return "flushed";
            });
            call("describeProducers of an active one", () -> {
                sent(producer, to("append-time"));
                return admin.describeProducers(List.of(new TopicPartition("append-time", 0))).all().get()
                    .values().iterator().next().activeProducers().stream().map(state -> List.of(state.producerEpoch(),
                        state.lastSequence(), state.coordinatorEpoch().isPresent(), state.currentTransactionStartOffset().isPresent()))
                    .toList();
            });
            call("clientInstanceId", () -> producer.clientInstanceId(java.time.Duration.ofSeconds(3)));
            call("beginTransaction without an id", () -> {
                producer.beginTransaction();
                return "begun";
            });
        }
        call("send after close", () -> {
            Producer<String, String> producer = clients.producer(Map.of());
            producer.close();
            return sent(producer, to("produced"));
        });
        transactions();
        openTransaction();
        fencing();
        for (String timeout : List.of("0", String.valueOf(Integer.MAX_VALUE))) {
            call("initTransactions with a timeout of " + timeout, () -> {
                try (var producer = clients.producer(Map.of("transactional.id", "timeout", "transaction.timeout.ms", timeout))) {
                    producer.initTransactions();
                    return "ready";
                }
            });
        }
    }

    private void transactions() {
        try (Producer<String, String> producer = clients.producer(Map.of("transactional.id", "transaction"))) {
            call("initTransactions", () -> {
                producer.initTransactions();
                return "ready";
            });
            call("commitTransaction", () -> {
                producer.beginTransaction();
                Object sent = sent(producer, to("produced"));
                producer.sendOffsetsToTransaction(Map.of(new TopicPartition("produced", 0), new OffsetAndMetadata(1)),
                    new ConsumerGroupMetadata("transactional"));
                producer.commitTransaction();
                return sent;
            });
            call("abortTransaction", () -> {
                producer.beginTransaction();
                Object sent = sent(producer, to("produced"));
                producer.abortTransaction();
                return sent;
            });
        } catch (RuntimeException ignored) {
            // A producer without transactions cannot abort the last one when it is closed.
        }
    }

    private void openTransaction() {
        try (Producer<String, String> producer = clients.producer(Map.of("transactional.id", "open"))) {
            call("beginTransaction and send", () -> begin(producer));
            call("describeTransactions of an open one", () -> comparable(described("open")));
            call("end offsets before commitTransaction", this::endOffsets);
            call("describeTransactions of a committed one", () -> {
                producer.commitTransaction();
                return comparable(completed("open"));
            });
            call("end offsets after commitTransaction", this::endOffsets);
        }
    }

    private void fencing() {
        Map<String, String> settings = Map.of("transactional.id", "fenced");
        try (var first = clients.producer(settings); var second = clients.producer(settings)) {
            call("initTransactions during the transaction of another", () -> {
                begin(first);
                second.initTransactions();
                return endOffsets();
            });
            call("commitTransaction of a fenced one", () -> {
                first.commitTransaction();
                return "committed";
            });
            call("commitTransaction of its successor", () -> {
                second.beginTransaction();
                Object sent = sent(second, to(TRANSACTED.topic()));
                second.commitTransaction();
                return sent;
            });
        }
    }

    private static Object begin(Producer<String, String> producer) throws Exception {
        producer.initTransactions();
        producer.beginTransaction();
        return sent(producer, to(TRANSACTED.topic()));
    }

    private TransactionDescription described(String id) throws Exception {
        return admin.describeTransactions(List.of(id)).description(id).get();
    }

    /** A commit returns before its markers are written. */
    private TransactionDescription completed(String id) throws Exception {
        for (int tries = 0; tries < END_TRIES && described(id).state() == TransactionState.PREPARE_COMMIT; tries++) {
            Thread.sleep(50);
        }
        return described(id);
    }

    /** Without the producer id, which brokers choose. */
    private static Object comparable(TransactionDescription transaction) {
        return List.of(transaction.state(), transaction.producerEpoch(), transaction.transactionTimeoutMs(),
            transaction.transactionStartTimeMs().isPresent(), transaction.topicPartitions());
    }

    private Object endOffsets() throws Exception {
        Map<IsolationLevel, Long> ends = new TreeMap<>();
        for (IsolationLevel level : IsolationLevel.values()) {
            var found = admin.listOffsets(Map.of(TRANSACTED, OffsetSpec.latest()), new ListOffsetsOptions(level));
            ends.put(level, found.partitionResult(TRANSACTED).get().offset());
        }
        return ends;
    }
}
