//! Writes jobs to batches, and reads them as a client does.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use laminarmq_kafka::batch::{
    BatchBuilder, BatchLimits, CheckedBatch, Compression, NewRecord, ProducerStamp, Record,
    batches, validate,
};
use laminarmq_replica::Offset;

use super::checker::Content;
use crate::checkers::Broken;
use crate::clock::Time;
use crate::nodes::world::START_MS;

/// As the documentation has it.
const DUE_HEADER: &str = "laminarmq-due";

/// What a correct wall clock shows at this time.
pub(super) fn true_wall_ms(time: Time) -> i64 {
    START_MS + time.millis().cast_signed()
}

pub(super) fn encode(jobs: &[Content], timestamp: i64, codec: Compression) -> CheckedBatch {
    build(BatchBuilder::new(codec), jobs, timestamp)
}

pub(super) fn encode_stamped(job: &Content, timestamp: i64, stamp: ProducerStamp) -> CheckedBatch {
    let mut builder = BatchBuilder::new(Compression::None);
    builder.set_producer(Some(stamp));
    build(builder, std::slice::from_ref(job), timestamp)
}

fn build(mut builder: BatchBuilder, jobs: &[Content], timestamp: i64) -> CheckedBatch {
    for job in jobs {
        let due = job.due.map(|it| true_wall_ms(it).to_string());
        let header = due.as_ref().map(|it| (DUE_HEADER, Some(it.as_bytes())));
        let record = NewRecord {
            timestamp,
            key: job.key.as_deref().map(str::as_bytes),
            value: Some(job.value.as_bytes()),
            headers: header.as_slice(),
        };
        builder.push(&record).expect("a small record");
    }
    validate(builder.build(), &BatchLimits::default()).expect("a valid batch")
}

/// The records of consecutive batches by their offsets, without markers.
pub(super) fn decode(bytes: Bytes) -> Result<BTreeMap<u64, Record>, Broken> {
    let invalid = |error| format!("a batch of jobs is invalid: {error}");
    let mut records = BTreeMap::new();
    for batch in batches(bytes) {
        let batch = batch.map_err(invalid)?;
        batch.verify().map_err(invalid)?;
        if batch.header().attributes.is_control() {
            continue;
        }
        for record in batch.records(&BatchLimits::default()).map_err(invalid)? {
            let record = record.map_err(invalid)?;
            records.insert(record.offset.unsigned_abs(), record);
        }
    }
    Ok(records)
}

pub(super) fn header<'a>(record: &'a Record, name: &str) -> Option<&'a str> {
    let found = record.headers.iter().find(|it| it.key == name)?;
    str::from_utf8(found.value.as_deref()?).ok()
}

pub(super) fn content_of(record: &Record) -> Content {
    let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
    let due_ms = header(record, DUE_HEADER).and_then(|it| it.parse::<i64>().ok());
    Content {
        key: record.key.as_ref().map(text),
        value: record.value.as_ref().map(text).unwrap_or_default(),
        due: due_ms.map(|it| Time::default().after_millis(it.abs_diff(START_MS))),
    }
}

pub(super) fn numbers(offsets: &Range<Offset>) -> Range<u64> {
    offsets.start.get()..offsets.end.get()
}
