//! A large cluster. The metadata and the balancer have all partitions, whose replicas are only their sizes. Messages are counted on
//! as many whole nodes with a few real partitions.

use std::collections::BTreeMap;
use std::time::Duration;

use laminarmq_kafka::Uuid;
use laminarmq_metadata::balance::{BalanceSettings, Balancer, ClusterView, Replication, Tiers};
use laminarmq_metadata::{Command, CreateTopic, MetadataState, TopicPartition, spread};
use laminarmq_replica::{GroupId, Membership, MembershipAt, Term};
use laminarmq_types::ids::NodeId;
use laminarmq_types::moves::{LeaderReport, MoveCommand, MoveStep};
use laminarmq_types::registry::{NodeCommand, NodeProfile, NodeState};

use crate::checkers::Broken;
use crate::nodes::{REST_SECONDS, Traffic, measure};
use crate::random::Random;
use crate::scenario::{Options, Plan};

const PARTITIONS_PER_NODE: u32 = 1000;
const RACKS: i32 = 5;
/// How many more replicas than its share may move when a node joins, and how far a node may be above its share of the load.
const MOVES_PERCENT_MAX: u64 = 105;
const LOAD_PERCENT_MAX: u64 = 120;
const PLANS_MAX: u32 = 1000;

#[derive(Default)]
struct Cluster {
    state: MetadataState,
    sizes: BTreeMap<GroupId, u64>,
    /// Since the last change of the nodes.
    commands: u64,
    copies: u64,
}

/// Simulates this many nodes with a thousand partitions each, adds a node, and removes another. Returns the lines of a report.
///
/// # Errors
///
/// If too many replicas move, or the load is uneven afterwards.
pub fn scale(options: &Options, nodes: u8) -> Result<Vec<String>, String> {
    let mut cluster = Cluster::new(nodes.into(), &mut Random::new(options.seed, 4));
    let partitions = cluster.state.partitions() as u64;
    let mut report = vec![format!(
        "{nodes} nodes in {RACKS} racks, {partitions} partitions with three replicas"
    )];
    report.push(format!("after their creation: {}", cluster.settle(None)?));
    let share = 3 * partitions / (u64::from(nodes) + 1);
    cluster.apply(&Command::Nodes(NodeCommand::Join {
        node: None,
        address: "new".to_owned(),
        directory: String::new(),
    }));
    cluster.describe(i32::from(nodes) + 1);
    report.push(format!(
        "a node joins, whose share is {share}: {}",
        cluster.settle(Some(share))?
    ));
    let held = cluster
        .partitions()
        .filter(|it| it.is_on(NodeId::ALONE))
        .count() as u64;
    cluster.apply(&Command::Nodes(NodeCommand::SetState(
        NodeId::ALONE,
        NodeState::Leaving,
    )));
    report.push(format!(
        "a node leaves, which has {held}: {}",
        cluster.settle(Some(held))?
    ));

    let [rest, moving] = measure(Plan::new(options), nodes.into())?;
    let Traffic {
        heartbeats,
        metadata,
        partition,
    } = rest;
    let [heartbeats, metadata, partitions] =
        [heartbeats, metadata, partition * partitions].map(|it| it / REST_SECONDS);
    report.push(format!("messages per second without clients: {heartbeats} node heartbeats, {metadata} of the metadata, {partitions} of partitions"));
    let (metadata, partition) = (
        moving.metadata.saturating_sub(rest.metadata),
        moving.partition.saturating_sub(rest.partition),
    );
    report.push(format!("further messages of a move: {partition} of the partition, {metadata} of the metadata, which concurrent moves share"));
    Ok(report)
}

impl Cluster {
    fn new(nodes: i32, random: &mut Random) -> Self {
        let (mut cluster, ids) = (
            Self::default(),
            Vec::from_iter((1..=nodes).filter_map(NodeId::new)),
        );
        cluster.apply(&Command::Nodes(NodeCommand::Found(
            ids.iter().map(|it| (*it, String::new())).collect(),
        )));
        (1..=nodes).for_each(|node| cluster.describe(node));
        for topic in 0..nodes {
            let topic_id = Uuid(u128::from(random.next()).to_le_bytes());
            let placed = spread(
                topic_id,
                0..PARTITIONS_PER_NODE,
                &ids,
                cluster.state.registry(),
                3,
            );
            let replicas = placed
                .into_iter()
                .map(|it| it.into_iter().map(NodeId::number).collect())
                .collect();
            cluster.apply(&Command::CreateTopic(CreateTopic {
                topic_id,
                name: topic.to_string(),
                replicas,
                settings: BTreeMap::new(),
            }));
        }
        // From 1 MiB to 1 GiB.
        cluster.sizes = cluster
            .partitions()
            .map(|it| (it.group, 1 << random.between(20, 30)))
            .collect();
        cluster
    }

    fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.state.topics().flat_map(|it| &it.partitions)
    }

    fn apply(&mut self, command: &Command) {
        self.commands += 1;
        self.state
            .apply(Command::decode(&command.encode()).expect("it was just encoded"));
    }

    fn describe(&mut self, node: i32) {
        let profile = NodeProfile {
            address: node.to_string(),
            rack: (node % RACKS).to_string(),
            disk_bytes: 1 << 40,
        };
        self.apply(&Command::Nodes(NodeCommand::Describe(
            NodeId::new(node).expect("positive"),
            profile,
        )));
    }

    /// Reports for each moving partition that its voters are on `nodes`.
    fn report(&mut self, step: fn(LeaderReport) -> MoveStep, nodes: fn(&TopicPartition) -> &[u32]) {
        let moving = self
            .state
            .topics()
            .flat_map(|it| it.revisions())
            .filter(|(_, it)| it.moving.is_some());
        let reports = moving.map(|(of, it)| {
            let members = Membership::of_voters(
                nodes(it)
                    .iter()
                    .filter_map(|node| Some(it.assignment(NodeId::from_number(*node)?)?.id)),
            );
            let (leader, members) = (
                members.voters[0],
                MembershipAt {
                    members,
                    ..MembershipAt::default()
                },
            );
            MoveCommand {
                of,
                step: step(LeaderReport {
                    leader,
                    term: Term(1),
                    members,
                }),
            }
        });
        Command::of_moves(&reports.collect::<Vec<_>>()).for_each(|command| self.apply(&command));
    }

    /// Runs the balancer until it has nothing to do. `needed` is the number of replicas that have to move.
    fn settle(&mut self, needed: Option<u64>) -> Result<String, Broken> {
        (self.commands, self.copies) = (0, 0);
        let mut balancer = Balancer::new(BalanceSettings {
            delay: Some(Duration::ZERO),
            node_timeout: None,
        });
        for _ in 0..PLANS_MAX {
            let (registry, topics) = (
                self.state.registry(),
                self.state.topics().map(|it| &**it).collect(),
            );
            let members =
                Membership::of_voters(registry.voters.iter().map(|it| it.first_replica()));
            let view = ClusterView {
                registry,
                topics,
                conditions: BTreeMap::new(),
                sizes: self.sizes.clone(),
                tiers: Tiers::default(),
                replication: Replication::default(),
            };
            let commands = balancer.step(view, Some(&members), Duration::ZERO);
            if commands.is_empty() {
                return self.check(needed);
            }
            commands.iter().for_each(|command| self.apply(command));
            self.report(MoveStep::Claim, TopicPartition::source_nodes);
            self.copies += self
                .partitions()
                .map(|it| it.nodes.len() as u64 - 3)
                .sum::<u64>();
            self.report(MoveStep::Finish, TopicPartition::target_nodes);
        }
        Err(format!("the moves have not ended after {PLANS_MAX} plans"))
    }

    fn check(&self, needed: Option<u64>) -> Result<String, Broken> {
        let highest = |first: usize, weight: &dyn Fn(GroupId) -> u64| {
            let mut loads = BTreeMap::<u32, u64>::new();
            for it in self.partitions() {
                it.nodes[..first]
                    .iter()
                    .for_each(|node| *loads.entry(*node).or_default() += weight(it.group));
            }
            let most = loads.values().max().unwrap_or(&0);
            (100 * most * self.state.registry().nodes.len() as u64).div_ceil(loads.values().sum())
        };
        let loads @ [replicas, leaders, bytes] = [
            highest(3, &|_| 1),
            highest(1, &|_| 1),
            highest(3, &|it| self.sizes[&it]),
        ];
        let Self {
            copies, commands, ..
        } = self;
        let text = format!(
            "{copies} replicas moved by {commands} commands; the highest loads are {replicas} % of a share of replicas, {leaders} % of \
             leaders, {bytes} % of bytes"
        );
        let is_wasteful = needed.is_some_and(|needed| 100 * copies > MOVES_PERCENT_MAX * needed);
        if is_wasteful || loads.iter().any(|it| *it > LOAD_PERCENT_MAX) {
            Err(text)
        } else {
            Ok(text)
        }
    }
}
