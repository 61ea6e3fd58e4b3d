//! Proposes batches, after checking those of idempotent producers against the producer state.
//!
//! A checkpoint replaces that state on every replica, so the leader evicts producers by leaving them out of one.

use laminarmq::LogEnv;
use laminarmq_kafka::batch::{CheckedBatch, ProducerStamp};

use crate::payload_queue::Waiting;
use crate::producers::{Eviction, SequenceError, Verdict};
use crate::replica::Replica;
use crate::{EntryKind, LogIndex, Offset, ProposeError, Token};

/// The result of proposing a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Proposed {
    /// The batch was proposed; its token is returned in the effects.
    Queued,
    /// The log already contains the same batch of the same producer. The token is not returned. The
    /// batch can be acknowledged once [`Replica::is_visible`] returns true for its index.
    Duplicate {
        /// Index of its entry.
        index: LogIndex,
        /// The offset of its first record.
        base_offset: Offset,
        /// Its max timestamp in milliseconds.
        timestamp: i64,
    },
}

impl<E: LogEnv> Replica<E> {
    /// Proposes a validated batch. Its offset is assigned when it is appended to the log.
    ///
    /// `token` is returned in the effects; see [`Effects`](crate::Effects). A batch of an
    /// idempotent producer is compared with the producer state: it may be a duplicate, or be
    /// rejected.
    pub fn propose_batch(
        &mut self,
        batch: CheckedBatch,
        token: Token,
    ) -> Result<Proposed, ProposeError> {
        if let Some(repeated) = self.check_batch(&batch)? {
            return Ok(repeated);
        }
        self.enqueue_batch(batch, token).map(|()| Proposed::Queued)
    }

    /// The first half of [`Self::propose_batch`], for a caller that keeps a rejected batch. Returns the result for a batch that the log
    /// has already.
    #[inline]
    pub fn check_batch(&mut self, batch: &CheckedBatch) -> Result<Option<Proposed>, ProposeError> {
        self.may_propose(batch.size() as u64)?;
        self.check_transaction(batch)?;
        if let Some(stamp) = batch.producer()
            && let Verdict::Duplicate(known) = self.check_producer(stamp, batch)?
        {
            return Ok(Some(Proposed::Duplicate {
                index: known.index,
                base_offset: known.base_offset,
                timestamp: known.timestamp,
            }));
        }
        Ok(None)
    }

    /// The second half, which must directly follow the first.
    #[inline]
    pub fn enqueue_batch(&mut self, batch: CheckedBatch, token: Token) -> Result<(), ProposeError> {
        let stamp = batch.producer();
        let last_delta = batch.last_offset_delta();
        let index = self.consensus.propose(EntryKind::Data)?;
        let records = u64::from(last_delta) + 1;
        self.enqueue(index, records, Some(token), Waiting::Batch(batch));
        if let Some(stamp) = stamp {
            self.derived.producers.propose(stamp, last_delta);
        }
        if self.derived.checkpoint.is_due(self.config.segment_bytes) {
            self.propose_checkpoint();
        }
        Ok(())
    }

    /// Whether the log already contains this batch of an idempotent producer, so that proposing it again writes
    /// nothing.
    pub fn is_stored(&self, batch: &CheckedBatch) -> bool {
        let verdict = batch
            .producer()
            .map(|stamp| self.check_producer(stamp, batch));
        matches!(verdict, Some(Ok(Verdict::Duplicate(_))))
    }

    /// Whether there is any state for an idempotent producer. Any batch of an unknown producer is accepted.
    pub fn knows_producer(&self, id: i64) -> bool {
        self.derived.producers.knows(id)
    }

    /// The last entry for which [`Replica::is_visible`] is true. No truncation removes it.
    pub fn visible_index(&self) -> LogIndex {
        self.visible
    }

    /// Number of idempotent producers in the state.
    pub fn producer_count(&self) -> usize {
        self.derived.producers.table().len()
    }

    /// The size in bytes that they have in each checkpoint.
    pub fn producer_checkpoint_bytes(&self) -> u64 {
        self.derived.producers.table().encoded_bytes()
    }

    /// The most bytes that a further batch of this producer adds to each checkpoint.
    pub fn producer_checkpoint_growth(&self, id: i64) -> u64 {
        self.derived.producers.table().growth_bytes(id)
    }

    /// Number of idempotent producers without a batch after this entry. Takes time in proportion to the result.
    pub fn producers_idle_after(&self, index: LogIndex) -> usize {
        self.derived.producers.table().count_up_to(index)
    }

    /// As leader: proposes a checkpoint that evicts the least recently used producers until `keep` are left, but none with a batch
    /// after the entry `idle_up_to`. Returns how many that are now; unless it is 0, [`Replica::advance`] must be called.
    pub fn evict_producers(&mut self, idle_up_to: LogIndex, keep: usize) -> usize {
        if self.may_propose(0).is_err() {
            return 0;
        }
        let eviction = Eviction { idle_up_to, keep };
        let count = eviction.count(self.derived.producers.table());
        if count == 0 || !self.propose_checkpoint() {
            return 0;
        }
        // The producers are chosen when the entry is appended: batches that were proposed before it may be theirs.
        self.derived.producers.eviction = Some(eviction);
        count
    }

    /// Whether this replica is the leader and has a batch of this idempotent producer from its current term. If so, it
    /// has accepted batches that the producer sent since the leader changed.
    pub fn has_batch_from_current_term(&self, id: i64) -> bool {
        let began = self.own_noop.filter(|it| it.term == self.leader_epoch());
        let newest = self.derived.producers.newest_of(id);
        began.is_some_and(|began| newest.is_some_and(|newest| newest > began.index))
    }

    fn check_producer(
        &self,
        stamp: ProducerStamp,
        batch: &CheckedBatch,
    ) -> Result<Verdict, ProposeError> {
        match self
            .derived
            .producers
            .check(stamp, batch.last_offset_delta())
        {
            Ok(Verdict::Unsettled) => Err(ProposeError::Unsettled),
            Ok(verdict) => Ok(verdict),
            Err(SequenceError::Gap { expected, given }) => {
                Err(ProposeError::SequenceGap { expected, given })
            }
            Err(SequenceError::OldEpoch { current, given }) => {
                Err(ProposeError::OldProducerEpoch { current, given })
            }
        }
    }
}
