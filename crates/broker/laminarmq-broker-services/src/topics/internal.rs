//! Creates the internal topics when they are first needed.

use crate::NodeContext;
use laminarmq_broker_node::limits::{GROUP_SEGMENT_BYTES, INTERNAL_TOPIC_RETRY_WAIT};
use laminarmq_metadata::{CreateError, NewTopic};
use laminarmq_schema::limits::ENTRY_BYTES_MAX;
use laminarmq_types::topic_names::SCHEMAS_TOPIC;
use std::sync::Mutex;
use std::time::Duration;

/// Keeps the retries of clients from repeating a creation that the disk has just refused: each one adds two commands to the metadata.
#[derive(Debug, Default)]
pub struct InternalTopics {
    last_refusal: Mutex<Option<Refusal>>,
}

#[derive(Debug)]
struct Refusal {
    /// By the monotonic clock.
    retry_at: Duration,
    reason: String,
}

impl InternalTopics {
    /// The reason for the last refusal, until it is time to try again.
    fn recent_refusal(&self, now: Duration) -> Option<String> {
        let last_refusal = self.last_refusal.lock().expect("no holder panics");
        let refusal = last_refusal.as_ref()?;
        (now < refusal.retry_at).then(|| refusal.reason.clone())
    }

    fn back_off(&self, now: Duration, reason: String) {
        let retry_at = now + INTERNAL_TOPIC_RETRY_WAIT;
        *self.last_refusal.lock().expect("no holder panics") = Some(Refusal { retry_at, reason });
    }
}

/// Creates the topic if it does not exist. It always uses `flush=sync` and has no retention limits, regardless of the defaults of
/// the broker: its users trim their logs.
pub(crate) async fn create(node: &NodeContext, name: &str, partitions: u32) -> Result<(), String> {
    if node.image().topic(name).is_some() {
        return Ok(());
    }
    if let Some(reason) = node.internal_topics.recent_refusal(node.env.monotonic()) {
        return Err(reason);
    }
    let settings = [
        ("flush", "sync".to_owned()),
        ("segment.bytes", GROUP_SEGMENT_BYTES.to_string()),
        ("retention.ms", "-1".to_owned()),
        ("retention.bytes", "-1".to_owned()),
    ];
    let requested = NewTopic {
        name: name.to_owned(),
        partitions: Some(partitions.cast_signed()),
        settings: settings
            .into_iter()
            .chain(
                (name == SCHEMAS_TOPIC)
                    .then(|| ("max.message.bytes", (2 * ENTRY_BYTES_MAX).to_string())),
            )
            .map(|(name, value)| (name.to_owned(), Some(value)))
            .collect(),
        internal: true,
        ..NewTopic::default()
    };
    let made = node.controller.create_topics(vec![requested], false).await;
    let why = match made.map(|mut results| results.remove(0)) {
        // Another request created it concurrently.
        Ok(Ok(_) | Err(CreateError::Exists)) => return Ok(()),
        Ok(Err(error @ CreateError::Open(_))) => {
            let now = node.env.monotonic();
            node.internal_topics.back_off(now, error.to_string());
            error.to_string()
        }
        Ok(Err(error)) => error.to_string(),
        Err(error) => error.to_string(),
    };
    tracing::error!(
        topic = name,
        why,
        "cannot create an internal topic; the requests that need it are retried"
    );
    Err(why)
}
