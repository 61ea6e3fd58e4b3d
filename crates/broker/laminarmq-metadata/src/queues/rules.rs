//! How the configs of work queues depend on each other, on the other configs of their topic, and on its name.

use super::settings::{QUEUE_DELAY_MAX, QUEUE_ENABLE, QUEUE_ORDER};
use crate::topics::settings::{SettingError, TopicSettings};
use laminarmq_types::limits::{QUEUE_SEGMENT_BYTES_DEFAULT, TOPIC_NAME_BYTES_MAX};
use laminarmq_types::queues::Order;
use laminarmq_types::queues::dead_letter::TOPIC_PREFIX;
use std::collections::BTreeMap;

impl TopicSettings {
    /// Sets the defaults that are different in a declared queue, for a topic that stores `pairs`.
    pub(crate) fn add_queue_defaults(&mut self, pairs: &BTreeMap<String, String>) {
        if !pairs.contains_key(QUEUE_DELAY_MAX) {
            self.queue.delay_max_ms = self.queue.default_delay_max_ms();
        }
        if self.queue.is_declared && !pairs.contains_key("segment.bytes") {
            self.segment_bytes = QUEUE_SEGMENT_BYTES_DEFAULT;
        }
    }

    pub(crate) fn check_queue(&self) -> Result<(), SettingError> {
        let queue = &self.queue;
        if queue.order == Order::Key && !queue.is_declared {
            let want = format!("\"none\" without {QUEUE_ENABLE}=true");
            return Err(invalid(QUEUE_ORDER, queue.order_name(), want));
        }
        if queue.order == Order::Key && queue.delay_max().is_some() {
            let want = format!("0 with {QUEUE_ORDER}=key, because a delay would change the order");
            return Err(invalid(
                QUEUE_DELAY_MAX,
                &queue.delay_max_ms.to_string(),
                want,
            ));
        }
        self.check_cleanup_of(self)
    }

    /// Checks that these configs of work queues go with the cleanup policy of `other`.
    pub fn check_cleanup_of(&self, other: &Self) -> Result<(), SettingError> {
        match self.queue.against_compaction() {
            Some(config) if other.cleanup.compacts() => {
                let want = format!(
                    "\"delete\" with {config}, because compaction would remove unfinished jobs"
                );
                Err(invalid("cleanup.policy", other.cleanup.as_str(), want))
            }
            _ => Ok(()),
        }
    }

    /// Checks that a topic with this number of partitions can have the rate.
    pub(crate) fn check_rate(&self, partitions: usize) -> Result<(), SettingError> {
        if self.queue.rate.is_limit() && partitions > 1 {
            return Err(SettingError::RateOfPartitions(partitions));
        }
        Ok(())
    }

    /// Checks that a queue with this name can have its default destination for dead letters.
    pub fn check_queue_name(&self, name: &str) -> Result<(), SettingError> {
        let bytes_max = TOPIC_NAME_BYTES_MAX - TOPIC_PREFIX.len();
        if self.queue.sends_dead_letters() && name.len() > bytes_max {
            let want = format!(
                "\"false\" for a name of more than {bytes_max} bytes, because {TOPIC_PREFIX}NAME would be too long"
            );
            return Err(invalid(QUEUE_ENABLE, "true", want));
        }
        Ok(())
    }
}

fn invalid(name: &str, value: &str, want: String) -> SettingError {
    SettingError::Invalid {
        name: name.to_owned(),
        value: value.to_owned(),
        want,
    }
}
