//! Fetches batches of one partition, and takes the records that a consumer would get from them.

use super::decoding::{Decoder, Parts};
use super::record::{Filter, Found, detach, size};
use crate::base::supervisor::blocking;
use crate::http::api::gateway::{ByPartition, LeaderQuery, all, only};
use crate::http::api::isolation::Isolation;
use crate::http::api::{Call, Problem};
use crate::limits::LOOKUP_INFLATION_BYTES_MAX;
use crate::limits::api::{DECODE_WAIT_MAX, FETCH_BYTES, PAGE_BYTES};
use crate::services::schemas::{catch_up, job};
use axum::http::StatusCode;
use laminarmq_core::metadata::{QuotaKey, TopicImage};
use laminarmq_core::topics::SCHEMAS_TOPIC;
use laminarmq_kafka::batch::{AbortFilter, BatchError, BatchLimits, Compression, batches};
use laminarmq_kafka::messages::fetch::{FetchPartition, FetchTopic, PartitionData};
use laminarmq_kafka::messages::{FetchRequest, FetchResponse};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// Accepts every batch that was valid at its append.
const LIMITS: BatchLimits = BatchLimits {
    batch_bytes_max: usize::MAX,
    decompressed_bytes_max: LOOKUP_INFLATION_BYTES_MAX,
};

#[derive(Clone)]
pub(super) struct Source {
    pub(super) topic: Arc<TopicImage>,
    pub(super) isolation: Isolation,
    pub(super) decodes: bool,
}

#[derive(Clone)]
pub(super) struct Wanted {
    offsets: Range<i64>,
    filter: Filter,
    pub(super) limit: usize,
    /// For a first record.
    pub(super) wait: Duration,
}

impl Wanted {
    pub(super) fn range(offsets: Range<i64>, filter: &Filter) -> Self {
        Self {
            offsets,
            filter: filter.clone(),
            limit: usize::MAX,
            wait: Duration::ZERO,
        }
    }
}

/// The wanted records up to `next`. They end early after [`PAGE_BYTES`].
#[derive(Default)]
pub(super) struct Chunk {
    pub(super) records: Vec<Found>,
    pub(super) next: i64,
    /// Whether the log or the range ends at `next`.
    pub(super) is_last: bool,
    /// The size of all records that were looked at.
    pub(super) scanned_bytes: usize,
    /// The size of those that the filter has left out.
    skipped_bytes: usize,
}

struct Fetch {
    offset: i64,
    wait: Duration,
    isolation: Isolation,
}

impl LeaderQuery for Fetch {
    type Request = FetchRequest;
    type Result = PartitionData;
    const VERSION: i16 = 13;

    fn request(&self, topic: &TopicImage, partitions: &[i32]) -> FetchRequest {
        let max_bytes = i32::try_from(FETCH_BYTES).expect("less than a MiB");
        let partitions = partitions.iter().map(|it| FetchPartition {
            partition: *it,
            fetch_offset: self.offset,
            partition_max_bytes: max_bytes,
            ..Default::default()
        });
        FetchRequest {
            max_wait_ms: i32::try_from(self.wait.as_millis()).expect("some seconds"),
            min_bytes: 1,
            max_bytes,
            isolation_level: self.isolation as i8,
            topics: vec![FetchTopic {
                topic_id: topic.topic.id,
                partitions: partitions.collect(),
                ..Default::default()
            }],
            ..Default::default()
        }
    }

    fn results(response: FetchResponse) -> ByPartition<PartitionData> {
        let partitions = response.responses.into_iter().flat_map(|it| it.partitions);
        partitions
            .map(|it| {
                (
                    it.partition_index,
                    Problem::check(it.error_code, None).map(|()| it),
                )
            })
            .collect()
    }
}

impl Source {
    pub(super) async fn read(
        &self,
        call: &Call,
        partition: i32,
        wanted: Wanted,
    ) -> Result<Chunk, Problem> {
        let fetch = Fetch {
            offset: wanted.offsets.start,
            wait: wanted.wait,
            isolation: self.isolation,
        };
        let data = only(
            all(call.ask_leaders(&self.topic, vec![partition], &fetch).await)?
                .into_values()
                .collect(),
        )?;
        let end = match self.isolation {
            Isolation::ReadCommitted => data.last_stable_offset,
            Isolation::ReadUncommitted => data.high_watermark,
        };
        let is_compressed = batches(data.records.clone().into_bytes())
            .flatten()
            .any(|it| it.header().attributes.codec() != Ok(Compression::None));
        let decoded = match is_compressed {
            _ if self.decodes && call.node().image().topic(SCHEMAS_TOPIC).is_some() => {
                Some(Box::pin(with_schemas(call, data, end, wanted)).await?)
            }
            false => Some(decode(data, end, &wanted, None)),
            true => {
                // The thread holds the permit, because it goes on if the client disconnects.
                let job = Arc::clone(&call.node().batch_jobs).acquire_owned().await;
                blocking(move || {
                    let _job = job;
                    decode(data, end, &wanted, None)
                })
                .await
            }
        };
        let decoded = decoded.ok_or_else(|| Problem::unavailable("the node is stopping"))?;
        let chunk = decoded.map_err(|error| corrupt(partition, fetch.offset, &error))?;
        // The others are charged if they are sent.
        call.quota(QuotaKey::Consume).charge(chunk.skipped_bytes);
        Ok(chunk)
    }
}

fn corrupt(partition: i32, offset: i64, error: &BatchError) -> Problem {
    let detail = format!(
        "partition {partition}: cannot read the batch at offset {offset}: {error}; see /v1/cluster"
    );
    Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "corrupt_message", detail)
}

async fn with_schemas(
    call: &Call,
    data: PartitionData,
    end: i64,
    wanted: Wanted,
) -> Result<Result<Chunk, BatchError>, Problem> {
    let attempt = async || {
        let mut decoder = Decoder::new(Arc::clone(&call.shared.node), call.caller.clone());
        let data = data.clone();
        let wanted = wanted.clone();
        job(call.node(), move |_| {
            (
                decode(data, end, &wanted, Some(&mut decoder)),
                decoder.has_unknown_id,
            )
        })
        .await
        .map_err(|it| Problem::unavailable(it.to_string()))
    };
    let known = call.node().schemas.catalog.read().position();
    let (chunk, has_unknown_id) = attempt().await?;
    let has_learned = has_unknown_id
        && catch_up(call.node(), DECODE_WAIT_MAX).await.is_ok()
        && call.node().schemas.catalog.read().position() != known;
    Ok(if has_learned {
        attempt().await?.0
    } else {
        chunk
    })
}

fn decode(
    data: PartitionData,
    end: i64,
    wanted: &Wanted,
    mut decoder: Option<&mut Decoder>,
) -> Result<Chunk, BatchError> {
    let mut aborts = AbortFilter::new(data.aborted_transactions.unwrap_or_default());
    let Range { start, end: until } = wanted.offsets.clone();
    let mut chunk = Chunk {
        next: start,
        ..Chunk::default()
    };
    let mut bytes = 0;
    'batches: for batch in batches(data.records.into_bytes()) {
        let batch = batch?;
        chunk.scanned_bytes += batch.bytes().len();
        let records = if aborts.admits(&batch)? {
            Some(batch.verify().and_then(|()| batch.records(&LIMITS))?)
        } else {
            None
        };
        for record in records.into_iter().flatten() {
            let mut record = Found {
                record: record?,
                decoded: Parts::default(),
            };
            chunk.scanned_bytes += size(&record);
            let has_decoded_enough =
                decoder.is_some() && chunk.scanned_bytes >= 8 * PAGE_BYTES && record.offset > start;
            if record.offset >= until
                || chunk.records.len() >= wanted.limit
                || bytes >= PAGE_BYTES
                || has_decoded_enough
            {
                chunk.next = chunk.next.max(record.offset);
                break 'batches;
            }
            if let Some(decoder) = decoder.as_mut().filter(|_| record.offset >= start) {
                record.decoded = decoder.decode(&record.record, &mut chunk.scanned_bytes);
            }
            if record.offset >= start && wanted.filter.admits(&record) {
                bytes += size(&record);
                chunk.records.push(Found {
                    record: detach(&record),
                    ..record
                });
            } else if record.offset >= start {
                chunk.skipped_bytes += size(&record);
            }
        }
        chunk.next = chunk.next.max(batch.header().next_offset());
        // A few compressed batches can have a lot of records.
        if chunk.scanned_bytes >= 4 * PAGE_BYTES && chunk.next > start {
            break;
        }
    }
    chunk.is_last = chunk.next >= end.min(until) || chunk.next == start;
    Ok(chunk)
}
