//! Finds the leader of local partitions whose leader is unknown. If the connection to a leader is lost, a node that is still
//! connected to it can name it. Otherwise clients would keep sending their requests to this node.
//!
//! No requests are sent while all nodes are reachable.

use super::rpc::{Rpc, is_valid, read_group_term};
use super::{Cluster, LeaderCache, PartitionLeader};
use crate::base::env::pause;
use crate::base::routing::Router;
use crate::limits::{FIND_LEADERS_GROUPS_MAX, LEADER_UPDATE_RETRY, PEER_CALL_BYTES_MAX};
use bytes::Bytes;
use laminarmq_replica::wire::{Cursor, Decode};
use laminarmq_replica::{GroupId, Term};
use laminarmq_types::ids::NodeId;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Length of a group in a response.
const LED_BYTES: usize = 16;
const _: () = assert!(4 + FIND_LEADERS_GROUPS_MAX * LED_BYTES <= PEER_CALL_BYTES_MAX);

/// Runs until the broker stops.
pub async fn run(cluster: Cluster, router: Arc<Router>) {
    loop {
        cluster.wait_for_others().await;
        pause(LEADER_UPDATE_RETRY).await;
        let unreachable = cluster.liveness.unreachable_nodes();
        if unreachable.is_empty() {
            continue;
        }
        let mut leaderless_groups = leaderless_groups(&router);
        if cluster.detours.exist() {
            // A node behind a broken link cannot report that it leads partitions of which this one has no replica.
            let known = cluster.leaders.groups().into_iter();
            let elsewhere = known.filter(|group| router.route(*group).is_none());
            leaderless_groups
                .extend(elsewhere.take(FIND_LEADERS_GROUPS_MAX - leaderless_groups.len()));
        }
        if leaderless_groups.is_empty() {
            continue;
        }
        for node in cluster.others().filter(|node| !unreachable.contains(node)) {
            // A node that does not respond is asked again in the next round.
            if let Some(answer) = cluster
                .call_while_reachable(node, Rpc::FindLeaders, request(&leaderless_groups))
                .await
            {
                learn(&cluster.leaders, &leaderless_groups, &answer);
            }
        }
    }
}

/// Returns the groups whose local replica is not the leader and does not know it.
fn leaderless_groups(router: &Router) -> BTreeSet<GroupId> {
    let status = router.status().into_iter();
    status
        .filter(|(_, it)| !it.leads && it.leader.is_none())
        .map(|(group, _)| group)
        .take(FIND_LEADERS_GROUPS_MAX)
        .collect()
}

fn learn(leaders: &LeaderCache, asked: &BTreeSet<GroupId>, answer: &[u8]) {
    for (group, leading) in read_response(answer).unwrap_or_default() {
        if asked.contains(&group) {
            leaders.learn(group, leading);
        }
    }
}

/// Encodes the leaders of the requested groups, as known by this node's replicas. The response to an invalid request is
/// empty.
pub(super) fn answer(me: NodeId, router: Option<&Arc<Router>>, request: &[u8]) -> Bytes {
    let (Some(router), Some(groups)) = (router, read_request(request)) else {
        return Bytes::new();
    };
    let known = groups.into_iter().filter_map(|group| {
        let status = router.route(group)?.watch.status();
        let node = if status.leads {
            Some(me)
        } else {
            status.leader.and_then(NodeId::of)
        };
        Some((group, status.epoch, node?))
    });
    write_response(&known.collect::<Vec<_>>())
}

fn request(groups: &BTreeSet<GroupId>) -> Bytes {
    let mut bytes = count_of(groups.len());
    for group in groups {
        bytes.extend_from_slice(&group.0.to_le_bytes());
    }
    bytes.into()
}

fn read_request(bytes: &[u8]) -> Option<Vec<GroupId>> {
    let groups: Vec<_> =
        Cursor::whole(bytes, |input| input.list(|input| input.u64().map(GroupId)))?;
    (groups.len() <= FIND_LEADERS_GROUPS_MAX).then_some(groups)
}

fn write_response(known: &[(GroupId, Term, NodeId)]) -> Bytes {
    let mut bytes = count_of(known.len());
    for (group, term, node) in known {
        bytes.extend_from_slice(&group.0.to_le_bytes());
        bytes.extend_from_slice(&term.get().to_le_bytes());
        bytes.extend_from_slice(&node.get().to_le_bytes());
    }
    bytes.into()
}

/// Decodes a response. `None`: invalid input.
fn read_response(bytes: &[u8]) -> Option<Vec<(GroupId, PartitionLeader)>> {
    let read = |input: &mut Cursor<'_>| {
        let (group, term) = read_group_term(input)?;
        let node = NodeId::new(input.i32()?);
        Ok((node.is_some() && is_valid(term)).then_some((group, PartitionLeader { term, node })))
    };
    let groups: Option<Vec<_>> = Cursor::whole(bytes, |it| it.list(read))?;
    groups.filter(|groups| groups.len() <= FIND_LEADERS_GROUPS_MAX)
}

fn count_of(count: usize) -> Vec<u8> {
    let count = u32::try_from(count).expect("a bounded number of groups");
    count.to_le_bytes().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(number: i32) -> NodeId {
        NodeId::new(number).expect("positive")
    }

    #[test]
    fn find_leaders_round_trips_and_rejects_invalid_bytes() {
        for groups in [
            BTreeSet::new(),
            BTreeSet::from([GroupId(1), GroupId(u64::MAX)]),
        ] {
            let bytes = request(&groups);
            assert_eq!(read_request(&bytes), Some(groups.into_iter().collect()));
            assert_eq!(read_request(&[&bytes[..], &[0]].concat()), None);
        }
        let known = [
            (GroupId(7), Term(2), node(3)),
            (GroupId(8), Term::MAX, node(1)),
        ];
        let bytes = write_response(&known);
        let want = known.map(|(group, term, node)| {
            let node = Some(node);
            (group, PartitionLeader { term, node })
        });
        assert_eq!(read_response(&bytes), Some(want.to_vec()));
        for cut in 0..bytes.len() {
            assert_eq!(read_response(&bytes[..cut]), None);
        }
        let [mut no_term, mut no_node] = [bytes.to_vec(), bytes.to_vec()];
        no_term[12..16].fill(0);
        no_node[16..20].fill(0);
        let most = vec![(GroupId(1), Term(1), node(1)); FIND_LEADERS_GROUPS_MAX + 1];
        for wrong in [&no_term[..], &no_node, &write_response(&most)] {
            assert_eq!(read_response(wrong), None);
        }
        assert!(answer(node(1), None, &request(&BTreeSet::new())).is_empty());
    }

    #[test]
    fn leaders_of_other_groups_are_ignored() {
        let leaders = LeaderCache::new();
        let bytes = write_response(&[
            (GroupId(7), Term(2), node(3)),
            (GroupId(8), Term(2), node(3)),
        ]);
        learn(&leaders, &BTreeSet::from([GroupId(7)]), &bytes);
        learn(&leaders, &BTreeSet::from([GroupId(8)]), b"nonsense");
        let known = [7, 8].map(|group| leaders.node(GroupId(group)));
        assert_eq!(known, [Some(node(3)), None]);
    }
}
