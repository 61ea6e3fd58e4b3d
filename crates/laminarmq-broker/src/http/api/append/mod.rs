//! Appends records. All records of a request for one partition are one batch, so they are stored together or not at all.

mod batches;
mod lines;

use self::batches::{Batches, Sequence};
use super::body::{self, Received};
use super::gateway::{ByPartition, LeaderQuery, timeout_ms};
use super::operation::{Input, Json};
use super::problem::Retry;
use super::read::either;
use super::{Call, Problem};
use crate::limits::api::APPEND_BYTES_MAX;
use crate::services::security::access::{Topic, op};
use crate::services::topics::{NotCreated, create_missing};
use axum::extract::Request;
use axum::http::header;
use bytes::Bytes;
use laminarmq_core::metadata::{QuotaKey, TopicImage};
use laminarmq_core::shard::ShardError;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::batch::NewRecord;
use laminarmq_kafka::messages::produce::{
    PartitionProduceData, PartitionProduceResponse, TopicProduceData,
};
use laminarmq_kafka::messages::{ProduceRequest, ProduceResponse};
use schemars::{JsonSchema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The media types of JSON Lines.
const LINES: [&str; 3] = [
    "application/jsonl",
    "application/x-ndjson",
    "application/x-jsonlines",
];

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Parameters {
    topic: String,
    /// Without it, the key decides, as in Kafka's Java client.
    partition: Option<i32>,
    /// The key of the record, or of the lines that have none.
    key: Option<String>,
    key_base64: Option<String>,
    /// Without it, the time of the broker.
    timestamp: Option<i64>,
    /// A name of the sender's choice. With `sequence`, a repeated request is stored once.
    producer: Option<String>,
    /// Higher with each new request of the producer.
    sequence: Option<u64>,
}

pub(super) struct Records {
    body: Received,
    has_lines: bool,
}

impl Input for Records {
    const IS_BUDGETED: bool = true;

    fn describe(operation: &mut Value, generator: &mut SchemaGenerator) {
        operation["requestBody"] = json!({
            "description": "With the type application/jsonl, each line is a record. With any other, the body is one value.",
            "content": { "application/octet-stream": {}, LINES[0]: { "x-itemSchema": generator.subschema_for::<lines::Line<'_>>() } },
        });
    }

    async fn read(call: &Call, request: Request) -> Result<Self, Problem> {
        let media_type = request
            .headers()
            .get(header::CONTENT_TYPE)
            .and_then(|it| it.to_str().ok()?.split(';').next());
        let has_lines = media_type
            .is_some_and(|given| LINES.iter().any(|it| it.eq_ignore_ascii_case(given.trim())));
        Ok(Self {
            body: body::receive(call, request.into_body(), APPEND_BYTES_MAX).await?,
            has_lines,
        })
    }
}

#[derive(Clone, Copy, Serialize, JsonSchema)]
pub(super) struct Place {
    partition: i32,
    offset: i64,
}

/// The records are on disk on a quorum.
#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
pub(super) enum Appended {
    One(Place),
    /// In the order of the lines.
    Lines {
        records: Vec<Place>,
    },
}

pub(super) async fn handle(
    call: Call,
    parameters: Parameters,
    records: Records,
) -> Result<Json<Appended>, Problem> {
    let sequence = Sequence::of(&call, parameters.producer, parameters.sequence)?;
    let key = either(
        "key",
        parameters.key.map(String::into_bytes),
        parameters.key_base64.as_deref(),
    )
    .map_err(Problem::invalid)?;
    let common = NewRecord {
        timestamp: parameters
            .timestamp
            .unwrap_or_else(|| call.node().env.now_ms()),
        key: key.as_deref(),
        ..NewRecord::default()
    };
    let quota = call.quota(QuotaKey::Produce);
    quota.admit(records.body.bytes.len()).await?;
    let topic = topic_to_write(&call, &parameters.topic).await?;
    let mut batches = Batches::new(&call, &topic, sequence);
    match records.has_lines {
        true => lines::push_all(
            records.body.text(),
            (parameters.partition, &common),
            &mut batches,
        )?,
        false => batches.push(
            parameters.partition,
            &NewRecord {
                value: Some(&records.body.bytes),
                ..common
            },
        )?,
    }
    let (places, batches) = batches.finish();
    // A key in the URL is repeated in each record.
    let batch_bytes: usize = batches.values().map(Bytes::len).sum();
    quota.charge(batch_bytes.saturating_sub(records.body.bytes.len()));
    let append = Append {
        batches,
        retries: if sequence.is_some() {
            Retry::IfIdempotent
        } else {
            Retry::Always
        },
    };
    let results = call
        .ask_leaders(&topic, append.batches.keys().copied().collect(), &append)
        .await;
    let places = stored_places(&places, &results)?;
    Ok(Json(if records.has_lines {
        Appended::Lines { records: places }
    } else {
        Appended::One(places[0])
    }))
}

/// `places` has the partition of each record and its number in that batch, and `results` the first offset of each batch.
fn stored_places(places: &[(i32, i64)], results: &ByPartition<i64>) -> Result<Vec<Place>, Problem> {
    let offsets = places.iter().map(|(partition, at)| {
        results[partition]
            .as_ref()
            .ok()
            .map(|base| base.saturating_add(*at))
    });
    if let Some((partition, Err(problem))) = results.iter().find(|it| it.1.is_err()) {
        let mut problem = problem.clone().about(format_args!("partition {partition}"));
        problem.offsets = offsets
            .filter(|_| results.values().any(Result::is_ok))
            .collect();
        return Err(problem);
    }
    let stored = places.iter().zip(offsets.flatten());
    Ok(stored
        .map(|(&(partition, _), offset)| Place { partition, offset })
        .collect())
}

/// Creates a missing topic where a Kafka producer would.
async fn topic_to_write(call: &Call, name: &str) -> Result<Arc<TopicImage>, Problem> {
    if call.node().image().topic(name).is_none() {
        call.context().permit(op::Write, Topic(name))?;
        laminarmq_core::topics::check_name(name).map_err(|it| Problem::invalid(it.to_string()))?;
        match create_missing(call.context(), [name].into())
            .await
            .remove(name)
        {
            Some(NotCreated::Denied(denied)) => return Err(denied.into()),
            Some(NotCreated::Failed(error)) => {
                return Err(Problem::unavailable(format!(
                    "cannot create the topic: {error}"
                )));
            }
            None => {}
        }
    }
    call.topic_for(op::Write, name)
}

struct Append {
    batches: BTreeMap<i32, Bytes>,
    retries: Retry,
}

impl LeaderQuery for Append {
    type Request = ProduceRequest;
    type Result = i64;
    const VERSION: i16 = 13;

    fn retries(&self) -> Retry {
        self.retries
    }

    fn request(&self, topic: &TopicImage, partitions: &[i32]) -> ProduceRequest {
        let partition_data = partitions
            .iter()
            .map(|it| PartitionProduceData {
                index: *it,
                records: Some(self.batches[it].clone()),
            })
            .collect();
        let topic_data = vec![TopicProduceData {
            topic_id: topic.topic.id,
            partition_data,
            ..Default::default()
        }];
        ProduceRequest {
            acks: -1,
            timeout_ms: timeout_ms(),
            topic_data,
            ..Default::default()
        }
    }

    fn results(response: ProduceResponse) -> ByPartition<i64> {
        response
            .responses
            .into_iter()
            .flat_map(|it| it.partition_responses)
            .map(|it| (it.index, base_offset(it)))
            .collect()
    }
}

fn base_offset(response: PartitionProduceResponse) -> Result<i64, Problem> {
    let explained = |text: &str| Some(text.to_owned());
    let (code, message) = match (response.error_code, response.error_message) {
        (ErrorCode::NONE, _) => return Ok(response.base_offset),
        // Kafka's protocol has one code for a node that does not lead, and for one that has stopped during the append.
        (_, Some(why)) if why == ShardError::Closing.to_string() => (
            ErrorCode::REQUEST_TIMED_OUT,
            explained("the leader has stopped; the records may still be stored"),
        ),
        (code @ ErrorCode::INVALID_PRODUCER_EPOCH, _) => (
            code,
            explained(
                "a higher sequence of this producer is stored; continue with a higher one, or with another name",
            ),
        ),
        (code @ ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER, _) => (
            code,
            explained("this sequence is stored with other records; continue with a higher one"),
        ),
        other => other,
    };
    Err(Problem::kafka(code, message))
}
