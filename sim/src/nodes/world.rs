//! The nodes, their clients, and the loop over events.

use std::collections::BTreeMap;
use std::fmt;

use laminarmq::PrefixRemoval;
use laminarmq_metadata::cluster::{AddressBook, Bootstrap, DirectoryIds};
use laminarmq_metadata::wall_clock::{Reading, WallClock};
use laminarmq_replica::journal::Checkpoint;
use laminarmq_replica::{DiskJob, GroupId, MembershipAt};
use laminarmq_shard::Input;
use laminarmq_shard::envelope::Envelope;
use laminarmq_shard::queues::ReadJob;
use laminarmq_types::ids::NodeId;

use super::backup::{Agents, BackupEvent, Backups, Tiers};
use super::clocks::ClockFaults;
use super::consumers::{self, Consumers};
use super::directory::Directory;
use super::disks::{Hang, LastHang};
use super::engine::Engine;
use super::forwarding::Forwarded;
use super::full_disks::FullDisks;
use super::full_links::FullLinks;
use super::groups::GroupClients;
use super::links::{LinkEvent, Links};
use super::mirrors::{MirrorEvent, Mirrors};
use super::queues::{QueueClients, QueueEvent};
use super::replication::FollowedReplication;
use super::restores::Restores;
use super::topics::TopicClients;
use super::transactions::{Late, TransactionClients};
use crate::checkers::{Broken, Leaders};
use crate::clock::{Clock, Time};
use crate::disk::{Disk, DiskFaults};
use crate::network::Network;
use crate::random::Random;
use crate::report::Counts;
use crate::scenario::{Canary, Ended, Options, Plan, Scenario};
use crate::trace::Trace;

pub(super) const DAY_MS: i64 = 86_400_000;
/// The wall clock at the start of a run.
pub(super) const START_MS: i64 = 40 * DAY_MS;
/// The longest tick; clocks differ.
pub(super) const TICK_MICROS_MAX: u64 = 115_000;

/// Far more steps than one event causes.
const STEPS_AT_ONCE_MAX: u32 = 100_000;

pub(super) enum Event {
    Start(NodeId),
    /// For the process of a node that has this lifetime.
    Local(NodeId, u64, Local),
    Deliver(Box<Envelope>),
    Forwarded(Box<Forwarded>),
    Heartbeat {
        from: NodeId,
        to: NodeId,
    },
    /// The connection of `to` to `from` was lost, and a new one has failed.
    Down {
        from: NodeId,
        to: NodeId,
    },
    Administer,
    Operate,
    Produce(usize),
    Consume,
    Member(usize),
    Consumer(usize),
    Transact(usize),
    /// A delayed request of a transactional producer arrives.
    Late(Late),
    ConsumeCommitted,
    Queue(QueueEvent),
    Mirror(MirrorEvent),
    Backup(Box<BackupEvent>),
    Restore,
    FreeDisks,
    Link(LinkEvent),
    Load,
    Fault,
    CheckSettled,
}

pub(super) enum Local {
    Tick,
    Persist(GroupId),
    Job(GroupId, DiskJob<Disk>),
    Remove(PrefixRemoval),
    Checkpoint(Checkpoint<Disk>),
    QueueRead(GroupId, ReadJob<Disk>),
    QueueClock(GroupId),
}

/// How the nodes and the assignments may change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Changes {
    /// No operator and no balancer changes them.
    None,
    /// Down to one node and one replica. No directory or node is lost.
    Any,
    /// Each group keeps at least three voters.
    Redundant,
    /// Two nodes without an operator. The voter of the metadata has the topics of users, and the other node loses its directories.
    Pair,
}

pub(super) struct Node {
    pub(super) directory: Directory,
    /// An earlier directory or a copy, which may return.
    pub(super) spare: Option<Directory>,
    /// The newest node that knew this one when an older directory last returned. Later ones cannot reveal that directory.
    pub(super) last_witness: Option<NodeId>,
    /// Number of starts.
    pub(super) lifetime: u64,
    /// Set while the process runs, together with one of the next two.
    pub(super) known: Option<DirectoryIds>,
    pub(super) bootstrap: Option<Bootstrap>,
    pub(super) engine: Option<Box<Engine>>,
    pub(super) tick_micros: u64,
    /// The clocks of the host, minus the simulated time.
    pub(super) offset: Reading,
    pub(super) wall_clock: WallClock,
    pub(super) hang: Hang,
}

pub(super) struct World {
    pub(super) canary: Option<Canary>,
    pub(super) disk_faults: DiskFaults,
    /// Whether disks corrupt files and hang.
    pub(super) has_bad_disks: bool,
    pub(super) clock_faults: ClockFaults,
    /// Whether each log is checked against its [promises](super::promises).
    pub(super) checks_logs: bool,
    pub(super) last_hang: LastHang,
    pub(super) clock: Clock<Event>,
    pub(super) random: Random,
    pub(super) network: Network,
    pub(super) trace: Trace,
    pub(super) counts: Counts,
    /// The number of Raft messages of each group.
    pub(super) traffic: BTreeMap<GroupId, u64>,
    pub(super) changes: Changes,
    /// The nodes that the operator has ever asked to drain or to leave.
    pub(super) dismissed: Vec<NodeId>,
    pub(super) replication: Option<FollowedReplication>,
    /// The newest members that a replica of each group has applied.
    pub(super) members: BTreeMap<GroupId, MembershipAt>,
    /// The nodes that are neither removed nor lost, in order.
    pub(super) ids: Vec<NodeId>,
    pub(super) nodes: BTreeMap<NodeId, Node>,
    pub(super) leaders: BTreeMap<GroupId, Leaders>,
    pub(super) topics: TopicClients,
    pub(super) groups: GroupClients,
    /// Without members, unless the scenario is that of groups.
    pub(super) consumers: Consumers,
    /// Without producers, unless the scenario has transactions.
    pub(super) transactions: TransactionClients,
    pub(super) queues: QueueClients,
    pub(super) mirrors: Mirrors,
    /// Set in the scenario of full disks.
    pub(super) full_disks: Option<FullDisks>,
    /// Set in the scenario of full links, like the next.
    pub(super) full_links: Option<FullLinks>,
    /// They replace the faulty network for messages and heartbeats.
    pub(super) links: Option<Links>,
    /// Set in the scenario of restores.
    pub(super) restores: Option<Restores>,
    /// Set in the original cluster of the scenario of backups.
    pub(super) backups: Option<Box<Backups>>,
    /// Set in each cluster that has a backup.
    pub(super) agents: Option<Agents>,
    /// Set in each cluster of the scenario of tiers.
    pub(super) tiers: Option<Box<Tiers>>,
    /// Whether retention deletes nothing, as after a restore from a backup.
    pub(super) suspends_expiry: bool,
    pub(super) fault_every_millis: u64,
    /// The end of the faults.
    pub(super) calm_at: Time,
}

/// The number of a node in the network and in histories.
pub(super) fn number(id: NodeId) -> u64 {
    id.get().unsigned_abs().into()
}

impl Node {
    pub(super) fn new(directory: Directory, random: &mut Random) -> Self {
        let offset = Reading {
            wall_ms: START_MS,
            steady_ms: 0,
        };
        Self {
            directory,
            spare: None,
            last_witness: None,
            lifetime: 0,
            known: None,
            bootstrap: None,
            engine: None,
            tick_micros: random.between(90_000, TICK_MICROS_MAX),
            offset,
            wall_clock: WallClock::new(offset),
            hang: Hang::default(),
        }
    }
}

pub(crate) fn run(plan: &Plan, options: &Options) -> Ended {
    let mut random = Random::new(plan.seed, 3);
    let (changes, founders) = shape(options.scenario, plan, &mut random);
    let mut world = World::new(plan, changes, founders, random);
    world.canary = options.canary;
    if matches!(options.scenario, Scenario::Journal | Scenario::JournalSyncs) {
        world.checks_logs = true;
        world.topics = TopicClients::new(6, &[2, 2, 2, 2, 24]);
        world.fault_every_millis /= 3;
    }
    if options.scenario == Scenario::Transactions {
        world.transactions = TransactionClients::new();
    }
    if matches!(options.scenario, Scenario::Groups | Scenario::GroupJoins) {
        let has_classic_members =
            options.scenario == Scenario::Groups && !plan.seed.is_multiple_of(3);
        world.consumers = Consumers::new(has_classic_members);
        world.topics = TopicClients::new(consumers::PARTITIONS, &[2]);
    }
    match options.scenario {
        Scenario::ClockJumps => world.clock_faults = ClockFaults::OnlyJumps,
        Scenario::WrongClocks => world.set_wrong_clocks(),
        Scenario::Membership => world.replication = Some(FollowedReplication::default()),
        Scenario::Restores => world.prepare_restores(),
        Scenario::FullDisks => world.prepare_full_disks(plan),
        Scenario::FullLinks => world.prepare_full_links(),
        Scenario::Queues => world.prepare_queues(),
        Scenario::Schedules => world.prepare_schedules(plan.seed),
        Scenario::Rate => world.prepare_rate_trial(),
        Scenario::Backups => world.prepare_backups(plan),
        Scenario::Tiers => world.prepare_tiers(plan),
        Scenario::Mirrors => world.prepare_mirrors(plan.faults_millis),
        _ => {}
    }
    let first = world.nodes[&world.ids[0]].directory.root.clone();
    first.plan_cut(plan.cut_at);
    let result = world.run_events(plan).and_then(|()| world.finish());
    world.counts.syncs = first.syncs();
    Ended {
        counts: world.counts,
        trace_hash: world.trace.hash(),
        trace: world.trace.into_lines(),
        failure: result.err(),
    }
}

/// How the nodes change during a run, and how many of them found the cluster.
fn shape(scenario: Scenario, plan: &Plan, random: &mut Random) -> (Changes, i32) {
    match scenario {
        Scenario::Pair => (Changes::Pair, 2),
        Scenario::FullLinks | Scenario::Rate => (Changes::None, 3),
        Scenario::Schedules => match plan.seed % 8 {
            4 => (Changes::Any, 1),
            6 => (Changes::Redundant, 3),
            _ => (Changes::None, 3),
        },
        Scenario::Backups | Scenario::Tiers if plan.seed.is_multiple_of(5) => {
            (Changes::Redundant, 3)
        }
        Scenario::Restores | Scenario::Backups | Scenario::Tiers => {
            (Changes::Any, random.pick(&[1, 3]))
        }
        Scenario::WrongClocks if plan.seed.is_multiple_of(4) => (Changes::Pair, 2),
        Scenario::Membership if plan.seed.is_multiple_of(8) => (Changes::Pair, 2),
        Scenario::Membership => random.pick(&[
            (Changes::Any, 1),
            (Changes::Any, 2),
            (Changes::Redundant, 3),
            (Changes::Redundant, 3),
            (Changes::Redundant, 4),
        ]),
        Scenario::Journal | Scenario::JournalSyncs => (Changes::Any, 3),
        Scenario::FullDisks => (Changes::Any, random.pick(&[1, 2, 3, 3, 3])),
        Scenario::Queues | Scenario::Mirrors if plan.seed % 8 == 1 => (Changes::Any, 1),
        Scenario::Transactions | Scenario::Groups | Scenario::Queues | Scenario::Mirrors
            if plan.seed % 4 == 1 =>
        {
            (Changes::Any, 3)
        }
        Scenario::Transactions | Scenario::Groups | Scenario::Queues | Scenario::Mirrors
            if plan.seed % 4 == 2 =>
        {
            (Changes::Redundant, 3)
        }
        _ => (Changes::None, random.pick(&[3, 3, 3, 5])),
    }
}

impl World {
    pub(super) fn new(plan: &Plan, changes: Changes, founders: i32, mut random: Random) -> Self {
        let ids: Vec<_> = (1..=founders).filter_map(NodeId::new).collect();
        let book = AddressBook::of_founders(ids.clone());
        let mut node = || {
            Node::new(
                Directory::new(random.next(), plan.disk_faults, book.clone()),
                &mut random,
            )
        };
        Self {
            canary: None,
            clock_faults: ClockFaults::AmongOthers,
            checks_logs: false,
            traffic: BTreeMap::new(),
            changes,
            dismissed: Vec::new(),
            replication: None,
            members: BTreeMap::new(),
            disk_faults: plan.disk_faults,
            has_bad_disks: plan.corrupts,
            last_hang: if plan.corrupts {
                LastHang::Due
            } else {
                LastHang::Over
            },
            nodes: ids.iter().map(|id| (*id, node())).collect(),
            ids,
            clock: Clock::new(),
            network: Network::new(random.fork(), plan.network_faults),
            trace: Trace::new(plan.keep_all),
            counts: Counts::default(),
            leaders: BTreeMap::new(),
            topics: TopicClients::new(2, &[2]),
            groups: GroupClients::default(),
            consumers: Consumers::default(),
            transactions: TransactionClients::default(),
            queues: QueueClients::default(),
            mirrors: Mirrors::default(),
            full_disks: None,
            full_links: None,
            links: None,
            restores: None,
            backups: None,
            agents: None,
            tiers: None,
            suspends_expiry: false,
            fault_every_millis: random.pick(if changes == Changes::None {
                &[400, 900, 1_800]
            } else {
                &[700, 1_500, 3_000]
            }),
            calm_at: Time::default().after_millis(plan.faults_millis),
            random,
        }
    }

    pub(super) fn handle(&mut self, event: Event) -> Result<(), Broken> {
        match event {
            Event::Start(id) => self.start(id),
            Event::Local(id, lifetime, local) if self.is_running(id, lifetime) => {
                self.on_local(id, local)?;
            }
            Event::Local(..) => {}
            Event::Deliver(envelope) => self.deliver(envelope),
            Event::Forwarded(forwarded) => self.on_forwarded(*forwarded)?,
            Event::Heartbeat { from, to } => self
                .engine(to)
                .into_iter()
                .for_each(|it| it.liveness.record_heartbeat(from)),
            Event::Down { from, to } => {
                if let Some(engine) = &mut self.node(to).engine {
                    engine.inputs.push(Input::NodeDown { node: from });
                }
            }
            Event::Administer => self.administer(),
            Event::Restore => self.continue_restores()?,
            // Their checks know one history.
            Event::Operate | Event::Consume | Event::Member(_) if self.restores.is_some() => {}
            Event::Operate if self.backups.as_ref().is_some_and(|it| !it.has_operator) => {}
            Event::Operate if self.full_disks.is_some() => {}
            Event::Operate => self.operate(),
            Event::FreeDisks => self.free_disks(),
            Event::Produce(producer) => self.produce(producer),
            Event::Consume => self.consume(),
            Event::Member(member) => self.send_as_member(member)?,
            Event::Consumer(member) => self.act_as_consumer(member)?,
            Event::Transact(instance) => self.transact(instance)?,
            Event::Late(request) => self.deliver_request(request)?,
            Event::ConsumeCommitted => self.consume_committed()?,
            Event::Queue(event) => self.on_queue_event(event)?,
            Event::Backup(event) => self.on_backup_event(*event)?,
            Event::Mirror(event) => self.on_mirror_event(event)?,
            Event::Link(event) => self.on_link_event(event),
            Event::Load => self.load()?,
            Event::Fault if self.full_links.is_some() => {}
            Event::Fault => self.inject(),
            Event::CheckSettled => {
                self.end_faults();
                self.within(500, Event::CheckSettled);
            }
        }
        self.run_steps()?;
        self.run_agents();
        Ok(())
    }

    /// Steps the nodes until none has an input. No time passes meanwhile.
    fn run_steps(&mut self) -> Result<(), Broken> {
        for _ in 0..STEPS_AT_ONCE_MAX {
            let has_inputs = |id: &NodeId| self.engine(*id).is_some_and(|it| !it.inputs.is_empty());
            match self.ids.iter().copied().find(has_inputs) {
                Some(id) => self.step(id)?,
                None => return Ok(()),
            }
        }
        Err(format!(
            "a node is in a busy loop: {STEPS_AT_ONCE_MAX} steps without a pause"
        ))
    }

    /// Runs until the faults have ended, and the cluster has settled.
    pub(super) fn run_events(&mut self, plan: &Plan) -> Result<(), Broken> {
        let first = self
            .ids
            .clone()
            .into_iter()
            .map(Event::Start)
            .chain((0..self.topics.producers.len()).map(Event::Produce))
            .chain((0..self.groups.members.len()).map(Event::Member))
            .chain((0..self.consumers.len()).map(Event::Consumer))
            .chain((0..self.transactions.len()).map(Event::Transact))
            .chain((self.transactions.len() > 0).then_some(Event::ConsumeCommitted))
            .chain(self.queues.first_events())
            .chain([Event::Administer, Event::Consume, Event::Fault])
            .chain(
                matches!(self.changes, Changes::Any | Changes::Redundant).then_some(Event::Operate),
            );
        first.for_each(|event| self.within(500, event));
        self.clock.at(self.calm_at, Event::CheckSettled);
        // Producers stop when the faults do, so the tiers cannot grow for ever.
        let settle_end = self.calm_at.after_millis(plan.settle_millis);
        while let Some(event) = self.clock.advance(settle_end.max(self.catch_up_end())) {
            if matches!(event, Event::CheckSettled)
                && (self.last_hang == LastHang::InProgress || self.unsettled().is_none())
                && self.passes_last_hang()
            {
                return Ok(());
            }
            self.handle(event)?;
        }
        Err(format!(
            "no progress without faults: {}",
            self.unsettled().unwrap_or_default()
        ))
    }

    /// Schedules an event at a random time within this many milliseconds.
    pub(super) fn within(&mut self, millis: u64, event: Event) {
        self.clock
            .in_micros(self.random.between(100, millis * 1000), event);
    }

    pub(super) fn note(&mut self, words: impl fmt::Display) {
        self.trace.event(self.clock.now(), words);
    }

    pub(super) fn is_calm(&self) -> bool {
        self.clock.now() >= self.calm_at
    }

    pub(super) fn node(&mut self, id: NodeId) -> &mut Node {
        self.nodes.get_mut(&id).expect("a node of this cluster")
    }

    pub(super) fn engine(&self, id: NodeId) -> Option<&Engine> {
        self.nodes[&id].engine.as_deref()
    }

    pub(super) fn running(&mut self, id: NodeId) -> &mut Engine {
        self.node(id)
            .engine
            .as_mut()
            .expect("the caller has checked it")
    }

    pub(super) fn is_running(&self, id: NodeId, lifetime: u64) -> bool {
        self.nodes[&id].lifetime == lifetime && self.nodes[&id].known.is_some()
    }

    /// The other nodes that a node knows.
    pub(super) fn others(&self, id: NodeId) -> Vec<NodeId> {
        let mut known = self.nodes[&id].directory.book.registry.others(id);
        known.retain(|it| self.ids.binary_search(it).is_ok());
        known
    }

    /// Whether a request of one node to another gets a response.
    pub(super) fn reaches(&self, from: NodeId, to: NodeId) -> bool {
        let is_blocked = |a, b| self.network.is_blocked(number(a), number(b));
        self.nodes[&to].known.is_some() && !is_blocked(from, to) && !is_blocked(to, from)
    }

    /// A node that serves clients: mostly one that claims to lead the group, which may be wrong.
    pub(super) fn pick_node(&mut self, group: GroupId) -> Option<NodeId> {
        if self
            .restores
            .as_ref()
            .is_some_and(|it| !it.admits_clients())
        {
            return None;
        }
        let any = self.random.per_mille(100);
        let fits = |id: &NodeId| {
            self.engine(*id).is_some_and(|it| {
                it.is_ready
                    && it
                        .shard
                        .replica(group)
                        .is_some_and(|it| any || it.is_leader())
            })
        };
        let nodes: Vec<_> = self.ids.iter().copied().filter(fits).collect();
        (!nodes.is_empty()).then(|| self.random.pick(&nodes))
    }
}
