//! Topic names and topic configs.

pub mod name;
pub mod settings;

pub use name::{
    GROUPS_TOPIC, METADATA_TOPIC, NameError, SCHEMAS_TOPIC, TRANSACTIONS_TOPIC, check_name,
    is_internal,
};
pub use settings::{
    Described, DynamicConfigs, Edit, Operation, Resource, SchemaValidation, SettingError,
    TimestampType, TopicDefaults, TopicSettings, ValueType, collect_pairs, describe_group,
    describe_loggers, edit_dynamic, edit_pairs, find_dynamic, fit_to_level,
};
