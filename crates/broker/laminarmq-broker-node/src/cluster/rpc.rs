//! RPCs between nodes and their wire encoding.
//!
//! ```text
//! Propose      the command                    response  u8 outcome: 0 committed, then u64 index;
//!                                                       1 not the leader; 2 outcome unknown; 3 rejected
//! LeaderUpdate u32 count, count x { u64 group, u32 term }    response  empty
//! IsrUpdate    u32 count, count x { u64 group, u32 term, u8 nodes, nodes x i32 node }    response  empty
//! DirectoryId  the data directory id of the sender           response  see `bootstrap`
//! FindLeaders  u32 count, count x u64 group    response  u32 count, count x { u64 group, u32 term, i32 node }
//! Room         u8: 1 the sender's disk is full, 0 it has space    response  empty
//! IgnoresCase  empty                           response  u8: 1 if the file system ignores case in file names
//! Time         empty                           response  u8: 1 if the time is certain, i64 wall clock in ms
//! OfflineReplicas  u32 count, count x u64 group    response  empty
//! ClientAddresses  the sender's addresses for clients    response  the receiver's; see `client_addresses`
//! DirectoryEpoch   see `epochs`
//! TransferLeaders  any number of { u64 group, i32 node }    response  empty
//! Nodes        JSON, see `nodes`               response  the same
//! Sizes        empty                           response  any number of { u64 group, u64 bytes }; the group 2^64 - 1 is the free space
//! EndOffsets   any number of u64 group         response  { u64 group, u64 offset } for those that the receiver leads
//! Quorum       empty                           response  u32 term, u64 commit, voters, learners; empty unless the receiver leads
//!                                                        voters, learners: u32 count, count x { i32 node, u64 last index }
//! SlowDisk     u8: 0 the sender's disk works, 1 it hangs, 2 it has hung recently    response  empty
//! Forward, Relay   see `forwarded`
//! AskCoordinator, Mark   see `laminarmq_types::transactions`
//! Reconcile    u64 group, u32 count, count x { id topic, i32 partition, i64 end offset }    response  u8 0 once it is committed
//! Backup       see `laminarmq_backup`
//! ```
//! All numbers are little-endian. A node returns an empty response to an unknown request, so a new request
//! can be sent to nodes of any version.

use super::{Cluster, Isr};
use crate::base::routing::ProposeAnswer;
use crate::cluster::peer::{AnswerFuture, CallError, RequestKind};
use crate::limits::{ISR_UPDATE_GROUPS_MAX, PEER_CALL_BYTES_MAX, REPLICAS_MAX, RPC_WAIT_MAX, TICK};
use bytes::Bytes;
use laminarmq_replica::wire::{Cursor, Decode, Short};
use laminarmq_replica::{GroupId, LogIndex, Term};
use laminarmq_types::ShardError;
use laminarmq_types::ids::NodeId;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// An RPC, with its number on the wire. Numbers are never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Rpc {
    /// Proposes a command to the metadata group. Only the leader of the group accepts it.
    Propose = 1,
    /// Reports the groups that the sender leads.
    LeaderUpdate = 2,
    /// Exchanges data directory ids.
    DirectoryId = 3,
    /// Reports the in-sync replicas of groups that the sender leads.
    IsrUpdate = 4,
    /// Returns the leaders of groups, as known by the receiver's own replicas.
    FindLeaders = 5,
    /// Reports whether the sender's disk is full.
    Room = 6,
    /// Returns whether the file system of the receiver's data directory ignores case.
    IgnoresCase = 7,
    /// Returns the receiver's time.
    Time = 8,
    /// Reports the groups whose replica on the sender is offline, because its data directory is missing.
    OfflineReplicas = 9,
    /// Exchanges the addresses of the nodes' listeners for Kafka clients.
    ClientAddresses = 10,
    /// Reports the epoch of the sender's data directory, or queries the latest one that the receiver has.
    DirectoryEpoch = 11,
    /// Asks the receiver to transfer the leadership of groups to other nodes.
    TransferLeaders = 12,
    /// Exchanges the newest registries, and the addresses of the two nodes.
    Nodes = 13,
    /// Returns the sizes of the receiver's replicas.
    Sizes = 14,
    /// Returns the end offsets of partitions that the receiver leads.
    EndOffsets = 15,
    /// Returns the state of the metadata group, if the receiver leads it.
    Quorum = 16,
    /// Reports whether the sender's disk is slow.
    SlowDisk = 17,
    /// Passes on a request of a client, because the sender's disk hangs.
    Forward = 18,
    /// Asks the coordinator of a transaction about it.
    AskCoordinator = 19,
    /// Ends a transaction in a partition that the receiver leads.
    Mark = 20,
    /// Passes on a request that the HTTP API makes for its client.
    Relay = 21,
    /// Tells a coordinator that the sender was restored from a backup.
    Reconcile = 22,
    /// Takes part in the backup.
    Backup = 23,
    /// Returns the nodes from which the receiver gets heartbeats.
    ReachableNodes = 24,
    /// Asks the receiver to pass a request on to a node that the sender cannot reach.
    Detour = 25,
    /// Returns the start offsets of partitions that the receiver leads.
    StartOffsets = 26,
    /// Tells the receiver, through a third node, that its heartbeats do not arrive.
    BrokenLink = 27,
    /// Carries a part of a request that is too large for [`Self::Relay`].
    RelayPart = 28,
}

impl Rpc {
    pub(super) fn from_number(number: u8) -> Option<Self> {
        let all = [
            Self::Propose,
            Self::LeaderUpdate,
            Self::DirectoryId,
            Self::IsrUpdate,
            Self::FindLeaders,
            Self::Room,
            Self::IgnoresCase,
            Self::Time,
            Self::OfflineReplicas,
            Self::ClientAddresses,
            Self::DirectoryEpoch,
            Self::TransferLeaders,
            Self::Nodes,
            Self::Sizes,
            Self::EndOffsets,
            Self::Quorum,
            Self::SlowDisk,
            Self::Forward,
            Self::AskCoordinator,
            Self::Mark,
            Self::Relay,
            Self::Reconcile,
            Self::Backup,
            Self::ReachableNodes,
            Self::Detour,
            Self::StartOffsets,
            Self::BrokenLink,
            Self::RelayPart,
        ];
        all.into_iter().find(|rpc| *rpc as u8 == number)
    }
}

/// A failed RPC.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("request to node {node} failed: {error}")]
pub struct RpcError {
    pub node: NodeId,
    pub error: CallError,
}

impl RpcError {
    /// Whether the other node certainly did not process the request.
    pub(crate) fn had_no_effect(&self) -> bool {
        match self.error {
            CallError::UnknownNode
            | CallError::NotConnected
            | CallError::Busy
            | CallError::TooLarge => true,
            CallError::Lost | CallError::TimedOut => false,
        }
    }
}

impl Cluster {
    /// As [`Self::call`], for a request that is repeated after a failure. It stops waiting once the node is unreachable, so that
    /// the next request is not delayed.
    pub(super) async fn call_while_reachable(
        &self,
        node: NodeId,
        rpc: Rpc,
        request: Bytes,
    ) -> Option<Bytes> {
        let mut call = pin!(self.call(node, rpc, request));
        loop {
            match timeout(TICK, &mut call).await {
                Ok(response) => return response.ok(),
                Err(_) if self.liveness.unreachable_nodes().contains(&node) => return None,
                Err(_) => {}
            }
        }
    }

    /// Sends a request and waits for the response, for at most [`RPC_WAIT_MAX`].
    pub async fn call(&self, node: NodeId, rpc: Rpc, request: Bytes) -> Result<Bytes, RpcError> {
        let kind = RequestKind(rpc as u8);
        let response = self.peers.call(node, kind, request, RPC_WAIT_MAX).await;
        response.map_err(|error| RpcError { node, error })
    }
}

/// Encodes whether the file system of a node ignores case.
pub(super) fn ignores_case(ignores: bool) -> Bytes {
    Bytes::copy_from_slice(&[ignores.into()])
}

impl Cluster {
    /// Returns those of `nodes` whose data directory is on a file system that ignores case. Nodes that do not
    /// respond are left out.
    pub async fn ignoring_case(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        let unreachable = self.liveness.unreachable_nodes();
        let mut asking = JoinSet::new();
        for node in nodes
            .iter()
            .filter(|node| !unreachable.contains(node))
            .copied()
        {
            let cluster = self.clone();
            asking.spawn(async move {
                let response = cluster.call(node, Rpc::IgnoresCase, Bytes::new()).await;
                response
                    .is_ok_and(|bytes| bytes == ignores_case(true))
                    .then_some(node)
            });
        }
        asking.join_all().await.into_iter().flatten().collect()
    }
}

const COMMITTED: u8 = 0;
const NOT_LEADER: u8 = 1;
const UNCONFIRMED: u8 = 2;
const REFUSED: u8 = 3;

/// Encodes the response to [`Rpc::Propose`].
pub(crate) fn proposal_answer(result: &ProposeAnswer) -> Bytes {
    match result {
        Ok(index) => {
            let mut bytes = vec![COMMITTED];
            bytes.extend_from_slice(&index.get().to_le_bytes());
            bytes.into()
        }
        Err(ShardError::NotLeader) => Bytes::from_static(&[NOT_LEADER]),
        Err(ShardError::Unconfirmed) => Bytes::from_static(&[UNCONFIRMED]),
        Err(_) => Bytes::from_static(&[REFUSED]),
    }
}

/// Decodes the response to [`Rpc::Propose`]. `None`: invalid input.
pub fn read_proposal_answer(bytes: &[u8]) -> Option<ProposeAnswer> {
    match bytes.split_first()? {
        (&COMMITTED, index) => {
            let index = Cursor::whole(index, Cursor::u64)?;
            Some(Ok(LogIndex(index)))
        }
        (&NOT_LEADER, []) => Some(Err(ShardError::NotLeader)),
        (&UNCONFIRMED, []) => Some(Err(ShardError::Unconfirmed)),
        (&REFUSED, []) => Some(Err(ShardError::NotAvailable)),
        _ => None,
    }
}

/// Encodes the groups that a node leads.
pub(crate) fn encode_leaders(groups: &[(GroupId, Term)]) -> Bytes {
    let mut bytes = Vec::with_capacity(4 + groups.len() * LEADING_BYTES);
    let count = u32::try_from(groups.len()).expect("a limited number of partitions");
    bytes.extend_from_slice(&count.to_le_bytes());
    for (group, term) in groups {
        bytes.extend_from_slice(&group.0.to_le_bytes());
        bytes.extend_from_slice(&term.get().to_le_bytes());
    }
    bytes.into()
}

const LEADING_BYTES: usize = 12;

/// Decodes the groups that a node leads. `None`: invalid input.
pub(crate) fn decode_leaders(bytes: &[u8]) -> Option<Vec<(GroupId, Term)>> {
    let groups: Vec<_> = Cursor::whole(bytes, |it| it.list(read_group_term))?;
    groups
        .iter()
        .all(|(_, term)| is_valid(*term))
        .then_some(groups)
}

pub(super) fn read_group_term(input: &mut Cursor<'_>) -> Result<(GroupId, Term), Short> {
    Ok((GroupId(input.u64()?), Term(input.u32()?)))
}

/// Whether a leader can have this term.
pub(super) fn is_valid(term: Term) -> bool {
    (Term(1)..=Term::MAX).contains(&term)
}

/// The in-sync replicas of a group.
pub(super) type GroupIsr = (GroupId, Isr);

/// Encodes the in-sync replicas of at most [`ISR_UPDATE_GROUPS_MAX`] groups.
pub(crate) fn encode_isrs(groups: &[GroupIsr]) -> Bytes {
    let mut bytes = Vec::new();
    let count = u32::try_from(groups.len()).expect("a limited number of partitions");
    bytes.extend_from_slice(&count.to_le_bytes());
    for (group, Isr { term, nodes }) in groups {
        bytes.extend_from_slice(&group.0.to_le_bytes());
        bytes.extend_from_slice(&term.get().to_le_bytes());
        // Only the metadata group can have more, in the first seconds of a large cluster.
        let nodes = &nodes[..nodes.len().min(REPLICAS_MAX)];
        bytes.push(u8::try_from(nodes.len()).expect("asserted below"));
        for node in nodes {
            bytes.extend_from_slice(&node.get().to_le_bytes());
        }
    }
    bytes.into()
}

const _: () = assert!(REPLICAS_MAX <= u8::MAX as usize);
const _: () = assert!(
    4 + ISR_UPDATE_GROUPS_MAX * (LEADING_BYTES + 1 + 4 * REPLICAS_MAX) <= PEER_CALL_BYTES_MAX
);

/// Decodes the in-sync replicas of groups. `None`: invalid input.
pub(crate) fn decode_isrs(bytes: &[u8]) -> Option<Vec<GroupIsr>> {
    let read = |input: &mut Cursor<'_>| {
        let (group, term) = read_group_term(input)?;
        let nodes = (0..input.u8()?).map(|_| input.i32().map(NodeId::new));
        let nodes: Option<Arc<[_]>> = nodes.collect::<Result<_, _>>()?;
        let nodes = nodes.filter(|nodes| is_valid(term) && nodes.len() <= REPLICAS_MAX);
        Ok(nodes.map(|nodes| (group, Isr { term, nodes })))
    };
    let groups: Option<Vec<_>> = Cursor::whole(bytes, |it| it.list(read))?;
    groups.filter(|groups| groups.len() <= ISR_UPDATE_GROUPS_MAX)
}

type Handler = Box<dyn Fn(Rpc, Bytes) -> Option<AnswerFuture> + Send + Sync>;

/// Serves requests that other nodes send to this one as a leader. Empty until this node has opened its partitions.
#[derive(Default)]
pub struct LeaderRequestHandler(OnceLock<Handler>);

impl std::fmt::Debug for LeaderRequestHandler {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("LeaderRequestHandler")
    }
}

impl LeaderRequestHandler {
    pub fn set(
        &self,
        respond: impl Fn(Rpc, Bytes) -> Option<AnswerFuture> + Send + Sync + 'static,
    ) {
        assert!(self.0.set(Box::new(respond)).is_ok(), "it has one handler");
    }

    /// The response is empty if the request is not served.
    pub(super) fn respond(&self, rpc: Rpc, request: Bytes) -> AnswerFuture {
        let answer = self.0.get().and_then(|respond| respond(rpc, request));
        answer.unwrap_or_else(|| Box::pin(async { Bytes::new() }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn propose_response_round_trips_and_rejects_invalid_bytes() {
        for result in [
            Ok(LogIndex(77)),
            Err(ShardError::NotLeader),
            Err(ShardError::Unconfirmed),
            Err(ShardError::NotAvailable),
        ] {
            let bytes = proposal_answer(&result);
            assert_eq!(read_proposal_answer(&bytes), Some(result));
            let longer = [&bytes[..], &[0]].concat();
            assert_eq!(read_proposal_answer(&longer), None);
        }
        for wrong in [&[][..], &[9], &[0, 1, 2]] {
            assert_eq!(read_proposal_answer(wrong), None);
        }
    }

    #[test]
    fn leader_update_round_trips() {
        for groups in [
            vec![],
            vec![(GroupId(1), Term(2)), (GroupId(u64::MAX), Term(9))],
        ] {
            let bytes = encode_leaders(&groups);
            assert_eq!(decode_leaders(&bytes), Some(groups));
            for cut in 0..bytes.len() {
                assert_eq!(decode_leaders(&bytes[..cut]), None);
            }
        }
    }

    fn at(term: u32, nodes: &[i32]) -> Isr {
        let node = |node: &i32| NodeId::new(*node).expect("positive");
        Isr {
            term: Term(term),
            nodes: nodes.iter().map(node).collect(),
        }
    }

    #[test]
    fn isr_update_round_trips_and_rejects_invalid_bytes() {
        let most: Vec<i32> = (1..).take(REPLICAS_MAX).collect();
        for groups in [
            vec![],
            vec![
                (GroupId(1), at(2, &[3, 1])),
                (GroupId(u64::MAX), at(Term::MAX.get(), &most)),
                (GroupId(7), at(1, &[])),
            ],
        ] {
            let bytes = encode_isrs(&groups);
            assert_eq!(decode_isrs(&bytes), Some(groups));
            for cut in 0..bytes.len() {
                assert_eq!(decode_isrs(&bytes[..cut]), None);
            }
            let longer = [&bytes[..], &[0]].concat();
            assert_eq!(decode_isrs(&longer), None);
        }
        let one = encode_isrs(&[(GroupId(1), at(2, &[3]))]);
        let mut no_node = one.to_vec();
        no_node[17] = 0;
        let mut no_term = one.to_vec();
        no_term[12] = 0;
        let more = most.iter().copied().chain([99]).collect::<Vec<_>>();
        let shortened = encode_isrs(&[(GroupId(1), at(2, &more))]);
        assert_eq!(
            decode_isrs(&shortened),
            Some(vec![(GroupId(1), at(2, &most))])
        );
        let mut too_many = [&shortened[..], &99_i32.to_le_bytes()].concat();
        too_many[16] += 1;
        for wrong in [&no_node[..], &no_term, &too_many, &[255; 4], &[]] {
            assert_eq!(decode_isrs(wrong), None, "{wrong:?}");
        }
    }
}
