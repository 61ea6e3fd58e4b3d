//! Serves the requests with which a mirror copies the state of share groups.

use crate::ShardTypeConfig;
use crate::partition::{Outputs, Partition};
use crate::queues::share_groups::{Outbox, ShareGroups};
use crate::queues::{Answer, MirrorAnswer, MirrorRequest};
use laminarmq_replica::queues::{ShareChange, ShareStep, ShareStepError};
use laminarmq_replica::{Fatal, LogIndex, Token};
use laminarmq_types::ShardError;

/// Each has a copy of all ledgers, and waits for as long as nothing is committed.
const WAITING_SNAPSHOTS_MAX: usize = 8;

impl<O: ShardTypeConfig> Partition<O> {
    /// Call it when a mirror is finished. Its dispatchers may have applied settings of the source that were outdated.
    pub(crate) fn end_dispatchers(&mut self, out: &mut Outputs<O>) {
        if let Some(groups) = &mut self.share_groups {
            groups.refuse_all(&ShardError::NotAvailable, &mut Outbox(self.group, out));
        }
    }

    pub(super) fn take_mirror_request(
        &mut self,
        request: MirrorRequest,
        reply: O::QueueReply,
        token: &mut Token,
        out: &mut Outputs<O>,
    ) -> Result<(), Fatal> {
        // A ledger has a proposed update only once that is in the log.
        if let Err(fatal) = self.settle(token, out) {
            Outbox(self.group, out).reply(reply, Err(ShardError::Failed));
            return Err(fatal);
        }
        match self
            .check_ledgers()
            .and_then(|()| self.serve_mirror(request, out))
        {
            Ok((index, answer)) => self.with_share_groups(out, |groups, _, _| {
                groups.answer_after(index, reply, Answer::Mirror(Box::new(answer)));
            }),
            Err(error) => Outbox(self.group, out).reply(reply, Err(error)),
        }
        Ok(())
    }

    /// Also returns the entry that must be committed before the answer.
    fn serve_mirror(
        &mut self,
        request: MirrorRequest,
        out: &mut Outputs<O>,
    ) -> Result<(LogIndex, MirrorAnswer<O::Env>), ShardError> {
        match request {
            MirrorRequest::Snapshot(ids_from) => {
                let groups = self.share_groups.as_deref();
                if groups.is_some_and(|it| it.mirror_answers() >= WAITING_SNAPSHOTS_MAX) {
                    return Err(ShardError::NotAvailable);
                }
                let mut snapshot = self.replica.share_snapshot(ids_from);
                snapshot.with_workers = groups.map(ShareGroups::with_workers).unwrap_or_default();
                Ok((snapshot.last, MirrorAnswer::Snapshot(snapshot)))
            }
            MirrorRequest::Timetable(term, index) => {
                if term != self.replica.leader_epoch() || !self.replica.is_visible(index) {
                    return Err(ShardError::NotAvailable);
                }
                let plan = self.replica.plan_outcomes(index)?;
                let plan = plan.ok_or(ShardError::NotAvailable)?;
                Ok((index, MirrorAnswer::Timetable(plan)))
            }
            MirrorRequest::Step(step) => {
                let index = self.propose_share_step(step, out)?;
                Ok((index, MirrorAnswer::Written(index)))
            }
        }
    }

    fn propose_share_step(
        &mut self,
        step: ShareStep,
        out: &mut Outputs<O>,
    ) -> Result<LogIndex, ShardError> {
        self.check_room_for_command()?;
        let group = match &step.change {
            ShareChange::Ledger { group, .. } => Some(group.clone()),
            ShareChange::Timetable(_) | ShareChange::Ids(..) => None,
        };
        let index = self
            .replica
            .propose_share_step(step)
            .map_err(|error| match error {
                ShareStepError::Stale | ShareStepError::Ahead => ShardError::NotAvailable,
                ShareStepError::Invalid => ShardError::Unsuitable(error.to_string()),
                ShareStepError::Propose(error) => error.into(),
            })?;
        if let Some(group) = group {
            self.with_share_groups(out, |groups, _, out| groups.end_dispatcher(&group, out));
        }
        Ok(index)
    }
}
