//! Append path up to the log: a batch is accepted, queued until there is room, recognised as a duplicate,
//! or rejected.

use super::{Partition, Waiting, next};
use crate::delayed_appends::DelayedAppend;
use crate::{Ack, Append, Output, ShardTypeConfig};
use laminarmq_kafka::batch::{CheckedBatch, ProducerStamp};
use laminarmq_replica::queues::{BatchIds, DuplicateIds};
use laminarmq_replica::{Fatal, ProposeError, Proposed, Token};
use laminarmq_types::ShardError;

type Outputs<O> = Vec<Output<O>>;

/// The ticks after which a backlog counts as waiting for slow replicas.
const BACKLOG_TICKS_MIN: u32 = 5;

/// No backlog is written beyond this number of uncommitted entries, each of which takes some memory, or beyond this size of them.
const UNCOMMITTED_ENTRIES_MAX: u64 = 1 << 19;
const UNCOMMITTED_BYTES_MAX: u64 = 1 << 30;

impl<O: ShardTypeConfig> Partition<O> {
    #[inline]
    pub(crate) fn append(
        &mut self,
        append: Append<O>,
        token: &mut Token,
        out: &mut Outputs<O>,
    ) -> Result<(), Fatal> {
        if !self.backlog.is_empty() {
            self.backlog.push_back(append);
        } else if let Some(unsettled) = self.propose(append, token, out) {
            // The batch may be a duplicate of one that is still pending. It is recognised once that one
            // is in the log.
            self.settle(token, out)?;
            let again = self.propose(*unsettled, token, out);
            assert!(again.is_none(), "all proposed entries are in the log");
        }
        Ok(())
    }

    /// Proposes a batch, or queues it for later. Returns the batch if pending entries must be appended to
    /// the log first.
    pub(super) fn propose(
        &mut self,
        append: Append<O>,
        token: &mut Token,
        out: &mut Outputs<O>,
    ) -> Option<Box<Append<O>>> {
        if self.power_loss.awaits_groups(&self.replica) {
            self.backlog.push_front(append);
            return None;
        }
        if let Err(error) = self.admit(&append, out) {
            out.push(Output::Appended {
                reply: append.reply,
                result: Err(error),
            });
            return None;
        }
        let segments = self.replica.log().segments();
        if self
            .observed
            .is_due_to_roll(segments, append.roll_before_ms)
        {
            self.replica.roll_next();
        }
        let this = next(token);
        let stamp = append.batch.producer();
        let mut duplicates = DuplicateIds::default();
        let checked = match &append.ids {
            None => self.replica.check_batch(&append.batch),
            Some(ids) => self.propose_jobs(&append.batch, ids, this, &mut duplicates),
        };
        let proposed = match checked {
            Err(ProposeError::Full { .. }) => {
                self.backlog.push_front(append);
                return None;
            }
            Err(ProposeError::Unsettled) => return Some(Box::new(append)),
            Err(error) => Err(error),
            Ok(Some(proposed)) => Ok(proposed),
            Ok(None) => (self.replica.enqueue_batch(append.batch, this)).map(|()| Proposed::Queued),
        };
        let Append { ack, reply, .. } = append;
        match proposed {
            Ok(Proposed::Queued) => {
                if let Some(stamp) = stamp {
                    self.took_batch_of(stamp.id);
                }
                let waiting = Waiting::Append {
                    ack,
                    reply,
                    duplicates,
                };
                self.waiting.insert(this, waiting);
            }
            Ok(original) => self.answer_duplicate(original, ack, reply, duplicates, out),
            Err(error) => {
                let result = Err(self.error_for_producer(error, stamp));
                out.push(Output::Appended { reply, result });
            }
        }
        None
    }

    /// The checks of the partition, which precede those of its replica. They take the disk space of the batch.
    fn admit(&mut self, append: &Append<O>, out: &mut Outputs<O>) -> Result<(), ShardError> {
        let stamp = append.batch.producer();
        let checked = self
            .check_not_mirror()
            .and_then(|()| self.check_in_sync(append.ack))
            .and_then(|()| self.check_replacement(&append.batch, out))
            .and_then(|()| self.check_producer_memory(stamp))
            .and_then(|()| self.check_room(&append.batch));
        match checked {
            Ok(()) if stamp.is_some_and(|stamp| self.comes_too_early(stamp)) => {
                Err(ShardError::NotLeader)
            }
            // Producers do not retry such a batch.
            lasting @ Err(
                ShardError::QueueFull { .. } | ShardError::Mirror | ShardError::Unsuitable(_),
            ) => lasting,
            may => may.inspect_err(|_| self.comes_again(stamp)),
        }
    }

    /// Unlike [`Replica::check_batch`](laminarmq_replica::Replica::check_batch), it also proposes a batch that is new.
    #[inline(never)]
    fn propose_jobs(
        &mut self,
        batch: &CheckedBatch,
        ids: &BatchIds,
        token: Token,
        duplicates: &mut DuplicateIds,
    ) -> Result<Option<Proposed>, ProposeError> {
        let budget = &self.queue_resources.budget;
        let ids_max = budget.ids_max(self.replica.job_ids().count());
        let proposed;
        (proposed, *duplicates) =
            (self.replica).propose_jobs(batch.clone(), ids, ids_max, token)?;
        Ok(Some(proposed))
    }

    fn took_batch_of(&mut self, producer: i64) {
        self.finish_replaced_job(producer);
        if !self.sequence_gaps.is_empty() {
            self.sequence_gaps.taken(producer);
        }
    }

    #[cold]
    fn answer_duplicate(
        &mut self,
        original: Proposed,
        ack: Ack,
        reply: O::AppendReply,
        duplicates: DuplicateIds,
        out: &mut Outputs<O>,
    ) {
        let Proposed::Duplicate {
            index,
            base_offset,
            timestamp,
        } = original
        else {
            unreachable!("the batch was not queued");
        };
        let min_in_sync = match ack {
            Ack::None => {
                let result = Ok(self.placed(base_offset, Some(timestamp), &duplicates));
                return out.push(Output::Appended { reply, result });
            }
            Ack::Quorum { min_in_sync } => min_in_sync,
        };
        let delayed = DelayedAppend {
            index,
            term: self.replica.leader_epoch(),
            min_in_sync,
            base_offset,
            repeated: Some(timestamp),
            duplicates,
            reply,
        };
        self.delay(delayed, out);
    }

    #[cold]
    fn error_for_producer(
        &mut self,
        error: ProposeError,
        stamp: Option<ProducerStamp>,
    ) -> ShardError {
        if matches!(error, ProposeError::NoRoom) {
            self.comes_again(stamp);
        }
        match error {
            ProposeError::SequenceGap { expected, .. }
                if stamp.is_some_and(|stamp| self.is_ahead(stamp, expected)) =>
            {
                ShardError::NotLeader
            }
            ProposeError::NotLeader { .. } | ProposeError::HandingOver => {
                self.comes_again(stamp);
                ShardError::NotLeader
            }
            error => error.into(),
        }
    }

    /// Handles a tick. If the backlog waits for other nodes, and other clients need its memory, it may go into the log although too
    /// much of that is uncommitted. It is rejected only if that is impossible, because batches with `acks=0` are then lost.
    ///
    /// Returns whether the backlog must be proposed again.
    pub(super) fn make_room_for_backlog(&mut self, out: &mut Outputs<O>) -> bool {
        self.replica.allow_uncommitted(0);
        let awaits_groups = self.power_loss.awaits_groups(&self.replica);
        let waits_for_others = awaits_groups || self.replica.members().voters.len() > 1;
        if self.backlog.is_empty() || !waits_for_others {
            self.backlog_ticks = 0;
            return false;
        }
        self.backlog_ticks = self.backlog_ticks.saturating_add(1);
        if self.backlog_ticks < BACKLOG_TICKS_MIN {
            return false;
        }
        let mut is_needed = false;
        let mut bytes = self.replica.uncommitted_bytes();
        for append in &self.backlog {
            is_needed |= O::record_backlog(&append.reply);
            bytes += append.batch.size() as u64;
        }
        if !is_needed {
            return false;
        }
        let fits = self.replica.uncommitted_entries() < UNCOMMITTED_ENTRIES_MAX
            && self.replica.uncommitted_bytes() < UNCOMMITTED_BYTES_MAX;
        if fits && !awaits_groups {
            self.replica.allow_uncommitted(bytes);
            self.has_room_for_backlog = true;
        } else {
            self.reject_backlog(out);
        }
        self.has_room_for_backlog
    }

    /// None of its requests has had an effect, so a retry repeats nothing.
    fn reject_backlog(&mut self, out: &mut Outputs<O>) {
        for append in std::mem::take(&mut self.backlog) {
            self.comes_again(append.batch.producer());
            out.push(Output::Appended {
                reply: append.reply,
                result: Err(ShardError::TooManyDelayed),
            });
        }
    }

    /// Records that a batch was rejected with a retriable error.
    pub(crate) fn comes_again(&mut self, stamp: Option<ProducerStamp>) {
        if let Some(stamp) = stamp {
            self.sequence_gaps.refused(stamp);
        }
    }

    /// Whether earlier batches of the same producer may still be retried, while this replica has no state
    /// for the producer and would accept any sequence number.
    fn comes_too_early(&mut self, stamp: ProducerStamp) -> bool {
        if !self.replica.is_leader() || self.replica.knows_producer(stamp.id) {
            return false;
        }
        let may_lack_batches = self.may_lack_batches_of(stamp.id);
        self.sequence_gaps
            .must_wait_as_unknown(stamp, may_lack_batches)
    }

    /// Whether a sequence gap before a batch may be due to rejected batches that the producer will retry.
    /// `expected` is the next sequence number according to the log.
    fn is_ahead(&mut self, stamp: ProducerStamp, expected: i32) -> bool {
        self.sequence_gaps
            .must_wait_for_retry(stamp, Some(expected))
            || self.may_lack_batches_of(stamp.id) && self.sequence_gaps.is_ahead(stamp, expected)
    }

    /// Whether another leader may have rejected batches that the producer will retry here.
    fn may_lack_batches_of(&self, producer: i64) -> bool {
        self.replica.members().voters.len() > 1
            && !self.replica.has_batch_from_current_term(producer)
    }
}
