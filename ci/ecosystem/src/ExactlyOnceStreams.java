import java.util.Map;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.Stores;

/**
 * Counts numbers by their remainder, and writes each number with its count:
 * {@code ExactlyOnceStreams ADDRESS REPLICAS DIRECTORY INPUT OUTPUT KEYS}. Exits at an error from which Streams does not recover.
 */
public final class ExactlyOnceStreams {
    private ExactlyOnceStreams() {
    }

    public static void main(String[] arguments) {
        Topology topology = topology(arguments[3], arguments[4], Integer.parseInt(arguments[5]));
        KafkaStreams streams = new KafkaStreams(topology, settings(arguments[0], arguments[1], arguments[2]));
        streams.setUncaughtExceptionHandler(error -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
            return null;
        });
        streams.start();
    }

    /** The store is in memory, so that each start restores it from the changelog. A cache would omit results. */
    private static Topology topology(String input, String output, int keys) {
        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream(input)
            .groupBy((key, number) -> String.valueOf(Long.parseLong(number) % keys))
            .aggregate(() -> "0 0", (key, number, last) -> number + " " + (Long.parseLong(last.split(" ")[1]) + 1),
                Materialized.<String, String>as(Stores.inMemoryKeyValueStore("counts")).withCachingDisabled())
            .toStream()
            .to(output);
        return builder.build();
    }

    private static Properties settings(String address, String replicas, String directory) {
        Properties settings = new Properties();
        settings.putAll(Map.of(
            "bootstrap.servers", address,
            "application.id", "exactly-once",
            "processing.guarantee", "exactly_once_v2",
            "replication.factor", replicas,
            "state.dir", directory,
            // A static member replaces its killed predecessor without waiting for the session timeout.
            "group.instance.id", "only",
            // With the defaults, records are sent just before the commit, and a kill rarely finds them in an open transaction.
            "commit.interval.ms", "500",
            "linger.ms", "5",
            "default.key.serde", Serdes.StringSerde.class,
            "default.value.serde", Serdes.StringSerde.class));
        return settings;
    }
}
