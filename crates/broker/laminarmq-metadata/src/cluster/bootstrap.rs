//! First start of a cluster, and detection of nodes that lost their data directory.
//!
//! - A node with a new data directory does not participate in any group until it has received the data
//!   directory ids of all other nodes and persisted them.
//! - A node that joins later has its directory id in the registry instead.
//! - So every participating node knows all data directories of the cluster. A node that returns with a
//!   different directory than the one the others know has lost the entries that it acknowledged, and its
//!   votes. It must not participate again as the same replica.
//! - Such a node registers its new data directory in the metadata group under the next incarnation, and
//!   rejoins with new replicas. These do not vote until they have caught up.
//! - A data directory that was replaced returns in the same way. Its new replicas take over the logs. Partitions
//!   that no other replica could replace are available again.
//! - An older copy of a data directory is treated in the same way (see `super::epochs`).
//! - So is a directory that has lost its Raft state. The only voter of the metadata cannot rejoin, and needs no votes: it keeps its ids.
//! - Each registration has a new directory id, which is saved together with the incarnation. So no copy of a directory
//!   can adopt an incarnation that another one has used.

use super::directory_ids::DirectoryReply;
use super::epochs::LostFiles;
use laminarmq_replica::{DirectoryOrigin, DirectoryState, EpochReply};
use laminarmq_types::ids::{NodeId, REPLICAS_TO_REPLACE};
use laminarmq_types::limits::{
    BOOTSTRAP_ALONE_WAIT, BOOTSTRAP_LAST_NODES_WAIT, BOOTSTRAP_LOG_ATTEMPTS, REPLACE_AFTER_ATTEMPTS,
};
use laminarmq_types::registry::Registry;
use std::collections::BTreeMap;
use std::time::Duration;

/// What the other nodes know about this node. Those that have not responded are missing.
pub type Replies = BTreeMap<NodeId, (DirectoryReply, EpochReply)>;

/// What a data directory says about itself.
#[derive(Debug, Clone, Default)]
pub struct DirectoryFacts {
    /// For log lines.
    pub path: String,
    pub id: String,
    pub incarnation: u32,
    /// The directory ids of the other nodes; empty at the first start.
    pub known: BTreeMap<i32, String>,
    pub origin: DirectoryOrigin,
    /// An earlier process has found that it is an older copy.
    pub is_outdated: bool,
    pub lost: LostFiles,
}

/// One query of all other nodes about [`Bootstrap::directory`].
#[derive(Debug)]
pub struct Round<'a> {
    /// The newest one that this node has seen.
    pub registry: &'a Registry,
    pub replies: &'a Replies,
    /// Monotonic times of the requests and of the last reply.
    pub began: Duration,
    pub ended: Duration,
    /// Whether another process with this node's id is connected to any node.
    pub has_rival: bool,
}

/// What the caller does after a round. The first three lead to another round; after the others, the node opens its replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BootstrapStep {
    Wait,
    /// Save that the directory is an older copy: the nodes that know this may not be reachable after a restart.
    MarkOlder,
    /// Propose to register the directory under this incarnation, and call [`Bootstrap::registered`] if that is committed.
    Register(u32),
    /// The cluster is new. Save the directory ids of the other nodes.
    Founded,
    /// Save the new id and incarnation of the directory, and the ids of the other nodes.
    Rejoined,
    /// The directory is an older copy, and the groups cannot replace a replica. Save that, and continue after the epochs in the
    /// replies. The replicas are in doubt until they have what the other nodes have.
    ContinueOlder,
    Start,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    FirstStart,
    Check,
    Rejoin,
}

/// Decides whether a data directory may vote. When it ends, no replica has an id under which another data directory of this node,
/// or a later state of this one, may have voted.
#[derive(Debug)]
pub struct Bootstrap {
    directory: DirectoryFacts,
    node: NodeId,
    /// As of the current round.
    others: Vec<NodeId>,
    /// The id of the directory if it has to be registered again.
    next_id: String,
    phase: Phase,
    /// Rounds in this phase.
    rounds: u32,
    majority_since: Option<Duration>,
    /// The latest incarnation that a committed command of this node requested. The command has no effect if it was taken by then.
    requested: Option<u32>,
}

impl Bootstrap {
    /// `next_id` is random.
    pub fn new(directory: DirectoryFacts, node: NodeId, next_id: String) -> Self {
        let phase = if directory.known.is_empty() {
            Phase::FirstStart
        } else {
            Phase::Check
        };
        Self {
            directory,
            node,
            others: Vec::new(),
            next_id,
            phase,
            rounds: 0,
            majority_since: None,
            requested: None,
        }
    }

    pub fn directory(&self) -> &DirectoryFacts {
        &self.directory
    }

    pub fn registered(&mut self, incarnation: u32) {
        self.requested = Some(incarnation);
    }

    pub fn step(&mut self, round: &Round<'_>) -> BootstrapStep {
        self.rounds = self.rounds.saturating_add(1);
        self.others = round.registry.others(self.node);
        if self.others.is_empty() && self.waited(round) < BOOTSTRAP_ALONE_WAIT {
            return BootstrapStep::Wait;
        }
        match self.phase {
            Phase::FirstStart if round.registry.is_founded() => self.joined(round),
            Phase::FirstStart => self.first_start(round.replies),
            Phase::Check if round.has_rival => BootstrapStep::Wait,
            Phase::Check => self.check(round),
            Phase::Rejoin => self.rejoin(round),
        }
    }

    /// The time since the first round in which this was called.
    fn waited(&mut self, round: &Round<'_>) -> Duration {
        round
            .ended
            .saturating_sub(*self.majority_since.get_or_insert(round.began))
    }

    /// Compares the directory with the one that has joined under this node's id.
    fn joined(&mut self, round: &Round<'_>) -> BootstrapStep {
        match round.registry.nodes.get(&self.node) {
            Some(info) if info.directory == self.directory.id => self.phase = Phase::Check,
            Some(_) => self.begin_with_new_directory(),
            None => {}
        }
        BootstrapStep::Wait
    }

    fn begin_with_new_directory(&mut self) {
        tracing::warn!(
            path = %self.directory.path,
            "this node has a new data directory: rejoining the cluster and copying the data from the other nodes; \
             partitions with fewer than three replicas stay offline until the previous data directory returns; if it is lost, \
             use `laminarmq cluster recover`"
        );
        self.begin_rejoin();
    }

    /// Collects the directory ids of all other nodes.
    fn first_start(&mut self, replies: &Replies) -> BootstrapStep {
        for (node, (answer, epoch)) in replies {
            self.directory.known.insert(node.get(), answer.name.clone());
            let was_used = epoch.received > epoch.reported;
            let rejoins = answer.knows_other || answer.incarnation > 0 || was_used;
            if rejoins {
                self.begin_with_new_directory();
                return BootstrapStep::Wait;
            }
        }
        let nodes = self.names(|node| !self.directory.known.contains_key(&node.get()));
        if nodes.is_empty() {
            return BootstrapStep::Founded;
        }
        if self.is_time_to_log() {
            tracing::info!(
                nodes,
                "waiting for these nodes: a new cluster starts once every node has been reached; check that they run and that \
                 --cluster has their addresses"
            );
        }
        BootstrapStep::Wait
    }

    /// Checks whether the directory was replaced or is an older copy. Waits for a majority of the nodes, without which no group has a
    /// leader, and a moment longer for the others. A copy waits for all nodes.
    fn check(&mut self, round: &Round<'_>) -> BootstrapStep {
        let replies = round.replies;
        let incarnation = self.directory.incarnation;
        let size = self.others.len() + 1;
        let was_replaced = replies.values().any(|(it, _)| it.incarnation > incarnation);
        let by_node = self.others.iter().map(|node| Some(replies.get(node)?.1));
        let found = self.directory.origin.state(by_node);
        let state = if was_replaced || self.directory.is_outdated {
            DirectoryState::Older
        } else {
            found
        };
        let keeps_ids = round.registry.voters == [self.node]
            && !was_replaced
            && self.has_only_lost_files(found);
        // With a registry, one of two nodes is the only voter. An older log of that one would contradict its learner.
        let must_rejoin = size > REPLICAS_TO_REPLACE || (size > 1 && round.registry.is_founded());
        if state == DirectoryState::Older && must_rejoin && !keeps_ids {
            tracing::warn!(
                path = %self.directory.path,
                "this data directory is an older copy or has lost its Raft state, or the node has used another one since: rejoining the \
                 cluster and copying the records that are missing here from the other nodes"
            );
            self.begin_rejoin();
            return BootstrapStep::MarkOlder;
        }
        let nodes = self.names(|node| !replies.contains_key(node));
        let has_majority = round
            .registry
            .has_quorum(|node| *node == self.node || replies.contains_key(node));
        let waited = has_majority.then(|| self.waited(round));
        // It must continue after the epochs that they have received.
        let needs_all = keeps_ids && self.directory.lost.epochs;
        let may_start = found != DirectoryState::Unknown
            && !needs_all
            && waited.is_some_and(|waited| waited >= BOOTSTRAP_LAST_NODES_WAIT);
        if nodes.is_empty() || may_start {
            return match state {
                DirectoryState::Older => BootstrapStep::ContinueOlder,
                _ => BootstrapStep::Start,
            };
        }
        if self.is_time_to_log() {
            match state {
                DirectoryState::Unknown => tracing::warn!(
                    nodes,
                    "waiting for these nodes: this data directory is a copy, and they may know that it is an older one; to start \
                     without them, use an empty data directory"
                ),
                _ => tracing::info!(
                    nodes,
                    "waiting for a majority of the nodes; check that these run; if their addresses have changed, give --join the new \
                     address for nodes of one of them, or correct --cluster"
                ),
            }
        }
        BootstrapStep::Wait
    }

    /// Whether lost files explain each sign of an older copy. `found` is what the epochs and the origin say.
    fn has_only_lost_files(&self, found: DirectoryState) -> bool {
        let DirectoryFacts {
            is_outdated, lost, ..
        } = self.directory;
        (!is_outdated || lost.is_only_sign) && (found != DirectoryState::Older || lost.epochs)
    }

    fn begin_rejoin(&mut self) {
        self.directory.id.clone_from(&self.next_id);
        (self.phase, self.rounds) = (Phase::Rejoin, 0);
    }

    /// Registers the directory in the metadata group. That ends the process that uses the registered one, so this waits until that
    /// one has had the time to restart, and while any node is connected with it.
    fn rejoin(&mut self, round: &Round<'_>) -> BootstrapStep {
        let mut latest = 0;
        for (node, (answer, _)) in round.replies {
            self.directory.known.insert(node.get(), answer.name.clone());
            if !answer.knows_other && answer.incarnation > self.directory.incarnation {
                self.directory.incarnation = answer.incarnation;
                return BootstrapStep::Rejoined;
            }
            latest = answer.incarnation.max(latest);
        }
        if self.is_time_to_log() && round.registry.voters == [self.node] {
            tracing::error!(
                path = %self.directory.path,
                "this node is the only voter of the metadata, and cannot rejoin with a new or older data directory; start it with its \
                 latest one, or use `laminarmq cluster recover`"
            );
        } else if self.is_time_to_log() {
            tracing::info!(
                "waiting for a quorum of the metadata group to rejoin the cluster; start the other nodes; if all nodes have copies of \
                 different times, or of running nodes, use `laminarmq cluster recover`"
            );
        }
        let next = latest.saturating_add(1);
        // Each copy of the command would stay in the log.
        let is_requested = self.requested == Some(next);
        if round.has_rival || self.rounds <= REPLACE_AFTER_ATTEMPTS || is_requested {
            return BootstrapStep::Wait;
        }
        BootstrapStep::Register(next)
    }

    /// Lists the matching other nodes.
    fn names(&self, matches: impl Fn(&NodeId) -> bool) -> String {
        let names: Vec<_> = self
            .others
            .iter()
            .filter(|node| matches(node))
            .map(NodeId::to_string)
            .collect();
        names.join(", ")
    }

    fn is_time_to_log(&self) -> bool {
        self.rounds % BOOTSTRAP_LOG_ATTEMPTS == BOOTSTRAP_LOG_ATTEMPTS / 4
    }
}
