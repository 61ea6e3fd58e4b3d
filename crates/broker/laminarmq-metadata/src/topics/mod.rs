//! Topic names and topic configs.

pub mod settings;

pub use settings::{
    DeadLetterRoute, Described, DynamicConfigs, Edit, OffsetReset, Operation, QueueSettings,
    ReplicationOrigin, Resource, SchemaValidation, SettingError, ShareConfigs, ShareSettings,
    TimestampType, TopicDefaults, TopicSettings, ValueType, collect_pairs,
    default_dead_letter_topic, describe_group, describe_loggers, edit_dynamic, edit_pairs,
    find_dynamic,
};
