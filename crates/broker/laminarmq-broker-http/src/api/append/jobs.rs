//! Sends jobs: an append to a queue that exists, with a due time.

use super::encoding::Encoded;
use super::formats::Format;
use super::{Appended, Parameters, Records, append};
use crate::api::call::Call;
use crate::api::operation::Json;
use crate::api::problem::Problem;
use crate::api::seconds::Seconds;
use laminarmq_broker_services::queues::declared;
use laminarmq_broker_services::security::access::{Topic, op};
use laminarmq_core::metadata::TopicImage;
use laminarmq_core::queues::delay::{DUE_HEADER, InvalidDelay};
use laminarmq_core::time::millis;
use schemars::JsonSchema;
use serde::Deserialize;

/// Those after `due` are as in an append.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct Sending {
    queue: String,
    /// Seconds until the jobs are delivered.
    delay: Option<Seconds>,
    /// The time at which they are delivered.
    due: Option<i64>,
    partition: Option<i32>,
    key: Option<String>,
    key_base64: Option<String>,
    key_field: Option<String>,
    producer: Option<String>,
    sequence: Option<u64>,
    format: Option<Format>,
    headers: Option<String>,
    encode: Option<Encoded>,
    schema_message: Option<String>,
}

pub(in crate::api) async fn send(
    call: Call,
    sending: Sending,
    records: Records,
) -> Result<Json<Appended>, Problem> {
    call.context().permit(op::Write, Topic(&sending.queue))?;
    let queue = declared::find(&call.node().image(), &sending.queue)?;
    let due_ms = match (sending.delay.map(Seconds::millis), sending.due) {
        (Some(_), Some(_)) => return Err(Problem::invalid("send delay or due, not both")),
        (None | Some(0), due_ms) => due_ms,
        (Some(delay_ms), None) => {
            check_delay(&queue, delay_ms).map_err(|error| Problem::invalid(error.to_string()))?;
            Some(call.node().env.now_ms().saturating_add_unsigned(delay_ms))
        }
    };
    let due_header =
        due_ms.map(|due_ms| (DUE_HEADER.to_owned(), Some(due_ms.to_string().into_bytes())));
    let parameters = Parameters {
        topic: sending.queue,
        partition: sending.partition,
        key: sending.key,
        key_base64: sending.key_base64,
        key_field: sending.key_field,
        timestamp: None,
        producer: sending.producer,
        sequence: sending.sequence,
        format: sending.format,
        headers: sending.headers,
        encode: sending.encode,
        schema_message: sending.schema_message,
    };
    append(
        call,
        parameters,
        records,
        Some(queue),
        Vec::from_iter(due_header),
    )
    .await
}

/// The leader checks the due time too, but its verdict depends on its clock.
fn check_delay(queue: &TopicImage, delay_ms: u64) -> Result<(), InvalidDelay> {
    match queue.settings.queue.delay_max().map(millis) {
        None => Err(InvalidDelay::Disabled),
        Some(max_ms) if delay_ms > max_ms => Err(InvalidDelay::TooLong { delay_ms, max_ms }),
        Some(_) => Ok(()),
    }
}
