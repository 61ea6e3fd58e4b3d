//! Handles requests, Raft messages and heartbeats from other nodes.
//!
//! - A node may only send messages of its own replicas.
//! - Until the shards are started, Raft messages are dropped. Raft tolerates lost messages. The same applies to messages of
//!   a node that has not saved the epoch of this node's data directory.

use super::port_requests::PortRequests;
use super::receive_budget::ReceiveBudget;
use super::relay_parts::{Joined, RelayParts};
use super::rpc::ignores_case;
use super::{
    ClientAddresses, EpochReports, ForwardedHandler, KnownNodes, LeaderCache, LeaderRequestHandler,
    LogBound, PartitionLeader, Rooms, Rpc, SlowDisks, decode_isrs, decode_leaders, end_offsets,
    leader_discovery, proposal_answer, quorum, sizes,
};
use crate::base::routing::{
    MailboxError, ProposeAnswer, Router, ShardInput, confirmed, propose_here,
};
use crate::cluster::peer::{AnswerFuture, Arrival, Delivered, Inbox, RequestKind};
use crate::cluster::trust::Visitor;
use crate::disk::timekeeping::{self, Timekeeper};
use bytes::Bytes;
use laminarmq_metadata::cluster::{DirectoryIds, NodeLiveness};
use laminarmq_metadata::is_command_of;
use laminarmq_shard::Input;
use laminarmq_shard::envelope::Envelope;
use laminarmq_types::ShardError;
use laminarmq_types::ids::NodeId;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

/// See the module's documentation.
pub(super) struct PeerInbox {
    pub(super) me: NodeId,
    pub(super) nodes: Arc<KnownNodes>,
    pub(super) requests: Arc<PortRequests>,
    pub(super) leaders: Arc<LeaderCache>,
    pub(super) directories: Arc<DirectoryIds>,
    pub(super) epochs: Arc<EpochReports>,
    pub(super) liveness: Arc<NodeLiveness>,
    pub(super) detour_requests: Arc<LeaderRequestHandler>,
    pub(super) rooms: Arc<Rooms>,
    pub(super) slow_disks: Arc<SlowDisks>,
    pub(super) forwarded: Arc<ForwardedHandler>,
    pub(super) relayed: Arc<ForwardedHandler>,
    pub(super) relay_parts: RelayParts,
    pub(super) transaction_requests: Arc<LeaderRequestHandler>,
    pub(super) backup_requests: Arc<LeaderRequestHandler>,
    pub(super) restore_requests: Arc<LeaderRequestHandler>,
    pub(super) client_addresses: Arc<ClientAddresses>,
    pub(super) budget: ReceiveBudget,
    pub(super) time: Arc<Timekeeper>,
    /// Empty until the shards are started.
    pub(super) router: Arc<OnceLock<Arc<Router>>>,
}

impl PeerInbox {
    fn take_relay_part(&self, part: Bytes) -> AnswerFuture {
        let answer = match self.relay_parts.add(part, self.liveness.ticks()) {
            Some(Joined::Incomplete) => return Box::pin(async { Bytes::from_static(&[1]) }),
            Some(Joined::Request(request)) => self.relayed.respond(request),
            None => None,
        };
        answer.unwrap_or_else(|| Box::pin(async { Bytes::new() }))
    }

    /// Reports the failure of a node. A shard whose queue is full detects it later, by its timers.
    fn notify_shards(&self, input: impl Fn() -> ShardInput) {
        let Some(router) = self.router.get() else {
            return;
        };
        for shard in 0..router.shard_count() {
            if let Ok(place) = router.try_reserve(shard) {
                place.send(input());
            }
        }
    }
}

impl Inbox for PeerInbox {
    fn deliver(&self, from: NodeId, envelope: Envelope, arrival: Arrival) -> Delivered {
        if NodeId::of(envelope.from) != Some(from) {
            tracing::warn!(node = %from, replica = envelope.from.get(), "ignoring a message: the replica is not on the node that sent it");
            return Delivered::Taken;
        }
        let Some(router) = self.router.get() else {
            return Delivered::Taken;
        };
        if !self.epochs.admits(from, &envelope.message.body) {
            return Delivered::Taken;
        }
        let Some(route) = router.route(envelope.group) else {
            return Delivered::Taken;
        };
        if router.is_blocked(route.shard) {
            // Waiting for its mailbox would delay the messages for all other shards.
            return Delivered::Taken;
        }
        let Ok(share) = self.budget.take(from, &envelope) else {
            self.budget.renew(*router.blockings().borrow());
            return Delivered::Full(envelope);
        };
        let mut input = Input::Peer(Box::new(envelope));
        if arrival == Arrival::Last {
            let Some(rest) = router.step_here(route.shard, input) else {
                return Delivered::Taken;
            };
            input = rest;
        }
        match (router.try_reserve(route.shard), share, input) {
            (Ok(place), None, input) => place.send(input),
            (Ok(place), Some(share), input) => {
                place.send(Input::Several(vec![input, Input::Release(Box::new(share))]));
            }
            (Err(MailboxError::Full), _, Input::Peer(envelope)) => {
                return Delivered::Full(*envelope);
            }
            (Err(_), ..) => {}
        }
        Delivered::Taken
    }

    fn mailbox_of(&self, envelope: &Envelope) -> u64 {
        let shard = self.router.get().and_then(|it| it.shard_of(envelope.group));
        shard.map_or(u64::MAX, |shard| shard as u64)
    }

    fn on_heartbeat(&self, node: NodeId) {
        self.liveness.record_heartbeat(node);
    }

    fn unreachable(&self, node: NodeId) {
        self.notify_shards(|| Input::Unreachable { node });
    }

    fn down(&self, node: NodeId) {
        self.notify_shards(|| Input::NodeDown { node });
    }

    fn is_registered(&self, node: NodeId, directory: &str) -> bool {
        self.directories.is_registered(node, directory)
    }

    fn control(&self, remote: SocketAddr, request: Bytes) -> AnswerFuture {
        self.requests.plaintext(remote, request)
    }

    fn secured_request(
        &self,
        remote: SocketAddr,
        visitor: Visitor,
        request: &[u8],
    ) -> AnswerFuture {
        self.requests.secured(remote, visitor, request)
    }

    #[expect(clippy::too_many_lines, reason = "older than the limit")]
    fn request(&self, from: NodeId, kind: RequestKind, bytes: Bytes) -> AnswerFuture {
        match Rpc::from_number(kind.0) {
            Some(Rpc::Nodes) => {
                self.nodes.on_message(from, &bytes);
                let answer = self.nodes.message(from);
                Box::pin(async { answer })
            }
            _ if self.nodes.was_removed(from) => Box::pin(async { Bytes::new() }),
            // Until this node has stopped, the first cluster must not take it for the leader of its own groups.
            _ if self.nodes.contradicted_by().is_some() => Box::pin(async { Bytes::new() }),
            Some(Rpc::Sizes) => {
                let answer = self.router.get().map(|it| sizes::answer(it, &self.rooms));
                Box::pin(async { answer.unwrap_or_default() })
            }
            Some(rpc @ (Rpc::ReachableNodes | Rpc::Detour | Rpc::BrokenLink)) => {
                self.detour_requests.respond(rpc, bytes)
            }
            Some(rpc @ (Rpc::StartOffsets | Rpc::EndOffsets)) => {
                let bound = match rpc {
                    Rpc::StartOffsets => LogBound::Start,
                    _ => LogBound::End,
                };
                let answer = self
                    .router
                    .get()
                    .map(|it| end_offsets::response(it, bound, &bytes));
                Box::pin(async { answer.unwrap_or_default() })
            }
            Some(Rpc::Quorum) => {
                let router = self.router.get().cloned();
                let answer = async move { quorum::response(&*router?).await };
                Box::pin(async { answer.await.unwrap_or_default() })
            }
            Some(Rpc::Propose) => {
                let router = self.router.get().cloned();
                Box::pin(async move { proposal_answer(&propose(router, from, bytes).await) })
            }
            Some(Rpc::LeaderUpdate) => {
                for (group, term) in decode_leaders(&bytes).unwrap_or_default() {
                    let node = Some(from);
                    self.leaders.learn(group, PartitionLeader { term, node });
                }
                Box::pin(async { Bytes::new() })
            }
            Some(Rpc::IsrUpdate) => {
                for (group, isr) in decode_isrs(&bytes).unwrap_or_default() {
                    self.leaders.learn_isr(group, isr, from);
                }
                Box::pin(async { Bytes::new() })
            }
            Some(Rpc::FindLeaders) => {
                let answer = leader_discovery::answer(self.me, self.router.get(), &bytes);
                Box::pin(async { answer })
            }
            Some(Rpc::TransferLeaders) => {
                let router = self.router.get().cloned();
                Box::pin(async move {
                    if let Some(router) = router {
                        super::leader_transfer::receive(&router, &bytes).await;
                    }
                    Bytes::new()
                })
            }
            Some(Rpc::Room) => {
                self.rooms.on_report(from, &bytes, self.liveness.ticks());
                Box::pin(async { Bytes::new() })
            }
            Some(Rpc::SlowDisk) => {
                self.slow_disks
                    .on_report(from, &bytes, self.liveness.ticks());
                Box::pin(async { Bytes::new() })
            }
            Some(rpc @ (Rpc::Forward | Rpc::Relay)) => {
                let handler = if rpc == Rpc::Relay {
                    &self.relayed
                } else {
                    &self.forwarded
                };
                let answer = handler.respond(bytes);
                answer.unwrap_or_else(|| Box::pin(async { Bytes::new() }))
            }
            Some(rpc @ (Rpc::AskCoordinator | Rpc::Mark)) => {
                self.transaction_requests.respond(rpc, bytes)
            }
            Some(Rpc::RelayPart) => self.take_relay_part(bytes),
            Some(rpc @ Rpc::Backup) => self.backup_requests.respond(rpc, bytes),
            Some(rpc @ Rpc::Reconcile) => self.restore_requests.respond(rpc, bytes),
            Some(Rpc::IgnoresCase) => {
                let answer = ignores_case(self.directories.ignores_case);
                Box::pin(async { answer })
            }
            Some(Rpc::Time) => {
                let answer = timekeeping::answer(&self.time);
                Box::pin(async { answer })
            }
            Some(Rpc::OfflineReplicas) => {
                self.leaders.offline.on_report(from, &bytes);
                Box::pin(async { Bytes::new() })
            }
            Some(Rpc::ClientAddresses) => {
                self.client_addresses.learn(from, &bytes);
                let answer = self.client_addresses.own.clone();
                Box::pin(async { answer })
            }
            // A new node with the id of this cluster would take a response for the consent to found it, and never join.
            Some(Rpc::DirectoryId) if !self.nodes.contains(from) => {
                Box::pin(async { Bytes::new() })
            }
            Some(Rpc::DirectoryId) => {
                let answer = self.directories.answer(from, &bytes);
                Box::pin(async { answer })
            }
            Some(Rpc::DirectoryEpoch) => {
                let epochs = Arc::clone(&self.epochs);
                Box::pin(async move { epochs.receive(from, bytes).await })
            }
            None => {
                tracing::warn!(node = %from, kind = kind.0, "ignoring an unknown request from another node");
                Box::pin(async { Bytes::new() })
            }
        }
    }
}

/// Proposes a command that another node has validated. Checks only that it can be decoded: every node stops
/// at a command that it cannot decode.
async fn propose(router: Option<Arc<Router>>, from: NodeId, command: Bytes) -> ProposeAnswer {
    if !is_command_of(from, &command) {
        tracing::warn!(node = %from, "rejected a proposal: not a valid metadata command from this node");
        return Err(ShardError::NotAvailable);
    }
    let router = router.ok_or(ShardError::NotLeader)?;
    confirmed(propose_here(&router, command).await?).await
}

#[cfg(test)]
mod tests;
