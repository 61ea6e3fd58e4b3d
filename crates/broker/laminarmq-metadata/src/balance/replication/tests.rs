use super::*;
use crate::balance::{Obstacle, Replication, Scope, Tiers, obstacles, plan};
use crate::topics::TopicDefaults;
use crate::{Applied, Command, CreatePolicy, MetadataState, NewTopic, plan_create};
use laminarmq_kafka::Uuid;
use laminarmq_replica::{Membership, MembershipAt, Term};
use laminarmq_types::features::FeatureLevel;
use laminarmq_types::moves::{LeaderReport, MoveCommand, MoveStep};
use laminarmq_types::registry::NodeProfile;
use std::collections::BTreeMap;
use std::sync::Arc;

const PARTITION_BYTES: u64 = 100;
/// The last level whose topics have no origin.
const WITHOUT_ORIGINS: FeatureLevel = FeatureLevel(25);

struct Cluster {
    state: MetadataState,
    conditions: BTreeMap<u32, Condition>,
    spare_bytes: BTreeMap<u32, u64>,
    min_in_sync: usize,
}

fn node(number: u32) -> NodeId {
    NodeId::from_number(number).unwrap()
}

impl Cluster {
    fn new(nodes: u32) -> Self {
        Self::at(nodes, FeatureLevel::SUPPORTED)
    }

    fn at(nodes: u32, level: FeatureLevel) -> Self {
        let mut cluster = Self {
            state: MetadataState::new(),
            conditions: BTreeMap::new(),
            spare_bytes: BTreeMap::new(),
            min_in_sync: 1,
        };
        cluster.apply(Command::FinalizeLevel { level: level.0 });
        let founders = (1..=nodes).map(|number| (node(number), number.to_string()));
        cluster.apply(Command::Nodes(NodeCommand::Found(founders.collect())));
        cluster
    }

    fn apply(&mut self, command: Command) -> Applied {
        let bytes = command.guarded().encode();
        self.state.apply(Command::decode(&bytes).unwrap())
    }

    fn finalize(&mut self) {
        let level = FeatureLevel::SUPPORTED.0;
        self.apply(Command::FinalizeLevel { level });
    }

    fn join(&mut self, number: u32) {
        self.apply(Command::Nodes(NodeCommand::Join {
            node: Some(node(number)),
            address: number.to_string(),
            directory: number.to_string(),
        }));
        let describe = NodeCommand::Describe(node(number), NodeProfile::default());
        self.apply(Command::Nodes(describe));
    }

    /// Creates a topic with two partitions.
    fn create(&mut self, name: &str, replication_factor: Option<i16>) {
        let mut policy = CreatePolicy {
            node: node(1),
            nodes: Vec::new(),
            registry: Arc::default(),
            without_directory: Vec::new(),
            default_replication: 3,
            default_partitions: 2,
            defaults: TopicDefaults::default(),
            default_configs: Arc::default(),
            partitions_max: 100,
            has_backup: false,
        };
        policy.follow(self.state.registry());
        let requested = NewTopic {
            name: name.to_owned(),
            replication_factor,
            ..NewTopic::default()
        };
        let id = Uuid([u8::try_from(self.state.partitions()).unwrap() + 1; 16]);
        let mut planned = plan_create(&self.state, &policy, requested, 0, id).unwrap();
        if self.state.level() <= WITHOUT_ORIGINS {
            ReplicationOrigin::remove_from(&mut planned.command.settings);
        }
        self.apply(Command::CreateTopic(planned.command));
    }

    /// The topic `dlq.q` takes the dead letters of `q`.
    fn view(&self) -> ClusterView<'_> {
        let topics = Vec::from_iter(self.state.topics().map(|topic| &**topic));
        let partitions = topics.iter().flat_map(|topic| &topic.partitions);
        let letters = self.state.topic("dlq.q").zip(self.state.topic("q"));
        ClusterView {
            registry: self.state.registry(),
            conditions: self.conditions.clone(),
            sizes: (partitions.map(|partition| (partition.group, PARTITION_BYTES))).collect(),
            tiers: Tiers::default(),
            replication: Replication {
                default: 3,
                min_in_sync: (topics.iter().map(|topic| (topic.id, self.min_in_sync))).collect(),
                queues: BTreeMap::from_iter(letters.map(|(to, from)| (to.id, vec![&**from]))),
                spare_bytes: self.spare_bytes.clone(),
            },
            topics,
        }
    }

    fn start_moves(&mut self) {
        let planned = plan(&self.view(), Scope::Required).into_iter();
        let moves = planned.map(crate::balance::PlannedMove::into_command);
        self.apply(Command::Moves(moves.collect()));
    }

    /// Takes a step of each move, as its leader.
    fn report(&mut self, step: fn(LeaderReport) -> MoveStep) {
        let partitions = self.state.topics().flat_map(|topic| topic.revisions());
        let moves = partitions.map(|(of, partition)| {
            let target = partition.target_nodes().iter();
            let replicas = target.filter_map(|number| partition.assignment(node(*number)));
            let report = LeaderReport {
                leader: partition.replicas[0].id,
                term: Term(partition.revision),
                members: MembershipAt {
                    members: Membership::of_voters(replicas.map(|replica| replica.id)),
                    ..MembershipAt::default()
                },
            };
            let step = step(report);
            MoveCommand { of, step }
        });
        self.apply(Command::Moves(moves.collect()));
    }

    /// Performs one plan. Returns the numbers of replicas of all partitions, in the order of the names of their topics.
    fn settle(&mut self) -> Vec<usize> {
        self.start_moves();
        self.report(MoveStep::Claim);
        self.report(MoveStep::Finish);
        let partitions = self.state.topics().flat_map(|topic| &topic.partitions);
        partitions.map(|partition| partition.nodes.len()).collect()
    }

    fn awaited(&self) -> Vec<Vec<u32>> {
        let shortages = self.view().shortages().into_iter();
        shortages.map(|shortage| shortage.awaited).collect()
    }

    fn removal(&self, number: u32) -> Result<NodeCommand, NodeError> {
        let change = self
            .view()
            .plan_node_change(node(number), NodeState::Leaving)?;
        Ok(change.command)
    }
}

#[test]
fn topics_of_a_single_node_grow_once_there_are_three_nodes() {
    let mut cluster = Cluster::at(1, WITHOUT_ORIGINS);
    cluster.create("earlier", Some(1));
    cluster.finalize();
    cluster.create("later", Some(1));
    cluster.join(2);
    assert_eq!((cluster.settle(), cluster.awaited().len()), (vec![1; 4], 0));
    cluster.join(3);
    assert_eq!(cluster.awaited().len(), 4);
    cluster.start_moves();
    assert_eq!(cluster.awaited().len(), 4, "the copies are not complete");
    assert_eq!((cluster.settle(), cluster.awaited().len()), (vec![3; 4], 0));
}

#[test]
fn stored_join_of_an_earlier_level_records_no_origin() {
    let mut cluster = Cluster::at(1, WITHOUT_ORIGINS);
    cluster.create("t", Some(1));
    cluster.join(2);
    cluster.finalize();
    cluster.join(3);
    assert_eq!(cluster.settle(), [1, 1]);
}

#[test]
fn chosen_factors_stay_and_unrecorded_ones_get_a_reminder() {
    let mut cluster = Cluster::at(2, WITHOUT_ORIGINS);
    cluster.create("a-older", Some(1));
    cluster.create("a-pair", None);
    cluster.finalize();
    cluster.create("b-chosen", Some(1));
    cluster.create("c-default", None);
    assert!(cluster.view().older_intolerant_topics().0.is_empty());
    cluster.join(3);
    assert_eq!(cluster.settle(), [1, 1, 2, 2, 1, 1, 3, 3]);
    let older = ["a-older", "a-pair"].map(|name| &**cluster.state.topic(name).unwrap());
    assert_eq!(cluster.view().older_intolerant_topics(), (older.into(), 3));
}

#[test]
fn replacing_the_configs_keeps_the_origin() {
    let mut cluster = Cluster::new(2);
    cluster.create("t", None);
    cluster.apply(Command::AlterTopic {
        topic_id: cluster.state.topic("t").unwrap().id,
        settings: BTreeMap::new(),
    });
    cluster.join(3);
    assert_eq!(cluster.settle(), [3, 3]);
}

#[test]
fn partitions_grow_as_far_as_there_is_space() {
    let mut cluster = Cluster::new(1);
    cluster.create("t", None);
    cluster.join(2);
    cluster.join(3);
    cluster.spare_bytes.insert(3, PARTITION_BYTES * 3 / 2);
    assert_eq!(cluster.settle().iter().sum::<usize>(), 3 + 1);
    cluster.spare_bytes.insert(3, PARTITION_BYTES / 2);
    assert_eq!(cluster.settle().iter().sum::<usize>(), 3 + 1);
    assert_eq!(cluster.awaited(), [[3]]);

    cluster.spare_bytes.clear();
    cluster.start_moves();
    cluster.report(MoveStep::Claim);
    cluster.conditions.insert(2, Condition::Closed);
    assert_eq!(
        cluster.settle().iter().sum::<usize>(),
        3 + 1,
        "the disk has filled"
    );
    cluster.conditions.clear();
    assert_eq!(cluster.settle(), [3, 3]);
}

#[test]
fn only_a_confirmed_removal_lowers_unchosen_factors() {
    let mut cluster = Cluster::new(3);
    cluster.create("t", None);
    let unconfirmed = Command::Nodes(NodeCommand::SetState(node(3), NodeState::Leaving));
    assert!(matches!(cluster.apply(unconfirmed), Applied::Rejected(_)));
    let confirmed = Command::Nodes(cluster.removal(3).unwrap());
    assert_eq!(cluster.apply(confirmed), Applied::NodesChanged);

    cluster.conditions.insert(2, Condition::Down);
    assert_eq!(
        cluster.settle(),
        [3, 3],
        "node 1 alone would be no majority"
    );
    let blocked = obstacles(&cluster.view());
    assert!(matches!(
        blocked[..],
        [(_, Obstacle::Receiver { to: 2, .. })]
    ));
    cluster.conditions.clear();
    assert_eq!(obstacles(&cluster.view()), []);
    assert_eq!(cluster.settle(), [2, 2]);
    cluster.join(4);
    assert_eq!(cluster.settle(), [3, 3]);

    let confirmed = Command::Nodes(cluster.removal(4).unwrap());
    cluster.create("chosen", Some(3));
    assert!(matches!(
        cluster.removal(4),
        Err(NodeError::TooFewNodes { .. })
    ));
    assert!(matches!(cluster.apply(confirmed), Applied::Rejected(_)));
}

#[test]
fn removals_keep_min_insync_replicas() {
    let mut cluster = Cluster::new(3);
    cluster.create("t", None);
    let confirmed = Command::Nodes(cluster.removal(3).unwrap());
    cluster.min_in_sync = 3;
    assert!(matches!(
        cluster.removal(3),
        Err(NodeError::BelowMinInSync { .. })
    ));
    // The config was raised after the confirmation.
    cluster.apply(confirmed);
    assert_eq!(cluster.settle(), [3, 3]);
    assert!(obstacles(&cluster.view())[0].1.is_permanent());
}

#[test]
fn dead_letters_follow_their_queue() {
    for (of_queue, expected) in [(1, [1; 4]), (3, [3; 4])] {
        let mut cluster = Cluster::at(3, WITHOUT_ORIGINS);
        cluster.create("dlq.q", Some(1));
        cluster.create("q", Some(of_queue));
        cluster.finalize();
        assert_eq!(cluster.settle(), expected);
    }
}
