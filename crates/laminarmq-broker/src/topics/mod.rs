//! Topic names and topic configs.

pub(crate) mod name;
pub(crate) mod settings;

pub(crate) use name::{NameError, check_name, is_internal};
pub(crate) use settings::{
    Described, DynamicConfigs, Edit, Operation, Resource, SettingError, TimestampType,
    TopicDefaults, TopicSettings, ValueType, collect_pairs, describe_group, describe_loggers,
    edit_dynamic, edit_pairs, find_dynamic, fit_to_level,
};
