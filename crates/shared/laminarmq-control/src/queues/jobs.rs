//! Jobs and their outcomes. In JSON, the bytes of a record are base64.

use super::{Explanation, JobId};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use laminarmq_kafka::batch::{Header, Record};
use laminarmq_types::queues::{JobState, Outcome};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Job {
    pub partition: i32,
    /// Including the current one.
    pub deliveries: u16,
    pub state: JobState,
    /// When a delayed job becomes ready, in milliseconds since the Unix epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub due_ms: Option<i64>,
    /// Why its last delivery has failed. For a dead letter: why its job has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_error: Option<String>,
    #[serde(serialize_with = "write_record", deserialize_with = "read_record")]
    pub record: Record,
}

/// One job after a [`JobAction`](super::JobAction).
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct JobReport {
    pub job: Job,
    /// Otherwise only the offset of its record is set: the action needs no more, or the record is deleted or too large.
    pub has_record: bool,
    /// Set after a cancellation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cancellation: Option<Cancellation>,
    /// Set if a finished job is shown whose replacement the partition remembers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaced_by: Option<JobId>,
    /// Empty unless the job is shown.
    pub explanation: Explanation,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Cancellation {
    /// Empty if the job was removed before, and only its id is freed.
    pub jobs: Vec<JobId>,
    /// Whether the queue remembers the id of one of them. That is now taken or free, as requested.
    pub has_id: bool,
    /// Why further jobs with the id may be left.
    pub search_error: Option<String>,
    /// A finished job that keeps the id, although that was to be freed.
    pub id_kept_by: Option<JobId>,
    /// A further job with the id that was not cancelled. The API turns it into an error.
    #[serde(skip)]
    pub refused: Option<(JobId, super::JobRefusal)>,
}

impl Cancellation {
    /// The message for a job that is left.
    pub fn except(&self, job: JobId, reason: impl std::fmt::Display) -> String {
        let count = self.jobs.len();
        format!("cancelled {count} of the jobs with this id, but not job {job}: {reason}")
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Received {
    /// There may be fewer than are ready.
    pub jobs: Vec<LeasedJob>,
    pub lease_ms: u64,
}

/// Jobs of one of several queues.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ReceivedFrom {
    pub queue: String,
    pub received: Received,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LeasedJob {
    /// Stands for this delivery, on any node.
    pub receipt: String,
    pub job: Job,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Peeked {
    /// Oldest first. Jobs with a long delay may be missing.
    pub jobs: Vec<Job>,
    pub unavailable_partitions: Vec<i32>,
}

/// What a worker says about one delivery.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Verdict {
    pub receipt: String,
    pub outcome: Outcome,
    /// Why the job is released or rejected.
    pub reason: Option<String>,
    /// A longer account of that failure, such as a stack trace. If the job becomes a dead letter, that has it, [abridged](super::abridge).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
}

impl From<(String, Outcome)> for Verdict {
    fn from((receipt, outcome): (String, Outcome)) -> Self {
        Self {
            receipt,
            outcome,
            reason: None,
            detail: None,
        }
    }
}

impl Job {
    pub fn id(&self) -> JobId {
        JobId {
            partition: self.partition,
            offset: self.record.offset,
        }
    }

    /// An upper bound of its size as JSON, with a receipt.
    pub fn json_bytes(&self) -> usize {
        Self::json_bytes_of(
            &self.record,
            self.last_error.as_ref().map_or(0, String::len),
        )
    }

    /// The same for a job with this record, whose last error has this many bytes.
    pub fn json_bytes_of(record: &Record, error_bytes: usize) -> usize {
        const NAMES_AND_NUMBERS: usize = 320;
        /// The size of an escaped control character.
        const ESCAPE_BYTES: usize = 6;
        const PADDING_AND_PUNCTUATION: usize = 8;
        let size =
            |bytes: Option<&Bytes>| bytes.map_or(0, Bytes::len) / 3 * 4 + PADDING_AND_PUNCTUATION;
        let Record {
            key,
            value,
            headers,
            ..
        } = record;
        let headers = headers
            .iter()
            .map(|header| size(Some(&header.key)) + size(header.value.as_ref()));
        NAMES_AND_NUMBERS
            + size(key.as_ref())
            + size(value.as_ref())
            + headers.sum::<usize>()
            + ESCAPE_BYTES * error_bytes
    }
}

struct Base64(Bytes);

impl Serialize for Base64 {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&STANDARD.encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Base64 {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let decoded = STANDARD.decode(String::deserialize(deserializer)?);
        Ok(Self(decoded.map_err(serde::de::Error::custom)?.into()))
    }
}

#[derive(Serialize, Deserialize)]
struct JsonRecord {
    offset: i64,
    timestamp: i64,
    key: Option<Base64>,
    value: Option<Base64>,
    headers: Vec<(Base64, Option<Base64>)>,
}

fn write_record<S: Serializer>(record: &Record, serializer: S) -> Result<S::Ok, S::Error> {
    let headers = record
        .headers
        .iter()
        .cloned()
        .map(|header| (Base64(header.key), header.value.map(Base64)));
    let json = JsonRecord {
        offset: record.offset,
        timestamp: record.timestamp,
        key: record.key.clone().map(Base64),
        value: record.value.clone().map(Base64),
        headers: headers.collect(),
    };
    json.serialize(serializer)
}

fn read_record<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Record, D::Error> {
    let json = JsonRecord::deserialize(deserializer)?;
    let bytes = |Base64(bytes)| bytes;
    let headers = json.headers.into_iter().map(|(key, value)| Header {
        key: bytes(key),
        value: value.map(bytes),
    });
    Ok(Record {
        offset: json.offset,
        timestamp: json.timestamp,
        key: json.key.map(bytes),
        value: json.value.map(bytes),
        headers: headers.collect(),
    })
}
