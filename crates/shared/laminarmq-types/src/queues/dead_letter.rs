//! The record that stands for a failed job in the destination of dead letters.

use super::delay::DUE_HEADER;
use super::jobs::Run;
use laminarmq_kafka::batch::{BatchBuilder, Header, NewRecord, PushError, Record};
use laminarmq_replica::queues::Failure;

/// The names of all destinations start with this.
pub const TOPIC_PREFIX: &str = "dlq.";

/// The headers that say where a letter is from start with this, as in Kafka.
pub const HEADER_PREFIX: &str = "__dlq.errors.";

/// The header with the reason that a worker has given for the last failure.
pub const REASON_HEADER: &str = "__dlq.errors.reason";

/// The header with the [detail](super::detail) of that failure.
pub const DETAIL_HEADER: &str = "__dlq.errors.detail";

/// Upper bound of the size of those headers without the text of the detail, in bytes.
pub const HEADER_BYTES_MAX: u32 = 1024;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Content {
    /// Only where the job is.
    Reference,
    /// Also its key, its value and its headers.
    Record,
}

/// Where jobs have failed.
#[derive(Debug, Clone, Copy)]
pub struct Source<'a> {
    pub topic: &'a str,
    pub partition: i32,
    pub group: &'a str,
    pub content: Content,
}

/// Whether a header of a job stays when the job becomes a letter, or returns from one.
pub fn is_carried(header: &Header) -> bool {
    header.key != DUE_HEADER && !header.key.starts_with(HEADER_PREFIX.as_bytes())
}

/// The value of the header of a letter whose name is `field` after [`HEADER_PREFIX`].
pub fn origin<'a>(letter: &'a Record, field: &str) -> Option<&'a str> {
    let header = letter.headers.iter().rfind(|header| {
        header.key.strip_prefix(HEADER_PREFIX.as_bytes()) == Some(field.as_bytes())
    })?;
    str::from_utf8(header.value.as_deref()?).ok()
}

/// Adds the letter for a job of `run` to a batch. It has a new timestamp, so that retention counts from the failure.
pub fn letter(
    batch: &mut BatchBuilder,
    source: &Source<'_>,
    run: &Run,
    job: &Record,
    detail: Option<&str>,
    now_ms: i64,
) -> Result<(), PushError> {
    let cause = match run.failure {
        Some(Failure::Rejected) => "rejected by its worker",
        _ => "reached the delivery limit",
    };
    let origin = [
        ("__dlq.errors.topic", source.topic.to_owned()),
        ("__dlq.errors.partition", source.partition.to_string()),
        ("__dlq.errors.offset", job.offset.to_string()),
        ("__dlq.errors.group", source.group.to_owned()),
        ("__dlq.errors.delivery.count", run.deliveries.to_string()),
        ("__dlq.errors.message", cause.to_owned()),
    ];
    let copied = (source.content == Content::Record).then_some(job);
    let own = copied
        .iter()
        .flat_map(|job| &job.headers)
        .filter(|it| is_carried(it));
    let own: Vec<_> = own.map(|it| (it.key_text(), it.value.as_deref())).collect();
    let mut headers: Vec<_> = own
        .iter()
        .map(|(key, value)| (key.as_ref(), *value))
        .collect();
    headers.extend(
        origin
            .iter()
            .map(|(key, value)| (*key, Some(value.as_bytes()))),
    );
    headers.extend(
        run.reason
            .iter()
            .map(|reason| (REASON_HEADER, Some(reason.as_bytes()))),
    );
    headers.extend(detail.map(|detail| (DETAIL_HEADER, Some(detail.as_bytes()))));
    batch.push(&NewRecord {
        timestamp: now_ms,
        key: copied.and_then(|job| job.key.as_deref()),
        value: copied.and_then(|job| job.value.as_deref()),
        headers: &headers,
    })
}
