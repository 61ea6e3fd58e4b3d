//! Warns where records expire that Kafka would keep: there, a change of the default also applies to existing topics.

use crate::NodeContext;
use laminarmq_metadata::Image;
use std::time::Duration;

const NAMED_TOPICS_MAX: usize = 10;

/// `None`: no limit.
pub(super) fn of_new_topics(node: &NodeContext) -> Option<Duration> {
    let defaults = node
        .image()
        .dynamic_configs()
        .over(node.config.topic_defaults());
    defaults.retention_ms.map(Duration::from_millis)
}

pub fn warn_of_earlier_expiry(image: &Image, default: Option<Duration>) {
    let expiring = image.topics().filter(|topic| {
        let limit = topic.settings.retention_in_effect().age_ms;
        limit.is_some_and(|age_ms| Duration::from_millis(age_ms) < default.unwrap_or(Duration::MAX))
    });
    let topics = Vec::from_iter(expiring.map(|it| it.topic.name.as_str()));
    if !topics.is_empty() {
        tracing::warn!(
            count = topics.len(),
            topics = topics[..topics.len().min(NAMED_TOPICS_MAX)].join(", "),
            "topics expire sooner than Kafka's settings say, which apply only to new ones; unless that is intended, run \
             `laminarmq topic alter-config NAME -c retention=TIME` at once"
        );
    }
}
