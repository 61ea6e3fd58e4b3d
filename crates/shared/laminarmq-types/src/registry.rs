//! The nodes of the cluster. Each node also saves the newest registry that it has seen, and passes it on, because it needs the
//! addresses before it can follow the metadata log.

use crate::ids::NodeId;
use crate::limits::{NODE_TEXT_BYTES_MAX, NODES_MAX};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registry {
    /// Number of changes. 0: the metadata has no registry yet, and the nodes are those of `--cluster`.
    pub revision: u64,
    /// The first voters of the metadata group.
    pub founders: Vec<NodeId>,
    /// The nodes that should vote in the metadata group. The others are its learners.
    pub voters: Vec<NodeId>,
    pub nodes: BTreeMap<NodeId, NodeInfo>,
    /// Their ids are never used again.
    pub removed: BTreeSet<NodeId>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeInfo {
    pub state: NodeState,
    /// Id of the data directory with which it joined.
    pub directory: String,
    pub profile: NodeProfile,
}

/// What a node reports about itself. Empty until it has.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeProfile {
    /// `HOST:PORT` for the other nodes.
    pub address: String,
    pub rack: String,
    /// Size of the file system of its data directory.
    pub disk_bytes: u64,
}

/// The numbers are those of the metadata log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NodeState {
    /// It has an id, and has not reported its profile yet.
    Joining = 0,
    #[default]
    Active = 1,
    /// Its partitions move away, and it gets no new ones.
    Draining = 2,
    /// As `Draining`; then it is removed.
    Leaving = 3,
}

/// A change of the registry. One that does not fit its state has no effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeCommand {
    /// Creates the registry, with the directory ids of the first nodes.
    Found(BTreeMap<NodeId, String>),
    /// Adds a node, unless one has this id or address. `None`: the next id.
    Join {
        node: Option<NodeId>,
        address: String,
        directory: String,
    },
    Describe(NodeId, NodeProfile),
    SetState(NodeId, NodeState),
    /// As `SetState`, and topics with a default replication factor may lose replicas for it.
    Shrink(NodeId, NodeState),
    SetVoters(Vec<NodeId>),
    /// Removes a leaving node that has neither replicas nor a vote.
    Remove(NodeId),
}

impl NodeState {
    pub fn name(self) -> &'static str {
        match self {
            Self::Joining => "joining",
            Self::Active => "active",
            Self::Draining => "draining",
            Self::Leaving => "leaving",
        }
    }
}

/// Whether a node may have this address, rack or directory id.
pub fn is_node_text(text: &str) -> bool {
    text.len() <= NODE_TEXT_BYTES_MAX && !text.chars().any(char::is_control)
}

impl Registry {
    /// The nodes of a cluster whose metadata has no registry.
    pub fn of_founders(founders: impl IntoIterator<Item = NodeId>) -> Self {
        let nodes: BTreeMap<_, _> = founders
            .into_iter()
            .map(|id| (id, NodeInfo::default()))
            .collect();
        let founders: Vec<_> = nodes.keys().copied().collect();
        Self {
            voters: founders.clone(),
            founders,
            nodes,
            ..Self::default()
        }
    }

    pub fn is_founded(&self) -> bool {
        self.revision > 0
    }

    /// Checks a registry from a file or another node.
    pub fn is_valid(&self) -> bool {
        let mut texts = self
            .nodes
            .values()
            .flat_map(|it| [&it.directory, &it.profile.address, &it.profile.rack]);
        let counts = [self.founders.len(), self.voters.len(), self.nodes.len()];
        counts.iter().all(|count| (1..=NODES_MAX).contains(count))
            && texts.all(|it| is_node_text(it))
    }

    pub fn others(&self, me: NodeId) -> Vec<NodeId> {
        self.nodes.keys().copied().filter(|id| *id != me).collect()
    }

    pub fn in_state(&self, state: NodeState) -> impl Iterator<Item = NodeId> + Clone {
        self.nodes
            .iter()
            .filter(move |(_, it)| it.state == state)
            .map(|(id, _)| *id)
    }

    /// The nodes that may vote in the metadata group: they have started, and are not leaving.
    pub fn staying(&self) -> impl Iterator<Item = NodeId> + Clone {
        self.in_state(NodeState::Active)
            .chain(self.in_state(NodeState::Draining))
    }

    /// The number of voters that the metadata group should have.
    pub fn voters_wanted(&self) -> usize {
        match self.staying().count() {
            ..3 => 1,
            3..5 => 3,
            _ => 5,
        }
    }

    /// The only voter of the metadata group, if it has one and keeps it.
    pub fn sole_voter(&self) -> Option<NodeId> {
        let [voter] = self.voters[..] else {
            return None;
        };
        (self.voters_wanted() == 1 && self.staying().any(|it| it == voter)).then_some(voter)
    }

    pub fn state_of(&self, node: u32) -> Option<NodeState> {
        Some(self.nodes.get(&NodeId::from_number(node)?)?.state)
    }

    pub fn rack_of(&self, node: i32) -> Option<&str> {
        Some(self.nodes.get(&NodeId::new(node)?)?.profile.rack.as_str()).filter(|it| !it.is_empty())
    }

    pub fn node_at(&self, address: &str) -> Option<NodeId> {
        self.nodes
            .iter()
            .find(|(_, it)| it.profile.address == address)
            .map(|(id, _)| *id)
    }

    /// Whether these nodes can elect a leader of the metadata group. The voters may be changing, so most of all nodes count too.
    pub fn has_quorum(&self, is_up: impl Fn(&NodeId) -> bool) -> bool {
        self.voters.iter().filter(|id| is_up(id)).count() * 2 > self.voters.len()
            || self.nodes.keys().filter(|id| is_up(id)).count() * 2 > self.nodes.len()
    }

    /// Returns the command with which a node reports its profile, if the registry has another one. The size of some file systems
    /// varies, so a difference of a tenth is ignored.
    pub fn describe(&self, node: NodeId, own: &NodeProfile) -> Option<NodeCommand> {
        let NodeInfo { state, profile, .. } = self.nodes.get(&node)?;
        let is_known = (&profile.address, &profile.rack) == (&own.address, &own.rack)
            && profile.disk_bytes.abs_diff(own.disk_bytes) <= own.disk_bytes / 10;
        (!is_known || *state == NodeState::Joining)
            .then(|| NodeCommand::Describe(node, own.clone()))
    }

    /// Returns `None` if the command has no effect.
    pub fn apply(&mut self, command: NodeCommand) -> Option<()> {
        let require = |condition: bool| condition.then_some(());
        require(self.is_founded() != matches!(command, NodeCommand::Found(_)))?;
        match command {
            NodeCommand::Found(directories) => {
                require((1..=NODES_MAX).contains(&directories.len()))?;
                *self = Self::of_founders(directories.keys().copied());
                for (info, directory) in self.nodes.values_mut().zip(directories.into_values()) {
                    info.directory = directory;
                }
            }
            NodeCommand::Join {
                node,
                address,
                directory,
            } => {
                let highest = self.nodes.keys().chain(&self.removed).max()?;
                let node = node.or(NodeId::from_number(highest.number() + 1))?;
                require(!self.nodes.contains_key(&node) && !self.removed.contains(&node))?;
                require(self.nodes.len() < NODES_MAX && self.node_at(&address).is_none())?;
                let profile = NodeProfile {
                    address,
                    ..NodeProfile::default()
                };
                self.nodes.insert(
                    node,
                    NodeInfo {
                        state: NodeState::Joining,
                        directory,
                        profile,
                    },
                );
            }
            NodeCommand::Describe(node, profile) => {
                let info = self.nodes.get_mut(&node)?;
                info.profile = profile;
                if info.state == NodeState::Joining {
                    info.state = NodeState::Active;
                }
            }
            NodeCommand::SetState(node, state) | NodeCommand::Shrink(node, state) => {
                require(
                    state == NodeState::Active
                        || self.in_state(NodeState::Active).any(|other| other != node),
                )?;
                self.nodes.get_mut(&node)?.state = state;
            }
            NodeCommand::SetVoters(voters) => {
                require(!voters.is_empty() && voters.is_sorted_by(|a, b| a < b))?;
                require(voters.iter().all(|node| self.nodes.contains_key(node)))?;
                self.voters = voters;
            }
            NodeCommand::Remove(node) => {
                require(
                    self.nodes.get(&node)?.state == NodeState::Leaving
                        && !self.voters.contains(&node),
                )?;
                self.nodes.remove(&node);
                self.removed.insert(node);
            }
        }
        self.revision += 1;
        Some(())
    }
}
