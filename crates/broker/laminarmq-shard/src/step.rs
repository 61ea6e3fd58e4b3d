//! The event loop body of a shard: applies inputs and produces outputs.

use super::caches::{CacheLimits, Caches};
use super::partition::Partition;
use super::retention::RetentionTime;
use super::watched_trims::TrimCause;
use super::{
    Ack, Append, AssignedPartition, Input, Output, QueueInput, Read, ShardTypeConfig,
    TransactionInput,
};
use crate::backup::step::Pause;
use crate::envelope::Envelope;
use crate::output::ShardFailure;
use crate::partitions::{Partitions, Position};
use crate::queues::share_groups::{Outbox, QueueResources};
use crate::queues::{QueueBudget, QueueLimits};
use crate::space::{DiskSpace, FixedSpace};
use laminarmq::poll_ready;
use laminarmq_replica::import::Import;
use laminarmq_replica::{
    Effects, Fatal, FetchPlan, GroupId, LogIndex, PeerBody, PersistDone, Reach, Replica, Token,
};
use laminarmq_types::ShardError;
use laminarmq_types::ids::NodeId;
use laminarmq_types::tiering::{SecuredTier, StoreState, TierCheck};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Owns partitions. See the [module documentation](super).
pub struct Shard<O: ShardTypeConfig> {
    pub(crate) partitions: Partitions<O>,
    caches: Caches,
    /// Memory that the rounds of all partitions reuse.
    effects: Effects<O::Env>,
    /// The last token that was assigned. Tokens are unique within the shard.
    pub(crate) token: Token,
    /// Removed partitions whose last job is in flight.
    removing: BTreeMap<GroupId, O::ChangeReply>,
    space: Arc<dyn DiskSpace>,
    slow_nodes: Arc<[NodeId]>,
    queue_resources: Arc<QueueResources>,
    pub(crate) pause: Option<Pause<O>>,
    /// Whether new partitions keep their entries for a backup.
    pub(crate) has_holds: bool,
    /// For new partitions. `None` until the node has received them.
    pub(crate) secured_tiers: Option<BTreeMap<GroupId, SecuredTier>>,
    pub(crate) tier_check: TierCheck,
    pub(crate) store: StoreState,
    state: State<O>,
}

enum State<O: ShardTypeConfig> {
    Open,
    /// No new requests are accepted. The logs are closed when no job is in flight.
    Closing(O::ChangeReply),
    Closed,
    /// The data directory failed.
    Failed,
}

impl<O: ShardTypeConfig> Default for Shard<O> {
    fn default() -> Self {
        Self::new()
    }
}

impl<O: ShardTypeConfig> Shard<O> {
    /// Creates a shard without partitions and without a limit of disk space.
    #[must_use]
    pub fn new() -> Self {
        Self::on(FixedSpace::unlimited())
    }

    /// Creates a shard without partitions on this disk.
    pub fn on(space: Arc<dyn DiskSpace>) -> Self {
        Self {
            partitions: Partitions::default(),
            caches: Caches::new(CacheLimits::NONE),
            effects: Effects::default(),
            token: Token(0),
            removing: BTreeMap::new(),
            space,
            slow_nodes: Arc::default(),
            queue_resources: Arc::new(QueueResources {
                limits: QueueLimits::DEFAULT,
                budget: QueueBudget::new(u64::MAX),
            }),
            pause: None,
            has_holds: false,
            secured_tiers: None,
            tier_check: TierCheck::Pending,
            store: StoreState::default(),
            state: State::Open,
        }
    }

    /// Limits the caches of all partitions together.
    #[must_use]
    pub fn with_cache_limits(mut self, limits: CacheLimits) -> Self {
        self.caches.limits = limits;
        self
    }

    /// Limits the jobs that each share group has in memory.
    #[must_use]
    pub fn with_queue_limits(mut self, limits: QueueLimits) -> Self {
        Arc::make_mut(&mut self.queue_resources).limits = limits;
        self
    }

    /// Charges share groups to the budget of the node.
    #[must_use]
    pub fn with_queue_budget(mut self, budget: Arc<QueueBudget>) -> Self {
        Arc::make_mut(&mut self.queue_resources).budget = budget;
        self
    }

    /// The replica of a partition, for checks of a simulation.
    pub fn replica(&self, group: GroupId) -> Option<&Replica<O::Env>> {
        self.partitions.get(group).map(Partition::replica)
    }

    /// Whether the shard is closed and accepts no more inputs.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        matches!(self.state, State::Closed)
    }

    /// Applies the inputs in order, then runs each partition that they affect. Appends the required actions
    /// to `out`, in the order in which the caller must perform them.
    pub fn step(&mut self, inputs: impl IntoIterator<Item = Input<O>>, out: &mut Vec<Output<O>>) {
        for input in inputs {
            self.take(input, out);
        }
        while let Some(position) = self.partitions.next_dirty() {
            self.settle(position, Reach::Disk, out);
        }
        if self.rejection().is_none() {
            self.evict(Reach::Disk);
        }
        self.close_if_quiet(out);
    }

    /// Returns whether the caches are within their limits. Index entries are written before they are evicted.
    pub(crate) fn evict(&mut self, reach: Reach) -> bool {
        const LISTED: &str = "a partition leaves the caches when it is removed";
        let Self {
            partitions, caches, ..
        } = self;
        while let Some((group, excess)) = caches.tails.victim(caches.limits.tail_bytes) {
            let partition = partitions.get_mut(group).expect(LISTED);
            partition.evict_batches(excess, caches);
        }
        while let Some((group, _)) = caches.indexes.victim(caches.limits.index_bytes) {
            if reach == Reach::Memory {
                return false;
            }
            let partition = partitions.get_mut(group).expect(LISTED);
            partition.evict_index_entries(caches);
        }
        true
    }

    /// The data directory failed elsewhere: acknowledges nothing from now on.
    pub fn fail(&mut self, out: &mut Vec<Output<O>>) {
        if matches!(self.state, State::Failed | State::Closed) {
            return;
        }
        let before = std::mem::replace(&mut self.state, State::Failed);
        while self.partitions.next_dirty().is_some() {}
        self.resume(out);
        for partition in self.partitions.iter_mut() {
            partition.refuse_all(&ShardError::Failed, out);
        }
        if let State::Closing(reply) = before {
            out.push(Output::Changed {
                reply,
                result: Err(ShardError::Failed),
            });
            self.state = State::Closed;
        }
    }

    /// The error for new requests while the shard is closing or has failed.
    pub(crate) fn rejection(&self) -> Option<ShardError> {
        match self.state {
            State::Open => None,
            State::Closing(_) | State::Closed => Some(ShardError::Closing),
            State::Failed => Some(ShardError::Failed),
        }
    }

    /// The inputs that each batch causes come first, so that they do not pay for the stack of the others.
    #[inline(always)]
    pub(crate) fn take(&mut self, input: Input<O>, out: &mut Vec<Output<O>>) {
        match input {
            Input::Append(append) => self.append(append, out),
            Input::Persisted { group, done } => self.persisted(group, done, out),
            other => self.take_other(other, out),
        }
    }

    #[expect(clippy::too_many_lines, reason = "older than the limit")]
    #[inline(never)]
    fn take_other(&mut self, input: Input<O>, out: &mut Vec<Output<O>>) {
        match input {
            Input::Append(_) | Input::Persisted { .. } => unreachable!("`take` has taken it"),
            Input::Command { group, .. } if self.pauses_coordinator(group) => {
                self.delay(group, input, out);
            }
            Input::Queue(group, ref queued) if self.pauses_queue(group, queued) => {
                self.delay(group, input, out);
            }
            Input::Backup(input) => self.take_backup_input(input, out),
            Input::Assign(assigned) => self.assign(*assigned, out),
            Input::Remove { group, reply } => self.remove(group, reply, out),
            Input::Several(inputs) => inputs.into_iter().for_each(|it| self.take(it, out)),
            Input::Import(group, import, ack, reply) => {
                self.import(group, *import, ack, reply, out);
            }
            Input::Transaction(group, input) => self.take_part(group, *input, out),
            Input::Queue(group, input) => self.take_queue_input(group, *input, out),
            Input::Read { reads, reply } => {
                let results = reads.iter().map(|read| self.read(read, out)).collect();
                out.push(Output::Read { reply, results });
            }
            Input::Lookup { lookup, reply } => {
                self.settle_if_dirty(lookup.group, out);
                let result = self.reader(lookup.group).and_then(|p| p.look_up(&lookup));
                out.push(Output::Lookup { reply, result });
            }
            Input::Measure { groups, reply } => {
                let measure = |group: &GroupId| Ok(self.reader(*group)?.bytes());
                let results = groups.iter().map(measure).collect();
                out.push(Output::Measured { reply, results });
            }
            Input::Describe { group, reply } => {
                self.settle_if_dirty(group, out);
                let result = Box::new(self.reader(group).map(Partition::describe));
                out.push(Output::Described { reply, result });
            }
            Input::Scrub {
                group,
                index,
                reply,
            } => {
                let result = Box::new(self.reader(group).map(|it| it.scrub(index)));
                out.push(Output::Scrub { reply, result });
            }
            Input::PreviewTrim {
                group,
                before,
                reply,
            } => {
                let result = self
                    .reader(group)
                    .map(|partition| partition.preview_trim(before));
                out.push(Output::TrimPreview { reply, result });
            }
            Input::Compactable { group, reply } => {
                let partition = self.partition(group);
                let result = Box::new(partition.map(|(partition, _)| partition.compactable()));
                out.push(Output::Compactable { reply, result });
            }
            Input::ReportCompaction { group } => {
                if let Ok((partition, _)) = self.partition(group) {
                    partition.report_compaction();
                }
            }
            Input::SealedSynced { group, done } => {
                let partition = self.partition(group);
                // The partition was removed meanwhile.
                let Ok((partition, _)) = partition else {
                    return;
                };
                if let Err(fatal) = partition.sealed_synced(done) {
                    self.fail_of(group, fatal, out);
                }
            }
            Input::InstallCompacted {
                group,
                segment,
                reply,
            } => {
                let partition = self.partition(group);
                let installed =
                    partition.map(|(partition, _)| partition.install_compacted(*segment));
                let result = match installed {
                    Ok(Ok(is_installed)) => Ok(is_installed),
                    Ok(Err(fatal)) => {
                        self.fail_of(group, fatal, out);
                        Err(ShardError::Failed)
                    }
                    Err(error) => Err(error),
                };
                out.push(Output::Installed { reply, result });
            }
            Input::Tune {
                group,
                tuning,
                reply,
            } => {
                let partition = self.partition(group);
                let result = partition.and_then(|(partition, _)| partition.tune(tuning));
                out.push(Output::Changed { reply, result });
            }
            Input::Command {
                group,
                command,
                reply,
            } => match self.partition(group) {
                Ok((partition, token)) => partition.command(command, reply, token, out),
                Err(error) => out.push(Output::Proposed {
                    reply,
                    result: Err(error),
                }),
            },
            Input::Trim { group, to, reply } => match self.partition(group) {
                Ok((partition, token)) => partition.trim(to, TrimCause::Request, reply, token, out),
                Err(error) => out.push(Output::Trimmed {
                    reply,
                    result: Err(error),
                }),
            },
            Input::Retain {
                group,
                retention,
                queue,
                now_ms,
                latest_ms,
                steady,
                reply,
            } => match self.settled_partition(group, out) {
                Ok((partition, token)) => {
                    let time = RetentionTime {
                        now_ms,
                        latest_ms,
                        steady,
                    };
                    partition.retain(&retention, queue, &time, reply, token, out);
                }
                Err(error) => out.push(Output::Trimmed {
                    reply,
                    result: Err(error),
                }),
            },
            Input::Peer(peer) => self.take_message(*peer, out),
            Input::LimitProducers { share, now } => {
                self.each_partition(|partition| partition.limit_producers(&share, now));
            }
            Input::Release(share) => drop(share),
            Input::Unreachable { node } => {
                self.each_partition(|partition| {
                    partition.unreachable(node);
                    true
                });
            }
            Input::NodeDown { node } => self.each_partition(|partition| {
                partition.node_down(node);
                false
            }),
            Input::Tick { unreachable } => {
                self.tick_pause(out);
                self.tick(&unreachable, out);
                out.push(Output::Ticked);
            }
            Input::TransferLeader { group, to } => {
                if let Ok((partition, _)) = self.partition(group) {
                    partition.transfer_leadership(to);
                }
            }
            Input::SlowDisks(nodes) => {
                self.partitions
                    .iter_mut()
                    .for_each(|it| it.set_slow_nodes(&nodes));
                self.slow_nodes = nodes;
            }
            Input::Corrupt(group, found) => {
                if let Ok((partition, _)) = self.partition(group) {
                    partition.report_corruption(found);
                }
            }
            Input::JobDone(group, done) => {
                if let Ok((partition, _)) = self.partition(group)
                    && let Err(fatal) = partition.job_done(done)
                {
                    self.fail_of(group, fatal, out);
                }
            }
            Input::DiscardLost {
                group,
                listed,
                reply,
            } => {
                let result = self
                    .partition(group)
                    .and_then(|(partition, _)| partition.discard_lost(&listed));
                out.push(Output::Changed { reply, result });
            }
            Input::GroupsLowered(group, term) => {
                if let Ok((partition, _)) = self.partition(group) {
                    partition.groups_lowered(term);
                }
            }
            Input::Room => self.each_partition(Partition::make_use_of_room),
            Input::Target(group, target) => {
                if let Some(partition) = self.partitions.get_mut(group) {
                    partition.set_target(*target);
                }
            }
            Input::Close { reply } => self.close(reply, out),
        }
    }

    fn read(
        &mut self,
        read: &Read,
        out: &mut Vec<Output<O>>,
    ) -> Result<FetchPlan<O::Env>, ShardError> {
        // Earlier inputs of this step must be in the log before the read is planned.
        self.settle_if_dirty(read.group, out);
        let position = self.position(read.group)?;
        let partition = &mut self.partitions[position];
        let planned = partition.read(read);
        match &planned {
            Ok(plan) => partition.record_fetch(plan.bytes, &mut self.caches),
            // The replica inspects what it could not read.
            Err(ShardError::Unreadable(_)) => _ = self.partitions.mark(position),
            Err(_) => {}
        }
        planned
    }

    fn assign(&mut self, assigned: AssignedPartition<O>, out: &mut Vec<Output<O>>) {
        let group = assigned.group;
        if let Some(error) = self.rejection() {
            out.push(Output::Changed {
                reply: assigned.reply,
                result: Err(error),
            });
            return;
        }
        let mut partition = Partition::new(
            assigned,
            Arc::clone(&self.space),
            Arc::clone(&self.queue_resources),
        );
        partition.set_slow_nodes(&self.slow_nodes);
        partition.set_hold(self.has_holds.then_some(LogIndex(0)), &mut self.token);
        if let Some(tiers) = &self.secured_tiers {
            partition.secure_tier(tiers.get(&group).copied().unwrap_or_default());
        }
        partition.limit_evictions(&self.tier_check);
        partition.store.clone_from(&self.store);
        self.partitions.insert(Box::new(partition));
    }

    fn remove(&mut self, group: GroupId, reply: O::ChangeReply, out: &mut Vec<Output<O>>) {
        self.resume(out);
        if let Some(position) = self.partitions.find(group) {
            let mut partition = self.partitions.remove(position);
            partition.refuse_all(&ShardError::NoPartition, out);
            partition.forget_doubt();
            partition.leave_caches(&mut self.caches);
            if partition.replica().has_state_machine() {
                out.push(Output::Reset { group });
            }
            if partition.is_persisting() {
                self.removing.insert(group, reply);
                return;
            }
        }
        out.push(Output::Changed {
            reply,
            result: Ok(()),
        });
    }

    #[inline(never)]
    fn append(&mut self, append: Append<O>, out: &mut Vec<Output<O>>) {
        let group = append.group;
        match self.position(group) {
            Ok(position) => {
                let partition = self.partitions.mark_for_batch(position);
                if let Err(fatal) = partition.append(append, &mut self.token, out) {
                    self.fail_of(group, fatal, out);
                }
            }
            Err(error) => {
                out.push(Output::Appended {
                    reply: append.reply,
                    result: Err(error),
                });
            }
        }
    }

    fn take_message(&mut self, envelope: Envelope, out: &mut Vec<Output<O>>) {
        let Ok(position) = self.position(envelope.group) else {
            return;
        };
        let partition = match envelope.message.body {
            PeerBody::Append { .. } | PeerBody::AppendReply { .. } => {
                self.partitions.mark_for_batch(position)
            }
            _ => self.partitions.mark(position),
        };
        partition.step(envelope, out);
    }

    fn take_part(&mut self, group: GroupId, input: TransactionInput<O>, out: &mut Vec<Output<O>>) {
        match (self.partition(group), input) {
            (Ok((partition, token)), input) => {
                if let Err(fatal) = partition.take_part(input, token, out) {
                    self.fail_of(group, fatal, out);
                }
            }
            (
                Err(error),
                TransactionInput::Append(Append { reply, .. }, _)
                | TransactionInput::Mark(_, reply),
            ) => {
                let result = Err(error);
                out.push(Output::Appended { reply, result });
            }
            (Err(_), TransactionInput::Verdict(..)) => {}
        }
    }

    fn take_queue_input(&mut self, group: GroupId, input: QueueInput<O>, out: &mut Vec<Output<O>>) {
        match (self.partition(group), input) {
            (Ok((partition, token)), input) => {
                if let Err(fatal) = partition.take_queue_input(input, token, out) {
                    self.fail_of(group, fatal, out);
                }
            }
            (
                Err(error),
                QueueInput::Request(_, reply)
                | QueueInput::Groups(reply)
                | QueueInput::Mirror(_, reply)
                | QueueInput::Schedules(_, reply),
            ) => {
                Outbox(group, out).reply(reply, Err(error));
            }
            (Err(_), QueueInput::Clock(_) | QueueInput::Read(_)) => {}
        }
    }

    /// The result of a job whose partition was removed meanwhile is ignored.
    #[inline(never)]
    fn persisted(&mut self, group: GroupId, done: PersistDone, out: &mut Vec<Output<O>>) {
        if let Some(reply) = self.removing.remove(&group) {
            return out.push(Output::Changed {
                reply,
                result: Ok(()),
            });
        }
        let Some(position) = self.partitions.find(group) else {
            return;
        };
        match self.partitions[position].persisted(done) {
            Ok(()) => _ = self.partitions.mark_for_batch(position),
            Err(fatal) => self.fail_of(group, fatal, out),
        }
    }

    /// Returns a partition and the token counter, and schedules the partition to run at the end of the
    /// step.
    pub(crate) fn partition(
        &mut self,
        group: GroupId,
    ) -> Result<(&mut Partition<O>, &mut Token), ShardError> {
        let position = self.position(group)?;
        Ok((self.partitions.mark(position), &mut self.token))
    }

    /// Finds the partition of a new request.
    #[inline]
    fn position(&self, group: GroupId) -> Result<Position, ShardError> {
        match (&self.state, self.partitions.find(group)) {
            (State::Open, Some(position)) => Ok(position),
            _ => Err(self.rejection().unwrap_or(ShardError::NoPartition)),
        }
    }

    /// As [`Self::partition`], with all earlier proposals in its log: a trim must respect the reset of a queue before it.
    pub(crate) fn settled_partition(
        &mut self,
        group: GroupId,
        out: &mut Vec<Output<O>>,
    ) -> Result<(&mut Partition<O>, &mut Token), ShardError> {
        self.settle_if_dirty(group, out);
        self.partition(group)
    }

    /// Applies `work` to all partitions. Those for which it returns true run at the end of the step.
    pub(crate) fn each_partition(&mut self, work: impl FnMut(&mut Partition<O>) -> bool) {
        if self.rejection().is_none() {
            self.partitions.mark_if(work);
        }
    }

    fn tick(&mut self, unreachable: &[NodeId], out: &mut Vec<Output<O>>) {
        let mut token = self.token;
        let mut needs_ticks = false;
        self.each_partition(|partition| {
            needs_ticks |= partition.has_transactions() || partition.replica().is_damaged();
            // The transfer is first, because each change of the members would delay it.
            partition.hand_over_if_full()
                | partition.can_free_space()
                | partition.unblock_trims()
                | partition.hand_over_if_slow()
                | partition.hand_over_if_cut_off()
                | partition.hand_over_if_drained()
                | partition.change_members(&mut token, out)
                | partition.tick(unreachable, out)
                | partition.tend_transactions(&mut token, out)
        });
        self.token = token;
        out.extend(needs_ticks.then_some(Output::NeedsTicks));
    }

    pub(crate) fn reader(&self, group: GroupId) -> Result<&Partition<O>, ShardError> {
        Ok(&self.partitions[self.position(group)?])
    }

    pub(crate) fn settle_if_dirty(&mut self, group: GroupId, out: &mut Vec<Output<O>>) {
        if let Some(position) = self.partitions.find(group)
            && self.partitions.take_mark(position)
        {
            self.settle(position, Reach::Disk, out);
        }
    }

    fn import(
        &mut self,
        group: GroupId,
        import: Import,
        ack: Ack,
        reply: O::AppendReply,
        out: &mut Vec<Output<O>>,
    ) {
        match self.settled_partition(group, out) {
            Ok((partition, token)) => partition.import(import, ack, reply, token, out),
            Err(error) => out.push(Output::Appended {
                reply,
                result: Err(error),
            }),
        }
        // The mark of a mirror rejects producers only once it is in the log.
        self.settle_if_dirty(group, out);
    }

    /// Returns false if the rest of the work is out of reach. The partition is then due again.
    pub(crate) fn settle(
        &mut self,
        position: Position,
        reach: Reach,
        out: &mut Vec<Output<O>>,
    ) -> bool {
        let partition = &mut self.partitions[position];
        let group = partition.group;
        let settled = partition.settle_within(reach, &mut self.token, &mut self.effects, out);
        partition.update_caches(&mut self.caches);
        match settled {
            Err(fatal) => self.fail_of(group, fatal, out),
            Ok(false) => {
                self.partitions.mark(position);
                return false;
            }
            Ok(true) if partition.must_reopen() => self.reopen(position, out),
            Ok(true) if partition.has_lost_metadata() => {
                out.push(Output::Failed(Box::new(ShardFailure::LostMetadata)));
                self.fail(out);
            }
            Ok(true) => {}
        }
        true
    }

    #[cold]
    fn reopen(&mut self, position: Position, out: &mut Vec<Output<O>>) {
        let mut partition = self.partitions.remove(position);
        let group = partition.group;
        partition.leave_caches(&mut self.caches);
        match partition.reopen(out) {
            Ok(partition) => self.partitions.insert(Box::new(partition)),
            Err(fatal) => self.fail_of(group, fatal, out),
        }
    }

    #[cold]
    fn fail_of(&mut self, group: GroupId, fatal: Fatal, out: &mut Vec<Output<O>>) {
        let failure = ShardFailure::Replica(group, fatal);
        out.push(Output::Failed(Box::new(failure)));
        self.fail(out);
    }

    fn close(&mut self, reply: O::ChangeReply, out: &mut Vec<Output<O>>) {
        if let Some(error) = self.rejection() {
            out.push(Output::Changed {
                reply,
                result: Err(error),
            });
            if matches!(self.state, State::Failed) {
                self.state = State::Closed;
            }
            return;
        }
        self.resume(out);
        self.state = State::Closing(reply);
        self.partitions.mark_if(Partition::prepare_close);
    }

    /// Closes the logs once no job is in flight. Requests that are still pending then can no longer
    /// complete.
    fn close_if_quiet(&mut self, out: &mut Vec<Output<O>>) {
        if !matches!(self.state, State::Closing(_))
            || self.partitions.iter().any(Partition::is_persisting)
        {
            return;
        }
        let State::Closing(reply) = std::mem::replace(&mut self.state, State::Closed) else {
            unreachable!("the state was checked above")
        };
        let mut result = Ok(());
        for mut partition in self.partitions.remove_all() {
            let group = partition.group;
            partition.refuse_all(&ShardError::Closing, out);
            let (log, state) = partition.into_replica().close();
            match poll_ready(log.close()) {
                Ok(()) => out.push(Output::Final { state }),
                Err(error) => {
                    out.push(Output::Failed(Box::new(ShardFailure::Close(group, error))));
                    result = Err(ShardError::Failed);
                }
            }
        }
        out.push(Output::Changed { reply, result });
    }
}
