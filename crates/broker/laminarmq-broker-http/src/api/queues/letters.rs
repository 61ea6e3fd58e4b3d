//! The origin of a dead letter.

use laminarmq_kafka::batch::Record;
use laminarmq_types::queues::dead_letter::origin;
use schemars::JsonSchema;
use serde::Serialize;

/// Where and why a job has failed, according to the headers of its dead letter.
#[derive(Serialize, JsonSchema)]
pub(super) struct DeadLetter<'a> {
    queue: &'a str,
    /// Its partition and offset in that queue.
    job: Option<String>,
    /// The number of its deliveries in that queue.
    deliveries: Option<u16>,
    /// Whether a worker has rejected it, or it has reached the delivery limit.
    cause: Option<&'a str>,
    /// The last reason that a worker has given.
    reason: Option<&'a str>,
    /// What its last worker has added, such as a stack trace.
    detail: Option<&'a str>,
}

impl<'a> DeadLetter<'a> {
    pub(super) fn of(record: &'a Record) -> Option<Self> {
        let field = |name| origin(record, name);
        let place = field("partition").zip(field("offset"));
        Some(Self {
            queue: field("topic")?,
            job: place.map(|(partition, offset)| format!("{partition}-{offset}")),
            deliveries: field("delivery.count").and_then(|count| count.parse().ok()),
            cause: field("message"),
            reason: field("reason"),
            detail: field("detail"),
        })
    }
}
