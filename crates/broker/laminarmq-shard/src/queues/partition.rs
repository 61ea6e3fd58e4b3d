//! Takes the requests of share groups: starts and deletes their ledgers, and passes the rest to their dispatchers.

use crate::partition::{Outputs, Partition};
use crate::queues::share_groups::{Outbox, ShareGroups};
use crate::queues::{Answer, Jobs, QueueRequest, Request, Stale};
use crate::{QueueInput, ShardTypeConfig};
use laminarmq::LogEnv;
use laminarmq_kafka::batch::CheckedBatch;
use laminarmq_replica::queues::{Change, Update};
use laminarmq_replica::{Fatal, Isolation, LogIndex, Offset, Replica, Token};
use laminarmq_types::ShardError;
use laminarmq_types::queues::replacement::{is_replacing, replaced_job};
use laminarmq_types::queues::{JobAction, JobRefusal, Kind, Position};
use std::sync::Arc;

impl<O: ShardTypeConfig> Partition<O> {
    pub(crate) fn take_queue_input(
        &mut self,
        input: QueueInput<O>,
        token: &mut Token,
        out: &mut Outputs<O>,
    ) -> Result<(), Fatal> {
        match input {
            QueueInput::Request(request, reply) => {
                return self.take_queue_request(request, reply, token, out);
            }
            QueueInput::Groups(reply) => {
                let groups = self
                    .check_ledgers()
                    .map(|()| self.replica.ledgers().keys().cloned().collect());
                Outbox(self.group, out).reply(reply, groups.map(Answer::Groups));
            }
            QueueInput::Mirror(request, reply) => {
                return self.take_mirror_request(request, reply, token, out);
            }
            QueueInput::Schedules(request, reply) => {
                return self.take_schedule_request(request, reply, token, out);
            }
            QueueInput::Clock(now) => {
                self.with_share_groups(out, |groups, _, _| groups.set_time(now));
            }
            QueueInput::Read(done) => {
                self.with_share_groups(out, |groups, replica, _| groups.read_done(done, replica));
            }
        }
        Ok(())
    }

    /// Lets the dispatchers act on the state of the replica. Returns whether they have proposed entries.
    #[inline(always)]
    pub(crate) fn run_share_groups(&mut self, out: &mut Outputs<O>) -> bool {
        let has_groups = self.share_groups.is_some() || !self.replica.ledgers().is_empty();
        has_groups && self.run_present_share_groups(out)
    }

    #[inline(never)]
    fn run_present_share_groups(&mut self, out: &mut Outputs<O>) -> bool {
        if self.replica.is_leader() && self.check_tier_is_known().is_err() {
            // The dispatchers would take the records before the local start for deleted, and skip them.
            return self.with_share_groups(out, |_, _, _| false);
        }
        let before = self.replica.proposed_bytes();
        self.with_share_groups(out, ShareGroups::run);
        self.replica.proposed_bytes() > before
    }

    /// Rejects a second replacement of a job or a letter, and that of a job which a worker has taken since it was prepared.
    #[inline]
    pub(crate) fn check_replacement(
        &mut self,
        batch: &CheckedBatch,
        out: &mut Outputs<O>,
    ) -> Result<(), ShardError> {
        let Some(stamp) = batch.producer().filter(|stamp| is_replacing(stamp.id)) else {
            return Ok(());
        };
        if !self.replica.is_leader() || self.replica.is_stored(batch) {
            return Ok(());
        }
        let is_allowed = !self.replica.knows_producer(stamp.id)
            && replaced_job(stamp.id).is_none_or(|job| {
                self.with_share_groups(out, |groups, _, _| groups.may_replace(job))
            });
        if is_allowed {
            return Ok(());
        }
        Err(ShardError::Unsuitable(
            "the job has changed during its replacement; look at it, and try again".to_owned(),
        ))
    }

    /// Must follow the proposal of each batch with a producer, in the same step.
    #[inline]
    pub(crate) fn finish_replaced_job(&mut self, producer: i64) {
        if let Some(job) = replaced_job(producer)
            && let Some(groups) = &mut self.share_groups
        {
            groups.finish_replaced(job);
        }
    }

    pub(super) fn with_share_groups<T>(
        &mut self,
        out: &mut Outputs<O>,
        work: impl FnOnce(&mut ShareGroups<O>, &mut Replica<O::Env>, &mut Outbox<'_, O>) -> T,
    ) -> T {
        let groups = self
            .share_groups
            .get_or_insert_with(|| Box::new(ShareGroups::new(&self.queue_resources)));
        let out = &mut Outbox(self.group, out);
        groups.follow_leadership(&self.replica, out);
        work(groups, &mut self.replica, out)
    }

    /// Checks that this replica leads, and that its ledgers have all outcomes of earlier leaders.
    pub(super) fn check_ledgers(&self) -> Result<(), ShardError> {
        let replica = &self.replica;
        if replica.has_state_machine() {
            Err(ShardError::InternalTopic)
        } else if !replica.is_leader() || replica.awaits_ledgers() {
            Err(ShardError::NotLeader)
        } else if !replica.is_watermark_known() {
            Err(ShardError::NotAvailable)
        } else {
            self.check_tier_is_known()
        }
    }

    fn take_queue_request(
        &mut self,
        mut request: QueueRequest,
        reply: O::QueueReply,
        token: &mut Token,
        out: &mut Outputs<O>,
    ) -> Result<(), Fatal> {
        self.drop_details_without_space(&mut request.request);
        match self.prepare_ledger(&request, token, out) {
            Ok(Ok(Prepared::Ledger)) => {
                if matches!(request.request, Request::Acquire(_) | Request::Wait(_)) {
                    self.expect_fetch();
                }
                self.with_share_groups(out, |groups, replica, out| {
                    groups.serve(request, reply, replica, out);
                });
            }
            Ok(Ok(Prepared::Replaced(index))) => {
                self.with_share_groups(out, |groups, _, _| {
                    groups.answer_after(index, reply, Answer::Done);
                });
            }
            Ok(Ok(Prepared::Unknown)) => {
                Outbox(self.group, out).reply(reply, Ok(answer_without_ledger(&request.request)));
            }
            Ok(Err(error)) => Outbox(self.group, out).reply(reply, Err(error)),
            Err(fatal) => {
                Outbox(self.group, out).reply(reply, Err(ShardError::Failed));
                return Err(fatal);
            }
        }
        Ok(())
    }

    /// The space that a queue keeps for finishing its jobs does not cover the details of failures.
    fn drop_details_without_space(&self, request: &mut Request) {
        if let Request::Acknowledge(list, _) = request
            && list.iter().any(|given| given.detail.is_some())
            && !self
                .queue_resources
                .budget
                .has_space_for_details(&*self.space)
        {
            for given in list {
                given.detail = None;
            }
        }
    }

    /// Starts, replaces or deletes the ledger of the group, if the request calls for that.
    fn prepare_ledger(
        &mut self,
        request: &QueueRequest,
        token: &mut Token,
        out: &mut Outputs<O>,
    ) -> Result<Result<Prepared, ShardError>, Fatal> {
        let replaces = matches!(request.request, Request::Reset(_) | Request::Delete);
        if replaces
            || !self.with_share_groups(out, |groups, _, _| groups.is_dispatching(&request.group))
        {
            // A ledger has a proposed update only once that is in the log.
            self.settle(token, out)?;
        }
        if let Err(error) = self
            .check_ledgers()
            .and_then(|()| self.check_writable(&request.request))
        {
            return Ok(Err(error));
        }
        let is_known = self.replica.ledgers().contains_key(&request.group);
        let start_at = |position| Change::Start(self.offset_at(position, request.policy.isolation));
        let change = match (&request.request, request.policy.kind) {
            (Request::Reset(position), _) => start_at(*position),
            (Request::Delete, _) if is_known => Change::Delete,
            (Request::Delete, _) => {
                return Ok(Ok(Prepared::Replaced(LogIndex(
                    self.replica.log().end_index() - 1,
                ))));
            }
            _ if is_known => return Ok(Ok(Prepared::Ledger)),
            (Request::Start(position), Kind::Plain) => start_at(*position),
            (Request::Acquire(_) | Request::Wait(_), _) | (_, Kind::Queue) => {
                start_at(Position::Oldest)
            }
            (_, Kind::Plain) => return Ok(Ok(Prepared::Unknown)),
        };
        let update = Update {
            group: Arc::clone(&request.group),
            change,
        };
        let proposed = self.with_share_groups(out, |groups, replica, out| {
            groups.replace(&update, replica, out)
        });
        if replaces {
            return Ok(proposed.map(Prepared::Replaced));
        }
        self.settle(token, out)?;
        Ok(proposed
            .and_then(|_| self.check_ledgers())
            .map(|()| Prepared::Ledger))
    }

    /// Refuses a request whose changes could not be stored, before it has made any.
    fn check_writable(&self, request: &Request) -> Result<(), ShardError> {
        match request {
            Request::Describe
            | Request::List(..)
            | Request::Job(_, JobAction::Show)
            | Request::FindId(_)
            | Request::FindReplacement(_)
            | Request::Details(_)
            | Request::Candidates(..) => return Ok(()),
            // The last of the reserve is for what finishes jobs, and for the trims after that.
            Request::Acquire(_) | Request::Wait(_) => {
                self.check_room_for_command()?;
                // The workers of the source still take these jobs.
                self.check_not_mirror()?;
            }
            // The next step of the mirror would undo these.
            Request::Purge(..)
            | Request::PrepareTrim(_)
            | Request::Job(..)
            | Request::Archive(..) => {
                self.check_not_mirror()?;
            }
            _ => {}
        }
        Ok(self.replica.may_propose_outcomes()?)
    }

    fn offset_at(&self, position: Position, isolation: Isolation) -> Offset {
        let offset = match position {
            Position::Oldest => Offset(0),
            Position::End => self.replica.visible_end(isolation),
            Position::At(offset) => {
                Offset(offset.max(0).cast_unsigned()).min(self.replica.high_watermark())
            }
        };
        offset.max(self.replica.start_offset())
    }
}

enum Prepared {
    /// The group has one, and its dispatcher serves the request.
    Ledger,
    /// The request is done once this entry is committed.
    Replaced(LogIndex),
    Unknown,
}

fn answer_without_ledger<E: LogEnv>(request: &Request) -> Answer<E> {
    match request {
        Request::Acknowledge(list, _) => {
            Answer::Acknowledged(vec![Err(Stale::NotHeld); list.len()])
        }
        Request::Describe => Answer::Progress(None),
        Request::Job(..) => Answer::Job(Err(JobRefusal::Unknown)),
        Request::FindId(_) | Request::FindReplacement(_) => Answer::Found(None),
        Request::Candidates(..) => Answer::Candidates(None),
        Request::Details(_) => Answer::Details(Vec::new()),
        Request::Purge(..) | Request::PrepareTrim(_) => Answer::Purged(0),
        Request::List(..) | Request::Acquire(_) => Answer::Jobs(Jobs {
            runs: Vec::new(),
            reads: Vec::new(),
        }),
        Request::Start(_)
        | Request::Reset(_)
        | Request::Delete
        | Request::Wait(_)
        | Request::Disconnect(_)
        | Request::Close(_)
        | Request::Archive(..) => Answer::Done,
    }
}
