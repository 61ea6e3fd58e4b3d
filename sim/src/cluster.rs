//! Runs the nodes: handles events, performs the effects of replicas, injects faults, and checks invariants.

mod clients;
mod lifecycle;

use std::collections::BTreeMap;
use std::fmt;

use laminarmq_replica::{
    DiskJob, Effects, LogIndex, Membership, MembershipAt, PeerMessage, ReplicaId, Role,
};
use laminarmq_types::ids::NodeId;

use crate::checkers::Broken;
use crate::clock::{Clock, Time};
use crate::directories::Copy;
use crate::disk::Disk;
use crate::invariants::Invariants;
use crate::membership::OWN_TOKENS;
use crate::network::{Network, NetworkFaults, describe};
use crate::node::Node;
use crate::random::Random;
use crate::report::Counts;
use crate::scenario::{Ended, Plan};
use crate::script::Progress;
use crate::trace::Trace;
use crate::workload::Workload;

/// A scheduled event. Events of a node have its lifetime, and are ignored after a restart.
pub(crate) enum Event {
    Start(u64),
    Tick(u64, u64),
    Saved(u64, u64),
    Job(u64, u64, DiskJob<Disk>),
    Deliver {
        from: u64,
        to: u64,
        number: u64,
        message: Box<PeerMessage>,
    },
    /// A heartbeat of a node.
    Heartbeat {
        from: u64,
        to: u64,
    },
    /// Clients pause.
    PauseClients,
    Produce(usize),
    Timeout {
        producer: usize,
        last: u64,
    },
    Consume(usize),
    /// A step towards a complete group.
    ChangeMembers,
    /// Records are deleted.
    Trim,
    /// A node compacts a segment.
    Compact,
    /// The complete log of a suspect node is read.
    Scrub(u64),
    /// A node starts with an older copy of its data directory.
    Restore(u64, Box<Copy>),
    /// A node that was started without its data directory gets it back.
    ReturnDirectory(u64),
    /// A full disk has free space again.
    FreeSpace(u64),
    Fault,
    EndFaults,
    CheckSettled,
}

pub(crate) struct Cluster {
    pub(crate) plan: Plan,
    pub(crate) clock: Clock<Event>,
    pub(crate) trace: Trace,
    pub(crate) counts: Counts,
    pub(crate) network: Network,
    pub(crate) nodes: BTreeMap<u64, Node>,
    pub(crate) workload: Workload,
    /// The duration of operations without faults.
    pub(crate) timing: Random,
    pub(crate) faults: Random,
    pub(crate) script: Progress,
    disks: Random,
    pub(crate) starts: Random,
    pub(crate) compactions: Random,
    /// Disks of replaced nodes, which return later.
    pub(crate) replaced_disks: BTreeMap<Option<NodeId>, Disk>,
    pub(crate) own_tokens: u64,
    /// Offsets of unacknowledged deletions, by token.
    pub(crate) trims: BTreeMap<u64, u64>,
    /// The last message that was delivered, by direction.
    delivered: BTreeMap<(u64, u64), u64>,
    pub(crate) invariants: Invariants,
    /// Clients send no requests until then.
    pub(crate) quiet_until: Time,
    pub(crate) calm: bool,
    acknowledged_before_calm: u64,
    pub(crate) settled: bool,
}

impl Cluster {
    pub(crate) fn new(plan: Plan) -> Self {
        let mut random = Random::new(plan.seed, 0);
        let ids = plan.nodes.clone();
        let disks = Random::new(random.next(), plan.variant);
        let mut starts = random.fork();
        let mut nodes = BTreeMap::new();
        let founders = MembershipAt {
            index: LogIndex(0),
            members: Membership::of_voters(ids.iter().copied().map(ReplicaId)),
        };
        for &id in &ids {
            let disk = Disk::new(plan.disk_faults);
            disk.cut_at(plan.cut_at);
            nodes.insert(id, Node::new(id, &founders, &plan, disk, &mut starts));
        }
        let workload = Workload::new(random.fork(), &ids, &plan);
        Self {
            network: Network::new(random.fork(), plan.network_faults),
            timing: random.fork(),
            faults: Random::new(random.next(), plan.variant),
            script: Progress::default(),
            trace: Trace::new(plan.keep_all),
            clock: Clock::new(),
            counts: Counts::default(),
            nodes,
            workload,
            disks,
            starts,
            compactions: Random::new(plan.seed, 2 + plan.variant),
            replaced_disks: BTreeMap::new(),
            own_tokens: 0,
            trims: BTreeMap::new(),
            delivered: BTreeMap::new(),
            invariants: Invariants::default(),
            quiet_until: Time::default(),
            calm: false,
            acknowledged_before_calm: 0,
            settled: false,
            plan,
        }
    }

    /// Runs until the cluster has settled, or until the first violation.
    pub(crate) fn run(mut self) -> Ended {
        let result = self.run_events().and_then(|()| self.finish());
        self.counts.syncs = self.nodes.values().map(|node| node.disk.syncs()).sum();
        Ended {
            counts: self.counts,
            trace_hash: self.trace.hash(),
            trace: self.trace.into_lines(),
            failure: result.err(),
        }
    }

    fn run_events(&mut self) -> Result<(), Broken> {
        for &id in &self.plan.nodes {
            self.clock.at(Time::default(), Event::Start(id));
        }
        for producer in 0..self.workload.producers() {
            self.clock
                .in_micros(1 + producer as u64, Event::Produce(producer));
        }
        for consumer in 0..self.workload.consumers() {
            self.clock
                .in_micros(100 + consumer as u64, Event::Consume(consumer));
        }
        let calm = Time::default().after_millis(self.plan.faults_millis);
        self.clock.at(calm, Event::EndFaults);
        self.clock.in_micros(200_000, Event::CheckSettled);
        if self.plan.nodes.len() > 1 {
            self.clock.in_micros(100_000, Event::ChangeMembers);
        }
        if self.plan.quiesce_ticks > 0 {
            self.clock.in_micros(2_000_000, Event::PauseClients);
        }
        if let Some(every) = self.plan.trim_every_millis {
            self.clock.in_micros(every * 1000, Event::Trim);
        }
        self.plan_compaction();
        self.plan_fault();
        let end = calm.after_millis(self.plan.settle_millis);
        while let Some(event) = self.clock.advance(end) {
            let now = self.clock.now();
            self.nodes
                .values()
                .for_each(|node| node.disk.set_now_ms(now.millis()));
            self.handle(event)?;
            self.advance_script()?;
            if self.settled {
                return Ok(());
            }
        }
        let state: Vec<_> = self
            .nodes
            .values()
            .map(|node| (node.id, self.describe_node(node)))
            .collect();
        Err(format!(
            "no progress in {} ms without faults: {state:?}",
            self.plan.settle_millis
        ))
    }

    fn describe_node(&self, node: &Node) -> String {
        node.up.as_ref().map_or("down".to_owned(), |up| {
            let replica = &up.replica;
            format!(
                "{:?} of term {}, applied {} of {}, {:?}",
                replica.role(),
                replica.leader_epoch(),
                replica.applied_index(),
                replica.log().end_index() - 1,
                replica.damage()
            )
        })
    }

    pub(crate) fn note(&mut self, words: impl fmt::Display) {
        self.trace.event(self.clock.now(), words);
    }

    #[expect(clippy::too_many_lines, reason = "older than the limit")]
    fn handle(&mut self, event: Event) -> Result<(), Broken> {
        match event {
            Event::Start(id) => self.start(id),
            Event::Tick(id, lifetime) => {
                let Some(node) = self.alive(id, lifetime) else {
                    return Ok(());
                };
                let tick = node.tick;
                self.clock.in_micros(tick, Event::Tick(id, lifetime));
                self.renew_epoch(id);
                self.tick(id)
            }
            Event::Heartbeat { from, to } => {
                self.on_heartbeat(from, to);
                Ok(())
            }
            Event::PauseClients => {
                self.pause_clients();
                Ok(())
            }
            Event::Saved(id, lifetime) => {
                let Some(node) = self.alive(id, lifetime) else {
                    return Ok(());
                };
                let result = node.up.as_mut().expect("alive").finish_job();
                node.born |= result.is_ok();
                self.note(format_args!("{id} saved"));
                match result {
                    Ok(()) => self.pump(id),
                    Err(error) => self.ended(id, &error),
                }
            }
            Event::Deliver {
                from,
                to,
                number,
                message,
            } => self.deliver(from, to, number, *message),
            Event::Produce(producer) => self.produce(producer),
            Event::Timeout { producer, last } => {
                if self.workload.timeout(producer, last, &mut self.counts) {
                    self.note(format_args!(
                        "producer {producer} times out for requests up to {last}"
                    ));
                    self.clock.in_micros(1_000, Event::Produce(producer));
                }
                Ok(())
            }
            Event::Consume(consumer) => self.consume(consumer),
            Event::ChangeMembers => self.change_members(),
            Event::Trim => self.trim(),
            Event::Compact => self.compact(),
            Event::Scrub(id) => self.scrub_until_whole(id),
            Event::Job(id, lifetime, job) => {
                let Some(up) = self.alive(id, lifetime).and_then(|it| it.up.as_mut()) else {
                    return Ok(());
                };
                match up.replica.on_job_done(job.run()) {
                    Ok(()) => self.pump(id),
                    Err(error) => self.ended(id, &error.to_string()),
                }
            }
            Event::Restore(id, copy) => {
                self.restore(id, *copy);
                Ok(())
            }
            Event::ReturnDirectory(id) => {
                self.return_directory(id);
                Ok(())
            }
            Event::FreeSpace(id) => {
                if let Some(node) = self.nodes.get(&id) {
                    node.disk.fill(None);
                    self.note(format_args!("{id}'s disk has free space"));
                }
                Ok(())
            }
            Event::Fault => {
                if !self.calm {
                    self.inject()?;
                    self.plan_fault();
                }
                Ok(())
            }
            Event::EndFaults => {
                self.note("calm: no more faults");
                self.calm = true;
                self.acknowledged_before_calm = self.counts.acknowledged;
                self.network.heal();
                for (&id, node) in &self.nodes {
                    node.disk.cancel_faults();
                    self.clock.in_micros(1_000, Event::Start(id));
                }
                self.network.network_faults = NetworkFaults {
                    loss: 0,
                    repeat: 0,
                    late: 0,
                    ..self.network.network_faults
                };
                Ok(())
            }
            Event::CheckSettled => self.check_settled(),
        }
    }

    fn alive(&mut self, id: u64, lifetime: u64) -> Option<&mut Node> {
        self.nodes
            .get_mut(&id)
            .filter(|node| node.lifetime == lifetime && node.up.is_some())
    }

    fn deliver(
        &mut self,
        from: u64,
        to: u64,
        number: u64,
        message: PeerMessage,
    ) -> Result<(), Broken> {
        // A partition also drops messages in flight.
        if self.network.is_blocked(from, to) {
            self.counts.blocked += 1;
            return Ok(());
        }
        let newest = self.delivered.entry((from, to)).or_default();
        if number < *newest {
            self.counts.reordered += 1;
        }
        *newest = number.max(*newest);
        if !self.admits(to, from)? {
            return Ok(());
        }
        let Some(up) = self.nodes.get_mut(&to).and_then(|node| node.up.as_mut()) else {
            return Ok(());
        };
        let words = fmt::from_fn(|f| write!(f, "{from}>{to} {}", describe(&message)));
        self.trace.event(self.clock.now(), words);
        match up.replica.step(ReplicaId(from), message) {
            Ok(()) => self.pump(to),
            Err(error) if error.is_harmless() => {
                self.counts.refused += 1;
                Ok(())
            }
            Err(error) => Err(format!(
                "node {to} rejected a valid message from {from}: {error}"
            )),
        }
    }

    /// Advances a replica until it has nothing more to do, and performs its effects.
    pub(crate) fn pump(&mut self, id: u64) -> Result<(), Broken> {
        loop {
            let Some(up) = self.nodes.get_mut(&id).and_then(|node| node.up.as_mut()) else {
                return Ok(());
            };
            match up.advance() {
                Ok(effects) => {
                    if effects.reset.is_some() {
                        up.reset();
                        self.counts.snapshots += 1;
                        self.note(format_args!("{id} resets its log: {:?}", effects.reset));
                    }
                    let (more, must_reopen) = (effects.more, effects.must_reopen);
                    if effects.doubt_resolved {
                        self.counts.doubts_over += 1;
                        self.nodes.get_mut(&id).expect("it just advanced").in_doubt = false;
                    }
                    self.perform(id, effects)?;
                    if must_reopen {
                        return self.reopen(id);
                    }
                    if !more {
                        break;
                    }
                }
                Err(error) => return self.ended(id, &error),
            }
        }
        if self.nodes[&id].disk.is_cut() {
            return self.ended(id, "the power has failed");
        }
        self.record_quiescence(id);
        self.observe(id)?;
        self.maybe_withdraw(id)
    }

    #[expect(clippy::too_many_lines, reason = "older than the limit")]
    fn perform(&mut self, id: u64, effects: Effects<Disk>) -> Result<(), Broken> {
        let now = self.clock.now();
        for (to, mut message) in effects.messages {
            self.network.maybe_corrupt(&mut message);
            self.counts.copies +=
                u64::from(message.body.is_repair() && message.payload_bytes() > 0);
            let number = self.counts.messages;
            for arrival in self.network.send(id, to.get(), now, &mut self.counts) {
                let (from, to, message) = (id, to.get(), Box::new(message.clone()));
                let event = Event::Deliver {
                    from,
                    to,
                    number,
                    message,
                };
                self.clock.at(arrival, event);
            }
        }
        let mut free = Vec::new();
        if self.plan.early_ack {
            for done in &effects.appended {
                let base = done.base_offset.get();
                free.extend(
                    self.workload
                        .acknowledged(done.token, base, now, &mut self.counts),
                );
            }
        }
        for done in &effects.committed {
            if done.token.get() >= OWN_TOKENS {
                self.own_committed(id, done.token);
            }
            let base = done.base_offset.get();
            free.extend(
                self.workload
                    .acknowledged(done.token, base, now, &mut self.counts),
            );
        }
        for (token, reason) in effects.dropped {
            free.extend(self.workload.dropped(token, reason, &mut self.counts));
        }
        if let Some(up) = &self.nodes[&id].up {
            let (replica, counts) = (&up.replica, &mut self.counts);
            free.extend(
                self.workload
                    .respond_to_duplicates(id, replica, now, counts),
            );
        }
        for producer in free {
            self.produce_later(producer);
        }
        if let Some(change) = effects.leadership {
            self.note(format_args!(
                "{id} is {:?} of term {}, led by {:?}",
                change.role, change.term, change.leader
            ));
            if change.role == Role::Leader {
                self.counts.leaders += 1;
                self.invariants.leaders.leads(id, change.term.get())?;
            }
        }
        for job in effects.jobs {
            let takes = self
                .timing
                .between(50, if job.is_long() { 60_000 } else { 1_500 });
            self.clock
                .in_micros(takes, Event::Job(id, self.nodes[&id].lifetime, job));
        }
        if let Some(job) = effects.persist {
            let early = self.timing.per_mille(300);
            let slow = self.timing.per_mille(10);
            let takes = if slow {
                self.timing.between(10_000, 250_000)
            } else {
                self.timing.between(150, 4_000)
            };
            let node = self.nodes.get_mut(&id).expect("a node of this cluster");
            let lifetime = node.lifetime;
            node.up
                .as_mut()
                .expect("it just advanced")
                .begin_job(*job, early);
            self.clock.in_micros(takes, Event::Saved(id, lifetime));
        }
        Ok(())
    }
}
