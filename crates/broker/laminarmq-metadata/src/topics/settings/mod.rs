//! Topic configs, under the names that Kafka uses.
//!
//! A topic stores the configs that clients set, as text. [`TopicSettings`] is their parsed form, combined with the
//! defaults of the node. The `table` defines the configs.

mod cleanup;
mod compression;
mod describe;
mod dynamic;
mod edit;
pub(crate) mod offset_reset;
pub(crate) mod replace;
pub(crate) mod replication_origin;
mod resources;
mod restore;
pub(crate) mod retention_origin;
mod setting;
mod table;
#[cfg(test)]
mod tests;
pub(crate) mod types;
pub(crate) mod values;

pub use crate::queues::settings::QueueSettings;
pub use crate::queues::share_settings::{
    DeadLetterRoute, ShareConfigs, ShareSettings, default_dead_letter_topic,
};
pub use crate::tiering::settings::{
    DELETE_ON_DISABLE, REMOTE_STORAGE_ENABLE, TIERING_SYSTEM_ENABLE, TieringSettings, keep_tier,
};
pub(crate) use crate::tiering::settings::{ends_tier_without_consent, is_tiered};
pub use cleanup::{CleanupPolicy, CompactionSettings};
pub use compression::CompressionSettings;
pub use describe::Described;
pub use dynamic::{DynamicConfigs, check_dynamic, default_of_topics, find_dynamic};
pub use edit::{Edit, Operation, edit_dynamic, edit_pairs};
pub use offset_reset::OffsetReset;
pub use replication_origin::ReplicationOrigin;
pub use resources::{Resource, describe_group, describe_loggers};
pub use restore::{RESTORE_SOURCE, RestoreSource};
pub use setting::ValueType;
pub(crate) use table::RETENTION_MS;
pub use types::{
    BACKUP_ENABLE, SchemaValidation, SettingError, TimestampType, TopicDefaults, TopicSettings,
};

use describe::{Source, Synonym};
use dynamic::{THREAD_CONFIGS, THROTTLE_CONFIGS};
use replication_origin::REPLICATION_ORIGIN;
use retention_origin::{RETENTION_ORIGIN, RetentionOrigin};
use setting::Setting;
use table::{FLUSH_LIMITS, TOPIC_CONFIGS, find};

use laminarmq_replica::Flush;
use laminarmq_types::limits;
use laminarmq_types::mirrors::{MIRROR_SOURCE, MirrorSource, Phase};
use laminarmq_types::retention::Retention;
use laminarmq_types::tiering::LocalRetention;
use laminarmq_types::time::millis;
use std::collections::BTreeMap;

/// The configs that only the broker sets.
const HIDDEN: [&str; 4] = [
    RESTORE_SOURCE,
    MIRROR_SOURCE,
    RETENTION_ORIGIN,
    REPLICATION_ORIGIN,
];

impl TopicDefaults {
    /// Adds the configs whose defaults are fixed when a topic is created.
    pub fn fix(&self, pairs: &mut BTreeMap<String, String>) {
        if let Some(ms) = self.retention_ms {
            let pair = pairs.entry(RETENTION_MS.to_owned());
            pair.or_insert_with(|| ms.to_string());
        }
    }

    /// Like [`Self::fix`], for a change of a topic whose configs were `before`: if the change removes such a config,
    /// the topic gets the default.
    pub fn fix_again(
        &self,
        before: &BTreeMap<String, String>,
        pairs: &mut BTreeMap<String, String>,
    ) {
        if before.contains_key(RETENTION_MS) {
            self.fix(pairs);
        }
    }
}

impl Default for TopicDefaults {
    fn default() -> Self {
        Self {
            flush: Flush::Sync,
            min_insync_replicas: 1,
            retention_ms: Some(millis(limits::RETENTION_DEFAULT)),
        }
    }
}

impl TopicSettings {
    /// Whether a power loss may take records that consumers have read.
    pub fn may_lose_read_records(&self) -> bool {
        self.flush == Flush::Os
    }

    /// The configs of a topic that sets none itself.
    pub fn of_defaults(defaults: TopicDefaults) -> Self {
        Self {
            flush: defaults.flush,
            segment_bytes: limits::SEGMENT_BYTES_DEFAULT,
            max_message_bytes: limits::BATCH_BYTES_DEFAULT,
            timestamp_type: TimestampType::Create,
            timestamp_after_max_ms: Some(limits::TIMESTAMP_AFTER_MAX_MS),
            timestamp_before_max_ms: None,
            compression: CompressionSettings::default(),
            min_insync_replicas: defaults.min_insync_replicas,
            retention: Retention {
                age_ms: None,
                bytes: None,
                segment_age_ms: Some(limits::SEGMENT_AGE_DEFAULT_MS),
                is_suspended: false,
                rolls_without_append: false,
                fitted_segment_bytes: None,
                local: LocalRetention::default(),
            },
            cleanup: CleanupPolicy::default(),
            compaction: CompactionSettings::default(),
            schema_validation: SchemaValidation::None,
            queue: QueueSettings::default(),
            is_backed_up: true,
            tiering: TieringSettings::default(),
            is_expiry_suspended: false,
            restore: None,
            mirror: None,
        }
    }

    /// Parses `pairs` and applies them on top of `defaults`.
    pub fn resolve(
        pairs: &BTreeMap<String, String>,
        defaults: TopicDefaults,
    ) -> Result<Self, SettingError> {
        let mut settings = Self::of_defaults(defaults);
        for (name, value) in pairs
            .iter()
            .filter(|(name, _)| !HIDDEN.contains(&name.as_str()))
        {
            settings.set(name, value, pairs)?;
        }
        if let Some(source) = pairs.get(RESTORE_SOURCE) {
            let unknown = || SettingError::Unknown(RESTORE_SOURCE.to_owned());
            settings.restore = Some(RestoreSource::parse(source).ok_or_else(unknown)?);
            settings.is_backed_up = false;
        }
        if let Some(source) = pairs.get(MIRROR_SOURCE) {
            let unknown = || SettingError::Unknown(MIRROR_SOURCE.to_owned());
            settings.mirror = Some(MirrorSource::parse(source).ok_or_else(unknown)?);
        }
        settings.check_compaction_lags()?;
        settings.add_queue_defaults(pairs);
        settings.check_queue()?;
        settings.check_tiering()?;
        Ok(settings)
    }

    /// Whether the topic is a mirror that is not promoted yet.
    #[inline]
    pub fn is_mirror(&self) -> bool {
        self.mirror
            .as_ref()
            .is_some_and(|source| source.phase != Phase::Promoted)
    }

    /// Whether lost records are copied again, at the same offsets.
    pub fn follows_source(&self) -> bool {
        self.mirror
            .as_ref()
            .is_some_and(|source| source.phase == Phase::Following)
    }

    fn check_compaction_lags(&self) -> Result<(), SettingError> {
        let CompactionSettings {
            min_lag_ms,
            max_lag_ms,
            ..
        } = self.compaction;
        if min_lag_ms > max_lag_ms {
            return Err(SettingError::Invalid {
                name: "min.compaction.lag.ms".to_owned(),
                value: min_lag_ms.to_string(),
                want: format!("at most max.compaction.lag.ms, which is {max_lag_ms}"),
            });
        }
        Ok(())
    }

    /// The retention limits with the cleanup policy applied: without "delete", records do not expire. A compacted topic
    /// starts new segments in time for `max.compaction.lag.ms`, because only full segments are compacted.
    #[inline(always)]
    pub fn retention_in_effect(&self) -> Retention {
        let mut retention = self.retention;
        // Only a declared queue keeps unfinished jobs. Elsewhere a record would expire before it is due.
        if !self.queue.is_declared {
            retention.age_ms = retention
                .age_ms
                .map(|it| it.saturating_add(self.queue.delay_max_ms));
        }
        retention.is_suspended = self.is_expiry_suspended;
        // The limit of the size of a queue still rejects producers.
        if !self.cleanup.deletes() || (self.is_expiry_suspended && !self.queue.is_declared) {
            (retention.age_ms, retention.bytes) = (None, None);
        }
        if self.cleanup.compacts() {
            let age_ms = retention.segment_age_ms;
            let age_ms = age_ms.map_or(self.compaction.max_lag_ms, |age_ms| {
                age_ms.min(self.compaction.max_lag_ms)
            });
            retention.segment_age_ms = Some(age_ms);
            retention.rolls_without_append = self.compaction.max_lag_ms < i64::MAX.unsigned_abs();
        }
        let fit = |bytes: u64| {
            (bytes / limits::SEGMENTS_PER_RETENTION).max(limits::FITTED_SEGMENT_BYTES_MIN)
        };
        retention.local = self.tiering.local_retention();
        let limits = [retention.bytes, retention.local.bytes];
        retention.fitted_segment_bytes = (limits.into_iter().flatten().min())
            .filter(|_| !self.has_own_segment_bytes())
            .map(fit);
        retention
    }

    /// Whether `segment.bytes` differs from its default. Tools that copy all configs set the default value too.
    pub fn has_own_segment_bytes(&self) -> bool {
        let is_of_queue = self.queue.is_declared
            && matches!(
                self.segment_bytes,
                limits::QUEUE_SEGMENT_BYTES_DEFAULT | limits::CREATED_QUEUE_SEGMENT_BYTES
            );
        self.segment_bytes != limits::SEGMENT_BYTES_DEFAULT && !is_of_queue
    }

    /// The size at which a leader with a disk of this size rolls a segment. Unless the size is set, a segment is a small part of both the
    /// disk and the retention, because its space returns only as a whole, or by a copy.
    pub fn segment_bytes_on(&self, disk_bytes: u64) -> u64 {
        if self.has_own_segment_bytes() {
            return self.segment_bytes;
        }
        let of_retention = self
            .retention_in_effect()
            .fitted_segment_bytes
            .unwrap_or(u64::MAX);
        let largest = if self.tiering.is_enabled {
            limits::TIERED_SEGMENT_BYTES
        } else {
            self.segment_bytes
        };
        (largest.min(of_retention)).min(limits::segment_bytes_of_disk(disk_bytes))
    }

    /// Returns how many replicas must have a batch before it is acknowledged with acks=all, for a partition with this
    /// number of replicas.
    ///
    /// A value above the number of replicas means all of them, as in Kafka.
    pub fn min_in_sync(&self, replicas: usize) -> u32 {
        u32::try_from(replicas).map_or(self.min_insync_replicas, |replicas| {
            self.min_insync_replicas.min(replicas)
        })
    }

    /// Those of the `stored` configs of a topic that a client has set. `defaults` has the present retention of new topics.
    pub fn chosen(
        stored: &BTreeMap<String, String>,
        defaults: TopicDefaults,
    ) -> BTreeMap<String, String> {
        let mut chosen = stored.clone();
        chosen.retain(|name, _| !HIDDEN.contains(&name.as_str()));
        let has_default_retention = match RetentionOrigin::of(stored) {
            Some(origin) => origin == RetentionOrigin::Default,
            None => {
                stored.get(RETENTION_MS).and_then(|ms| ms.parse().ok()) == defaults.retention_ms
            }
        };
        // A retention without a limit is never stored as a default.
        if has_default_retention && stored.get(RETENTION_MS).is_some_and(|ms| ms != "-1") {
            chosen.remove(RETENTION_MS);
        }
        chosen
    }

    /// Returns all configs with their values and sources. `given` contains the configs of the topic itself, `defaults`
    /// those of the node.
    pub fn describe(
        &self,
        given: &BTreeMap<String, String>,
        defaults: TopicDefaults,
        dynamic: &DynamicConfigs,
    ) -> Vec<Described> {
        let of_node = Self::of_node(defaults, dynamic);
        let describe = |(setting, of_node): (&'static Setting, Described)| {
            let value = setting.value(self, given.get(setting.name).or(dynamic.get(setting)));
            let is_given = given.contains_key(setting.name);
            // A default retention is stored too. It is reported as the default while it has that value.
            let is_stored_default = setting.name == RETENTION_MS
                && RetentionOrigin::of(given) != Some(RetentionOrigin::Client);
            if value == of_node.value && (!is_given || is_stored_default) {
                return Described {
                    name: setting.name,
                    ..of_node
                };
            }
            if !is_given {
                // The topic was created before this default existed, or another config implies the value.
                return Described::of_default(setting.name, value, &of_node);
            }
            let of_topic = Synonym {
                name: setting.name,
                value: value.clone(),
                source: Source::Topic,
            };
            let mut synonyms = vec![of_topic];
            synonyms.extend(of_node.synonyms);
            Described {
                name: setting.name,
                value,
                source: Source::Topic,
                synonyms,
                ..of_node
            }
        };
        let described = TOPIC_CONFIGS.iter().zip(of_node).map(describe);
        described.map(Described::without_hidden_default).collect()
    }

    /// Returns the topic defaults and the other dynamic configs of a node, under the names of the broker configs.
    pub fn describe_node(defaults: TopicDefaults, dynamic: &DynamicConfigs) -> Vec<Described> {
        let mut described = Self::of_node(defaults, dynamic);
        described.retain(|described| !described.name.is_empty());
        described
    }

    /// The same in the order of the tables, with an empty name where there is no broker config.
    fn of_node(defaults: TopicDefaults, dynamic: &DynamicConfigs) -> Vec<Described> {
        let of_new_topic = |defaults: TopicDefaults| {
            let mut settings = Self::of_defaults(defaults);
            settings.retention.age_ms = defaults.retention_ms;
            settings
        };
        let built_in = of_new_topic(TopicDefaults::default());
        let of_node = of_new_topic(defaults);
        let describe = |setting: &'static Setting| {
            let at_start = Described::of_node(
                setting.node_name,
                setting.value_type,
                setting.documentation,
                setting.value(&of_node, None),
                setting.value(&built_in, None),
            );
            dynamic.describe(setting, at_start)
        };
        TOPIC_CONFIGS
            .iter()
            .chain(THREAD_CONFIGS)
            .chain(
                THROTTLE_CONFIGS
                    .iter()
                    .filter(|it| dynamic.get(it).is_some()),
            )
            .map(describe)
            .collect()
    }

    /// Sets one config of a topic that stores `pairs`.
    fn set(
        &mut self,
        name: &str,
        value: &str,
        pairs: &BTreeMap<String, String>,
    ) -> Result<(), SettingError> {
        let setting = find(name).ok_or_else(|| SettingError::Unknown(name.to_owned()))?;
        setting.apply(self, name, value)?;
        // A sync for every batch satisfies each of these limits.
        if FLUSH_LIMITS.contains(&name)
            && value.parse() != Ok(i64::MAX)
            && !pairs.contains_key("flush")
        {
            self.flush = Flush::Sync;
        }
        Ok(())
    }
}

/// Collects the configs of a request into a map. Each name must occur once and have a value. Spaces around a value are
/// removed.
pub fn collect_pairs(
    pairs: impl ExactSizeIterator<Item = (String, Option<String>)>,
) -> Result<BTreeMap<String, String>, SettingError> {
    check_count(pairs.len())?;
    let mut map = BTreeMap::new();
    for (name, value) in pairs {
        let Some(value) = value else {
            return Err(SettingError::NoValue { name });
        };
        if HIDDEN.contains(&name.as_str()) {
            return Err(SettingError::Unknown(name));
        }
        if map.contains_key(&name) {
            return Err(SettingError::Twice(name));
        }
        check_length(&name, &value)?;
        map.insert(name, value.trim().to_owned());
    }
    Ok(map)
}

fn check_length(name: &str, value: &str) -> Result<(), SettingError> {
    if value.len() > limits::CONFIG_VALUE_BYTES_MAX {
        return Err(SettingError::TooLong {
            name: name.to_owned(),
        });
    }
    Ok(())
}

fn check_count(count: usize) -> Result<(), SettingError> {
    if count > limits::TOPIC_CONFIGS_MAX {
        return Err(SettingError::TooMany(count));
    }
    Ok(())
}
