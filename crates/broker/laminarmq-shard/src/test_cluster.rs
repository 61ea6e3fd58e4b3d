//! Three shards in memory with replicas of one group. Tests control their connections and disks.

use super::tests::{ONE, Test, config, produce};
use super::*;
use crate::queues::Answer;
use crate::space::FixedSpace;
use laminarmq::{Log, LogOptions, MemEnv, SyncTicket, poll_ready};
use laminarmq_kafka::batch::BatchLimits;
use laminarmq_replica::{Membership, OffsetAnswer, PersistJob, ReplicaConfig};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

const NODES: [u64; 3] = [1, 2, 3];
/// Number of ticks after which a disconnected leader has stepped down and another replica has been elected,
/// with a margin.
pub(super) const LONG: u32 = 60;

struct Node {
    shard: Shard<Test>,
    space: Arc<FixedSpace>,
    jobs: Vec<PersistJob<MemEnv>>,
    status: PartitionStatus,
    in_sync: Option<(Term, Vec<u64>)>,
}

pub(super) struct TestCluster {
    nodes: BTreeMap<u64, Node>,
    links: VecDeque<Envelope>,
    /// Nodes whose messages are all lost.
    pub(super) cut: BTreeSet<u64>,
    /// Nodes whose syncs do not complete for now.
    pub(super) stuck: BTreeSet<u64>,
    /// Drops all messages with log entries.
    pub(super) no_appends: bool,
    /// Nodes that the others consider unreachable.
    pub(super) unreachable: Vec<u64>,
    appended: Vec<(u32, Result<u64, ShardError>)>,
    /// Results of other requests.
    pub(super) answers: Vec<(u32, Result<u64, ShardError>)>,
    pub(super) queue_answers: Vec<Result<Answer<MemEnv>, ShardError>>,
}

impl TestCluster {
    /// Node 1 is the leader.
    pub(super) fn new() -> Self {
        Self::with_rest(0)
    }

    /// The same, with quiescence enabled.
    pub(super) fn with_rest(quiesce_ticks: u32) -> Self {
        Self::with_config(&ReplicaConfig {
            quiesce_ticks,
            ..config(ONE)
        })
    }

    pub(super) fn with_config(config: &ReplicaConfig) -> Self {
        let mut cluster = Self {
            nodes: BTreeMap::new(),
            links: VecDeque::new(),
            cut: BTreeSet::new(),
            stuck: BTreeSet::new(),
            no_appends: false,
            unreachable: Vec::new(),
            appended: Vec::new(),
            answers: Vec::new(),
            queue_answers: Vec::new(),
        };
        for node in NODES {
            let config = ReplicaConfig {
                replica: ReplicaId(node),
                members: Membership::of_voters(NODES.map(ReplicaId)),
                first_start: true,
                ..config.clone()
            };
            let options = LogOptions {
                initial_index: 1,
                auto_roll: false,
                ..LogOptions::default()
            };
            let log = poll_ready(Log::open_with(MemEnv::new(), options)).unwrap();
            // The node with the lower number campaigns first.
            let random = Box::new(move || 3 * (node - 1));
            let assigned = Box::new(AssignedPartition {
                doubt: None,
                answer: Readiness::Taken,
                replica: Replica::open(config, log, None, random).unwrap(),
                group: ONE,
                reply: 1000,
            });
            let space = FixedSpace::unlimited();
            let fresh = Node {
                shard: Shard::on(space.clone()),
                space,
                jobs: Vec::new(),
                status: PartitionStatus::default(),
                in_sync: None,
            };
            cluster.nodes.insert(node, fresh);
            cluster.input(node, Input::Assign(assigned));
        }
        cluster.ticks(LONG);
        assert_eq!((cluster.leader(), cluster.status(1).in_sync), (Some(1), 3));
        cluster
    }

    /// Disk space of a node.
    pub(super) fn space(&self, node: u64) -> &FixedSpace {
        &self.nodes[&node].space
    }

    pub(super) fn replica(&self, node: u64) -> &Replica<MemEnv> {
        self.nodes[&node].shard.replica(ONE).unwrap()
    }

    pub(super) fn status(&self, node: u64) -> PartitionStatus {
        self.nodes[&node].status
    }

    /// The in-sync replicas that a leader reported last in its current term.
    pub(super) fn in_sync(&self, node: u64) -> &[u64] {
        let node = &self.nodes[&node];
        let reported = node.in_sync.as_ref().expect("it led");
        assert_eq!(reported.0, node.status.epoch);
        &reported.1
    }

    /// The leader of the latest term.
    pub(super) fn leader(&self) -> Option<u64> {
        let leading = self.nodes.iter().filter(|(_, it)| it.status.leads);
        leading
            .max_by_key(|(_, it)| it.status.epoch)
            .map(|(id, _)| *id)
    }

    /// Passes an input to a node, and runs all nodes until they have nothing left to do.
    pub(super) fn input(&mut self, node: u64, input: Input<Test>) {
        self.step(node, vec![input]);
        self.run();
    }

    /// Ticks these nodes before any message is delivered.
    pub(super) fn tick_together(&mut self, nodes: &[u64]) {
        for node in nodes {
            let unreachable = Arc::default();
            self.step(*node, vec![Input::Tick { unreachable }]);
        }
        self.run();
    }

    fn run(&mut self) {
        loop {
            if let Some(envelope) = self.links.pop_front() {
                let [from, to] = [envelope.from, envelope.to].map(ReplicaId::get);
                let is_append = matches!(
                    &envelope.message.body,
                    laminarmq_replica::PeerBody::Append { entries, .. } if !entries.is_empty()
                );
                let is_lost = self.cut.contains(&from)
                    || self.cut.contains(&to)
                    || self.no_appends && is_append;
                if !is_lost {
                    self.step(to, vec![Input::Peer(Box::new(envelope))]);
                }
                continue;
            }
            let stuck = &self.stuck;
            let ready = |(id, node): (&u64, &Node)| {
                (!node.jobs.is_empty() && !stuck.contains(id)).then_some(*id)
            };
            let Some(id) = self.nodes.iter().find_map(ready) else {
                return;
            };
            self.save(id);
        }
    }

    fn save(&mut self, id: u64) {
        let jobs = std::mem::take(&mut self.nodes.get_mut(&id).unwrap().jobs);
        let run = |job: PersistJob<MemEnv>| Input::Persisted {
            group: ONE,
            done: PersistDone::new(job.id(), job.ticket.map(SyncTicket::run), Ok(())),
        };
        self.step(id, jobs.into_iter().map(run).collect());
    }

    fn step(&mut self, id: u64, inputs: Vec<Input<Test>>) {
        let node = self.nodes.get_mut(&id).unwrap();
        let mut out = Vec::new();
        node.shard.step(inputs, &mut out);
        let mut reads = Vec::new();
        for output in out {
            match output {
                Output::Send(envelope) => self.links.push_back(envelope),
                Output::Persist { job, .. } => node.jobs.push(*job),
                Output::Status { status, .. } => node.status = status,
                Output::InSync { term, replicas, .. } => {
                    assert!(node.status.leads && node.status.epoch == term);
                    let replicas = replicas.into_iter().map(ReplicaId::get);
                    node.in_sync = Some((term, replicas.collect()));
                }
                Output::Appended { reply, result } => {
                    let result = result.map(|appended| appended.base_offset.0);
                    self.appended.push((reply, result));
                }
                Output::Read { reply, mut results } => {
                    let result = results.remove(0).map(|plan| plan.bytes);
                    self.answers.push((reply, result));
                }
                Output::Lookup { reply, result } => {
                    let found = |answer: OffsetAnswer<MemEnv>| {
                        let found = answer.resolve(&BatchLimits::default()).unwrap();
                        found.map_or(u64::MAX, |found| found.offset.0)
                    };
                    self.answers.push((reply, result.map(found)));
                }
                Output::Queue(group, output) => match *output {
                    QueueOutput::Reply(_, answer) => self.queue_answers.push(answer),
                    QueueOutput::Read(job) => {
                        reads.push(Input::Queue(group, Box::new(QueueInput::Read(job.run()))));
                    }
                    QueueOutput::ClockAt(_) | QueueOutput::Failed(_) => {}
                },
                Output::Misbehaved { what, .. } => panic!("{what}"),
                Output::Failed(failure) => panic!("{failure}"),
                _ => {}
            }
        }
        if !reads.is_empty() {
            self.step(id, reads);
        }
    }

    /// Ticks each node, and runs all nodes until they have nothing left to do after each tick.
    pub(super) fn ticks(&mut self, ticks: u32) {
        for _ in 0..ticks {
            for node in NODES {
                let others = self.unreachable.iter().filter(|other| **other != node);
                let unreachable =
                    others.map(|other| NodeId::of(ReplicaId(*other)).expect("a node"));
                let unreachable = unreachable.collect();
                self.input(node, Input::Tick { unreachable });
            }
        }
    }

    /// Appends batch `number` of an idempotent producer.
    pub(super) fn append(&mut self, node: u64, number: i32, ack: Ack, reply: u32) {
        self.input(node, produce(7, 0, number, ack, reply));
    }

    /// Appends these batches in one step of the shard. Each has the reply 1.
    pub(super) fn append_all(&mut self, node: u64, numbers: &[i32], ack: Ack) {
        let inputs = numbers.iter().map(|number| produce(7, 0, *number, ack, 1));
        self.step(node, inputs.collect());
        self.run();
    }

    /// Results of appends since the last call.
    pub(super) fn appended(&mut self) -> Vec<(u32, Result<u64, ShardError>)> {
        std::mem::take(&mut self.appended)
    }
}
