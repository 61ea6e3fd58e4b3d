//! The table of topic configs. Names, types and defaults are those of Kafka, so that Kafka's tools work with them.
//!
//! A new config, or a new value of one, also needs a row in [`super::levels`]. A test compares the table with `docs/reference/topic-and-broker-configs.md`.

use super::setting::{Rule, Setting, ValueType, stored};
use super::values::{
    NO_LIMIT, boolean, boolean_value, bound, bound_text, int, long, number, replicas, time_limit,
    time_limit_text,
};
use super::{BACKUP_ENABLE, CleanupPolicy, SchemaValidation, TimestampType};
use crate::queues::settings::{
    DEAD_LETTERS_ENABLE, QUEUE_BURST, QUEUE_DELAY_MAX, QUEUE_ENABLE, QUEUE_FORMER_NAMES,
    QUEUE_HELD_MAX, QUEUE_ID_WINDOW, QUEUE_ORDER, QUEUE_PAUSED, QUEUE_PAUSED_UNTIL, QUEUE_RATE,
};
use crate::tiering::settings::{DELETE_ON_DISABLE, REMOTE_STORAGE_ENABLE};
use laminarmq_replica::Flush;
use laminarmq_types::limits;
use laminarmq_types::queues::partitioning::{QUEUE_PARTITIONER, QUEUE_PARTITIONER_LEARNED};
use laminarmq_types::retention::EXPIRY_SUSPENDED;

/// Finds a config by its name.
pub(super) fn find(name: &str) -> Option<&'static Setting> {
    TOPIC_CONFIGS.iter().find(|setting| setting.name == name)
}

/// The only config whose default is fixed when a topic is created; see
/// [`TopicDefaults`](super::TopicDefaults).
pub(crate) const RETENTION_MS: &str = "retention.ms";

pub(super) const SCHEMA_VALIDATION: &str = "schema.validation";

/// The configs with which Kafka's users ask for syncs.
pub(super) const FLUSH_LIMITS: [&str; 2] = ["flush.messages", "flush.ms"];

/// Ascending by name.
pub(super) static TOPIC_CONFIGS: &[Setting] = &[
    Setting {
        name: BACKUP_ENABLE,
        node_name: "",
        value_type: ValueType::Boolean,
        documentation: "Whether a backup has the records of the topic. Earlier restore points keep what they have.",
        rule: Rule::Field {
            get: |s| s.is_backed_up.to_string(),
            set: |s, value| boolean_value(value).map(|is_on| s.is_backed_up = is_on),
        },
    },
    Setting {
        name: "cleanup.policy",
        node_name: "log.cleanup.policy",
        value_type: ValueType::List,
        documentation: "Cleanup of old records: \"delete\" deletes them by age and size, \"compact\" retains the newest \
                        record of each key, \"compact,delete\" does both.",
        rule: Rule::Field {
            get: |s| s.cleanup.as_str().to_owned(),
            set: |s, value| {
                let policy = CleanupPolicy::parse(value);
                s.cleanup = policy.ok_or("\"delete\", \"compact\" or \"compact,delete\"")?;
                Ok(())
            },
        },
    },
    Setting {
        name: "compression.gzip.level",
        node_name: "compression.gzip.level",
        value_type: ValueType::Int,
        documentation: "Level at which the broker compresses with gzip: 1 to 9, or -1 for the default of gzip.",
        rule: Rule::Field {
            get: |s| s.compression.gzip_level.to_string(),
            set: |s, value| s.compression.set_gzip_level(value),
        },
    },
    stored(
        "compression.lz4.level",
        "compression.lz4.level",
        ValueType::Int,
        "9",
        |value| int(value, 1, 17).map(drop),
        "Compression level of lz4. Has no effect: the broker has only the fastest level.",
    ),
    Setting {
        name: "compression.type",
        node_name: "compression.type",
        value_type: ValueType::String,
        documentation: "Compression of new batches: \"producer\" keeps that of the producer. With \"uncompressed\", \
                        \"gzip\", \"snappy\", \"lz4\" or \"zstd\", the leader converts batches that have another one.",
        rule: Rule::Field {
            get: |s| s.compression.type_name().to_owned(),
            set: |s, value| s.compression.set_type(value),
        },
    },
    Setting {
        name: "compression.zstd.level",
        node_name: "compression.zstd.level",
        value_type: ValueType::Int,
        documentation: "Level at which the broker compresses with zstd: -131072 to 22.",
        rule: Rule::Field {
            get: |s| s.compression.zstd_level.to_string(),
            set: |s, value| s.compression.set_zstd_level(value),
        },
    },
    Setting {
        name: "delete.retention.ms",
        node_name: "log.cleaner.delete.retention.ms",
        value_type: ValueType::Long,
        documentation: "Minimum time for which compaction retains tombstones (records without a value), in \
                        milliseconds. More than 100 years means for ever.",
        rule: Rule::Field {
            get: |s| s.compaction.delete_retention_ms.to_string(),
            set: |s, value| {
                s.compaction.delete_retention_ms = number(value, 0, i64::MAX.unsigned_abs())?;
                Ok(())
            },
        },
    },
    Setting {
        name: DEAD_LETTERS_ENABLE,
        node_name: "",
        value_type: ValueType::Boolean,
        documentation: "Whether share groups may store their dead letters in this topic. Its own failed jobs never move \
                        to another topic.",
        rule: Rule::Field {
            get: |s| s.queue.takes_dead_letters.to_string(),
            set: |s, value| s.queue.set_takes_dead_letters(value),
        },
    },
    Setting {
        name: EXPIRY_SUSPENDED,
        node_name: "",
        value_type: ValueType::Boolean,
        documentation: "Whether retention, compaction and the expiry of committed offsets pause. A restore or an import sets it.",
        rule: Rule::Field {
            get: |s| s.is_expiry_suspended.to_string(),
            set: |s, value| boolean_value(value).map(|is_on| s.is_expiry_suspended = is_on),
        },
    },
    stored(
        "file.delete.delay.ms",
        "log.segment.delete.delay.ms",
        ValueType::Long,
        "60000",
        |value| long(value, 0).map(drop),
        "Time between the deletion of a segment and that of its files, in milliseconds. Has no effect: files are removed \
         as soon as no reader uses them.",
    ),
    Setting {
        name: "flush",
        node_name: "flush",
        value_type: ValueType::String,
        documentation: "When a batch counts as persisted: \"sync\" when it is synced to disk, \"os\" when it is \
                        in the page cache, where a power failure can lose acknowledged records.",
        rule: Rule::Field {
            get: |s| match s.flush {
                Flush::Sync => "sync".to_owned(),
                Flush::Os => "os".to_owned(),
            },
            set: |s, value| {
                s.flush = match value {
                    "sync" => Flush::Sync,
                    "os" => Flush::Os,
                    _ => return Err("\"sync\" or \"os\"".to_owned()),
                };
                Ok(())
            },
        },
    },
    stored(
        "flush.messages",
        "log.flush.interval.messages",
        ValueType::Long,
        NO_LIMIT,
        |value| long(value, 1).map(drop),
        "Maximum number of records that are not synced. Any other value than the default means flush=sync, unless the \
         topic sets \"flush\".",
    ),
    stored(
        "flush.ms",
        "log.flush.interval.ms",
        ValueType::Long,
        NO_LIMIT,
        |value| long(value, 0).map(drop),
        "Maximum time until a record is synced, in milliseconds. Any other value than the default means flush=sync, \
         unless the topic sets \"flush\".",
    ),
    stored(
        "follower.replication.throttled.replicas",
        "",
        ValueType::List,
        "",
        replicas,
        "Replicas that are throttled as followers. Has no effect: followers that catch up are throttled automatically.",
    ),
    stored(
        "index.interval.bytes",
        "log.index.interval.bytes",
        ValueType::Int,
        "4096",
        |value| int(value, 0, i32::MAX).map(drop),
        "Number of bytes between two entries of the index. Has no effect: the index has an entry for each batch.",
    ),
    stored(
        "leader.replication.throttled.replicas",
        "",
        ValueType::List,
        "",
        replicas,
        "Replicas that are throttled as leaders. Has no effect: followers that catch up are throttled automatically.",
    ),
    Setting {
        name: "local.retention.bytes",
        node_name: "log.local.retention.bytes",
        value_type: ValueType::Long,
        documentation: "Size of a tiered partition that is kept on the disks while they have space, in bytes. -2 or -1: as much as fits.",
        rule: Rule::Field {
            get: |settings| settings.tiering.local_bytes.to_string(),
            set: |settings, value| {
                long(value, -2).map(|value| settings.tiering.local_bytes = value)
            },
        },
    },
    Setting {
        name: "local.retention.ms",
        node_name: "log.local.retention.ms",
        value_type: ValueType::Long,
        documentation: "Time for which the records of a tiered topic are kept on the disks while they have space, in milliseconds. -2 or -1: as long as they fit.",
        rule: Rule::Field {
            get: |settings| settings.tiering.local_ms.to_string(),
            set: |settings, value| long(value, -2).map(|value| settings.tiering.local_ms = value),
        },
    },
    Setting {
        name: "max.compaction.lag.ms",
        node_name: "log.cleaner.max.compaction.lag.ms",
        value_type: ValueType::Long,
        documentation: "Maximum time until a record is compacted, in milliseconds.",
        rule: Rule::Field {
            get: |s| s.compaction.max_lag_ms.to_string(),
            set: |s, value| {
                s.compaction.max_lag_ms = number(value, 1, i64::MAX.unsigned_abs())?;
                Ok(())
            },
        },
    },
    stored(
        "max.decompressed.message.bytes",
        "",
        ValueType::Int,
        "2147483639",
        |value| int(value, 1, i32::MAX).map(drop),
        "Maximum size of a decompressed record, in bytes. Has no effect: a batch may expand to 8 times max.message.bytes, or to 32 MiB.",
    ),
    Setting {
        name: "max.message.bytes",
        node_name: "message.max.bytes",
        value_type: ValueType::Int,
        documentation: "Maximum size of a batch as it is sent and as it is stored: compressed, header included.",
        rule: Rule::Field {
            get: |s| s.max_message_bytes.to_string(),
            set: |s, value| {
                let min = limits::BATCH_OVERHEAD_BYTES.into();
                let bytes = number(value, min, limits::BATCH_BYTES_MAX.into())?;
                s.max_message_bytes = u32::try_from(bytes).expect("the range is one of u32");
                Ok(())
            },
        },
    },
    Setting {
        name: "message.timestamp.after.max.ms",
        node_name: "log.message.timestamp.after.max.ms",
        value_type: ValueType::Long,
        documentation: "How far a record's timestamp may be ahead of the broker's clock, in milliseconds. A batch \
                        with a later one is rejected, unless the broker sets the timestamps.",
        rule: Rule::Field {
            get: |s| time_limit_text(s.timestamp_after_max_ms),
            set: |s, value| {
                s.timestamp_after_max_ms = time_limit(value)?;
                Ok(())
            },
        },
    },
    Setting {
        name: "message.timestamp.before.max.ms",
        node_name: "log.message.timestamp.before.max.ms",
        value_type: ValueType::Long,
        documentation: "How far a record's timestamp may be behind the broker's clock, in milliseconds. A batch with an \
                        earlier one is rejected, unless the broker sets the timestamps.",
        rule: Rule::Field {
            get: |s| time_limit_text(s.timestamp_before_max_ms),
            set: |s, value| {
                s.timestamp_before_max_ms = time_limit(value)?;
                Ok(())
            },
        },
    },
    Setting {
        name: "message.timestamp.difference.max.ms",
        node_name: "log.message.timestamp.difference.max.ms",
        value_type: ValueType::Long,
        documentation: "Predecessor of the limits before and after the clock, which Kafka 4 has removed. Only the \
                        default is accepted.",
        rule: Rule::Only {
            value: NO_LIMIT,
            why: "use message.timestamp.before.max.ms and message.timestamp.after.max.ms",
        },
    },
    Setting {
        name: "message.timestamp.type",
        node_name: "log.message.timestamp.type",
        value_type: ValueType::String,
        documentation: "Who sets the timestamp of a record: with \"CreateTime\" the producer, with \
                        \"LogAppendTime\" the broker.",
        rule: Rule::Field {
            get: |s| match s.timestamp_type {
                TimestampType::Create => "CreateTime".to_owned(),
                TimestampType::LogAppend => "LogAppendTime".to_owned(),
            },
            set: |s, value| {
                s.timestamp_type = match value {
                    "CreateTime" => TimestampType::Create,
                    "LogAppendTime" => TimestampType::LogAppend,
                    _ => return Err("\"CreateTime\" or \"LogAppendTime\"".to_owned()),
                };
                Ok(())
            },
        },
    },
    Setting {
        name: "min.cleanable.dirty.ratio",
        node_name: "log.cleaner.min.cleanable.ratio",
        value_type: ValueType::Double,
        documentation: "Minimum share of the log that is not compacted yet before compaction starts.",
        rule: Rule::Field {
            get: |s| s.compaction.ratio(),
            set: |s, value| s.compaction.set_ratio(value),
        },
    },
    Setting {
        name: "min.compaction.lag.ms",
        node_name: "log.cleaner.min.compaction.lag.ms",
        value_type: ValueType::Long,
        documentation: "Minimum time until a record is compacted, in milliseconds.",
        rule: Rule::Field {
            get: |s| s.compaction.min_lag_ms.to_string(),
            set: |s, value| {
                s.compaction.min_lag_ms = number(value, 0, i64::MAX.unsigned_abs())?;
                Ok(())
            },
        },
    },
    Setting {
        name: "min.insync.replicas",
        node_name: "min.insync.replicas",
        value_type: ValueType::Int,
        documentation: "Minimum number of in-sync replicas to accept a batch with acks=all. As many replicas, and \
                        always a majority, must have persisted it before it is acknowledged. At most the number \
                        of replicas of the topic has an effect.",
        rule: Rule::Field {
            get: |s| s.min_insync_replicas.to_string(),
            set: |s, value| {
                let replicas = number(value, 1, i32::MAX.unsigned_abs().into())?;
                s.min_insync_replicas = u32::try_from(replicas).expect("the range is one of u32");
                Ok(())
            },
        },
    },
    stored(
        "preallocate",
        "log.preallocate",
        ValueType::Boolean,
        "false",
        boolean,
        "Whether a new segment is allocated at its full size. Has no effect: segments grow as records are written.",
    ),
    Setting {
        name: QUEUE_BURST,
        node_name: "",
        value_type: ValueType::Int,
        documentation: "Number of deliveries that a queue with a rate saves up while it is idle.",
        rule: Rule::Field {
            get: |settings| settings.queue.burst().to_string(),
            set: |settings, value| settings.queue.set_burst(value),
        },
    },
    Setting {
        name: QUEUE_DELAY_MAX,
        node_name: "",
        value_type: ValueType::Long,
        documentation: "How far ahead the header \"laminarmq-due\" of a record may be, in milliseconds: up to 366 days. \
                        With 0, the header has no effect. The default of a queue without order is seven days. In a topic that is \
                        no queue, it is added to \"retention.ms\".",
        rule: Rule::Field {
            get: |s| s.queue.delay_max_ms.to_string(),
            set: |s, value| s.queue.set_delay_max(value),
        },
    },
    Setting {
        name: QUEUE_ENABLE,
        node_name: "",
        value_type: ValueType::Boolean,
        documentation: "Whether the topic is a declared queue: it keeps each record until the share group of the same \
                        name has finished it. The default of \"segment.bytes\" is then 64 MiB.",
        rule: Rule::Field {
            get: |s| s.queue.is_declared.to_string(),
            set: |s, value| s.queue.set_declared(value),
        },
    },
    stored(
        QUEUE_FORMER_NAMES,
        "",
        ValueType::List,
        "",
        |_| Ok(()),
        "Names from which a queue was restored. A redrive also takes the dead letters of these names.",
    ),
    Setting {
        name: QUEUE_HELD_MAX,
        node_name: "",
        value_type: ValueType::Int,
        documentation: "Maximum number of jobs of a queue that workers hold at once, up to 8192. Each partition gets an \
                        equal share, of at least one job. 0: no limit.",
        rule: Rule::Field {
            get: |settings| settings.queue.held_max.to_string(),
            set: |settings, value| settings.queue.set_held_max(value),
        },
    },
    Setting {
        name: QUEUE_ID_WINDOW,
        node_name: "",
        value_type: ValueType::Long,
        documentation: "Time for which a queue stores no further job with the same header \"laminarmq-id\", in milliseconds: \
                        from one second to 366 days.",
        rule: Rule::Field {
            get: |settings| settings.queue.id_window().as_millis().to_string(),
            set: |settings, value| settings.queue.set_id_window(value),
        },
    },
    Setting {
        name: QUEUE_ORDER,
        node_name: "",
        value_type: ValueType::String,
        documentation: "Order of the jobs of a queue: \"none\", or \"key\" to deliver a job once all earlier ones with its \
                        key are finished. Such a queue has no delays, and gets no further partitions. Change it only \
                        while there are no unfinished jobs.",
        rule: Rule::Field {
            get: |s| s.queue.order_name().to_owned(),
            set: |s, value| s.queue.set_order(value),
        },
    },
    Setting {
        name: QUEUE_PARTITIONER,
        node_name: "",
        value_type: ValueType::String,
        documentation: "The hash by which senders must select the partition of an ordered job, or of a job with an id: \
                        \"murmur2\", \"crc32\" or \"fnv1a\". With \"auto\" the queue learns it, and with \"any\" it checks \
                        nothing.",
        rule: Rule::Field {
            get: |settings| settings.queue.partitioning.name().to_owned(),
            set: |settings, value| settings.queue.set_partitioning(value),
        },
    },
    stored(
        QUEUE_PARTITIONER_LEARNED,
        "",
        ValueType::String,
        "",
        |_| Ok(()),
        "What a queue has learned about the partitioner of its senders. The broker sets it. After a reset, \
         the queue learns again.",
    ),
    Setting {
        name: QUEUE_PAUSED,
        node_name: "",
        value_type: ValueType::Boolean,
        documentation: "Whether a queue delivers no jobs. It still takes new jobs and outcomes.",
        rule: Rule::Field {
            get: |settings| settings.queue.is_paused.to_string(),
            set: |settings, value| settings.queue.set_paused(value),
        },
    },
    Setting {
        name: QUEUE_PAUSED_UNTIL,
        node_name: "",
        value_type: ValueType::Long,
        documentation: "Time before which a queue delivers no jobs, in milliseconds since 1970.",
        rule: Rule::Field {
            get: |settings| settings.queue.paused_until_ms.to_string(),
            set: |settings, value| settings.queue.set_paused_until(value),
        },
    },
    Setting {
        name: QUEUE_RATE,
        node_name: "",
        value_type: ValueType::String,
        documentation: "Maximum rate of the deliveries of a queue with one partition, such as 10/s or 100/m. 0: no limit.",
        rule: Rule::Field {
            get: |settings| settings.queue.rate.to_string(),
            set: |settings, value| settings.queue.set_rate(value),
        },
    },
    stored(
        "remote.copy.lag.bytes",
        "",
        ValueType::Long,
        "-1",
        |value| long(value, -1).map(drop),
        "Size of the newest records that are not copied to remote storage, in bytes. Has no effect: records are copied for each restore point.",
    ),
    stored(
        "remote.copy.lag.ms",
        "",
        ValueType::Long,
        "0",
        |value| long(value, -1).map(drop),
        "Age from which a segment is copied to remote storage, in milliseconds. Has no effect: records are copied for each restore point.",
    ),
    Setting {
        name: "remote.log.copy.disable",
        node_name: "",
        value_type: ValueType::Boolean,
        documentation: "Whether the tier of a topic gets no further records. Those that it has stay readable.",
        rule: Rule::Field {
            get: |settings| settings.tiering.is_copy_disabled.to_string(),
            set: |settings, value| {
                boolean_value(value).map(|value| settings.tiering.is_copy_disabled = value)
            },
        },
    },
    Setting {
        name: DELETE_ON_DISABLE,
        node_name: "",
        value_type: ValueType::Boolean,
        documentation: "Whether tiered storage may be turned off for a topic, which deletes the records that are only in the bucket.",
        rule: Rule::Field {
            get: |settings| settings.tiering.deletes_on_disable.to_string(),
            set: |settings, value| {
                boolean_value(value).map(|value| settings.tiering.deletes_on_disable = value)
            },
        },
    },
    Setting {
        name: REMOTE_STORAGE_ENABLE,
        node_name: "remote.log.storage.system.enable",
        value_type: ValueType::Boolean,
        documentation: "Whether old records move to the bucket of the backup, where consumers still read them.",
        rule: Rule::Field {
            get: |settings| settings.tiering.is_enabled.to_string(),
            set: |settings, value| {
                boolean_value(value).map(|value| settings.tiering.is_enabled = value)
            },
        },
    },
    Setting {
        name: "retention.bytes",
        node_name: "log.retention.bytes",
        value_type: ValueType::Long,
        documentation: "Minimum size of a partition that is retained, in bytes; older segments are deleted. -1: no limit.",
        rule: Rule::Field {
            get: |s| bound_text(s.retention.bytes),
            set: |s, value| {
                s.retention.bytes = bound(value)?;
                Ok(())
            },
        },
    },
    Setting {
        name: RETENTION_MS,
        node_name: "log.retention.ms",
        value_type: ValueType::Long,
        documentation: "Minimum time that records are retained, in milliseconds; older segments are deleted. -1: no limit.",
        rule: Rule::Field {
            get: |s| bound_text(s.retention.age_ms),
            set: |s, value| {
                s.retention.age_ms = bound(value)?;
                Ok(())
            },
        },
    },
    Setting {
        name: SCHEMA_VALIDATION,
        node_name: "",
        value_type: ValueType::String,
        documentation: "Rejects records that lack the id of a registered schema: \"value\" of the subject TOPIC-value, \"key\" of \
                        TOPIC-key, \"both\" or \"none\". Null keys and values pass.",
        rule: Rule::Field {
            get: |s| s.schema_validation.as_str().to_owned(),
            set: |s, value| {
                let parsed = SchemaValidation::parse(value);
                s.schema_validation = parsed.ok_or("\"none\", \"key\", \"value\" or \"both\"")?;
                Ok(())
            },
        },
    },
    Setting {
        name: "segment.bytes",
        node_name: "log.segment.bytes",
        value_type: ValueType::Int,
        documentation: "Size at which a segment is closed and the next one is started, in bytes.",
        rule: Rule::Field {
            get: |s| s.segment_bytes.to_string(),
            set: |s, value| {
                s.segment_bytes =
                    number(value, limits::SEGMENT_BYTES_MIN, limits::SEGMENT_BYTES_MAX)?;
                Ok(())
            },
        },
    },
    stored(
        "segment.index.bytes",
        "log.index.size.max.bytes",
        ValueType::Int,
        "10485760",
        |value| int(value, 4, i32::MAX).map(drop),
        "Maximum size of the index of a segment, in bytes. Has no effect: an index grows with its segment.",
    ),
    stored(
        "segment.jitter.ms",
        "log.roll.jitter.ms",
        ValueType::Long,
        "0",
        |value| long(value, 0).map(drop),
        "Maximum random deviation from \"segment.ms\", in milliseconds. Has no effect: each partition starts its \
         segments by itself.",
    ),
    Setting {
        name: "segment.ms",
        node_name: "log.roll.ms",
        value_type: ValueType::Long,
        documentation: "Maximum age of a segment, in milliseconds; after that, the next record starts a new one.",
        rule: Rule::Field {
            get: |s| bound_text(s.retention.segment_age_ms),
            set: |s, value| {
                s.retention.segment_age_ms = Some(number(value, 1, i64::MAX.unsigned_abs())?);
                Ok(())
            },
        },
    },
    stored(
        "unclean.leader.election.enable",
        "unclean.leader.election.enable",
        ValueType::Boolean,
        "false",
        boolean,
        "Whether a replica that is missing acknowledged records can become the leader. Has no effect: it never can. \
         After the loss of a majority, use \"laminarmq cluster recover\".",
    ),
];
