//! Appends records. All records of a request for one partition are one batch, so they are stored together or not at all.

mod batches;
mod charset;
pub(crate) mod draft;
pub(crate) mod encoding;
pub(crate) mod formats;
mod headers;
mod lines;
mod produce;
mod single;

use self::batches::{Batches, Sequence, Sorted};
use self::draft::{Common, Headers};
use self::encoding::{CsvDecimal, Encoded, Values};
use self::formats::Format;
use self::produce::Append;
use super::body::{self, Received};
use super::call::Call;
use super::gateway::ByPartition;
use super::operation::{Input, Json};
use super::parameters::either;
use super::problem::Problem;
use crate::api::operation::Concurrency;
use crate::api::queues::job_ids::IdSource;
use axum::extract::Request;
use axum::http::HeaderMap;
use bytes::Bytes;
use laminarmq_broker_node::cluster::Effect;
use laminarmq_broker_node::limits::api::APPEND_BYTES_MAX;
use laminarmq_broker_services::client::produce::Stored;
use laminarmq_broker_services::partitions;
use laminarmq_broker_services::security::access::{Topic, op};
use laminarmq_broker_services::topics::{NotCreated, create_missing, preview_missing};
use laminarmq_metadata::{QuotaKey, TopicImage};
use laminarmq_query::field_path::FieldPath;
use laminarmq_schema::Notation;
use schemars::{JsonSchema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::sync::Arc;

#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Parameters {
    pub(crate) topic: String,
    /// Without it, the key decides, as in Kafka's Java client.
    pub(crate) partition: Option<i32>,
    /// The key of the record, or of the lines that have none.
    pub(crate) key: Option<String>,
    pub(crate) key_base64: Option<String>,
    /// Without it, the time of the broker.
    pub(crate) timestamp: Option<i64>,
    /// A name of the sender's choice. With `sequence`, a repeated request is stored once.
    pub(crate) producer: Option<String>,
    /// Higher with each new request of the producer.
    pub(crate) sequence: Option<u64>,
    pub(crate) format: Option<Format>,
    /// Takes the key from this field of each JSON value that has it, such as `customer.id`.
    pub(crate) key_field: Option<String>,
    /// The headers of the request that each record gets, with commas: names, prefixes with `*`, or `cloudevents`.
    pub(crate) headers: Option<String>,
    pub(crate) encode: Option<Encoded>,
    /// The message of the values, for Protobuf; by default the first of the schema.
    pub(crate) schema_message: Option<String>,
    /// The values are rows of CSV, as the preview returns them: `encode` converts their cells to the types of the schema.
    pub(crate) csv_rows: Option<bool>,
    /// The separator of the file with these rows. Beside semicolons, `1.300` needs `csv_decimal`.
    pub(crate) csv_separator: Option<char>,
    pub(crate) csv_decimal: Option<CsvDecimal>,
    /// With false, a missing topic is an error.
    pub(crate) create: Option<bool>,
    /// Checks the records, and stores none.
    pub(crate) dry_run: Option<bool>,
    /// Whether the records without a key go to the partitions in turn, instead of to one.
    #[serde(skip)]
    pub(crate) is_spread: bool,
}

impl Parameters {
    fn values(&self) -> Values<'_> {
        Values {
            message: self.schema_message.as_deref(),
            rows: (self.csv_rows == Some(true)).then(|| Notation {
                mark: self.csv_decimal.map(Into::into),
                separator: self.csv_separator.and_then(|sign| sign.try_into().ok()),
            }),
        }
    }

    fn common(&self, now_ms: i64) -> Result<Common, String> {
        let key = self.key.clone().map(String::into_bytes);
        let key_field = self.key_field.as_deref().map(|path| {
            FieldPath::parse_bare(path.trim())
                .ok_or("key_field names no field; write it as in customer.id")
        });
        Ok(Common {
            partition: self.partition,
            timestamp: self.timestamp.unwrap_or(now_ms),
            key: either("key", key, self.key_base64.as_deref())?,
            key_field: key_field.transpose()?,
            has_format: self.format.is_some(),
        })
    }
}

pub(super) struct Records {
    body: Received,
    headers: HeaderMap,
}

impl Input for Records {
    const CONCURRENCY: Concurrency = Concurrency::Budgeted;

    fn describe(operation: &mut Value, generator: &mut SchemaGenerator) {
        let line = generator.subschema_for::<lines::Line<'_>>();
        operation["requestBody"] = json!({
            "description": "Without `format`, JSON Lines are records, and any other body is one value.",
            "content": {
                "application/octet-stream": {},
                "application/jsonl": { "x-itemSchema": line },
            },
        });
    }

    async fn read(call: &Call, request: Request) -> Result<Self, Problem> {
        let (head, body) = request.into_parts();
        Ok(Self {
            body: body::receive_decoded(call, &head.headers, body, APPEND_BYTES_MAX).await?,
            headers: head.headers,
        })
    }
}

#[derive(Clone, Copy, Serialize, JsonSchema)]
pub(super) struct Place {
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    /// For a job with an id: whether the queue had that already, and has stored nothing. The offset is then that of the earlier job.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) duplicate: Option<bool>,
    /// For a duplicate whose earlier job an operator has removed. No worker gets either of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    original: Option<RemovedJob>,
}

#[derive(Clone, Copy, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum RemovedJob {
    Cancelled,
    Purged,
}

impl Place {
    /// Of the record with this index in a batch.
    fn of(partition: i32, index: i64, batch: &Stored) -> Self {
        let offset = batch.base_offset.saturating_add(index);
        let duplicates = &batch.duplicates;
        let position = duplicates.binary_search_by_key(&index, |job| job.batch_index.into());
        let duplicate = position.ok().map(|position| &duplicates[position]);
        let original_offset = duplicate.map(|job| job.original_offset);
        Self {
            partition,
            offset: original_offset
                .filter(|offset| *offset >= 0)
                .unwrap_or(offset),
            duplicate: duplicate.map(|_| true),
            original: match duplicate {
                Some(job) if job.is_cancelled => Some(RemovedJob::Cancelled),
                Some(job) if job.is_purged => Some(RemovedJob::Purged),
                _ => None,
            },
        }
    }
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

impl Appended {
    const NOTHING: Self = Self::Lines {
        records: Vec::new(),
    };

    pub(super) fn places(&mut self) -> &mut [Place] {
        match self {
            Self::One(place) => std::slice::from_mut(place),
            Self::Lines { records } => records,
        }
    }
}

pub(super) async fn handle(
    call: Call,
    parameters: Parameters,
    records: Records,
) -> Result<Json<Appended>, Problem> {
    let must_exist = parameters.create == Some(false);
    let topic = must_exist.then(|| call.topic_for(op::Write, &parameters.topic));
    let topic = topic.transpose()?;
    append(&call, parameters, records, topic, Headers::new(), None).await
}

/// Without `topic`, it is found by its name, or created. Each record gets `shared_headers`.
pub(crate) async fn append(
    call: &Call,
    parameters: Parameters,
    Records { mut body, headers }: Records,
    topic: Option<Arc<TopicImage>>,
    mut shared_headers: Headers,
    ids: Option<IdSource>,
) -> Result<Json<Appended>, Problem> {
    let sequence = Sequence::of(call, parameters.producer.clone(), parameters.sequence)?;
    let common = parameters
        .common(call.node().time.now().present_ms)
        .map_err(Problem::invalid)?;
    call.quota(QuotaKey::Produce)
        .admit(body.bytes.len())
        .await?;
    let name = &parameters.topic;
    call.context().permit(op::Write, Topic(name))?;

    if formats::is_text(parameters.format, &headers) {
        charset::convert(&mut body, &headers).await?;
    }
    let format = parameters
        .format
        .unwrap_or_else(|| Format::detect(&headers, &body));
    let mut drafts = format.split(&body, &common)?;
    if drafts.is_empty() {
        return Ok(Json(Appended::NOTHING));
    }
    if let Some(ids) = ids {
        ids.assign(&mut drafts)?;
    }
    if let Some(chosen) = &parameters.headers {
        shared_headers.extend(headers::select(chosen, &headers)?);
    }
    if let Some(encoded) = parameters.encode {
        let values = parameters.values();
        Box::pin(encoding::encode(call, name, encoded, values, &mut drafts)).await?;
    }
    let sort = |topic: &TopicImage| {
        let mut batches = Batches::new(call, topic, sequence);
        if parameters.is_spread && drafts.len() > 1 {
            batches.spread(call);
        }
        batches.push_all(&drafts, &shared_headers)?;
        Ok(batches.finish())
    };
    let known = topic.or_else(|| call.node().image().topic(name).cloned());
    if parameters.dry_run == Some(true) {
        Box::pin(check(call, name, known, sort)).await?;
        return Ok(Json(Appended::NOTHING));
    }
    let topic = match known {
        Some(topic) => topic,
        None => Box::pin(create_topic(call, name, sort)).await?,
    };
    let sorted = sort(&topic)?;
    drop(drafts);

    let effect = if sequence.is_some() {
        Effect::Idempotent
    } else {
        Effect::Cumulative
    };
    let places = store(call, &topic, sorted, effect, &mut body).await?;
    Ok(Json(match format {
        Format::Value => Appended::One(places[0]),
        _ => Appended::Lines { records: places },
    }))
}

async fn store(
    call: &Call,
    topic: &TopicImage,
    Sorted { places, batches }: Sorted,
    effect: Effect,
    body: &mut Received,
) -> Result<Vec<Place>, Problem> {
    // The key and the headers of the request are repeated in each record, and schemas add defaults.
    let batch_bytes: usize = batches.values().map(Bytes::len).sum();
    let added_bytes = batch_bytes.saturating_sub(body.bytes.len());
    body.reserve(batch_bytes).await?;
    call.quota(QuotaKey::Produce).charge(added_bytes);
    let partitions = batches.keys().copied().collect();
    let append = Append {
        batches,
        effect,
        is_read_only: topic.settings.is_mirror() || topic.settings.restore.is_some(),
    };
    let results = call.ask_leaders(topic, partitions, &append).await;
    stored_places(&places, &results)
}

/// `places` has the partition of each record and its number in that batch.
fn stored_places(
    places: &[(i32, i64)],
    results: &ByPartition<Stored>,
) -> Result<Vec<Place>, Problem> {
    let stored = places.iter().map(|&(partition, index)| {
        let batch = results[&partition].as_ref().ok()?;
        Some(Place::of(partition, index, batch))
    });
    if let Some((partition, Err(problem))) = results.iter().find(|(_, result)| result.is_err()) {
        let mut problem = problem.clone().about(format_args!("partition {partition}"));
        problem.offsets = stored
            .map(|place| Some(place?.offset))
            .filter(|_| results.values().any(Result::is_ok))
            .collect();
        return Err(problem);
    }
    Ok(stored.flatten().collect())
}

/// Fails if the topic would reject the records. Without `topic`, they are checked against the one that an append would create.
async fn check(
    call: &Call,
    name: &str,
    topic: Option<Arc<TopicImage>>,
    sort: impl Fn(&TopicImage) -> Result<Sorted, Problem>,
) -> Result<(), Problem> {
    let check_against = |topic: &TopicImage| {
        for batch in sort(topic)?.batches.into_values() {
            partitions::check_batch(call.node(), &topic.settings, batch)
                .map_err(Problem::invalid)?;
        }
        Ok(())
    };
    if let Some(topic) = topic {
        return check_against(&topic);
    }
    laminarmq_types::topic_names::check_name(name)
        .map_err(|error| Problem::invalid(error.to_string()))?;
    let planned = preview_missing(call.context(), name).await;
    planned.map_or(Ok(()), |planned| check_against(&planned))
}

/// Creates a missing topic where a Kafka producer would, unless it would reject the records.
async fn create_topic(
    call: &Call,
    name: &str,
    sort: impl Fn(&TopicImage) -> Result<Sorted, Problem>,
) -> Result<Arc<TopicImage>, Problem> {
    check(call, name, None, sort).await?;
    match create_missing(call.context(), [name].into())
        .await
        .remove(name)
    {
        Some(NotCreated::Denied(denied)) => Err(denied.into()),
        Some(NotCreated::Failed(error)) => Err(Problem::unavailable(format!(
            "cannot create the topic: {error}"
        ))),
        None => call.topic_for(op::Write, name),
    }
}
