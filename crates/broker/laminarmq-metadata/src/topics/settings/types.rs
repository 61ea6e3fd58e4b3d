//! The configs of a topic as values, and the errors of their validation.

use super::cleanup::{CleanupPolicy, CompactionSettings};
use super::compression::CompressionSettings;
use super::restore::RestoreSource;
use crate::queues::settings::QueueSettings;
use crate::tiering::settings::TieringSettings;
use laminarmq_replica::Flush;
use laminarmq_types::limits;
use laminarmq_types::mirrors::MirrorSource;
use laminarmq_types::retention::Retention;

pub const BACKUP_ENABLE: &str = "backup.enable";

/// Who sets the timestamp of a record: `message.timestamp.type`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum TimestampType {
    /// The producer.
    #[default]
    Create,
    /// The broker, when it appends the batch.
    LogAppend,
}

/// The parts of a record that must have the id of a registered schema: `schema.validation`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum SchemaValidation {
    #[default]
    None,
    Key,
    Value,
    Both,
}

impl SchemaValidation {
    pub(super) fn parse(text: &str) -> Option<Self> {
        [Self::None, Self::Key, Self::Value, Self::Both]
            .into_iter()
            .find(|it| it.as_str().eq_ignore_ascii_case(text))
    }

    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Key => "key",
            Self::Value => "value",
            Self::Both => "both",
        }
    }
}

/// Defaults from the broker configuration, for topics without configs of their own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TopicDefaults {
    pub flush: Flush,
    /// At least 1.
    pub min_insync_replicas: u32,
    /// `retention.ms` of new topics; `None`: unlimited. Unlike the other defaults, it is stored with the topic when the
    /// topic is created, and only a longer default changes it there. A topic without it keeps all records, like every topic
    /// that was created before this default existed.
    pub retention_ms: Option<u64>,
}

/// The configs in effect for one topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicSettings {
    pub flush: Flush,
    /// Maximum size of a segment; then a new one is started.
    pub segment_bytes: u64,
    /// Maximum size of a batch, header included.
    pub max_message_bytes: u32,
    pub timestamp_type: TimestampType,
    /// How far the timestamp of a record may be ahead of the clock, in milliseconds; `None`: no limit.
    pub timestamp_after_max_ms: Option<i64>,
    /// The same for timestamps behind the clock.
    pub timestamp_before_max_ms: Option<i64>,
    pub compression: CompressionSettings,
    /// At least 1; see [`Self::min_in_sync`].
    pub min_insync_replicas: u32,
    /// The limits of deletion; see [`Self::retention_in_effect`].
    pub retention: Retention,
    pub cleanup: CleanupPolicy,
    pub compaction: CompactionSettings,
    pub schema_validation: SchemaValidation,
    pub queue: QueueSettings,
    /// Whether a backup has its records.
    pub is_backed_up: bool,
    pub tiering: TieringSettings,
    /// Set by a restore, since old records would expire at once.
    pub is_expiry_suspended: bool,
    /// Set until its restore is complete. Meanwhile clients can only read or delete the topic, and it is not backed up.
    pub restore: Option<RestoreSource>,
    /// It stays after the promotion.
    pub mirror: Option<MirrorSource>,
}

/// Why a config is rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SettingError {
    #[error("unknown topic config {0:?}")]
    Unknown(String),
    #[error(
        "{0:?} is not a broker config that clients can change; `laminarmq serve --help` lists the settings that the broker reads when it starts"
    )]
    NotDynamic(String),
    #[error("unknown {what} {name:?}: describe the resource to list the valid ones")]
    NotListed { what: &'static str, name: String },
    #[error("{max} groups have configs already: delete those of another group first", max = limits::GROUPS_WITH_CONFIGS_MAX)]
    TooManyGroups,
    #[error(
        "the value of {name:?} is longer than {} bytes",
        limits::CONFIG_VALUE_BYTES_MAX
    )]
    TooLong { name: String },
    #[error(
        "a rate needs a queue of one partition, because the leaders of partitions do not coordinate, and this one has {0}; use a queue that is created with `-p 1`"
    )]
    RateOfPartitions(usize),
    #[error("{name} needs a value")]
    NoValue { name: String },
    #[error("{name}={value:?} is not valid: it must be {want}")]
    Invalid {
        name: String,
        value: String,
        want: String,
    },
    #[error("{name} is not a list: set its value instead of appending or subtracting")]
    NotAList { name: String },
    #[error("{0:?} occurs more than once")]
    Twice(String),
    #[error("{0} topic configs, at most {max} are allowed", max = limits::TOPIC_CONFIGS_MAX)]
    TooMany(usize),
}
