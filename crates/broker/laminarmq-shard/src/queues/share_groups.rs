//! The dispatchers of one partition, and the requests that wait for their reads and commits. All of them end with the leadership.

use crate::queues::limits::{DEFERRED_MAX, DEFERRED_READS_MAX, HANDOVER_TICKS};
use crate::queues::{
    Answer, Charge, Dispatcher, QueueBudget, QueueLimits, QueueRequest, QueueTime, ReadDone,
    Request, Room, Served, Step, Usage,
};
use crate::{Output, QueueOutput, ShardTypeConfig};
use laminarmq_replica::queues::{Change, IDS_MAX, Update};
use laminarmq_replica::{GroupId, LogIndex, Offset, ProposeError, Replica, Term};
use laminarmq_types::ShardError;
use laminarmq_types::ids::NodeId;
use laminarmq_types::queues::limits::{GROUP_NAME_BYTES_MAX, GROUPS_MAX};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// What the share groups of a shard may use.
#[derive(Clone)]
pub(crate) struct QueueResources {
    pub(crate) limits: QueueLimits,
    pub(crate) budget: Arc<QueueBudget>,
}

/// The outputs of a shard, for one partition.
pub(crate) struct Outbox<'a, O: ShardTypeConfig>(
    pub(crate) GroupId,
    pub(crate) &'a mut Vec<Output<O>>,
);

impl<O: ShardTypeConfig> Outbox<'_, O> {
    fn push(&mut self, output: QueueOutput<O>) {
        self.1.push(Output::Queue(self.0, Box::new(output)));
    }

    pub(crate) fn reply(
        &mut self,
        reply: O::QueueReply,
        result: Result<Answer<O::Env>, ShardError>,
    ) {
        self.push(QueueOutput::Reply(reply, result));
    }
}

pub(crate) struct ShareGroups<O: ShardTypeConfig> {
    limits: QueueLimits,
    charge: Charge,
    /// The leadership to which the rest belongs.
    term: Option<Term>,
    /// Those that had a request in this leadership.
    groups: Vec<Group<O>>,
    /// Answers, and the entries that must be committed first.
    committing: Vec<(LogIndex, O::QueueReply, Answer<O::Env>)>,
    /// The [`QueueOutput::ClockAt`] that is not answered yet.
    clock_at: Option<Duration>,
    /// The node that is to lead once no job is locked, and the ticks for which that may wait.
    handover: Option<(NodeId, u32)>,
}

struct Group<O: ShardTypeConfig> {
    name: Arc<str>,
    dispatcher: Dispatcher,
    /// The number of finished reads.
    reads: u64,
    /// Requests that wait for reads, each with the value of `reads` at which it stops waiting.
    deferred: VecDeque<(u64, Request, O::QueueReply)>,
    /// Requests that are served in steps, one after the other.
    lookups: VecDeque<(Request, O::QueueReply)>,
    /// Answers whose changes are not proposed yet.
    storing: Vec<(O::QueueReply, Answer<O::Env>)>,
}

impl<O: ShardTypeConfig> ShareGroups<O> {
    pub(crate) fn new(resources: &QueueResources) -> Self {
        Self {
            limits: resources.limits,
            charge: Charge::new(&resources.budget),
            term: None,
            groups: Vec::new(),
            committing: Vec::new(),
            clock_at: None,
            handover: None,
        }
    }

    /// Call this before any other method that takes the replica.
    pub(crate) fn follow_leadership(&mut self, replica: &Replica<O::Env>, out: &mut Outbox<'_, O>) {
        let term = replica.is_leader().then(|| replica.leader_epoch());
        if std::mem::replace(&mut self.term, term) != term {
            self.refuse_all(&ShardError::NotLeader, out);
        }
    }

    pub(crate) fn refuse_all(&mut self, error: &ShardError, out: &mut Outbox<'_, O>) {
        self.handover = None;
        for (_, reply, _) in std::mem::take(&mut self.committing) {
            out.reply(reply, Err(ShardError::Unconfirmed));
        }
        for group in std::mem::take(&mut self.groups) {
            group.end(error, out);
        }
    }

    /// Returns whether a transfer must wait for workers. Meanwhile they get no further jobs.
    pub(crate) fn delays_handover(&mut self, to: NodeId) -> bool {
        if self.is_busy() {
            self.set_handover(Some((
                to,
                self.handover.map_or(HANDOVER_TICKS, |(_, ticks)| ticks),
            )));
        }
        self.handover.is_some()
    }

    /// Returns the node of a delayed transfer that is due.
    pub(crate) fn tick(&mut self) -> Option<NodeId> {
        let (to, ticks) = self.handover?;
        let waits = ticks > 1 && self.is_busy();
        self.set_handover(waits.then(|| (to, ticks - 1)));
        (!waits).then_some(to)
    }

    fn is_busy(&self) -> bool {
        !self.committing.is_empty() || self.groups.iter().any(|it| it.dispatcher.has_locks())
    }

    fn set_handover(&mut self, handover: Option<(NodeId, u32)>) {
        self.handover = handover;
        for group in &mut self.groups {
            group.dispatcher.is_draining = handover.is_some();
        }
    }

    pub(crate) fn is_dispatching(&self, name: &str) -> bool {
        self.position(name).is_some()
    }

    /// Whether [`Self::run`], and the requests of workers, use no file.
    pub(crate) fn run_in_memory(&self, replica: &Replica<O::Env>) -> bool {
        self.groups.iter().all(|group| {
            group.lookups.is_empty()
                && group.deferred.is_empty()
                && group.dispatcher.reads_only_cache(replica)
        })
    }

    fn position(&self, name: &str) -> Option<usize> {
        self.groups.iter().position(|group| *group.name == *name)
    }

    /// Proposes to start or delete a ledger, which ends its dispatcher.
    pub(crate) fn replace(
        &mut self,
        update: &Update,
        replica: &mut Replica<O::Env>,
        out: &mut Outbox<'_, O>,
    ) -> Result<LogIndex, ShardError> {
        if update.group.len() > GROUP_NAME_BYTES_MAX {
            return Err(ShardError::Unsuitable(format!(
                "the name of a share group has at most {GROUP_NAME_BYTES_MAX} bytes"
            )));
        }
        if replica.ledgers().len() >= GROUPS_MAX && !replica.ledgers().contains_key(&update.group) {
            return Err(ShardError::TooManyShareGroups);
        }
        let index = replica.propose_outcomes(update)?;
        self.end_dispatcher(&update.group, out);
        Ok(index)
    }

    /// Must follow each change of a ledger that its dispatcher has not made.
    pub(crate) fn end_dispatcher(&mut self, name: &str, out: &mut Outbox<'_, O>) {
        if let Some(at) = self.position(name) {
            self.groups.remove(at).end(&ShardError::NotAvailable, out);
        }
    }

    /// The groups whose workers hold jobs, or wait for some.
    pub(crate) fn with_workers(&self) -> Vec<Arc<str>> {
        let groups = self.groups.iter().filter(|it| it.dispatcher.has_workers());
        groups.map(|it| Arc::clone(&it.name)).collect()
    }

    /// Only the group of a queue prepares replacements.
    pub(crate) fn may_replace(&self, job: Offset) -> bool {
        let mut groups = self.groups.iter();
        groups.any(|group| group.dispatcher.may_replace(job))
    }

    pub(crate) fn finish_replaced(&mut self, job: Offset) {
        for group in &mut self.groups {
            if group.dispatcher.may_replace(job) {
                group.dispatcher.finish_replaced(job);
            }
        }
    }

    /// The number of answers to mirrors that wait for a commit.
    pub(crate) fn mirror_answers(&self) -> usize {
        let answers = self.committing.iter();
        answers
            .filter(|(_, _, it)| matches!(it, Answer::Mirror(_)))
            .count()
    }

    pub(crate) fn answer_after(
        &mut self,
        index: LogIndex,
        reply: O::QueueReply,
        answer: Answer<O::Env>,
    ) {
        self.committing.push((index, reply, answer));
    }

    /// Serves a request for a group that has a dispatcher, or a ledger without proposed updates.
    pub(crate) fn serve(
        &mut self,
        request: QueueRequest,
        reply: O::QueueReply,
        replica: &mut Replica<O::Env>,
        out: &mut Outbox<'_, O>,
    ) {
        let Some(at) = self
            .position(&request.group)
            .or_else(|| self.load(&request, replica))
        else {
            return out.reply(reply, Err(ShardError::NotAvailable));
        };
        let room = self.room(at, replica);
        let group = &mut self.groups[at];
        group.dispatcher.set_policy(request.policy);
        group.dispatcher.set_time(request.now);
        if matches!(request.request, Request::Describe) {
            let ids_max = self.charge.budget().ids_max(replica.job_ids().count());
            group.dispatcher.ids_max = ids_max.min(IDS_MAX);
        }
        group.dispatcher.expect(&request.request);
        if let Err(error) = group.take_up(room, replica, out).map_err(ShardError::from) {
            self.groups.remove(at).end(&error, out);
            out.reply(reply, Err(error));
        } else if matches!(
            request.request,
            Request::Purge(..) | Request::PrepareTrim(_) | Request::Job(..)
        ) {
            if group.lookups.len() < DEFERRED_MAX {
                group.lookups.push_back((request.request, reply));
            } else {
                out.reply(reply, Err(ShardError::NotAvailable));
            }
        } else if group.dispatcher.is_reading_for(&request.request)
            && group.deferred.len() < DEFERRED_MAX
        {
            group
                .deferred
                .push_back((group.reads + DEFERRED_READS_MAX, request.request, reply));
        } else {
            group.serve(request.request, reply, replica, out);
        }
    }

    fn load(&mut self, request: &QueueRequest, replica: &Replica<O::Env>) -> Option<usize> {
        let (name, ledger) = replica.ledgers().get_key_value(&request.group)?;
        let mut dispatcher = Dispatcher::new(
            Arc::clone(name),
            ledger,
            request.policy,
            self.limits,
            request.now,
        );
        dispatcher.note_listed_ids(replica);
        dispatcher.complete_replacements(replica);
        self.groups.push(Group {
            name: Arc::clone(name),
            dispatcher,
            reads: 0,
            deferred: VecDeque::new(),
            lookups: VecDeque::new(),
            storing: Vec::new(),
        });
        Some(self.groups.len() - 1)
    }

    pub(crate) fn set_time(&mut self, now: QueueTime) {
        self.clock_at = None;
        for group in &mut self.groups {
            group.dispatcher.set_time(now);
        }
    }

    pub(crate) fn read_done(&mut self, done: ReadDone, replica: &mut Replica<O::Env>) {
        if let Some(at) = self.position(&done.group) {
            let room = self.room(at, replica);
            self.groups[at].reads += 1;
            self.groups[at].dispatcher.read_done(done, room, replica);
        }
    }

    /// Proposes the changes of each group in one entry, and sends the answers that are due.
    pub(crate) fn run(&mut self, replica: &mut Replica<O::Env>, out: &mut Outbox<'_, O>) {
        for at in (0..self.groups.len()).rev() {
            if let Err(error) = self.run_group(at, replica, out) {
                self.groups.remove(at).end(&error, out);
            }
        }
        for (_, reply, answer) in self
            .committing
            .extract_if(.., |(index, ..)| replica.is_visible(*index))
        {
            out.reply(reply, Ok(answer));
        }
        let next = self
            .groups
            .iter_mut()
            .filter_map(|it| it.dispatcher.wake(replica))
            .min();
        if let Some(next) = next.filter(|next| self.clock_at.is_none_or(|asked| *next < asked)) {
            self.clock_at = Some(next);
            out.push(QueueOutput::ClockAt(next));
        }
        self.charge.set_usage(self.usage(None, replica));
        self.charge.set_id_count(replica.job_ids().count());
    }

    /// After an error, the group is still there.
    fn run_group(
        &mut self,
        at: usize,
        replica: &mut Replica<O::Env>,
        out: &mut Outbox<'_, O>,
    ) -> Result<(), ShardError> {
        let room = self.room(at, replica);
        let group = &mut self.groups[at];
        group.serve_lookups(room, replica, out)?;
        group.serve_deferred(room, replica, out)?;
        let index = group.dispatcher.store(replica)?;
        self.committing.extend(
            group
                .storing
                .drain(..)
                .map(|(reply, answer)| (index, reply, answer)),
        );
        if group.dispatcher.take_new_failures() {
            out.push(QueueOutput::Failed(Arc::clone(&group.name)));
        }
        if let Some(start) = group.dispatcher.must_restart_at() {
            let update = Update {
                group: Arc::clone(&group.name),
                change: Change::Start(start),
            };
            self.replace(&update, replica, out)?;
            tracing::warn!(group = ?update.group, %start, "a list of delayed jobs was discarded from the log; the share group reads the records from `start` on again, so finished jobs are repeated");
        }
        Ok(())
    }

    fn room(&self, at: usize, replica: &Replica<O::Env>) -> Room {
        self.charge
            .room(&self.limits, self.usage(Some(at), replica))
    }

    fn usage(&self, except: Option<usize>, replica: &Replica<O::Env>) -> Usage {
        let others = self
            .groups
            .iter()
            .enumerate()
            .filter(|(at, _)| Some(*at) != except);
        let dispatched = others.map(|(_, group)| group.dispatcher.usage());
        let idle_count = replica.ledgers().len().saturating_sub(self.groups.len());
        let idle = replica
            .ledgers()
            .iter()
            .filter(|(name, _)| !self.is_dispatching(name))
            .take(idle_count);
        dispatched
            .chain(idle.map(|(_, ledger)| Usage::of_ledger(ledger)))
            .fold(Usage::of_ids(replica.job_ids().count()), Usage::plus)
            .with_positions(replica.positions().len())
    }
}

impl<O: ShardTypeConfig> Group<O> {
    fn take_up(
        &mut self,
        room: Room,
        replica: &mut Replica<O::Env>,
        out: &mut Outbox<'_, O>,
    ) -> Result<(), ProposeError> {
        if let Some(job) = self.dispatcher.take_up(room, replica)? {
            out.push(QueueOutput::Read(job));
        }
        Ok(())
    }

    fn serve(
        &mut self,
        request: Request,
        reply: O::QueueReply,
        replica: &mut Replica<O::Env>,
        out: &mut Outbox<'_, O>,
    ) {
        let served = self.dispatcher.serve(request, replica);
        self.answer(reply, served.map_err(ShardError::from), out);
    }

    fn answer(
        &mut self,
        reply: O::QueueReply,
        served: Result<Served<O::Env>, ShardError>,
        out: &mut Outbox<'_, O>,
    ) {
        match served {
            Ok(Served::Now(answer)) => out.reply(reply, Ok(answer)),
            Ok(Served::AfterCommit(answer)) => self.storing.push((reply, answer)),
            Err(error) => out.reply(reply, Err(error)),
        }
    }

    fn serve_lookups(
        &mut self,
        room: Room,
        replica: &mut Replica<O::Env>,
        out: &mut Outbox<'_, O>,
    ) -> Result<(), ProposeError> {
        while let Some((request, _)) = self.lookups.front() {
            let served = match self.dispatcher.step(request, room, replica) {
                Ok(served) => Ok(served),
                Err(Step::Unreadable(reason)) => Err(ShardError::Unreadable(reason)),
                Err(Step::Read(job)) => {
                    out.push(QueueOutput::Read(*job));
                    break;
                }
                Err(Step::Wait) => break,
                Err(Step::Lost(error)) => return Err(error),
            };
            let (_, reply) = self.lookups.pop_front().expect("the request was served");
            self.answer(reply, served, out);
        }
        Ok(())
    }

    fn serve_deferred(
        &mut self,
        room: Room,
        replica: &mut Replica<O::Env>,
        out: &mut Outbox<'_, O>,
    ) -> Result<(), ProposeError> {
        loop {
            self.take_up(room, replica, out)?;
            let is_due = |(last_read, request, _): &(u64, _, _)| {
                self.reads >= *last_read || !self.dispatcher.is_reading_for(request)
            };
            // A description that waits for a count must not hold up the workers behind it.
            let first_worker = self
                .deferred
                .iter()
                .position(|(_, request, _)| !matches!(request, Request::Describe));
            let due = [0]
                .into_iter()
                .chain(first_worker)
                .find(|at| self.deferred.get(*at).is_some_and(is_due));
            let Some((_, request, reply)) = due.and_then(|at| self.deferred.remove(at)) else {
                return Ok(());
            };
            self.serve(request, reply, replica, out);
        }
    }

    fn end(self, error: &ShardError, out: &mut Outbox<'_, O>) {
        // The entry of a new timetable may have taken their changes along.
        for (reply, _) in self.storing {
            out.reply(reply, Err(ShardError::Unconfirmed));
        }
        // A purge may have had a part of its effect.
        for (_, reply) in self.lookups {
            out.reply(reply, Err(ShardError::Unconfirmed));
        }
        for (_, _, reply) in self.deferred {
            out.reply(reply, Err(error.clone()));
        }
    }
}
