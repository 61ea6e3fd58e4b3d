//! The configs of tiered storage, and how they depend on the other configs of their topic.

use crate::queues::settings::{QUEUE_DELAY_MAX, QUEUE_ENABLE, QUEUE_ORDER};
use crate::topics::settings::types::BACKUP_ENABLE;
use crate::topics::settings::{SettingError, TopicSettings};
use laminarmq_types::tiering::LocalRetention;
use std::collections::BTreeMap;

pub const REMOTE_STORAGE_ENABLE: &str = "remote.storage.enable";
pub const DELETE_ON_DISABLE: &str = "remote.log.delete.on.disable";
/// The broker config that says whether topics can be tiered. It is no default for them.
pub const TIERING_SYSTEM_ENABLE: &str = "remote.log.storage.system.enable";

/// The value of `local.retention.*` that sets no limit of its own.
const AS_RETENTION: i64 = -2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TieringSettings {
    pub is_enabled: bool,
    /// The tier gets no further records, and stays readable.
    pub is_copy_disabled: bool,
    /// Whether tiering may be turned off, which deletes the records that are only in the tier.
    pub deletes_on_disable: bool,
    /// A negative value sets no limit.
    pub(crate) local_ms: i64,
    /// A negative value sets no limit.
    pub(crate) local_bytes: i64,
}

impl Default for TieringSettings {
    fn default() -> Self {
        Self {
            is_enabled: false,
            is_copy_disabled: false,
            deletes_on_disable: false,
            local_ms: AS_RETENTION,
            local_bytes: AS_RETENTION,
        }
    }
}

impl TieringSettings {
    pub(crate) fn local_retention(&self) -> LocalRetention {
        let limit = |value: i64| u64::try_from(value).ok().filter(|_| self.is_enabled);
        LocalRetention {
            is_tiered: self.is_enabled,
            age_ms: limit(self.local_ms),
            bytes: limit(self.local_bytes),
        }
    }
}

fn is_true(pairs: &BTreeMap<String, String>, name: &str) -> bool {
    let value = pairs.get(name);
    value.is_some_and(|value| value.eq_ignore_ascii_case("true"))
}

pub(crate) fn is_tiered(pairs: &BTreeMap<String, String>) -> bool {
    is_true(pairs, REMOTE_STORAGE_ENABLE)
}

/// Every node also asks this when it applies a command, so a change of the rule needs a new feature level.
pub(crate) fn ends_tier_without_consent(
    before: &BTreeMap<String, String>,
    after: &BTreeMap<String, String>,
) -> bool {
    is_tiered(before) && !is_tiered(after) && !is_true(after, DELETE_ON_DISABLE)
}

/// Changes the configs of a restored topic whose point has a tier, which may have records that were local too.
///
/// The point may be from just after tiering was turned off, and the new topic must not inherit the consent to that.
pub fn keep_tier(pairs: &mut BTreeMap<String, String>) {
    pairs.remove(DELETE_ON_DISABLE);
    let before = pairs.insert(REMOTE_STORAGE_ENABLE.to_owned(), true.to_string());
    if before.is_none_or(|value| !value.eq_ignore_ascii_case("true")) {
        for name in [BACKUP_ENABLE, QUEUE_DELAY_MAX, QUEUE_ENABLE, QUEUE_ORDER] {
            pairs.remove(name);
        }
        pairs.insert("cleanup.policy".to_owned(), "delete".to_owned());
    }
}

impl TopicSettings {
    pub(crate) fn check_tiering(&self) -> Result<(), SettingError> {
        if !self.tiering.is_enabled {
            return Ok(());
        }
        let obstacle = if self.cleanup.compacts() {
            format!(
                "cleanup.policy={}, because compacted topics stay local",
                self.cleanup.as_str()
            )
        } else if self.queue.is_declared {
            format!("{QUEUE_ENABLE}=true, because queues stay local")
        } else if self.queue.delay_max_ms > 0 {
            format!("{QUEUE_DELAY_MAX}, because topics with delays stay local")
        } else if !self.is_backed_up && self.restore.is_none() {
            format!("{BACKUP_ENABLE}=false, because the backup uploads the records")
        } else {
            return Ok(());
        };
        Err(SettingError::Invalid {
            name: REMOTE_STORAGE_ENABLE.to_owned(),
            value: "true".to_owned(),
            want: format!("\"false\" with {obstacle}"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topics::TopicDefaults;

    #[test]
    fn restored_topic_keeps_a_tier_that_was_being_turned_off() {
        let pairs = [
            (REMOTE_STORAGE_ENABLE, "false"),
            (DELETE_ON_DISABLE, "true"),
            (BACKUP_ENABLE, "false"),
            ("cleanup.policy", "compact"),
        ];
        let mut pairs =
            BTreeMap::from(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())));
        keep_tier(&mut pairs);
        let tiering = TopicSettings::resolve(&pairs, TopicDefaults::default())
            .unwrap()
            .tiering;
        assert!(tiering.is_enabled && !tiering.deletes_on_disable);
    }
}
