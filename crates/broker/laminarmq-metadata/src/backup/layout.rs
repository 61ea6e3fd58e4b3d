//! Describes a topic to the backup.

use crate::state::Topic;
use crate::topics::TopicSettings;
use laminarmq_types::backup::{TierPolicy, TopicLayout};
use laminarmq_types::retention::Retention;
use laminarmq_types::topic_names::is_internal;

impl Topic {
    /// `settings` are those in effect for this topic.
    pub fn layout(&self, settings: &TopicSettings) -> TopicLayout<'_> {
        TopicLayout {
            name: &self.name,
            id: self.id,
            groups: self.partitions.iter().map(|it| it.group).collect(),
            is_backed_up: settings.is_backed_up || is_internal(&self.name),
            tier: settings.tiering.is_enabled.then(|| tier_policy(settings)),
        }
    }
}

/// The tier of a topic that is being restored neither grows nor expires.
fn tier_policy(settings: &TopicSettings) -> TierPolicy {
    let is_restored = settings.restore.is_none();
    TierPolicy {
        is_copied: is_restored && !settings.tiering.is_copy_disabled,
        retention: if is_restored {
            settings.retention_in_effect()
        } else {
            Retention::default()
        },
    }
}
