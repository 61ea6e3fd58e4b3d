import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.TreeMap;
import java.util.stream.Stream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Suppressed;
import org.apache.kafka.streams.kstream.Suppressed.BufferConfig;
import org.apache.kafka.streams.kstream.TimeWindows;

/**
 * An application of Kafka Streams with a word count, a windowed count that is suppressed until a window closes, and a
 * foreign-key join: {@code Streams ADDRESS REPLICAS DIRECTORY}. It runs twice. In between, the state directory is deleted, so
 * that the second run restores the state from the changelog topics. Prints the results after each run.
 *
 * <p>The system properties {@code application.config} and {@code test.config} name files with more settings: for the application, and
 * for the clients that feed and check it.
 */
public final class Streams {
    private static final Duration WINDOW = Duration.ofSeconds(10);
    /** The start of a window, and recent: old records are deleted, even before they are read. */
    private static final long FIRST_TIME_MS = System.currentTimeMillis() / WINDOW.toMillis() * WINDOW.toMillis();
    private static final int WAIT_SECONDS = 60;
    private static final List<String> RESULTS = List.of("streams-counts", "streams-windows", "streams-joined");

    private final String address;
    private final String replicas;
    private final Path directory;
    /** The latest value of each key, by topic. */
    private final Map<String, Map<String, String>> latest = new HashMap<>();
    private final KafkaConsumer<String, String> consumer;

    private Streams(String address, String replicas, Path directory) {
        this.address = address;
        this.replicas = replicas;
        this.directory = directory;
        consumer = new KafkaConsumer<>(config("test.config", Map.of("bootstrap.servers", address, "group.id", "streams-results",
            "auto.offset.reset", "earliest")), new StringDeserializer(), new StringDeserializer());
    }

    public static void main(String[] arguments) throws Exception {
        Streams streams = new Streams(arguments[0], arguments[1], Path.of(arguments[2]));
        streams.run();
        Runtime.getRuntime().halt(0);
    }

    private static Properties config(String property, Map<String, Object> defaults) {
        Properties settings = new Properties();
        settings.putAll(defaults);
        if (System.getProperty(property) != null) {
            try (var file = Files.newInputStream(Path.of(System.getProperty(property)))) {
                settings.load(file);
            } catch (IOException error) {
                throw new UncheckedIOException(error);
            }
        }
        return settings;
    }

    private void run() throws Exception {
        try (Admin admin = Admin.create(config("test.config", Map.of("bootstrap.servers", address)))) {
            admin.createTopics(Stream.concat(RESULTS.stream(), Stream.of("streams-lines", "streams-orders", "streams-customers"))
                .map(name -> new NewTopic(name, 2, Short.parseShort(replicas))).toList()).all().get();
        }
        consumer.subscribe(RESULTS);

        try (Application application = start()) {
            send("streams-customers", 0, "c1", "Ada", "c2", "Grace");
            send("streams-lines", 1, "", "sea sky sea", "", "sky sea");
            send("streams-orders", 2, "o1", "c1", "o2", "c2", "o3", "c1");
            // The next window of a word closes the one before it.
            send("streams-lines", 25, "", "sea sky");
            print("first run", Map.of("sea", "4", "sky", "3"), Map.of("sea@0", "3", "sky@0", "2"), Map.of("o1", "Ada", "o2", "Grace", "o3", "Ada"));
        }
        deleteState();
        try (Application application = start()) {
            send("streams-customers", 30, "c1", "Ada Lovelace");
            send("streams-lines", 55, "", "sky sea");
            print("state restored", Map.of("sea", "5", "sky", "4"),
                Map.of("sea@0", "3", "sky@0", "2", "sea@20", "1", "sky@20", "1"),
                Map.of("o1", "Ada Lovelace", "o2", "Grace", "o3", "Ada Lovelace"));
        }
    }

    /** Leaves the group when it is closed, so that the next run does not wait for the session timeout. */
    private record Application(KafkaStreams streams) implements AutoCloseable {
        @Override
        public void close() {
            streams.close(CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP));
        }
    }

    private Application start() {
        Properties settings = config("application.config", Map.of(
            StreamsConfig.APPLICATION_ID_CONFIG, "streams",
            StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, address,
            StreamsConfig.STATE_DIR_CONFIG, directory.toString(),
            StreamsConfig.REPLICATION_FACTOR_CONFIG, replicas,
            StreamsConfig.COMMIT_INTERVAL_MS_CONFIG, "200",
            StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class,
            StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class,
            "default.api.timeout.ms", "30000"));
        StreamsBuilder builder = new StreamsBuilder();
        var words = builder.<String, String>stream("streams-lines")
            .flatMapValues(line -> List.of(line.split(" "))).groupBy((key, word) -> word, Grouped.as("words"));
        words.count().toStream().mapValues(String::valueOf).to("streams-counts");
        words.windowedBy(TimeWindows.ofSizeWithNoGrace(WINDOW)).count(Materialized.with(Serdes.String(), Serdes.Long()))
            .suppress(Suppressed.untilWindowCloses(BufferConfig.unbounded())).toStream()
            .map((window, count) -> new org.apache.kafka.streams.KeyValue<>(
                window.key() + "@" + (window.window().start() - FIRST_TIME_MS) / 1000, String.valueOf(count)))
            .to("streams-windows");
        KTable<String, String> customers = builder.table("streams-customers");
        builder.<String, String>table("streams-orders").join(customers, customer -> customer, (order, name) -> name)
            .toStream().to("streams-joined");
        KafkaStreams streams = new KafkaStreams(builder.build(), settings);
        streams.setUncaughtExceptionHandler(error -> {
            System.out.println("Kafka Streams failed: " + error);
            Runtime.getRuntime().halt(1);
            return null;
        });
        streams.start();
        return new Application(streams);
    }

    /** Writes pairs of keys and values, in order, with a time in seconds. */
    private void send(String topic, long second, String... pairs) {
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(config("test.config", Map.of("bootstrap.servers", address)),
            new StringSerializer(), new StringSerializer())) {
            for (int i = 0; i < pairs.length; i += 2) {
                producer.send(new ProducerRecord<>(topic, null, FIRST_TIME_MS + second * 1000, pairs[i], pairs[i + 1]));
            }
        }
    }

    /** Reads results until the latest of each key are the expected ones, and prints them. */
    @SafeVarargs
    private void print(String title, Map<String, String>... expected) {
        long deadline = System.nanoTime() + Duration.ofSeconds(WAIT_SECONDS).toNanos();
        while (!areLatest(expected)) {
            if (System.nanoTime() > deadline) {
                System.out.println("timeout, with these results: " + latest);
                Runtime.getRuntime().halt(1);
            }
            for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofMillis(200))) {
                latest.computeIfAbsent(record.topic(), topic -> new TreeMap<>()).put(record.key(), record.value());
            }
        }
        for (String topic : RESULTS) {
            System.out.println(title + "\t" + topic + "\t" + latest.get(topic));
        }
    }

    private boolean areLatest(Map<String, String>[] expected) {
        for (int i = 0; i < expected.length; i++) {
            if (!expected[i].equals(latest.get(RESULTS.get(i)))) {
                return false;
            }
        }
        return true;
    }

    private void deleteState() throws Exception {
        try (Stream<Path> files = Files.walk(directory)) {
            for (Path file : files.sorted(Comparator.reverseOrder()).toList()) {
                Files.delete(file);
            }
        }
    }
}
