//! Runs the replica, and converts its effects to outputs of the shard.

use super::{Outputs, Partition, Waiting};
use crate::Duplicate;
use crate::delayed_appends::DelayedAppend;
use crate::envelope::{Envelope, Lane};
use crate::{Ack, Appended, Output, ShardTypeConfig};
use laminarmq_replica::queues::IdHash;
use laminarmq_replica::{
    DropReason, Effects, Fatal, LogIndex, Offset, PeerBody, PeerMessage, Reach, ReplicaId, Token,
};
use laminarmq_types::ShardError;

impl<O: ShardTypeConfig> Partition<O> {
    /// Runs the replica until it has nothing left to do, and converts its effects to outputs.
    pub(crate) fn settle(&mut self, token: &mut Token, out: &mut Outputs<O>) -> Result<(), Fatal> {
        let effects = &mut Effects::default();
        self.settle_within(Reach::Disk, token, effects, out)
            .map(drop)
    }

    /// As [`Self::settle`]. Returns false if it has stopped before work that is out of reach. `effects` only lends its memory.
    pub(crate) fn settle_within(
        &mut self,
        reach: Reach,
        token: &mut Token,
        effects: &mut Effects<O::Env>,
        out: &mut Outputs<O>,
    ) -> Result<bool, Fatal> {
        if !self.runs_within(reach) {
            return Ok(false);
        }
        if reach == Reach::Disk {
            self.spare_reserve()?;
        }
        if !self.run(reach, token, effects, out)? {
            return Ok(false);
        }
        self.conclude(out);
        Ok(true)
    }

    fn run(
        &mut self,
        reach: Reach,
        token: &mut Token,
        effects: &mut Effects<O::Env>,
        out: &mut Outputs<O>,
    ) -> Result<bool, Fatal> {
        // First, so that outcomes share a write with the batches of this step.
        let mut has_proposed = self.run_share_groups(out);
        loop {
            if has_proposed && !self.runs_within(reach) {
                return Ok(false);
            }
            self.replica.advance_within(reach, effects)?;
            let more = effects.more;
            self.must_reopen = effects.must_reopen;
            if effects.doubt_resolved {
                self.end_doubt(self.replica.doubt_outcome());
            }
            // Loss of leadership also ends the wait for room.
            let has_room = std::mem::take(&mut self.has_room_for_backlog);
            let got_on = self.power_loss.end_wait_for_groups(&self.replica)
                || has_room
                || !effects.committed.is_empty()
                || !effects.dropped.is_empty()
                || effects.leadership.is_some();
            self.act_on(effects, out);
            if !self.delayed.is_empty() {
                self.answer_delayed(out);
            }
            if !self.runs_within(reach) {
                return Ok(false);
            }
            if got_on && !self.backlog.is_empty() && self.retry_backlog(token, out) {
                continue;
            }
            has_proposed = !more && self.run_share_groups(out);
            if !more && !has_proposed {
                return Ok(true);
            }
        }
    }

    fn conclude(&mut self, out: &mut Outputs<O>) {
        if std::mem::take(&mut self.isr_shrank) {
            self.refuse_out_of_sync(out);
        }
        if let Some(job) = self.replica.take_removal() {
            let group = self.group;
            out.push(Output::RemoveSegments { group, job });
        }
        self.charge_producers();
        let producer_bytes = self.replica.producer_checkpoint_bytes();
        self.space_charge.settle(producer_bytes);
        self.report_full_disk();
        self.publish_status(out);
    }

    /// Proposes queued appends again. Returns whether any was proposed.
    #[inline(never)]
    fn retry_backlog(&mut self, token: &mut Token, out: &mut Outputs<O>) -> bool {
        let before = self.backlog.len();
        while let Some(append) = self.backlog.pop_front() {
            let left = self.backlog.len();
            if let Some(unsettled) = self.propose(append, token, out) {
                self.backlog.push_front(*unsettled);
            }
            if self.backlog.len() > left {
                break;
            }
        }
        self.backlog.len() < before
    }

    /// Empties the lists of the effects.
    fn act_on(&mut self, effects: &mut Effects<O::Env>, out: &mut Outputs<O>) {
        if !effects.messages.is_empty() {
            self.send(&mut effects.messages, out);
        }
        if let Some(job) = effects.persist.take() {
            assert!(!self.persisting, "one job per partition");
            self.persisting = true;
            let durable = self.replica.log().durable_index();
            let ticket = job.ticket.as_ref();
            let entries = ticket.map_or(0, |ticket| ticket.up_to().saturating_sub(durable));
            out.push(Output::Persist {
                group: self.group,
                job,
                entries,
            });
        }
        if !effects.jobs.is_empty() || !effects.commands.is_empty() || effects.reset.is_some() {
            self.pass_on(effects, out);
        }
        for appended in &effects.appended {
            self.appended(appended.token, appended.base_offset, out);
        }
        effects.appended.clear();
        for committed in &effects.committed {
            self.committed(committed.token, committed.index, committed.base_offset, out);
        }
        effects.committed.clear();
        if !effects.dropped.is_empty() {
            self.refuse_dropped(std::mem::take(&mut effects.dropped), out);
        }
    }

    #[inline(never)]
    fn send(&self, messages: &mut Vec<(ReplicaId, PeerMessage)>, out: &mut Outputs<O>) {
        out.extend(messages.drain(..).map(|(to, message)| {
            Output::Send(Envelope {
                group: self.group,
                from: self.replica.id(),
                to,
                lane: lane(&message, self.replica.is_behind(to)),
                message,
            })
        }));
    }

    /// Passes on the work for other threads and for the state machine.
    #[inline(never)]
    fn pass_on(&self, effects: &mut Effects<O::Env>, out: &mut Outputs<O>) {
        let group = self.group;
        out.extend(effects.jobs.drain(..).map(|job| Output::Job { group, job }));
        if effects.reset.is_some() && self.replica.has_state_machine() {
            out.push(Output::Reset { group });
        }
        let commands = effects.commands.drain(..);
        out.extend(commands.map(|(index, command)| Output::Command {
            group,
            index,
            command,
        }));
    }

    #[cold]
    fn refuse_dropped(&mut self, dropped: Vec<(Token, DropReason)>, out: &mut Outputs<O>) {
        for (token, reason) in dropped {
            let error = match reason {
                DropReason::NeverAppended => ShardError::NotLeader,
                DropReason::Overwritten => ShardError::Unconfirmed,
            };
            if let Some(waiting) = self.waiting.remove(token) {
                waiting.refuse(error, out);
            }
        }
    }

    fn appended(&mut self, token: Token, base_offset: Offset, out: &mut Outputs<O>) {
        let Some(waiting) = self.waiting.get_mut(token) else {
            return;
        };
        if let Waiting::Append { reply, .. } = waiting {
            O::release_memory(reply);
        }
        if matches!(waiting, Waiting::Append { ack: Ack::None, .. })
            && let Waiting::Append {
                reply, duplicates, ..
            } = std::mem::replace(waiting, Waiting::Answered)
        {
            let result = Ok(self.placed(base_offset, None, &duplicates));
            out.push(Output::Appended { reply, result });
        }
    }

    fn committed(
        &mut self,
        token: Token,
        index: LogIndex,
        base_offset: Offset,
        out: &mut Outputs<O>,
    ) {
        match self.waiting.remove(token) {
            Some(Waiting::Append {
                ack,
                reply,
                duplicates,
            }) => {
                let delayed = DelayedAppend {
                    index,
                    term: self.replica.leader_epoch(),
                    min_in_sync: match ack {
                        Ack::None => 1,
                        Ack::Quorum { min_in_sync } => min_in_sync,
                    },
                    base_offset,
                    repeated: None,
                    duplicates,
                    reply,
                };
                self.delay(delayed, out);
            }
            Some(Waiting::Command { reply }) => {
                out.push(Output::Proposed {
                    reply,
                    result: Ok(index),
                });
            }
            Some(Waiting::Trim { reply }) => out.push(Output::Trimmed {
                reply,
                result: Ok(self.replica.start_offset()),
            }),
            Some(Waiting::Answered) | None => {}
        }
    }

    /// The originals of duplicates are looked up only now, because they may have been proposed just before the batch, or within it.
    #[inline]
    pub(crate) fn placed(
        &self,
        base_offset: Offset,
        repeated: Option<i64>,
        duplicates: &[(u32, IdHash)],
    ) -> Appended {
        let with_original = |&(index, id): &(u32, IdHash)| {
            let stored = self.replica.job_ids().find(id, i64::MIN);
            let offset = base_offset.get() + u64::from(index);
            let original = stored.filter(|stored| stored.offset.get() < offset);
            Duplicate { index, original }
        };
        Appended {
            base_offset,
            start_offset: self.replica.start_offset(),
            repeated,
            duplicates: match duplicates {
                [] => Box::default(),
                _ => duplicates.iter().map(with_original).collect(),
            },
        }
    }
}

/// Entries for a lagging or damaged follower are sent on the bulk lane, so that they do not delay new entries.
fn lane(message: &PeerMessage, is_behind: bool) -> Lane {
    match &message.body {
        PeerBody::Append { entries, .. } if !entries.is_empty() && is_behind => Lane::Bulk,
        PeerBody::RepairReply(_) if message.payload_bytes() > 0 => Lane::Bulk,
        _ => Lane::Live,
    }
}
