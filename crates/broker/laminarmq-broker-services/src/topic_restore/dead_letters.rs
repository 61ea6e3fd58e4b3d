//! Finds the topics of dead letters that are restored with a queue.
//!
//! Each has a restore of its own, from the same point. It begins before that of the queue, and ends before it.

use super::archive::Archive;
use laminarmq_control::restores::NewRestore;
use laminarmq_metadata::queues::share_settings::DEAD_LETTER_TOPIC;
use laminarmq_metadata::topics::{Resource, default_dead_letter_topic};
use laminarmq_metadata::{Image, MetadataState, TopicImage};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The restores of the dead letters that the point has for a queue. Their targets may exist.
///
/// `dlq.NAME` counts even if the group names another destination, because `queue delete` deletes it. A queue with a new name does not
/// use that destination.
pub(super) fn in_point(
    archive: &Archive,
    metadata: &MetadataState,
    queue: &NewRestore,
) -> Vec<NewRestore> {
    let mut names = BTreeSet::from([(
        default_dead_letter_topic(&queue.source),
        default_dead_letter_topic(&queue.target),
    )]);
    if queue.source == queue.target {
        let configs = metadata.configs_of(&Resource::Group(queue.source.clone()));
        let destination = configs.get(DEAD_LETTER_TOPIC);
        names.extend(destination.map(|name| (name.clone(), name.clone())));
    }
    names
        .into_iter()
        .filter(|(source, _)| archive.has_topic(source))
        .map(|(source, target)| NewRestore {
            source,
            target,
            ..queue.clone()
        })
        .collect()
}

/// Whether the topic is a queue that has dead letters, and takes none.
pub(super) fn has_dead_letters(topic: &TopicImage) -> bool {
    topic.settings.queue.is_declared && !topic.settings.queue.takes_dead_letters
}

/// The existing topics that a restore of this queue may have created with it.
pub(super) fn of_queue<'a>(
    image: &'a Image,
    queue: &TopicImage,
) -> impl Iterator<Item = &'a Arc<TopicImage>> + use<'a> {
    let name = &queue.topic.name;
    let mut names = BTreeSet::new();
    if has_dead_letters(queue) {
        names.insert(default_dead_letter_topic(name));
        let route = image.dead_letter_route(queue, name);
        names.extend(route.map(|route| route.topic));
    }
    let topics = names.into_iter().filter_map(|name| image.topic(&name));
    topics.filter(|topic| {
        topic.settings.queue.takes_dead_letters && topic.settings.is_expiry_suspended
    })
}

/// Those of them for which the restore of the queue waits.
pub(super) fn unfinished<'a>(
    image: &'a Image,
    queue: &TopicImage,
) -> impl Iterator<Item = &'a Arc<TopicImage>> + use<'a> {
    of_queue(image, queue).filter(|topic| topic.settings.restore.is_some())
}
