//! Asks the leaders of partitions for their start and end offsets.

use super::{Cluster, Rpc};
use crate::base::routing::Router;
use crate::limits::{END_OFFSETS_GROUPS_MAX, PEER_CALL_BYTES_MAX};
use bytes::Bytes;
use laminarmq_replica::{GroupId, Offset};
use laminarmq_shard::PartitionStatus;
use laminarmq_types::ids::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use tokio::task::JoinSet;

const _: () = assert!(END_OFFSETS_GROUPS_MAX * 16 <= PEER_CALL_BYTES_MAX);

/// The end offset for consumers, as far as a replica knows it.
pub fn end_offset(status: &PartitionStatus) -> Option<Offset> {
    status.high_watermark.map(|_| status.readable_end)
}

/// One of the two offsets between which consumers can read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogBound {
    Start,
    End,
}

impl LogBound {
    /// The offset, as far as a replica knows it.
    pub fn of(self, status: &PartitionStatus) -> Option<Offset> {
        match self {
            Self::Start => status.high_watermark.map(|_| status.start_offset),
            Self::End => end_offset(status),
        }
    }
}

/// Encodes the response to [`Rpc::StartOffsets`] or [`Rpc::EndOffsets`]. It omits the groups that this node does not lead.
pub(super) fn response(router: &Router, bound: LogBound, request: &[u8]) -> Bytes {
    let led = |group: &[u8; 8]| {
        let group = u64::from_le_bytes(*group);
        let status = router.route(GroupId(group))?.watch.status();
        let offset = bound.of(&status).filter(|_| status.leads)?;
        Some([group, offset.0])
    };
    let groups = request.as_chunks().0.iter().take(END_OFFSETS_GROUPS_MAX);
    let numbers = groups.filter_map(led).flatten();
    numbers.flat_map(u64::to_le_bytes).collect()
}

fn request(groups: &BTreeSet<GroupId>) -> Bytes {
    groups.iter().flat_map(|it| it.0.to_le_bytes()).collect()
}

/// Decodes a response, without the groups that were not requested.
fn read_response(bytes: &[u8], requested: &BTreeSet<GroupId>) -> Vec<(GroupId, Offset)> {
    let pairs = bytes.as_chunks::<8>().0.as_chunks::<2>().0.iter();
    pairs
        .map(|pair| pair.map(u64::from_le_bytes))
        .map(|[group, end]| (GroupId(group), Offset(end)))
        .filter(|(group, _)| requested.contains(group))
        .collect()
}

impl Cluster {
    /// Returns an offset of each of the groups that other nodes lead. A group is left out if its leader is unknown or does not respond.
    pub async fn offsets(
        &self,
        bound: LogBound,
        groups: impl IntoIterator<Item = GroupId>,
    ) -> BTreeMap<GroupId, Offset> {
        let mut by_leader = BTreeMap::<NodeId, BTreeSet<GroupId>>::new();
        for group in groups {
            if let Some(leader) = self.leaders.node(group).filter(|it| *it != self.me) {
                let groups = by_leader.entry(leader).or_default();
                if groups.len() < END_OFFSETS_GROUPS_MAX {
                    groups.insert(group);
                }
            }
        }
        let rpc = match bound {
            LogBound::Start => Rpc::StartOffsets,
            LogBound::End => Rpc::EndOffsets,
        };
        by_leader.retain(|leader, _| self.peers.is_connected(*leader));
        let mut calls = JoinSet::new();
        for (leader, groups) in by_leader {
            let cluster = self.clone();
            calls.spawn(async move {
                let call = cluster.call_while_reachable(leader, rpc, request(&groups));
                read_response(&call.await.unwrap_or_default(), &groups)
            });
        }
        calls.join_all().await.into_iter().flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::mpsc;

    #[test]
    fn only_leaders_that_know_their_end_offset_report_it() {
        let router = Router::new(vec![mpsc::channel(1).0]);
        for (group, leads, is_known) in [(1, true, true), (2, false, true), (3, true, false)] {
            router.add(GroupId(group)).watch.update(PartitionStatus {
                leads,
                high_watermark: is_known.then_some(Offset(7)),
                readable_end: Offset(7),
                ..PartitionStatus::default()
            });
        }
        let groups = (1..=4).map(GroupId).collect();
        let bytes = response(&router, LogBound::End, &request(&groups));
        assert_eq!(read_response(&bytes, &groups), [(GroupId(1), Offset(7))]);
        assert_eq!(read_response(&bytes, &BTreeSet::new()), []);
        assert_eq!(read_response(&bytes[..15], &groups), []);
        assert!(response(&router, LogBound::End, &[1, 0, 0]).is_empty());
    }
}
