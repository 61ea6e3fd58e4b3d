//! Keeps a reader from skipping records after a power loss with `flush=os`, when new records get the offsets of lost ones.
//!
//! The new records have a later leader epoch. A reader of such a topic fetches only from the epoch in which its offset is known to be
//! valid. If the leader has another one, the reader asks where the former epoch has ended, and goes back there if it had read further.

use super::cursor::Cursor;
use super::fetch::Source;
use crate::api::call::Call;
use crate::api::gateway::{ByPartition, LeaderQuery};
use crate::api::positions::OffsetAt;
use crate::api::problem::Problem;
use laminarmq_kafka::messages::offset_for_leader_epoch::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use laminarmq_kafka::messages::{
    ListOffsetsRequest, ListOffsetsResponse, OffsetForLeaderEpochRequest,
    OffsetForLeaderEpochResponse,
};
use laminarmq_metadata::TopicImage;
use std::collections::BTreeMap;

/// Moves these partitions to the epochs of their leaders, and their offsets back to the start of a loss. A partition whose leader does
/// not respond keeps its epoch. Returns whether all have responded.
pub(super) async fn advance(
    call: &Call,
    source: &mut Source,
    cursor: &mut Cursor,
    partitions: &[i32],
) -> bool {
    // First, so that a further election cannot pass unnoticed.
    let current = call.ask_leaders(&source.topic, partitions.to_vec(), &CurrentEpoch);
    let current = current.await.into_iter();
    let current: BTreeMap<i32, i32> = current
        .filter_map(|(partition, epoch)| Some((partition, epoch.ok()?)))
        .collect();
    let has_ended = |partition: &i32| {
        (cursor.epochs.get(partition)).is_some_and(|known| *known < current[partition])
    };
    let ended = Vec::from_iter(current.keys().copied().filter(has_ended));
    let query = EndOfEpoch(&cursor.epochs);
    let ends = call.ask_leaders(&source.topic, ended, &query).await;
    for (partition, offset) in Vec::from_iter(cursor.entries()) {
        let (Some(offset), Some(&epoch)) = (offset, current.get(&partition)) else {
            continue;
        };
        match ends.get(&partition) {
            Some(Err(_)) => continue,
            Some(Ok(Some(end))) => cursor.set(partition, offset.min(*end)),
            Some(Ok(None)) | None => {}
        }
        // A leader that was replaced, and one after a restore, can have an earlier epoch.
        let known = cursor.epochs.entry(partition).or_insert(epoch);
        *known = epoch.max(*known);
        source.leader_epochs.insert(partition, epoch);
    }
    current.len() == partitions.len() && ends.values().all(Result::is_ok)
}

struct CurrentEpoch;

impl LeaderQuery for CurrentEpoch {
    type Request = ListOffsetsRequest;
    type Result = i32;

    fn request(&self, topic: &TopicImage, partitions: &[i32]) -> ListOffsetsRequest {
        OffsetAt::END.request(topic, partitions)
    }

    fn results(&self, response: ListOffsetsResponse) -> ByPartition<i32> {
        let partitions = response.topics.into_iter().flat_map(|it| it.partitions);
        partitions
            .map(|result| {
                let epoch = Problem::check(result.error_code, None).map(|()| result.leader_epoch);
                (result.partition_index, epoch)
            })
            .collect()
    }
}

/// Asks for the offset after the records of an epoch and all earlier ones. The result is `None` if the leader does not know the epoch.
struct EndOfEpoch<'a>(&'a BTreeMap<i32, i32>);

impl LeaderQuery for EndOfEpoch<'_> {
    type Request = OffsetForLeaderEpochRequest;
    type Result = Option<i64>;

    fn request(&self, topic: &TopicImage, partitions: &[i32]) -> OffsetForLeaderEpochRequest {
        let partitions = partitions.iter().map(|partition| OffsetForLeaderPartition {
            partition: *partition,
            leader_epoch: self.0[partition],
            ..Default::default()
        });
        OffsetForLeaderEpochRequest {
            replica_id: -1,
            topics: vec![OffsetForLeaderTopic {
                topic: topic.topic.name.clone(),
                partitions: partitions.collect(),
            }],
        }
    }

    fn results(&self, response: OffsetForLeaderEpochResponse) -> ByPartition<Option<i64>> {
        let partitions = response.topics.into_iter().flat_map(|it| it.partitions);
        partitions
            .map(|result| {
                let end = Some(result.end_offset).filter(|offset| *offset >= 0);
                let end = Problem::check(result.error_code, None).map(|()| end);
                (result.partition, end)
            })
            .collect()
    }
}
