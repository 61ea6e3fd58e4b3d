//! The state of the metadata group, and the request for it to the leader of that group.

use super::rpc::is_valid;
use super::{Cluster, Rpc};
use crate::base::routing::Router;
use bytes::{BufMut, Bytes};
use laminarmq_replica::wire::{Cursor, Decode, Short};
use laminarmq_replica::{LogIndex, ReplicaDescription, ReplicaId, Term};
use laminarmq_shard::Input;
use laminarmq_types::ids::{METADATA_GROUP, NodeId};
use tokio::sync::oneshot;

/// The metadata group, as one of its replicas sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Quorum {
    pub leader: Option<NodeId>,
    pub term: Term,
    /// The last committed entry.
    pub commit: LogIndex,
    pub voters: Vec<QuorumMember>,
    pub learners: Vec<QuorumMember>,
}

/// A node, and the last entry that it is known to have. Only the leader knows that of the others.
pub type QuorumMember = (NodeId, Option<LogIndex>);

/// Stands for an unknown last entry.
const UNKNOWN: u64 = u64::MAX;

impl Quorum {
    pub fn of(replica: &ReplicaDescription) -> Self {
        let members = |members: &[(ReplicaId, Option<LogIndex>)]| {
            let member = |&(id, last)| Some((NodeId::of(id)?, last));
            members.iter().filter_map(member).collect()
        };
        Self {
            leader: replica.leader.and_then(NodeId::of),
            term: replica.term,
            commit: replica.commit,
            voters: members(&replica.voters),
            learners: members(&replica.learners),
        }
    }

    fn encode(&self) -> Bytes {
        let mut bytes = Vec::new();
        bytes.put_u32_le(self.term.get());
        bytes.put_u64_le(self.commit.get());
        for members in [&self.voters, &self.learners] {
            bytes.put_u32_le(u32::try_from(members.len()).expect("a limited number of nodes"));
            for (node, last) in members {
                bytes.put_i32_le(node.get());
                bytes.put_u64_le(last.map_or(UNKNOWN, LogIndex::get));
            }
        }
        bytes.into()
    }

    /// Decodes the response of `leader`. `None`: it does not lead, or the input is invalid.
    fn decode(leader: NodeId, bytes: &[u8]) -> Option<Self> {
        let member = |input: &mut Cursor<'_>| -> Result<_, Short> {
            let node = NodeId::new(input.i32()?);
            let last = input.u64()?;
            Ok(node.map(|node| (node, (last != UNKNOWN).then_some(LogIndex(last)))))
        };
        let (term, commit, voters, learners): (_, _, Option<_>, Option<_>) =
            Cursor::whole(bytes, |input| {
                Ok((
                    input.u32()?,
                    input.u64()?,
                    input.list(member)?,
                    input.list(member)?,
                ))
            })?;
        Some(Self {
            leader: Some(leader),
            term: Some(Term(term)).filter(|it| is_valid(*it))?,
            commit: LogIndex(commit),
            voters: voters?,
            learners: learners?,
        })
    }
}

/// Encodes the response to [`Rpc::Quorum`]. `None`: this node does not lead the metadata group.
pub(super) async fn response(router: &Router) -> Option<Bytes> {
    let group = METADATA_GROUP;
    let (reply, described) = oneshot::channel();
    let reply = Box::new(|result| drop(reply.send(result)));
    let input = Input::Describe { group, reply };
    router.send(router.shard_of(group)?, input).await.ok()?;
    let replica: ReplicaDescription = described.await.ok()?.ok()?;
    replica.is_leader.then(|| Quorum::of(&replica).encode())
}

impl Cluster {
    /// Asks `leader` for the state of the metadata group. `None`: it does not respond, or does not lead.
    pub async fn quorum_of(&self, leader: NodeId) -> Option<Quorum> {
        let call = self.call_while_reachable(leader, Rpc::Quorum, Bytes::new());
        Quorum::decode(leader, &call.await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quorum_round_trips_and_rejects_invalid_bytes() {
        let [one, two, three] = [1, 2, 3].map(|it| NodeId::new(it).expect("positive"));
        let quorum = Quorum {
            leader: Some(two),
            term: Term(3),
            commit: LogIndex(8),
            voters: vec![(one, None), (two, Some(LogIndex(9)))],
            learners: vec![(three, Some(LogIndex(0)))],
        };
        let bytes = quorum.encode();
        assert_eq!(Quorum::decode(two, &bytes), Some(quorum));
        for cut in 0..bytes.len() {
            assert_eq!(Quorum::decode(two, &bytes[..cut]), None);
        }
        // The term, and the id of the first voter.
        for zeroed in [0, 16] {
            let mut wrong = bytes.to_vec();
            wrong[zeroed] = 0;
            assert_eq!(Quorum::decode(two, &wrong), None);
        }
    }
}
