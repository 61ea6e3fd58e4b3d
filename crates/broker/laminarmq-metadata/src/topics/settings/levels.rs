//! Which topic configs may be stored at which [feature level](laminarmq_types::features).
//!
//! A node stops when it reads a config or a value that it does not know. The tables describe released versions, so their rows
//! never change.

use super::SettingError;
use super::table::SCHEMA_VALIDATION;
use super::types::BACKUP_ENABLE;
use super::values::NO_LIMIT;
use crate::queues::settings::{
    DEAD_LETTERS_ENABLE, QUEUE_DELAY_MAX, QUEUE_ENABLE, QUEUE_FORMER_NAMES, QUEUE_HELD_MAX,
    QUEUE_ID_WINDOW, QUEUE_ORDER, QUEUE_PAUSED,
};
use crate::tiering::settings::REMOTE_STORAGE_ENABLE;
use laminarmq_types::features::Feature::{
    AllTopicConfigs, Backups, Compaction, JobControl, LaterTopicConfigs, Queues, Schemas, Tiering,
};
use laminarmq_types::features::{Feature, FeatureLevel};
use laminarmq_types::queues::partitioning::{QUEUE_PARTITIONER, QUEUE_PARTITIONER_LEARNED};
use laminarmq_types::retention::EXPIRY_SUSPENDED;
use std::collections::BTreeMap;

/// Configs of which versions without the feature accept one value.
pub(super) const ONLY_VALUES: [(&str, &str, Feature); 14] = [
    ("cleanup.policy", "delete", Compaction),
    ("delete.retention.ms", "86400000", Compaction),
    ("max.compaction.lag.ms", NO_LIMIT, Compaction),
    ("min.cleanable.dirty.ratio", "0.5", Compaction),
    ("min.compaction.lag.ms", "0", Compaction),
    ("compression.type", "producer", AllTopicConfigs),
    ("flush.messages", NO_LIMIT, AllTopicConfigs),
    ("flush.ms", NO_LIMIT, AllTopicConfigs),
    ("message.timestamp.after.max.ms", NO_LIMIT, AllTopicConfigs),
    ("message.timestamp.before.max.ms", NO_LIMIT, AllTopicConfigs),
    ("preallocate", "false", AllTopicConfigs),
    ("segment.jitter.ms", "0", AllTopicConfigs),
    ("unclean.leader.election.enable", "false", AllTopicConfigs),
    (REMOTE_STORAGE_ENABLE, "false", Tiering),
];

/// Defaults that the first version does not know. Without [`AllTopicConfigs`] they are accepted, but not stored.
const UNKNOWN_DEFAULTS: [(&str, &str); 13] = [
    ("compression.gzip.level", "-1"),
    ("compression.lz4.level", "9"),
    ("compression.zstd.level", "3"),
    ("file.delete.delay.ms", "60000"),
    ("follower.replication.throttled.replicas", ""),
    ("index.interval.bytes", "4096"),
    ("leader.replication.throttled.replicas", ""),
    ("local.retention.bytes", "-2"),
    ("local.retention.ms", "-2"),
    ("message.timestamp.after.max.ms", "3600000"),
    ("remote.log.copy.disable", "false"),
    ("remote.log.delete.on.disable", "false"),
    ("segment.index.bytes", "10485760"),
];

/// Configs that later features have added, with their defaults. Without the feature, those are accepted, but not stored.
pub(super) const ADDED: [(&str, &str, Feature); 16] = [
    (SCHEMA_VALIDATION, "none", Schemas),
    (DEAD_LETTERS_ENABLE, "false", Queues),
    (QUEUE_DELAY_MAX, "0", Queues),
    (QUEUE_ENABLE, "false", Queues),
    (QUEUE_ORDER, "none", Queues),
    (BACKUP_ENABLE, "true", Backups),
    (EXPIRY_SUSPENDED, "false", Backups),
    (QUEUE_FORMER_NAMES, "", JobControl),
    (QUEUE_HELD_MAX, "0", JobControl),
    (QUEUE_ID_WINDOW, "300000", JobControl),
    (QUEUE_PARTITIONER, "auto", JobControl),
    (QUEUE_PARTITIONER_LEARNED, "", JobControl),
    (QUEUE_PAUSED, "false", JobControl),
    (
        "max.decompressed.message.bytes",
        "2147483639",
        LaterTopicConfigs,
    ),
    ("remote.copy.lag.bytes", "-1", LaterTopicConfigs),
    ("remote.copy.lag.ms", "0", LaterTopicConfigs),
];

/// Removes the defaults that may not be stored at this level, and rejects other such values.
pub fn fit_to_level(
    pairs: &mut BTreeMap<String, String>,
    level: FeatureLevel,
) -> Result<(), SettingError> {
    if !level.has(AllTopicConfigs) {
        pairs.retain(|name, value| {
            !unknown_default(name).is_some_and(|default| default.eq_ignore_ascii_case(value))
        });
    }
    for (name, default, feature) in ADDED {
        if !level.has(feature)
            && pairs
                .get(name)
                .is_some_and(|it| it.eq_ignore_ascii_case(default))
        {
            pairs.remove(name);
        }
    }
    for (name, value) in pairs {
        if let Some(feature) = feature_of(name, value).filter(|it| !level.has(*it)) {
            return Err(SettingError::Level {
                name: name.clone(),
                value: value.clone(),
                needed: feature.level(),
                level,
            });
        }
    }
    Ok(())
}

/// The feature that all nodes need to read this pair.
fn feature_of(name: &str, value: &str) -> Option<Feature> {
    if let Some((.., feature)) = ADDED.iter().find(|(added, ..)| *added == name) {
        return Some(*feature);
    }
    match ONLY_VALUES.iter().find(|(known, ..)| *known == name) {
        Some((_, only, feature)) => (!only.eq_ignore_ascii_case(value)).then_some(*feature),
        None => unknown_default(name).map(|_| AllTopicConfigs),
    }
}

fn unknown_default(name: &str) -> Option<&'static str> {
    let row = UNKNOWN_DEFAULTS.iter().find(|(known, _)| *known == name);
    row.map(|(_, default)| *default)
}
