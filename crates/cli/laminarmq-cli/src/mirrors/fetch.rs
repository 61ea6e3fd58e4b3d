//! Fetches the committed batches of many topics from one leader of the source.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use bytes::Bytes;
use laminarmq_admin::Channel;
use laminarmq_client::{Client, ClientError, Isolation, Landmark, Right};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::batch::{AbortFilter, batches};
use laminarmq_kafka::messages::fetch::{FetchPartition, FetchTopic, PartitionData};
use laminarmq_kafka::messages::metadata::MetadataRequestTopic;
use laminarmq_kafka::messages::{FetchRequest, MetadataRequest};

use super::hold::{Hold, UNLISTED};
use super::limits::FETCH_WAIT_MS;
use super::partition::{Partition, Position, Proof};

/// Position of the version in a batch of any format.
const MAGIC_AT: usize = 16;

/// A partition that is ready for a fetch.
pub(super) struct Wanted {
    pub(super) partition: Rc<Partition>,
    pub(super) position: Position,
    pub(super) proof: Proof,
}

impl Wanted {
    fn offset(&self) -> i64 {
        self.position.end.max(self.proof.source_start)
    }
}

/// The response for one partition.
#[derive(Debug, Default)]
pub(super) struct Fetched {
    /// Those that have committed records.
    pub(super) batches: Vec<Bytes>,
    /// That of the first of them.
    pub(super) first_offset: Option<i64>,
    /// The offset of this fetch.
    pub(super) from: i64,
    /// The offset of the next fetch.
    pub(super) next: i64,
    pub(super) landmark: Option<Landmark>,
    /// Whether compaction has removed records before `next`.
    pub(super) has_holes: bool,
    /// The bounds of the source.
    pub(super) start: i64,
    pub(super) stable_end: i64,
    pub(super) end: i64,
}

pub(super) struct Response {
    /// In the order of the request. Kafka leaves out the partitions of a client that exceeds its quota.
    pub(super) partitions: Vec<Option<Result<Fetched, Hold>>>,
    pub(super) bytes: u64,
}

pub(super) async fn fetch(
    client: &Client,
    connection: &Channel,
    wanted: &[Wanted],
    bytes_max: u64,
) -> Result<Response, Hold> {
    let response = connection.call(&request(wanted, bytes_max)).await?;
    if !response.error_code.is_none() {
        return Err(
            ClientError::refused("cannot read the source", response.error_code, None).into(),
        );
    }
    let mut by_topic = BTreeMap::<String, BTreeMap<i32, PartitionData>>::new();
    for topic in response.responses {
        let partitions = topic
            .partitions
            .into_iter()
            .map(|data| (data.partition_index, data));
        by_topic.entry(topic.topic).or_default().extend(partitions);
    }
    let mut result = Response {
        partitions: Vec::new(),
        bytes: 0,
    };
    for wanted in wanted {
        let Partition { topic, number, .. } = &*wanted.partition;
        let data = by_topic
            .get_mut(&topic.name)
            .and_then(|partitions| partitions.remove(number));
        result.bytes += data.as_ref().map_or(0, |data| data.records.len() as u64);
        result.partitions.push(data.map(|data| {
            check_code(client, &topic.name, data.error_code)?;
            committed_part(data, wanted.offset())
        }));
    }
    check_identities(connection, wanted, &mut result).await?;
    Ok(result)
}

fn request(wanted: &[Wanted], bytes_max: u64) -> FetchRequest {
    let max_bytes = i32::try_from(bytes_max).expect("the bytes of a lane are limited");
    let runs = wanted.chunk_by(|one, next| Rc::ptr_eq(&one.partition.topic, &next.partition.topic));
    let topics = runs.map(|run| FetchTopic {
        topic: run[0].partition.topic.name.clone(),
        partitions: Vec::from_iter(run.iter().map(|wanted| FetchPartition {
            partition: wanted.partition.number,
            current_leader_epoch: wanted.proof.epoch,
            fetch_offset: wanted.offset(),
            partition_max_bytes: max_bytes,
            ..FetchPartition::default()
        })),
        ..FetchTopic::default()
    });
    FetchRequest {
        max_wait_ms: FETCH_WAIT_MS,
        min_bytes: 1,
        max_bytes,
        isolation_level: Isolation::ReadCommitted.number(),
        topics: topics.collect(),
        ..FetchRequest::default()
    }
}

fn check_code(client: &Client, topic: &str, code: ErrorCode) -> Result<(), Hold> {
    let error = || ClientError::refused("cannot read the source", code, None);
    match code {
        ErrorCode::NONE => Ok(()),
        // The next attempt compares the bounds.
        ErrorCode::OFFSET_OUT_OF_RANGE => Err(Hold::Unavailable(error().to_string())),
        _ => Err(error()
            .needing(Right::OnTopic("read", topic), client.options())
            .into()),
    }
}

fn committed_part(data: PartitionData, from: i64) -> Result<Fetched, Hold> {
    let bytes = data.records.into_bytes();
    // Such a message may be shorter than the header of a batch.
    if let Some(&version @ (0 | 1)) = bytes.get(MAGIC_AT) {
        return Err(Hold::OldFormat(version));
    }
    let mut aborts = AbortFilter::new(data.aborted_transactions.unwrap_or_default());
    let mut fetched = Fetched {
        from,
        next: from,
        start: data.log_start_offset,
        stable_end: data.last_stable_offset,
        end: data.high_watermark,
        ..Fetched::default()
    };
    for batch in batches(bytes.clone()) {
        let batch = batch?;
        let header = batch.header();
        let has_records = aborts.admits(&batch)? && header.record_count > 0;
        if header.next_offset() <= fetched.next {
            continue;
        }
        if has_records {
            fetched.first_offset.get_or_insert(header.base_offset);
            fetched.batches.push(batch.bytes().clone());
        } else {
            // The target verifies the others. A corrupt header must not make this one look aborted or empty.
            batch.verify()?;
        }
        fetched.has_holes |=
            header.base_offset > fetched.next || header.record_count <= header.last_offset_delta;
        fetched.next = header.next_offset();
    }
    if fetched.next > fetched.end {
        return Err(Hold::Unavailable(
            "the leader of the source has a high watermark below its batches".to_owned(),
        ));
    }
    fetched.landmark = Landmark::before(fetched.next, batches(bytes))?;
    Ok(fetched)
}

/// A fetch names its topics. If they have the expected ids afterwards, on the same connection, they had them during the fetch.
async fn check_identities(
    connection: &Channel,
    wanted: &[Wanted],
    response: &mut Response,
) -> Result<(), Hold> {
    let results = wanted.iter().zip(&mut response.partitions);
    let changed = Vec::from_iter(results.filter(|(wanted, result)| {
        let Position { end, bookmark, .. } = wanted.position;
        let follows_deletions = wanted.partition.topic.follows_deletions;
        matches!(result, Some(Ok(fetched)) if fetched.next > end || (follows_deletions && fetched.start > bookmark.start))
    }));
    let names = BTreeSet::from_iter(
        changed
            .iter()
            .map(|(wanted, _)| &wanted.partition.topic.name),
    );
    if names.is_empty() {
        return Ok(());
    }
    let topics = names.into_iter().map(|name| MetadataRequestTopic {
        name: Some(name.clone()),
        ..MetadataRequestTopic::default()
    });
    let request = MetadataRequest {
        topics: Some(topics.collect()),
        allow_auto_topic_creation: false,
        ..MetadataRequest::default()
    };
    let metadata = connection.metadata(&request).await?;
    let known = metadata
        .topics
        .iter()
        .filter(|topic| topic.error_code.is_none());
    let ids = BTreeMap::from_iter(known.map(|topic| (topic.name.as_ref(), topic.topic_id.0)));
    for (wanted, result) in changed {
        let topic = &wanted.partition.topic;
        let cluster_id = metadata.cluster_id.as_deref().unwrap_or_default();
        if let Some(loss) = Hold::of_identity(
            &topic.source,
            cluster_id,
            ids.get(&Some(&topic.name)).copied(),
        ) {
            *result = Some(Err(match loss {
                // The next scans decide that.
                Hold::Deleted => Hold::Unavailable(UNLISTED.to_owned()),
                other => other,
            }));
        }
    }
    Ok(())
}
