import java.util.LinkedHashMap;
import java.util.Map;

/** The topic settings of Kafka 4.4 with their defaults, and another valid value of each. */
final class TopicSettings {
    private static final String[][] TABLE = {
        {"cleanup.policy", "delete", "compact"},
        {"compression.gzip.level", "-1", "5"},
        {"compression.lz4.level", "9", "12"},
        {"compression.type", "producer", "gzip"},
        {"compression.zstd.level", "3", "5"},
        {"delete.retention.ms", "86400000", "1000"},
        {"errors.deadletterqueue.group.enable", "false", "true"},
        {"file.delete.delay.ms", "60000", "1000"},
        {"flush.messages", "9223372036854775807", "1"},
        {"flush.ms", "9223372036854775807", "1000"},
        {"follower.replication.throttled.replicas", "", "0:1"},
        {"index.interval.bytes", "4096", "8192"},
        {"leader.replication.throttled.replicas", "", "0:1"},
        {"local.retention.bytes", "-2", "-1"},
        {"local.retention.ms", "-2", "-1"},
        {"max.compaction.lag.ms", "9223372036854775807", "100000"},
        {"max.decompressed.message.bytes", "2147483639", "2000000"},
        {"max.message.bytes", "1048588", "2000"},
        {"message.timestamp.after.max.ms", "3600000", "1000"},
        {"message.timestamp.before.max.ms", "9223372036854775807", "1000"},
        {"message.timestamp.type", "CreateTime", "LogAppendTime"},
        {"min.cleanable.dirty.ratio", "0.5", "0.1"},
        {"min.compaction.lag.ms", "0", "1000"},
        {"min.insync.replicas", "1", "2"},
        {"preallocate", "false", "true"},
        {"remote.copy.lag.bytes", "-1", "1000000"},
        {"remote.copy.lag.ms", "0", "1000"},
        {"remote.log.copy.disable", "false", "true"},
        {"remote.log.delete.on.disable", "false", "true"},
        {"remote.storage.enable", "false", "true"},
        {"retention.bytes", "-1", "1000000"},
        {"retention.ms", "604800000", "-1"},
        {"segment.bytes", "1073741824", "2000000"},
        {"segment.index.bytes", "10485760", "1000000"},
        {"segment.jitter.ms", "0", "1000"},
        {"segment.ms", "604800000", "100000"},
        {"unclean.leader.election.enable", "false", "true"},
    };

    private TopicSettings() {
    }

    static Map<String, String> defaults() {
        return column(1);
    }

    static Map<String, String> others() {
        return column(2);
    }

    private static Map<String, String> column(int column) {
        Map<String, String> values = new LinkedHashMap<>();
        for (String[] row : TABLE) {
            values.put(row[0], row[column]);
        }
        return values;
    }
}
