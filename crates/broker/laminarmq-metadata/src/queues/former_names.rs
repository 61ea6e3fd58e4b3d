//! Decides which dead letters belong to a queue, which may have been restored under another name.

use crate::image::{Image, TopicImage};
use crate::queues::settings::{QUEUE_ENABLE, QUEUE_FORMER_NAMES};
use laminarmq_types::queues::Order;
use laminarmq_types::queues::dead_letter::TOPIC_PREFIX;
use laminarmq_types::queues::partitioning::partitioner_in;
use laminarmq_types::queues::redrive::Home;
use std::collections::BTreeMap;

/// Maximum number of former names that restores keep.
const FORMER_NAMES_MAX: usize = 16;

impl Image {
    /// `letters` is the topic that has the dead letters of `queue`.
    pub fn home_of_letters(&self, queue: &TopicImage, letters: &TopicImage) -> Home {
        let name = &queue.topic.name;
        let mut former = Vec::from_iter(former_names(&queue.topic.settings));
        if letters.topic.name.strip_prefix(TOPIC_PREFIX) == Some(name) {
            former.extend(
                former_names(&letters.topic.settings)
                    .filter_map(|former| former.strip_prefix(TOPIC_PREFIX)),
            );
        }
        // A queue that has a former name now, and shares this place, keeps its letters.
        former.retain(|former| {
            let route = self
                .queue(former)
                .and_then(|other| self.dead_letter_route(other, former));
            route.is_none_or(|route| route.topic != letters.topic.name)
        });
        Home {
            names: former
                .into_iter()
                .chain([name.as_str()])
                .map(str::to_owned)
                .collect(),
            partitions: queue.topic.partitions.len(),
            partitioner: partitioner_in(&queue.topic.settings)
                .filter(|_| queue.settings.queue.order == Order::Key),
            batch_bytes_max: queue.settings.max_message_bytes as usize,
        }
    }
}

fn former_names(configs: &BTreeMap<String, String>) -> impl Iterator<Item = &str> {
    configs
        .get(QUEUE_FORMER_NAMES)
        .into_iter()
        .flat_map(|list| list.split(','))
        .map(str::trim)
}

/// Adds the old name to the configs of a queue that is restored under a new one.
pub(crate) fn note_rename(configs: &mut BTreeMap<String, String>, old: &str, new: &str) {
    if old != new && configs.contains_key(QUEUE_ENABLE) {
        let names = Vec::from_iter(
            [old]
                .into_iter()
                .chain(former_names(configs))
                .take(FORMER_NAMES_MAX),
        );
        configs.insert(QUEUE_FORMER_NAMES.to_owned(), names.join(","));
    }
}
