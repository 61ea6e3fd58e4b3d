//! Sends jobs: an append to a queue that exists, with a due time.

use super::job_ids::IdSource;
use crate::api::append::encoding::Encoded;
use crate::api::append::formats::Format;
use crate::api::append::{Appended, Parameters, Records, append};
use crate::api::call::Call;
use crate::api::operation::Json;
use crate::api::problem::Problem;
use crate::api::seconds::Seconds;
use laminarmq_broker_services::partitions::learn_partitioner;
use laminarmq_broker_services::queues::declared;
use laminarmq_broker_services::security::access::{Topic, op};
use laminarmq_metadata::TopicImage;
use laminarmq_types::queues::delay::{DUE_HEADER, InvalidDelay};
use laminarmq_types::time::millis;
use schemars::JsonSchema;
use serde::Deserialize;

/// Those after `id_field` are as in an append.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct Sending {
    queue: String,
    /// Seconds until the jobs are delivered.
    delay: Option<Seconds>,
    /// The time at which they are delivered.
    due: Option<i64>,
    /// An id of the sender's choice. The queue stores no further job with it within its `id_window`.
    id: Option<String>,
    /// Takes such an id from this field of each JSON value.
    id_field: Option<String>,
    /// Without it, the key decides, and jobs without a key go to the partitions in turn.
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

impl Sending {
    fn names_keys(&self) -> bool {
        [
            &self.key,
            &self.key_base64,
            &self.key_field,
            &self.id,
            &self.id_field,
        ]
        .into_iter()
        .any(Option::is_some)
    }
}

pub(in crate::api) async fn send(
    call: Call,
    sending: Sending,
    records: Records,
) -> Result<Json<Appended>, Problem> {
    call.context().permit(op::Write, Topic(&sending.queue))?;
    let find = || declared::find(&call.node().image(), &sending.queue);
    let mut queue = find()?;
    if sending.names_keys() {
        learn_partitioner(call.node(), &queue).await;
        queue = find()?;
    }
    let due_ms = due_time(&call, &queue, sending.delay, sending.due)?;
    let due_header =
        due_ms.map(|due_ms| (DUE_HEADER.to_owned(), Some(due_ms.to_string().into_bytes())));
    let parameters = Parameters {
        topic: sending.queue.clone(),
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
        is_spread: true,
        ..Parameters::default()
    };
    let ids = IdSource::of(sending.id.clone(), sending.id_field.as_deref())?;
    let has_ids = ids.is_some();
    let Json(mut appended) = append(
        &call,
        parameters,
        records,
        Some(queue),
        Vec::from_iter(due_header),
        ids,
    )
    .await?;
    if has_ids {
        for place in appended.places() {
            place.duplicate.get_or_insert(false);
        }
    }
    Ok(Json(appended))
}

/// In milliseconds since the Unix epoch. A delay counts from the clock of this node.
pub(super) fn due_time(
    call: &Call,
    queue: &TopicImage,
    delay: Option<Seconds>,
    due_ms: Option<i64>,
) -> Result<Option<i64>, Problem> {
    match (delay.map(Seconds::millis), due_ms) {
        (Some(_), Some(_)) => Err(Problem::invalid("send delay or due, not both")),
        (None | Some(0), due_ms) => Ok(due_ms),
        (Some(delay_ms), None) => {
            check_delay(queue, delay_ms).map_err(|error| Problem::invalid(error.to_string()))?;
            let now_ms = call.node().time.for_queues().wall_ms;
            Ok(Some(now_ms.saturating_add_unsigned(delay_ms)))
        }
    }
}

/// The leader checks the due time too, but its verdict depends on its clock.
fn check_delay(queue: &TopicImage, delay_ms: u64) -> Result<(), InvalidDelay> {
    match queue.settings.queue.delay_max().map(millis) {
        None => Err(InvalidDelay::Disabled),
        Some(max_ms) if delay_ms > max_ms => Err(InvalidDelay::TooLong { delay_ms, max_ms }),
        Some(_) => Ok(()),
    }
}
