//! The configs that topics have from the defaults of their cluster.

use std::collections::BTreeMap;

use laminarmq_admin::{Admin, ClientError, Resource};
use laminarmq_control::queues::configs::LETTER_HEADER_BYTES_MAX;

use crate::apply::state::State;
use crate::topic::typed_setting::readable;
use crate::topic_config::{BATCH_BYTES_MAX, Configs, RETENTION_MS};

pub(super) const MESSAGE_BYTES: &str = "max.message.bytes";
const CLEANUP: &str = "cleanup.policy";
/// The default of `serve --default-retention`.
const USUAL_RETENTION_MS: i64 = 7 * 24 * 3600 * 1000;
/// A response has all configs of each topic, a few kilobytes.
const TOPICS_PER_REQUEST: usize = 500;

/// The values in effect of the configs above, by topic.
pub(super) struct InEffect(BTreeMap<String, Configs>);

impl InEffect {
    pub(super) async fn read(admin: &Admin, state: &State) -> Result<Self, ClientError> {
        let topics = Vec::from_iter(state.topics.keys().map(|name| Resource::Topic(name)));
        let mut all = BTreeMap::new();
        for some in topics.chunks(TOPICS_PER_REQUEST) {
            for (topic, mut settings) in admin.visible_settings(some).await? {
                settings.retain(|setting| {
                    [MESSAGE_BYTES, CLEANUP, RETENTION_MS].contains(&setting.name.as_str())
                });
                let values = settings
                    .into_iter()
                    .filter_map(|setting| Some((setting.name, setting.value?)));
                all.insert(topic, Configs::from_iter(values));
            }
        }
        Ok(Self(all))
    }

    fn get(&self, topic: &str, config: &str) -> Option<&str> {
        self.0.get(topic)?.get(config).map(String::as_str)
    }

    /// The `max.message.bytes` that the broker would give to the dead letters of this queue, as an export spells it.
    pub(super) fn letter_bytes(&self, queue: &str) -> Option<String> {
        let bytes: usize = self.get(queue, MESSAGE_BYTES)?.parse().ok()?;
        let bytes = bytes.saturating_add(LETTER_HEADER_BYTES_MAX as usize);
        Some(readable(
            MESSAGE_BYTES,
            &bytes.min(BATCH_BYTES_MAX).to_string(),
        ))
    }

    /// The config and its value, if they keep the records of the topic for longer than a new cluster would.
    pub(super) fn keeping(&self, topic: &str) -> Option<(&'static str, &str)> {
        let cleanup = self.get(topic, CLEANUP)?;
        if !cleanup.contains("delete") {
            return Some((CLEANUP, cleanup));
        }
        let retention = self.get(topic, RETENTION_MS)?;
        let ms: i64 = retention.parse().ok()?;
        (!(0..=USUAL_RETENTION_MS).contains(&ms)).then_some((RETENTION_MS, retention))
    }
}
