//! The encoding of nodes and moves, in commands and checkpoints.

use super::codec::{CommandError, Decoder, Encoder};
use super::partition::{Assignment, Move, TopicPartition};
use laminarmq_kafka::Uuid;
use laminarmq_replica::wire::Decode;
use laminarmq_replica::{GroupId, LogIndex, Membership, MembershipAt, ReplicaId, Term};
use laminarmq_types::ids::NodeId;
use laminarmq_types::moves::{
    LeaderReport, MoveCommand, MoveStep, PartitionRevision, Placement, Voting,
};
use laminarmq_types::registry::{
    NodeCommand, NodeInfo, NodeProfile, NodeState, Registry, is_node_text,
};

type Decoded<T> = Result<T, CommandError>;

impl Encoder {
    pub(super) fn numbers(&mut self, numbers: &[u32]) {
        self.count(numbers.len());
        numbers.iter().for_each(|number| self.u32(*number));
    }

    fn nodes<'a>(&mut self, nodes: impl ExactSizeIterator<Item = &'a NodeId>) {
        self.count(nodes.len());
        nodes.for_each(|node| self.u32(node.number()));
    }

    fn profile(&mut self, profile: &NodeProfile) {
        self.text(&profile.address);
        self.text(&profile.rack);
        self.u64(profile.disk_bytes);
    }

    fn about_node(&mut self, kind: u8, node: Option<NodeId>) {
        self.0.push(kind);
        self.u32(node.map_or(0, NodeId::number));
    }

    pub(super) fn node_command(&mut self, command: &NodeCommand) {
        match command {
            NodeCommand::Found(directories) => {
                self.0.push(1);
                self.count(directories.len());
                for (node, directory) in directories {
                    self.u32(node.number());
                    self.text(directory);
                }
            }
            NodeCommand::Join {
                node,
                address,
                directory,
            } => {
                self.about_node(2, *node);
                self.text(address);
                self.text(directory);
            }
            NodeCommand::Describe(node, profile) => {
                self.about_node(3, Some(*node));
                self.profile(profile);
            }
            NodeCommand::SetState(node, state) => {
                self.about_node(4, Some(*node));
                self.0.push(*state as u8);
            }
            NodeCommand::Shrink(node, state) => {
                self.about_node(7, Some(*node));
                self.0.push(*state as u8);
            }
            NodeCommand::SetVoters(voters) => {
                self.0.push(5);
                self.nodes(voters.iter());
            }
            NodeCommand::Remove(node) => self.about_node(6, Some(*node)),
        }
    }

    pub(super) fn registry(&mut self, registry: &Registry) {
        self.u64(registry.revision);
        self.nodes(registry.founders.iter());
        self.nodes(registry.voters.iter());
        self.nodes(registry.removed.iter());
        self.count(registry.nodes.len());
        for (node, info) in &registry.nodes {
            self.u32(node.number());
            self.0.push(info.state as u8);
            self.text(&info.directory);
            self.profile(&info.profile);
        }
    }

    fn members(&mut self, members: &MembershipAt) {
        let mut bytes = Vec::new();
        members.members.encode(&mut bytes);
        self.u64(members.index.0);
        self.count(bytes.len());
        self.0.extend(bytes);
    }

    fn report(&mut self, kind: u8, report: &LeaderReport) {
        self.0.push(kind);
        self.u64(report.leader.0);
        self.u32(report.term.0);
        self.members(&report.members);
    }

    pub(super) fn move_command(&mut self, MoveCommand { of, step }: &MoveCommand) {
        self.0.extend_from_slice(&of.topic.0);
        self.u32(of.partition);
        self.u32(of.revision);
        match step {
            MoveStep::Request { to, placement } => {
                self.0.extend([1, *placement as u8]);
                self.numbers(to);
            }
            MoveStep::RequestOneVoter { to, placement } => {
                self.0.extend([6, *placement as u8]);
                self.numbers(to);
            }
            MoveStep::Claim(report) => self.report(2, report),
            MoveStep::Restart(report) => self.report(3, report),
            MoveStep::Finish(report) => self.report(4, report),
            MoveStep::Recovered(index) => {
                self.0.push(5);
                self.u64(*index);
            }
        }
    }

    pub(super) fn partition(&mut self, partition: &TopicPartition) {
        self.u64(partition.group.0);
        self.numbers(&partition.nodes);
        self.count(partition.replicas.len());
        for replica in &partition.replicas {
            self.u64(replica.first.0);
            self.u64(replica.id.0);
            self.u32(replica.incarnation);
        }
        self.members(&partition.members);
        self.u32(partition.revision);
        self.u32(partition.generation);
        self.u32(partition.term.0);
        self.0
            .extend([partition.placement as u8, partition.moving.is_some().into()]);
        if let Some(moving) = &partition.moving {
            self.numbers(&moving.from);
            self.numbers(&moving.to);
            self.numbers(moving.claimed.as_slice());
        }
    }

    pub(super) fn voting(&mut self, partition: &TopicPartition) {
        self.0.push(partition.voting as u8);
        self.0
            .extend(partition.moving.as_ref().map(|it| it.voting as u8));
    }
}

impl Decoder<'_> {
    pub(super) fn one_of<T: Copy>(&mut self, values: &[T], what: &'static str) -> Decoded<T> {
        let [number] = self.array()?;
        values
            .get(usize::from(number))
            .copied()
            .ok_or(CommandError::Field(what))
    }

    fn node(&mut self) -> Decoded<NodeId> {
        NodeId::from_number(self.u32()?).ok_or(CommandError::Field("node id"))
    }

    fn node_text(&mut self) -> Decoded<String> {
        Some(self.text()?)
            .filter(|it| is_node_text(it))
            .ok_or(CommandError::Field("text about a node"))
    }

    fn node_state(&mut self) -> Decoded<NodeState> {
        use NodeState::{Active, Draining, Joining, Leaving};
        self.one_of(&[Joining, Active, Draining, Leaving], "node state")
    }

    fn placement(&mut self) -> Decoded<Placement> {
        self.one_of(&[Placement::Automatic, Placement::Pinned], "placement")
    }

    fn profile(&mut self) -> Decoded<NodeProfile> {
        Ok(NodeProfile {
            address: self.node_text()?,
            rack: self.node_text()?,
            disk_bytes: self.u64()?,
        })
    }

    pub(super) fn node_command(&mut self) -> Decoded<NodeCommand> {
        Ok(match self.array()? {
            [1] => NodeCommand::Found(self.list(|it| Ok((it.node()?, it.node_text()?)))?),
            [2] => NodeCommand::Join {
                node: NodeId::from_number(self.u32()?),
                address: self.node_text()?,
                directory: self.node_text()?,
            },
            [3] => NodeCommand::Describe(self.node()?, self.profile()?),
            [4] => NodeCommand::SetState(self.node()?, self.node_state()?),
            [5] => NodeCommand::SetVoters(self.list(Self::node)?),
            [6] => NodeCommand::Remove(self.node()?),
            [7] => NodeCommand::Shrink(self.node()?, self.node_state()?),
            _ => return Err(CommandError::Field("change of nodes")),
        })
    }

    pub(super) fn registry(&mut self) -> Decoded<Registry> {
        let info = |input: &mut Self| -> Decoded<_> {
            Ok(NodeInfo {
                state: input.node_state()?,
                directory: input.node_text()?,
                profile: input.profile()?,
            })
        };
        Ok(Registry {
            revision: self.u64()?,
            founders: self.list(Self::node)?,
            voters: self.list(Self::node)?,
            removed: self.list(Self::node)?,
            nodes: self.list(|it| Ok((it.node()?, info(it)?)))?,
        })
    }

    fn members(&mut self) -> Decoded<MembershipAt> {
        let index = LogIndex(self.u64()?);
        let length = self.u32()?;
        let members = Membership::from_bytes(self.take(length as usize)?)
            .map_err(|_| CommandError::Field("membership"))?;
        Ok(MembershipAt { index, members })
    }

    fn report(&mut self) -> Decoded<LeaderReport> {
        Ok(LeaderReport {
            leader: ReplicaId(self.u64()?),
            term: Term(self.u32()?),
            members: self.members()?,
        })
    }

    pub(super) fn move_command(&mut self) -> Decoded<MoveCommand> {
        let of = PartitionRevision {
            topic: Uuid(self.array()?),
            partition: self.u32()?,
            revision: self.u32()?,
        };
        let step = match self.array()? {
            [1] => MoveStep::Request {
                placement: self.placement()?,
                to: self.list(|it| it.node().map(NodeId::number))?,
            },
            [6] => MoveStep::RequestOneVoter {
                placement: self.placement()?,
                to: self.list(|it| it.node().map(NodeId::number))?,
            },
            [2] => MoveStep::Claim(self.report()?),
            [3] => MoveStep::Restart(self.report()?),
            [4] => MoveStep::Finish(self.report()?),
            [5] => MoveStep::Recovered(self.u64()?),
            _ => return Err(CommandError::Field("step of a move")),
        };
        Ok(MoveCommand { of, step })
    }

    fn moving(&mut self) -> Decoded<Option<Box<Move>>> {
        if !self.one_of(&[false, true], "move")? {
            return Ok(None);
        }
        let mut numbers = || self.list::<_, Vec<_>>(Self::u32);
        Ok(Some(Box::new(Move {
            from: numbers()?,
            to: numbers()?,
            voting: Voting::All,
            claimed: numbers()?.pop(),
        })))
    }

    pub(super) fn partition(&mut self) -> Decoded<TopicPartition> {
        Ok(TopicPartition {
            group: GroupId(self.u64()?),
            nodes: self.list(Self::u32)?,
            voting: Voting::All,
            replicas: self.list(|input| {
                Ok(Assignment {
                    first: ReplicaId(input.u64()?),
                    id: ReplicaId(input.u64()?),
                    incarnation: input.u32()?,
                })
            })?,
            members: self.members()?,
            revision: self.u32()?,
            generation: self.u32()?,
            term: Term(self.u32()?),
            placement: self.placement()?,
            moving: self.moving()?,
        })
    }

    pub(super) fn voting(&mut self, partition: &mut TopicPartition) -> Decoded<()> {
        let mut voting = || self.one_of(&[Voting::All, Voting::First], "choice of voters");
        partition.voting = voting()?;
        if let Some(moving) = &mut partition.moving {
            moving.voting = voting()?;
        }
        Ok(())
    }
}
