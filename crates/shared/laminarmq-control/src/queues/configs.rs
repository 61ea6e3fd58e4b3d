//! The configs of its topic and of its group in which a queue stores its options.

use super::{DEAD_LETTER_PREFIX, NewQueue, Order, QueueError, QueueOptions};
use laminarmq_types::limits::CREATED_QUEUE_SEGMENT_BYTES;
pub use laminarmq_types::queues::dead_letter::HEADER_BYTES_MAX as LETTER_HEADER_BYTES_MAX;
pub use laminarmq_types::queues::partitioning::QUEUE_PARTITIONER_LEARNED as LEARNED_PARTITIONER;
use std::collections::BTreeMap;

pub const ENABLE: &str = "queue.enable";
pub const TAKES_LETTERS: &str = "errors.deadletterqueue.group.enable";
pub const ORDER: &str = "queue.order";
pub const DELAY_MAX: &str = "queue.delay.max.ms";
pub const BYTES_MAX: &str = "retention.bytes";
pub const HELD_MAX: &str = "queue.held.max";
pub const ID_WINDOW: &str = "queue.id.window.ms";
pub const PAUSED: &str = "queue.paused";
pub const PAUSED_UNTIL: &str = "queue.paused.until.ms";
pub const RATE: &str = "queue.rate";
pub const BURST: &str = "queue.burst";
pub const FORMER_NAMES: &str = "queue.former.names";

pub const DELIVERY_LIMIT: &str = "share.delivery.count.limit";
pub const BACKOFF: &str = "share.retry.backoff.ms";
pub const BACKOFF_MAX: &str = "share.retry.backoff.max.ms";
pub const LEASE: &str = "share.record.lock.duration.ms";
pub const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";

/// The name of a config, and its value if the option is given.
pub type OptionConfig = (&'static str, Option<String>);

fn config(name: &'static str, value: Option<impl ToString>) -> OptionConfig {
    (name, value.map(|value| value.to_string()))
}

impl QueueOptions {
    /// It lacks the end of a pause, which depends on the clock of the node.
    pub fn topic_configs(&self) -> [OptionConfig; 7] {
        [
            config(DELAY_MAX, self.delay_max_ms),
            config(BYTES_MAX, self.bytes_max),
            config(HELD_MAX, self.held_max),
            config(ID_WINDOW, self.id_window_ms),
            config(PAUSED, self.is_paused),
            config(RATE, self.rate),
            config(BURST, self.burst),
        ]
    }

    pub fn group_configs(&self) -> [OptionConfig; 4] {
        [
            config(DELIVERY_LIMIT, self.deliveries_max),
            config(BACKOFF, self.backoff_ms),
            config(BACKOFF_MAX, self.backoff_max_ms),
            config(LEASE, self.lease_ms),
        ]
    }

    /// The rules that no single config has.
    pub fn check(&self, partitions: u64, holds_letters: bool) -> Result<(), QueueError> {
        if self
            .held_max
            .is_some_and(|max| (1..partitions).contains(&max))
        {
            return Err(QueueError::Invalid(format!(
                "each of the {partitions} partitions needs a share of the held jobs; allow at least {partitions}, or use a queue with fewer partitions"
            )));
        }
        if holds_letters && self.deliveries_max.is_some() {
            let reason = "a queue of dead letters has no delivery limit; leave that option out";
            return Err(QueueError::Invalid(reason.to_owned()));
        }
        Ok(())
    }
}

impl NewQueue {
    /// All that the topic of the queue `name` is created with.
    pub fn topic_configs(&self, name: &str) -> BTreeMap<String, String> {
        let mut configs = BTreeMap::from([
            ("flush", "sync".to_owned()),
            // A default of the node is meant to delete old records, and would reject new jobs here.
            (BYTES_MAX, "-1".to_owned()),
            ("segment.bytes", CREATED_QUEUE_SEGMENT_BYTES.to_string()),
        ]);
        if name.starts_with(DEAD_LETTER_PREFIX) {
            configs.insert(TAKES_LETTERS, true.to_string());
        }
        for (name, value) in &self.configs {
            configs.insert(name.as_str(), value.clone());
        }
        configs.insert(ENABLE, true.to_string());
        configs.extend((self.order == Order::Key).then(|| (ORDER, "key".to_owned())));
        for (name, value) in self.options.topic_configs() {
            configs.extend(value.map(|value| (name, value)));
        }
        let owned = configs.into_iter();
        owned
            .map(|(name, value)| (name.to_owned(), value))
            .collect()
    }
}
