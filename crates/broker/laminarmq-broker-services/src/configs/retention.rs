//! Names the topics that may have their retention from a default that this node does not know, because an earlier release stored it.

use laminarmq_metadata::Image;
use std::time::Duration;

const NAMED_TOPICS_MAX: usize = 10;

pub fn warn_of_earlier_expiry(image: &Image, default: Option<Duration>) {
    let expiring = image.topics().filter(|topic| {
        let is_unknown = topic.topic.retention_of_unknown_origin().is_some();
        let limit = topic
            .settings
            .retention_in_effect()
            .age_ms
            .filter(|_| is_unknown);
        limit.is_some_and(|age_ms| Duration::from_millis(age_ms) < default.unwrap_or(Duration::MAX))
    });
    let topics = Vec::from_iter(expiring.map(|topic| topic.topic.name.as_str()));
    if !topics.is_empty() {
        tracing::warn!(
            count = topics.len(),
            topics = topics[..topics.len().min(NAMED_TOPICS_MAX)].join(", "),
            "topics of an earlier release expire sooner than Kafka's settings say; unless their retention was chosen, run \
             `laminarmq topic alter-config NAME -c retention=TIME` at once"
        );
    }
}
