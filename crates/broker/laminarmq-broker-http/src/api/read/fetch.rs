//! Fetches batches of one partition, and takes the records that a consumer would get from them.

use super::decoding::Decoder;
use super::large::{DecodeError, LargeMemory, Shortage};
use super::page::Outlet;
use super::record::{Found, size};
use crate::api::call::Call;
use crate::api::gateway::{ByPartition, LeaderQuery, all, only};
use crate::api::problem::Problem;
use axum::http::StatusCode;
use laminarmq_admin::Isolation;
use laminarmq_broker_node::base::budget::{ALLOWANCE_BYTES, Reservation};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::limits::api::{
    DECODE_WAIT_MAX, DOWNLOAD_WAIT_MAX, FETCH_BYTES, PAGE_BYTES, TAIL_POLL_INTERVAL, TAIL_WAIT,
};
use laminarmq_broker_services::queues::leaders::detach;
use laminarmq_broker_services::schemas::{catch_up, job};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::batch::{AbortFilter, BatchError, Compression, Record, Skipped, batches};
use laminarmq_kafka::messages::fetch::{FetchPartition, FetchTopic, PartitionData};
use laminarmq_kafka::messages::{FetchRequest, FetchResponse};
use laminarmq_metadata::{QuotaKey, TopicImage};
use laminarmq_query::merge::{Entry, Log, Run};
use laminarmq_query::{Decoded, Filter, OVERHEAD_BYTES};
use laminarmq_types::topic_names::SCHEMAS_TOPIC;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

pub(in crate::api) struct Source {
    pub(in crate::api) topic: Arc<TopicImage>,
    pub(in crate::api) isolation: Isolation,
    pub(in crate::api) decodes: bool,
    /// By partition: a leader with another epoch fails the fetch; see [`super::epochs`].
    pub(super) leader_epochs: BTreeMap<i32, i32>,
}

#[derive(Clone)]
pub(super) struct Wanted {
    offsets: Range<i64>,
    filter: Arc<Filter>,
    /// The size of the batches to fetch.
    pub(super) bytes: usize,
    /// The records end once they have this size.
    pub(super) kept_bytes: usize,
    pub(super) limit: usize,
    /// For a first record.
    pub(super) wait: Duration,
}

impl Wanted {
    pub(super) fn range(offsets: Range<i64>, filter: &Arc<Filter>) -> Self {
        Self {
            offsets,
            filter: Arc::clone(filter),
            bytes: FETCH_BYTES,
            kept_bytes: PAGE_BYTES,
            limit: usize::MAX,
            wait: Duration::ZERO,
        }
    }

    /// Fetches little more than the batch of this offset.
    pub(super) fn one(offset: i64) -> Self {
        Self {
            bytes: ALLOWANCE_BYTES / 2,
            ..Self::range(offset..offset.saturating_add(1), &Arc::default())
        }
    }
}

/// The result of one fetch.
pub(super) struct Chunk {
    pub(super) run: Run<Found>,
    /// Whether the log or the range ends with the run.
    pub(super) is_last: bool,
    /// Whether the log continues with an open transaction, which the reader must wait for.
    pub(super) is_held_back: bool,
    count: usize,
    /// The size of the records that were kept, and of those that the filter has left out.
    kept_bytes: usize,
    skipped_bytes: usize,
}

impl Chunk {
    fn starting_at(offset: i64) -> Self {
        Self {
            run: Run::ending_at(offset),
            is_last: false,
            is_held_back: false,
            count: 0,
            kept_bytes: 0,
            skipped_bytes: 0,
        }
    }

    /// Counts the work for the records before the first wanted offset.
    fn pass(&mut self, skipped: Skipped) {
        let parts = skipped.records as usize + skipped.headers;
        self.run.scanned_bytes += OVERHEAD_BYTES * parts + skipped.bytes;
        self.run.passed_records += i64::from(skipped.records);
    }

    fn is_full(&self, wanted: &Wanted, outlet: Option<&Outlet<'_>>) -> bool {
        match outlet {
            Some(outlet) => outlet.is_full(),
            None => self.count >= wanted.limit || self.kept_bytes >= wanted.kept_bytes,
        }
    }

    fn add(
        &mut self,
        record: Record,
        filter: &Filter,
        decoder: Option<&mut Decoder>,
        large: &LargeMemory,
        outlet: Option<&mut Outlet<'_>>,
    ) -> Result<(), Shortage> {
        let decoded = decoder.map(|decoder| decoder.decode(&record, &mut self.run.scanned_bytes));
        let found = Found {
            record,
            decoded: decoded.unwrap_or_default(),
            memory: None,
        };
        let bytes = size(&found);
        if !found.matches(filter) {
            self.skipped_bytes += bytes;
            self.run.push_hidden(found.timestamp);
            return Ok(());
        }
        let memory = large.for_record(bytes)?;
        self.count += 1;
        if let Some(outlet) = outlet {
            outlet.push(&found);
            return Ok(());
        }
        self.kept_bytes += bytes;
        self.run.push(Entry {
            offset: found.offset,
            timestamp: found.timestamp,
            bytes,
            record: Found {
                record: detach(&found),
                memory,
                ..found
            },
        });
        Ok(())
    }
}

/// A topic as the log of a merge.
pub(in crate::api) struct Scan<'a> {
    pub(in crate::api) call: &'a Call,
    pub(in crate::api) source: &'a Source,
    pub(in crate::api) filter: &'a Arc<Filter>,
}

impl Log for Scan<'_> {
    type Record = Found;
    type Error = Problem;

    async fn read(
        &self,
        partition: i32,
        offsets: Range<i64>,
        bytes: usize,
    ) -> Result<Run<Found>, Problem> {
        let wanted = Wanted {
            bytes,
            kept_bytes: bytes,
            ..Wanted::range(offsets.clone(), self.filter)
        };
        let Chunk { run, .. } = self.source.read(self.call, partition, wanted, None).await?;
        if run.next == offsets.start {
            return Err(Problem::unavailable(format!(
                "partition {partition}: its leader cannot serve the records now; try again"
            )));
        }
        Ok(run)
    }
}

#[derive(Clone, Copy)]
struct Fetch {
    bytes: usize,
    offset: i64,
    wait: Duration,
    isolation: Isolation,
    leader_epoch: Option<i32>,
}

impl Fetch {
    fn visible_end(&self, data: &PartitionData) -> i64 {
        match self.isolation {
            Isolation::ReadCommitted => data.last_stable_offset,
            Isolation::ReadUncommitted => data.high_watermark,
        }
    }

    /// Whether the partition has records at the offset that its leader could not return.
    fn lacks_records(&self, result: &Result<PartitionData, Problem>) -> bool {
        match result {
            Ok(data) => data.records.is_empty() && self.offset < self.visible_end(data),
            Err(problem) => problem.is_kafka(ErrorCode::KAFKA_STORAGE_ERROR),
        }
    }
}

impl LeaderQuery for Fetch {
    type Request = FetchRequest;
    type Result = PartitionData;

    fn may_retry(&self, problem: &Problem) -> bool {
        !problem.is_other_epoch()
    }

    fn request(&self, topic: &TopicImage, partitions: &[i32]) -> FetchRequest {
        let max_bytes = i32::try_from(self.bytes).expect("less than a MiB");
        let partitions = partitions.iter().map(|partition| FetchPartition {
            partition: *partition,
            current_leader_epoch: self.leader_epoch.unwrap_or(-1),
            fetch_offset: self.offset,
            partition_max_bytes: max_bytes,
            ..Default::default()
        });
        FetchRequest {
            max_wait_ms: i32::try_from(self.wait.as_millis()).expect("some seconds"),
            min_bytes: 1,
            max_bytes,
            isolation_level: self.isolation.number(),
            topics: vec![FetchTopic {
                topic_id: topic.topic.id,
                partitions: partitions.collect(),
                ..Default::default()
            }],
            ..Default::default()
        }
    }

    fn results(&self, response: FetchResponse) -> ByPartition<PartitionData> {
        let partitions = response
            .responses
            .into_iter()
            .flat_map(|topic| topic.partitions);
        partitions
            .map(|data| {
                (
                    data.partition_index,
                    Problem::check(data.error_code, None).map(|()| data),
                )
            })
            .collect()
    }
}

impl Source {
    /// It does not decode, and accepts any leader.
    pub(in crate::api) fn new(topic: Arc<TopicImage>, isolation: Isolation) -> Self {
        Self {
            topic,
            isolation,
            decodes: false,
            leader_epochs: BTreeMap::new(),
        }
    }

    /// Records that are decoded on this thread go from their batch to the `outlet`, if there is one. The chunk has copies of the others.
    pub(super) async fn read(
        &self,
        call: &Call,
        partition: i32,
        wanted: Wanted,
        mut outlet: Option<Outlet<'_>>,
    ) -> Result<Chunk, Problem> {
        let fetch = Fetch {
            bytes: wanted.bytes,
            offset: wanted.offsets.start,
            wait: wanted.wait,
            isolation: self.isolation,
            leader_epoch: self.leader_epochs.get(&partition).copied(),
        };
        let (data, _memory) = self.fetch_with_memory(call, partition, fetch).await?;
        let end = fetch.visible_end(&data);
        let mut memory = call.accounts.responses.empty();
        // Each attempt has more memory than the one before, for the batch and then for the first record.
        let chunk = loop {
            let large = LargeMemory::new(&call.accounts.responses, memory);
            match self
                .decode(
                    call,
                    data.clone(),
                    end,
                    wanted.clone(),
                    large,
                    outlet.as_mut(),
                )
                .await?
            {
                Ok(chunk) => break chunk,
                Err(DecodeError::Short(Shortage(bytes))) => memory = call.reserve(bytes).await?,
                Err(DecodeError::Batch(error)) => {
                    return Err(corrupt(partition, fetch.offset, &error));
                }
            }
        };
        // The others are charged if they are sent.
        call.quota(QuotaKey::Consume).charge(chunk.skipped_bytes);
        Ok(chunk)
    }

    /// Decodes on the kind of thread that the work needs.
    async fn decode(
        &self,
        call: &Call,
        data: PartitionData,
        end: i64,
        wanted: Wanted,
        large: LargeMemory,
        outlet: Option<&mut Outlet<'_>>,
    ) -> Result<Result<Chunk, DecodeError>, Problem> {
        if self.decodes && call.node().image().topic(SCHEMAS_TOPIC).is_some() {
            return Box::pin(with_schemas(call, data, end, wanted, large)).await;
        }
        let is_compressed = batches(data.records.clone().into_bytes())
            .flatten()
            .any(|batch| batch.header().attributes.codec() != Ok(Compression::None));
        // A search in JSON may read each record several times.
        if !is_compressed && wanted.filter.fields.is_empty() {
            return Ok(decode(data, end, &wanted, None, &large, outlet));
        }
        let job = move || decode(data, end, &wanted, None, &large, None);
        let decoded = call.node().run_batch_job(job).await;
        decoded.map_err(|_| Problem::unavailable("the node is stopping"))
    }

    /// Also returns the memory for the records of the batches, whose size is known only once they have arrived.
    async fn fetch_with_memory(
        &self,
        call: &Call,
        partition: i32,
        fetch: Fetch,
    ) -> Result<(PartitionData, Reservation), Problem> {
        let data = self.fetch_or_download(call, partition, fetch).await?;
        let bytes = data.records.len();
        if let Some(memory) = call.accounts.responses.try_take(bytes) {
            return Ok((data, memory));
        }
        // Batches from another node must not wait outside of the budget.
        drop(data);
        let memory = call.reserve(bytes).await?;
        // Boxed, so that the future of all other reads stays small.
        let data = Box::pin(self.fetch_or_download(call, partition, fetch)).await?;
        Ok((data, memory))
    }

    async fn fetch_or_download(
        &self,
        call: &Call,
        partition: i32,
        fetch: Fetch,
    ) -> Result<PartitionData, Problem> {
        let result = self.fetch(call, partition, &fetch).await;
        if self.topic.settings.tiering.is_enabled && fetch.lacks_records(&result) {
            let _stall = call.accounts.responses.dependency();
            // Boxed, so that the future of all other reads stays small.
            return Box::pin(self.wait_for_download(call, partition, fetch)).await;
        }
        result
    }

    async fn fetch(
        &self,
        call: &Call,
        partition: i32,
        fetch: &Fetch,
    ) -> Result<PartitionData, Problem> {
        let results = call.ask_leaders(&self.topic, vec![partition], fetch).await;
        only(all(results)?.into_values().collect())
    }

    /// Fetches until the leader has the records from the tier. A response without them would look like the end of the partition.
    async fn wait_for_download(
        &self,
        call: &Call,
        partition: i32,
        mut fetch: Fetch,
    ) -> Result<PartitionData, Problem> {
        let env = &call.node().env;
        let deadline = env.monotonic() + DOWNLOAD_WAIT_MAX;
        while env.monotonic() < deadline {
            let next_attempt = env.monotonic() + TAIL_POLL_INTERVAL;
            let is_local = call.leader(&self.topic, partition) == Some(call.node().node_id);
            let turn = (!is_local).then(|| call.shared.remote_waits.try_acquire());
            fetch.wait = match turn {
                None | Some(Ok(_)) => TAIL_WAIT,
                Some(Err(_)) => Duration::ZERO,
            };
            let result = self.fetch(call, partition, &fetch).await;
            if !fetch.lacks_records(&result) {
                return result;
            }
            drop(turn);
            call.wait_for(pause(next_attempt.saturating_sub(env.monotonic())))
                .await?;
        }
        Err(Problem::unavailable(format!(
            "partition {partition}: its leader has not read offset {} from the tier or the disk within {} s; see /v1/cluster or `laminarmq cluster health`, and try again",
            fetch.offset,
            DOWNLOAD_WAIT_MAX.as_secs()
        )))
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
    large: LargeMemory,
) -> Result<Result<Chunk, DecodeError>, Problem> {
    let attempt = async || {
        let mut decoder = Decoder::new(Arc::clone(&call.shared.node), call.caller.clone());
        let data = data.clone();
        let wanted = wanted.clone();
        let large = large.clone();
        job(call.node(), move |_| {
            (
                decode(data, end, &wanted, Some(&mut decoder), &large, None),
                decoder.has_unknown_id,
            )
        })
        .await
        .map_err(|error| Problem::unavailable(error.to_string()))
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

/// After a shortage, the outlet has got no record.
fn decode(
    data: PartitionData,
    end: i64,
    wanted: &Wanted,
    mut decoder: Option<&mut Decoder>,
    large: &LargeMemory,
    mut outlet: Option<&mut Outlet<'_>>,
) -> Result<Chunk, DecodeError> {
    let mut aborts = AbortFilter::new(data.aborted_transactions.unwrap_or_default());
    let Range { start, end: until } = wanted.offsets.clone();
    let mut chunk = Chunk::starting_at(start);
    // The work up to the first wanted offset, which the next read of this batch would repeat.
    let mut passed_bytes = 0;
    'batches: for batch in batches(data.records.into_bytes()) {
        let batch = batch?;
        chunk.run.scanned_bytes += batch.bytes().len();
        let mut records = if aborts.admits(&batch)? {
            match large.records_of(&batch) {
                Err(DecodeError::Short(_)) if chunk.count > 0 => break,
                records => Some(records?),
            }
        } else {
            None
        };
        let skipped = records.as_mut().map(|records| records.skip_to(start));
        if let Some(skipped) = skipped.filter(|skipped| skipped.records > 0) {
            chunk.pass(skipped);
            passed_bytes = chunk.run.scanned_bytes;
        }
        for record in records.into_iter().flatten() {
            let record = record?;
            chunk.run.scanned_bytes += Decoded::default().size_with(&record);
            let is_full = chunk.is_full(wanted, outlet.as_deref());
            let has_decoded_enough = decoder.is_some()
                && chunk.run.scanned_bytes - passed_bytes >= 8 * PAGE_BYTES
                && record.offset > start;
            if record.offset >= until || is_full || has_decoded_enough {
                chunk.run.next = record.offset;
                break 'batches;
            }
            let offset = record.offset;
            let decoder = decoder.as_deref_mut();
            match chunk.add(
                record,
                &wanted.filter,
                decoder,
                large,
                outlet.as_deref_mut(),
            ) {
                Ok(()) => {}
                Err(shortage) if chunk.count == 0 => return Err(DecodeError::Short(shortage)),
                Err(_) => {
                    chunk.run.next = offset;
                    break 'batches;
                }
            }
        }
        chunk.run.next = chunk.run.next.max(batch.header().next_offset());
        // A few compressed batches can have a lot of records.
        let has_scanned_enough =
            chunk.run.scanned_bytes >= 4 * PAGE_BYTES && chunk.run.next > start;
        if has_scanned_enough || chunk.run.next >= until {
            break;
        }
    }
    chunk.is_last = chunk.run.next >= end.min(until) || chunk.run.next == start;
    chunk.is_held_back = end < data.high_watermark;
    Ok(chunk)
}
