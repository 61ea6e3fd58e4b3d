//! Jobs and their outcomes. In JSON, the bytes of a record are base64.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use laminarmq_kafka::batch::{Header, Record};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Job {
    pub partition: i32,
    /// Including the current one.
    pub deliveries: u16,
    pub state: JobState,
    #[serde(serialize_with = "write_record", deserialize_with = "read_record")]
    pub record: Record,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum JobState {
    Ready,
    Held,
    Delayed,
    /// Its dead letter is not stored yet.
    Failed,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Received {
    /// There may be fewer than are ready.
    pub jobs: Vec<LeasedJob>,
    pub lease_ms: u64,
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

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    Accept,
    /// The job is delivered again after this time, or after its backoff.
    Release {
        delay_ms: Option<u64>,
    },
    /// The job moves to the dead letters.
    Reject,
    /// The lease ends this long from now. `None`: the default of the queue.
    Extend {
        lease_ms: Option<u64>,
    },
    /// No work on the job has begun. It is ready again, and the delivery does not count.
    Undelivered,
}

impl Job {
    /// An upper bound of its size as JSON, with a receipt.
    pub fn json_bytes(&self) -> usize {
        const NAMES_AND_NUMBERS: usize = 256;
        const PADDING_AND_PUNCTUATION: usize = 8;
        let size =
            |bytes: Option<&Bytes>| bytes.map_or(0, Bytes::len) / 3 * 4 + PADDING_AND_PUNCTUATION;
        let Record {
            key,
            value,
            headers,
            ..
        } = &self.record;
        let headers = headers
            .iter()
            .map(|header| size(Some(&header.key)) + size(header.value.as_ref()));
        NAMES_AND_NUMBERS + size(key.as_ref()) + size(value.as_ref()) + headers.sum::<usize>()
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
