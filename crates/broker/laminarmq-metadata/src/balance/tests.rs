use super::*;
use crate::{Command, Topic, TopicPartition, spread};
use laminarmq_kafka::Uuid;
use laminarmq_replica::{GroupId, Membership};
use laminarmq_types::ids::{Incarnations, NodeId};
use laminarmq_types::moves::{Placement, Voting};
use laminarmq_types::registry::{NodeCommand, NodeInfo, NodeState, Registry};
use laminarmq_types::topic_names::GROUPS_TOPIC;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

struct Cluster {
    registry: Registry,
    topic: Topic,
    conditions: BTreeMap<u32, Condition>,
    sizes: BTreeMap<GroupId, u64>,
}

fn ids(numbers: impl IntoIterator<Item = u32>) -> Vec<NodeId> {
    numbers
        .into_iter()
        .filter_map(NodeId::from_number)
        .collect()
}

impl Cluster {
    /// 120 partitions on the first three of these nodes.
    fn new(nodes: u32, replicas: usize) -> Self {
        let registry = Registry {
            revision: 1,
            voters: ids(1..=3),
            ..Registry::of_founders(ids(1..=nodes))
        };
        let placed = (1..).zip(spread(Uuid::ZERO, 0..120, &ids(1..=3), &registry, replicas));
        let partition = |(group, on): (u64, Vec<NodeId>)| {
            TopicPartition::new(
                GroupId(group),
                on.into_iter().map(NodeId::number).collect(),
                &Incarnations::default(),
            )
        };
        let topic = Topic {
            id: Uuid::ZERO,
            name: "t".to_owned(),
            partitions: placed.map(partition).collect(),
            settings: BTreeMap::new(),
        };
        Self {
            registry,
            topic,
            conditions: BTreeMap::new(),
            sizes: BTreeMap::new(),
        }
    }

    fn node(&mut self, number: u32) -> &mut NodeInfo {
        self.registry.nodes.get_mut(&ids([number])[0]).unwrap()
    }

    fn view(&self) -> ClusterView<'_> {
        ClusterView {
            registry: &self.registry,
            topics: vec![&self.topic],
            conditions: self.conditions.clone(),
            sizes: self.sizes.clone(),
            tiers: Tiers::default(),
            replication: Replication::default(),
        }
    }

    /// Applies plans until one is empty. Returns the number of copied replicas.
    fn balance(&mut self, scope: Scope) -> usize {
        let mut copies = 0;
        for _ in 0..5 {
            for it in plan(&self.view(), scope) {
                copies += it.to.iter().filter(|node| !it.from.contains(node)).count();
                let partition = &mut self.topic.partitions[it.of.partition as usize];
                *partition = TopicPartition::new(partition.group, it.to, &Incarnations::default());
                partition.voting = it.voting;
            }
        }
        assert_eq!(plan(&self.view(), scope), []);
        copies
    }

    /// For each node, the sum over the partitions that have it among their `first` nodes.
    fn loads(&self, first: usize, weight: impl Fn(GroupId) -> u64) -> Vec<u64> {
        let load = |node: &NodeId| {
            let on = self
                .topic
                .partitions
                .iter()
                .filter(|it| it.nodes.iter().take(first).any(|it| *it == node.number()));
            on.map(|it| weight(it.group)).sum()
        };
        self.registry.nodes.keys().map(load).collect()
    }
}

#[test]
fn new_nodes_get_their_share_and_nothing_else_moves() {
    let mut cluster = Cluster::new(10, 3);
    assert_eq!(
        startable(&cluster.view(), plan(&cluster.view(), Scope::Required)),
        []
    );
    assert!(
        startable(&cluster.view(), plan(&cluster.view(), Scope::Balance)).len()
            <= 3 * laminarmq_types::limits::MOVES_PER_NODE_MAX
    );
    assert_eq!(cluster.balance(Scope::Balance), 7 * 36);
    assert_eq!(cluster.loads(3, |_| 1), [36; 10]);
    assert!(
        cluster
            .loads(1, |_| 1)
            .iter()
            .all(|leads| (11..=13).contains(leads))
    );
}

#[test]
fn shares_follow_the_sizes_of_disks() {
    let mut cluster = Cluster::new(4, 1);
    (1..=4).for_each(|node| cluster.node(node).profile.disk_bytes = u64::from(node) << 40);
    cluster.balance(Scope::Balance);
    assert_eq!(cluster.loads(1, |_| 1), [12, 24, 36, 48]);
}

#[test]
fn replicas_are_in_different_racks() {
    let mut cluster = Cluster::new(6, 3);
    let rack = |node: u32| ["a", "a", "a", "b", "b", "c"][node as usize - 1];
    (1..=6).for_each(|node| cluster.node(node).profile.rack = rack(node).to_owned());
    cluster.balance(Scope::Balance);
    let created = spread(Uuid::ZERO, 0..20, &ids(1..=6), &cluster.registry, 3);
    for nodes in cluster
        .topic
        .partitions
        .iter()
        .map(|it| ids(it.nodes.clone()))
        .chain(created)
    {
        assert_eq!(
            nodes
                .iter()
                .map(|it| rack(it.number()))
                .collect::<BTreeSet<_>>()
                .len(),
            3,
            "{nodes:?}"
        );
    }
    assert_eq!(cluster.loads(3, |_| 1)[..3], [40; 3]);
}

#[test]
fn bytes_of_replicas_and_of_leaders_are_spread() {
    for replicas in [1, 3] {
        let mut cluster = Cluster::new(3, replicas);
        cluster.sizes = cluster
            .topic
            .partitions
            .iter()
            .map(|it| (it.group, if it.nodes[0] == 1 { 1 << 30 } else { 1 << 20 }))
            .collect();
        cluster.balance(Scope::Balance);
        let bytes = cluster.loads(1, |group| cluster.sizes[&group]);
        assert!(bytes.iter().all(|it| *it < 15 << 30), "{bytes:?}");
        assert_eq!(cluster.loads(1, |_| 1), [40; 3]);
    }
}

#[test]
fn pinned_partitions_move_only_off_a_node_that_leaves() {
    let mut cluster = Cluster::new(4, 1);
    cluster
        .topic
        .partitions
        .iter_mut()
        .for_each(|it| it.placement = Placement::Pinned);
    assert_eq!(cluster.balance(Scope::Balance), 0);
    assert_eq!(plan(&cluster.view(), Scope::All).len(), 120);
    cluster.node(2).state = NodeState::Draining;
    cluster.balance(Scope::Required);
    assert_eq!(cluster.loads(1, |_| 1), [40, 0, 40, 40]);
}

#[test]
fn a_node_that_is_down_is_replaced_after_the_timeout() {
    let mut cluster = Cluster::new(4, 3);
    cluster.conditions.insert(2, Condition::Down);
    let mut balancer = Balancer::new(BalanceSettings {
        delay: Some(Duration::ZERO),
        node_timeout: Some(Duration::from_secs(60)),
    });
    let members = Membership::of_voters(ids(1..=3).into_iter().map(NodeId::first_replica));
    let mut step =
        |seconds| balancer.step(cluster.view(), Some(&members), Duration::from_secs(seconds));
    assert_eq!([step(0), step(59)], [[], []]);
    assert!(
        matches!(&step(60)[..], [Command::Nodes(NodeCommand::SetVoters(voters)), Command::Moves(_)] if *voters == ids([1, 3, 4]))
    );
}

#[test]
fn the_number_of_voters_follows_that_of_the_nodes() {
    let voters = |nodes| {
        voters::choose(&Cluster::new(nodes, 1).view(), &ids([1]))
            .unwrap()
            .len()
    };
    assert_eq!([1, 2, 3, 4, 5, 40].map(voters), [1, 1, 3, 3, 5, 5]);
}

impl Cluster {
    /// Changes the voters of the metadata, and returns where all partitions of the topic are afterwards.
    fn settle(&mut self, voters: &[u32]) -> (Vec<u32>, Voting) {
        self.registry.voters = ids(voters.iter().copied());
        self.balance(Scope::Balance);
        let mut places = self.topic.partitions.iter().map(|it| {
            let mut nodes = it.nodes.clone();
            if it.voting == Voting::All {
                nodes.sort_unstable();
            }
            (nodes, it.voting)
        });
        let first = places.next().unwrap();
        assert!(places.all(|it| it == first));
        first
    }
}

#[test]
fn internal_topics_of_two_nodes_vote_with_the_metadata() {
    let mut cluster = Cluster::new(3, 3);
    cluster.topic.name = GROUPS_TOPIC.to_owned();
    cluster.node(3).state = NodeState::Leaving;
    assert_eq!(cluster.settle(&[2]), (vec![2, 1], Voting::First));
    cluster.conditions.insert(1, Condition::Down);
    assert!(cluster.view().is_available(&cluster.topic.partitions[0]));
    cluster.conditions.clear();

    cluster.node(3).state = NodeState::Active;
    assert_eq!(cluster.settle(&[1, 2, 3]), (vec![1, 2, 3], Voting::All));
    cluster.node(2).state = NodeState::Leaving;
    assert_eq!(
        plan(&cluster.view(), Scope::Balance),
        [],
        "no voter is chosen yet"
    );
    assert_eq!(cluster.settle(&[3]), (vec![3, 1], Voting::First));
    cluster.node(3).state = NodeState::Leaving;
    assert_eq!(cluster.settle(&[1]), (vec![1], Voting::All));
    cluster.node(2).state = NodeState::Active;
    assert_eq!(cluster.settle(&[1]), (vec![1, 2], Voting::First));
}

#[test]
fn topics_of_users_keep_two_voters_on_two_nodes() {
    let mut cluster = Cluster::new(3, 2);
    cluster.node(3).state = NodeState::Leaving;
    assert_eq!(cluster.settle(&[1]), (vec![1, 2], Voting::All));
}

#[test]
fn removal_that_cannot_end_has_an_obstacle() {
    let mut cluster = Cluster::new(4, 3);
    let reason = |cluster: &Cluster| Some(obstacles(&cluster.view()).first()?.1.to_string());
    cluster.node(3).state = NodeState::Leaving;
    assert_eq!(reason(&cluster), None);
    cluster.conditions.insert(4, Condition::Closed);
    assert!(reason(&cluster).unwrap().contains("has to move to node 4"));
    cluster.conditions = [(2, Condition::Down), (3, Condition::Down)].into();
    assert!(reason(&cluster).unwrap().contains("cluster recover"));
    cluster.conditions.clear();
    cluster.node(4).state = NodeState::Draining;
    assert!(reason(&cluster).unwrap().contains("add a node first"));
    // The node that drains has nothing left.
    assert_eq!(obstacles(&cluster.view()).len(), 1);
}

#[test]
fn sole_voter_cannot_leave_while_the_other_node_is_down() {
    let mut cluster = Cluster::new(3, 1);
    cluster.registry.nodes.pop_last();
    cluster.topic.partitions.clear();
    cluster.registry.voters = ids([1]);
    cluster.node(1).state = NodeState::Leaving;
    assert_eq!(obstacles(&cluster.view()), []);
    cluster.conditions.insert(2, Condition::Down);
    assert_eq!(
        obstacles(&cluster.view()),
        [(NodeId::ALONE, Obstacle::NoVoter)]
    );
}

#[test]
fn only_tiered_partitions_without_another_voter_leave_a_node_that_is_cut_off() {
    let leaving = |replicas, is_tiered, scope| {
        let cluster = Cluster::new(3, replicas);
        let mut view = cluster.view();
        view.avoid_cut_off(&ids([3]), |_| is_tiered);
        let moves = plan(&view, scope);
        let leaves = |planned: &&PlannedMove| planned.from.contains(&3) && !planned.to.contains(&3);
        moves.iter().filter(leaves).count()
    };
    assert_eq!(leaving(1, true, Scope::Balance), 40);
    assert_eq!(leaving(1, true, Scope::Required), 0);
    assert_eq!(leaving(1, false, Scope::Balance), 0);
    assert_eq!(leaving(2, true, Scope::Balance), 0);
}

#[test]
fn stranded_partition_moves_only_to_a_disk_with_room() {
    let mut cluster = Cluster::new(3, 1);
    cluster
        .topic
        .partitions
        .retain(|partition| partition.nodes == [3]);
    cluster.topic.partitions.truncate(3);
    let groups = cluster
        .topic
        .partitions
        .iter()
        .map(|partition| partition.group);
    cluster.sizes = groups.map(|group| (group, 50)).collect();
    for (node, disk_bytes) in [(1, 60), (2, 140), (3, 200)] {
        cluster.node(node).profile.disk_bytes = disk_bytes;
    }
    let mut view = cluster.view();
    view.avoid_cut_off(&ids([3]), |_| true);
    let targets = plan(&view, Scope::Balance)
        .into_iter()
        .map(|planned| planned.to);
    assert_eq!(Vec::from_iter(targets), [[2], [2]]);
}
