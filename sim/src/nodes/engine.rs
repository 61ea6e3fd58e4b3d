//! A running node: steps its shard, and performs the outputs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use laminarmq_coordinator::groups::{self, Coordinator};
use laminarmq_metadata::balance::Balancer;
use laminarmq_metadata::cluster::NodeLiveness;
use laminarmq_metadata::host::{self, LogEvent, ProposalToken};
use laminarmq_metadata::{Command, MetadataMachine, OpenReplicas};
use laminarmq_replica::journal::Journal;
use laminarmq_replica::{FetchPlan, GroupId, LogIndex, PersistJob, RaftStateFile, TrimTo};
use laminarmq_shard::envelope::Envelope;
use laminarmq_shard::space::Keeper;
use laminarmq_shard::{Input, Output, QueueInput, Shard, ShardTypeConfig};
use laminarmq_types::ShardError;
use laminarmq_types::ids::{METADATA_GROUP, NodeId};
use laminarmq_types::limits::HEARTBEAT_TICKS;
use laminarmq_types::time::Now;
use tokio::sync::oneshot::Sender;

use super::backup::{Compaction, Process};
use super::consumers::ConsumerCall;
use super::forwarding::Body;
use super::groups::GroupCall;
use super::links::Item;
use super::mirrors::{MirrorCall, ShareCall};
use super::producer_ids::ProducerIds;
use super::queues::{QueueAppend, QueueCall};
use super::topics::Call;
use super::transactions::Caller;
use super::world::{Event, Local, World, number};
use crate::checkers::Broken;
use crate::disk::{Disk, FiniteDisk};
use crate::network::describe;
use crate::scenario::Canary;
use laminarmq_coordinator::transactions;

/// Ticks between two checks of retention, and between two attempts to register.
const SECOND_TICKS: u64 = 10;
const EPOCH_TICKS: u64 = 50;

pub(super) struct Simulated;

impl ShardTypeConfig for Simulated {
    type Env = Disk;
    type AppendReply = Option<AppendCall>;
    type ReadReply = ReadCall;
    type LookupReply = ();
    type MeasureReply = ();
    type CommandReply = Requester;
    type TrimReply = Option<Call>;
    type ChangeReply = ();
    type QueueReply = QueueReply;
}

/// Who waits for the result of an append.
pub(super) enum AppendCall {
    Plain(Call),
    /// The producer of the compacted topic, with the number of its next record.
    Keys {
        end: u64,
    },
    Queue(QueueAppend),
    Mirror(MirrorCall),
    Transaction(Caller),
}

/// Who waits for an answer about share groups.
pub(super) enum QueueReply {
    Client(QueueCall),
    Mirror(ShareCall),
}

/// Who waits for the plan of a fetch.
pub(super) enum ReadCall {
    Consumer(Call),
    /// The agent of the backup, which uploads a tier.
    Agent(Sender<Result<FetchPlan<Disk>, ShardError>>),
}

/// Who waits for the response of a group's coordinator.
pub(super) enum GroupReply {
    Member(GroupCall),
    /// The group of the compacted topic, with the offset that it commits.
    Reader(u64),
    Consumer(ConsumerCall),
    Transaction(Caller),
}

/// Who waits for the result of a command. A process is a node and its lifetime.
#[derive(Clone, Copy)]
pub(super) enum Requester {
    Administrator,
    Host(GroupId, ProposalToken),
    /// A process that registers its address.
    Controller(NodeId, u64),
    ProducerIds(NodeId, u64),
    /// The agent of a process, with the number of its command.
    Backup(NodeId, u64, u64),
    /// A process that registers its directory under an incarnation.
    Bootstrap(NodeId, u64, u32),
}

pub(super) struct Engine {
    pub(super) shard: Shard<Simulated>,
    /// Set if its disk is finite.
    pub(super) keeper: Option<Arc<Keeper<FiniteDisk>>>,
    pub(super) inputs: Vec<Input<Simulated>>,
    pub(super) states: RaftStateFile<Disk>,
    pub(super) journal: Journal<Disk, Disk>,
    pub(super) write_behind: laminarmq::WriteBehind,
    pub(super) metadata: MetadataMachine,
    pub(super) coordinators: BTreeMap<GroupId, Coordinator<GroupReply>>,
    pub(super) transactions: Option<(GroupId, transactions::Coordinator<Caller>)>,
    pub(super) producer_ids: ProducerIds,
    pub(super) liveness: NodeLiveness,
    /// The nodes that have saved an epoch of this process.
    pub(super) confirmed: BTreeSet<NodeId>,
    /// The index of the command with which this process has registered.
    pub(super) registered_at: Option<LogIndex>,
    pub(super) opened: OpenReplicas,
    /// The jobs in flight.
    pub(super) jobs: BTreeMap<GroupId, Box<PersistJob<Disk>>>,
    /// Whether the replicas may differ from their assignments.
    pub(super) must_reassign: bool,
    /// Its controller is busy until this tick, and the targets of its shard lag.
    pub(super) busy_until: u64,
    /// Set while it leads the metadata group.
    pub(super) balancer: Option<Balancer>,
    pub(super) is_ready: bool,
    pub(super) backup: Option<Process>,
    pub(super) compaction: Option<Compaction>,
}

impl Engine {
    /// Passes the outputs of a state machine to its partition. Returns the responses among them.
    pub(super) fn submit<R, A>(
        &mut self,
        group: GroupId,
        outputs: Vec<host::Output<R, A>>,
    ) -> Vec<(R, A)> {
        let mut responses = Vec::new();
        for output in outputs {
            match output {
                host::Output::Reply { reply, answer } => responses.push((reply, answer)),
                host::Output::Propose { token, command } => self.inputs.push(Input::Command {
                    group,
                    command,
                    reply: Requester::Host(group, token),
                }),
                host::Output::Trim { first_kept } => self.inputs.push(Input::Trim {
                    group,
                    to: TrimTo::Index(first_kept),
                    reply: None,
                }),
            }
        }
        responses
    }
}

impl World {
    /// Reads the clocks of a node. With the canary `trusting`, data expires by the wall clock as it is.
    pub(super) fn now(&mut self, id: NodeId, trusting: Canary) -> Now {
        let trusts = self.canary == Some(trusting);
        let now = self.read_clocks(id);
        let clock = &mut self.node(id).wall_clock;
        clock.observe(now);
        let times = clock.possible_times(now.steady_ms);
        Now {
            mono: Duration::from_millis(now.steady_ms.unsigned_abs()),
            wall_ms: times.present_ms,
            expiry_ms: if trusts {
                now.wall_ms
            } else {
                times.earliest_ms
            },
        }
    }

    pub(super) fn on_local(&mut self, id: NodeId, local: Local) -> Result<(), Broken> {
        match local {
            Local::Tick => {
                let node = &self.nodes[&id];
                self.clock.in_micros(
                    node.tick_micros,
                    Event::Local(id, node.lifetime, Local::Tick),
                );
                if !self.exchange_nodes(id) {
                    return Ok(());
                }
                match self.node(id).bootstrap.take() {
                    Some(bootstrap) => self.bootstrap_round(id, bootstrap),
                    None => self.tick(id),
                }
            }
            Local::Persist(_) | Local::Job(..) | Local::Checkpoint(_) | Local::QueueRead(..)
                if self.is_hung(id) =>
            {
                self.node(id).hang.has_job = true;
                self.clock
                    .in_micros(200_000, Event::Local(id, self.nodes[&id].lifetime, local));
                Ok(())
            }
            Local::Persist(group) => {
                self.finish_job(id, group);
                Ok(())
            }
            Local::Job(group, job) => {
                self.running(id)
                    .inputs
                    .push(Input::JobDone(group, job.run()));
                Ok(())
            }
            Local::Checkpoint(checkpoint) => self.run_checkpoint(id, checkpoint),
            Local::QueueRead(group, job) => {
                self.pass_to_queues(id, group, QueueInput::Read(job.run()));
                Ok(())
            }
            Local::QueueClock(group) => {
                let now = self.time_for_queues(id, group);
                self.pass_to_queues(id, group, QueueInput::Clock(now));
                Ok(())
            }
            Local::Remove(job) => {
                self.counts.removals += 1;
                job.run()
                    .or_else(|error| self.failed(id, &error.to_string()))
            }
        }
    }

    fn tick(&mut self, id: NodeId) -> Result<(), Broken> {
        self.compare_clocks(id);
        let engine = self.running(id);
        let ticks = engine.liveness.advance();
        engine.inputs.extend([
            Input::Tick {
                unreachable: engine.liveness.unreachable_nodes(),
            },
            Input::Room,
        ]);
        for group in engine.coordinators.keys().copied().collect::<Vec<_>>() {
            if self.consumers.len() > 0 {
                self.tick_consumers(id, group)?;
            }
            self.coordinate(id, group, Coordinator::tick)?;
        }
        self.coordinate_transactions(id, transactions::Coordinator::tick);
        if ticks.is_multiple_of(HEARTBEAT_TICKS.into()) {
            for to in self.others(id) {
                self.send_item(id, to, &Item::Alive);
            }
        }
        self.check_free_space(id, ticks);
        self.check_waiting_writes(id)?;
        self.count_blocked_trims(id);
        if self.has_bad_disks {
            self.watch_disk(id, ticks);
        }
        if ticks.is_multiple_of(EPOCH_TICKS) {
            self.node(id).directory.epochs.advance(&[]);
            // Every second time, the released part is erased too, as after a deletion.
            if ticks.is_multiple_of(2 * EPOCH_TICKS) {
                self.running(id).journal.erase();
            }
            self.running(id).journal.begin_checkpoint();
            self.start_checkpoint(id);
        }
        if ticks % SECOND_TICKS == 1 {
            self.register(id);
            if !self.suspends_expiry {
                self.keep_rooms(id);
                self.check_retention(id);
            }
            self.reclaim(id)?;
        }
        if self.engine(id).is_some() {
            self.report_epoch(id)?;
        }
        if self.engine(id).is_none() {
            return Ok(());
        }
        self.balance(id, ticks);
        self.become_ready(id)
            .and_then(|()| self.reassign(id, ticks))
            .or_else(|error| self.failed(id, &error))
    }

    pub(super) fn send(&mut self, from: NodeId, to: NodeId, event: impl Fn() -> Event) {
        for arrival in
            self.network
                .send(number(from), number(to), self.clock.now(), &mut self.counts)
        {
            self.clock.at(arrival, event());
        }
    }

    pub(super) fn deliver(&mut self, envelope: Box<Envelope>) {
        let [from, to] = [envelope.from, envelope.to].map(|id| NodeId::of(id).expect("a valid id"));
        if self
            .engine(to)
            .is_some_and(|it| it.confirmed.contains(&from))
            && self
                .restores
                .as_ref()
                .is_none_or(|it| it.admits_messages(self.clock.now()))
            && !self.network.is_blocked(number(from), number(to))
        {
            self.note(std::fmt::from_fn(|f| {
                write!(
                    f,
                    "g{} {:x}>{:x} {}",
                    envelope.group,
                    envelope.from.0,
                    envelope.to.0,
                    describe(&envelope.message)
                )
            }));
            self.running(to).inputs.push(Input::Peer(envelope));
        }
    }

    pub(super) fn step(&mut self, id: NodeId) -> Result<(), Broken> {
        let (engine, mut outputs) = (self.running(id), Vec::new());
        // As in the broker, a lone input is first offered to a step that must use no file.
        let mut is_due = true;
        if engine.inputs.len() == 1 {
            let input = engine.inputs.remove(0);
            let rest = engine.shard.step_in_memory(input, &mut outputs);
            is_due = rest.is_unfinished || rest.input.is_some();
            engine.inputs.extend(rest.input);
        }
        if is_due {
            engine.shard.step(engine.inputs.drain(..), &mut outputs);
        }

        self.follow_logs(id);
        for output in outputs {
            if self.engine(id).is_some() {
                self.perform(id, output)?;
            }
        }
        let disk = &self.nodes[&id].directory.root;
        // The flusher stops the node, also if the partition of the job was deleted meanwhile.
        if disk.is_cut() || disk.has_failed() {
            return self.failed(id, "a sync has failed");
        }
        self.check_mirrored_shares(id)?;
        self.check_tiers(id)
    }

    #[expect(clippy::too_many_lines, reason = "older than the limit")]
    fn perform(&mut self, id: NodeId, output: Output<Simulated>) -> Result<(), Broken> {
        let lifetime = self.nodes[&id].lifetime;
        match output {
            Output::Persist { group, job, .. } => {
                self.promise_made(id, group, job.ticket.as_ref().map(|it| it.up_to()));
                self.running(id).jobs.insert(group, job);
                self.record_members(id, group);
                let is_slow = !self.is_undisturbed() && self.random.per_mille(20);
                let millis = if is_slow { 400 } else { 8 };
                self.within(millis, Event::Local(id, lifetime, Local::Persist(group)));
            }
            Output::Job { group, job } => {
                let millis = if job.is_long() { 200 } else { 8 };
                self.within(millis, Event::Local(id, lifetime, Local::Job(group, job)));
            }
            Output::RemoveSegments { job, .. } => {
                self.within(2_000, Event::Local(id, lifetime, Local::Remove(job)));
            }
            Output::Send(envelope) => {
                let message = &envelope.message;
                self.counts.copies +=
                    u64::from(message.body.is_repair() && message.payload_bytes() > 0);
                *self.traffic.entry(envelope.group).or_default() += 1;
                let to = NodeId::of(envelope.to).expect("a valid id");
                if self.ids.contains(&to)
                    && self.nodes[&id]
                        .directory
                        .book
                        .registry
                        .nodes
                        .contains_key(&to)
                {
                    self.send_item(id, to, &Item::Message(envelope));
                }
            }
            Output::Command {
                group,
                index,
                command,
            } => self.on_log_event(
                id,
                LogEvent::Applied {
                    group,
                    index,
                    command,
                },
            )?,
            Output::Reset { group } => self.on_log_event(id, LogEvent::Reset { group })?,
            Output::LeadershipChanged { group, leads } => {
                self.on_log_event(id, LogEvent::LeadershipChanged { group, leads })?;
            }
            Output::Proposed { reply, result } => self.proposed(id, reply, result)?,
            Output::Appended {
                reply: Some(AppendCall::Transaction(caller)),
                result,
            } => self.on_appended(id, caller, result),
            Output::Appended {
                reply: Some(AppendCall::Queue(call)),
                result,
            } => self.on_queue_appended(call, &result)?,
            Output::Appended {
                reply: Some(AppendCall::Keys { end }),
                result: Ok(_),
            } => self.on_keys_stored(end)?,
            Output::Appended {
                reply: Some(AppendCall::Mirror(call)),
                result: Ok(appended),
            } => self.on_mirror_appended(call, &appended)?,
            Output::Backup(output) => output.deliver(),
            Output::TrimPreview { reply, result } => reply(result),
            Output::Compactable { reply, result } => reply(*result),
            Output::Installed { reply, result } => reply(result),
            Output::Queue(group, output) => self.on_queue_output(id, group, *output)?,
            Output::Inquire(group, inquiry) => self.inquire(id, group, *inquiry),
            Output::Appended {
                reply: Some(AppendCall::Plain(reply)),
                result: Ok(appended),
            } => self.acknowledged(reply, &appended),
            Output::Appended {
                result: Err(error), ..
            } => self.note(format_args!("{id} rejects a batch: {error}")),
            Output::Read { reply, mut results } => match (reply, results.pop()) {
                (ReadCall::Consumer(call), Some(Ok(plan))) => self.fetched(id, call, plan)?,
                (ReadCall::Agent(reply), Some(result)) => drop(reply.send(result)),
                _ => {}
            },
            Output::Trimmed {
                reply: Some(call),
                result: Ok(_),
            } => self.trimmed(call),
            Output::Status { group, status } => self.observe(id, group, status)?,
            Output::Misbehaved { group, from, what } => {
                return Err(format!(
                    "node {id} rejected a valid message of {from} in group {group}: {what}"
                ));
            }
            Output::Move(report) => {
                self.note(format_args!("{id} reports {report:?}"));
                self.propose(
                    id,
                    &Command::Moves(vec![*report]).encode().into(),
                    Requester::Administrator,
                );
            }
            Output::Failed(failure) => self.failed(id, &failure.to_string())?,
            // Clients retry after errors, as they do after timeouts.
            _ => {}
        }
        Ok(())
    }

    fn proposed(
        &mut self,
        id: NodeId,
        requester: Requester,
        result: Result<LogIndex, ShardError>,
    ) -> Result<(), Broken> {
        match (requester, result) {
            (Requester::Host(group, token), result) => self.on_log_event(
                id,
                LogEvent::Proposed {
                    group,
                    token,
                    result,
                },
            )?,
            (
                Requester::Controller(node, _)
                | Requester::Bootstrap(node, ..)
                | Requester::Backup(node, ..)
                | Requester::ProducerIds(node, _),
                Ok(index),
            ) => {
                self.forward(id, node, &Body::Committed(requester, index));
            }
            _ => {}
        }
        Ok(())
    }

    fn on_log_event(&mut self, id: NodeId, event: LogEvent) -> Result<(), Broken> {
        self.counts.snapshots += u64::from(matches!(event, LogEvent::Reset { .. }));
        match event.group() {
            METADATA_GROUP => self
                .on_metadata_event(id, event)
                .or_else(|error| self.failed(id, &error)),
            group
                if self
                    .running(id)
                    .transactions
                    .as_ref()
                    .is_some_and(|it| it.0 == group) =>
            {
                self.coordinate_transactions(id, |it, now, out| it.on_event(event, now, out))
                    .expect("it has one")
            }
            group => self.coordinate(id, group, |coordinator, now, out| {
                coordinator.on_event(event, now, out)
            })?,
        }
    }

    /// Calls the coordinator of a partition, and performs its outputs.
    pub(super) fn coordinate<T>(
        &mut self,
        id: NodeId,
        group: GroupId,
        work: impl FnOnce(&mut Coordinator<GroupReply>, Now, &mut Vec<groups::Output<GroupReply>>) -> T,
    ) -> Result<T, Broken> {
        let now = self.now(id, Canary::ExpiredOffsets);
        let (engine, mut outputs) = (self.running(id), Vec::new());
        let coordinator = engine.coordinators.get_mut(&group);
        let coordinator = coordinator.expect("it is opened with its partition");
        let result = work(coordinator, now, &mut outputs);
        let inquiries = coordinator.take_inquiries();
        for (reply, answer) in engine.submit(group, outputs) {
            match reply {
                GroupReply::Reader(offset) => self.on_reader_commit(offset, &answer),
                GroupReply::Member(call) => self.answered(call, answer)?,
                GroupReply::Consumer(call) => self.on_consumer_response(call, answer)?,
                GroupReply::Transaction(caller) => self.on_offsets(id, caller, answer)?,
            }
        }
        inquiries
            .into_iter()
            .for_each(|it| self.inquire(id, group, it));
        self.record_coordinator(id, group);
        Ok(result)
    }
}
