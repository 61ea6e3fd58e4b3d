//! Proposes batches, and maintains the producer state for idempotent producers.
//!
//! The leader regularly writes a checkpoint of its producer state to the log. Opening a replica
//! then reads only the newest checkpoint and the entries after it, whatever the length of the log. A checkpoint
//! replaces the state on every replica, so the leader evicts producers by leaving them out of one.

use bytes::Bytes;
use laminarmq::{Log, LogEnv, ReadError, poll_ready};
use laminarmq_kafka::batch::{BatchHeader, CheckedBatch, HEAD_BYTES, ProducerStamp};

use crate::losses::Losses;
use crate::payload_queue::Waiting;
use crate::producers::{
    Checkpoint, KnownBatch, PRODUCERS_BYTES_MAX, Producers, SequenceError, Table, Verdict,
};
use crate::replica::Replica;
use crate::replica::append::parse_head;
use crate::replica::lost_markers::LostMarker;
use crate::unwritten::Unwritten;
use crate::{
    EntryKind, FLAG_MARKER, FLAG_PRODUCER, FLAG_ROLL, Fatal, LogIndex, Offset, OpenError, Payload,
    ProposeError, Token,
};

/// Size in bytes of the batches between two checkpoints; after a crash, at most this much is read
/// again.
const CHECKPOINT_BYTES: u64 = 64 << 20;
/// Entries between two checkpoints; after a crash, at most this many index entries are read again.
const CHECKPOINT_ENTRIES: u64 = 1 << 16;
/// Minimum number of entries since the last checkpoint for a checkpoint when the log is closed.
const CLOSING_ENTRIES: u64 = 1 << 12;
/// Minimum number of batches of idempotent producers for a checkpoint after a roll: in total, and per known producer.
const ROLL_BATCHES: u64 = 256;
const ROLL_BATCHES_PER_PRODUCER: u64 = 32;

// A checkpoint must be small compared with the data between two checkpoints.
const _: () = assert!(PRODUCERS_BYTES_MAX * 16 <= CHECKPOINT_BYTES);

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

/// The producers that a checkpoint leaves out, least recently used first.
#[derive(Clone, Copy, Debug)]
struct Eviction {
    /// Producers with a batch after this entry stay.
    idle_up_to: LogIndex,
    /// At least this many producers stay.
    keep: usize,
}

impl Eviction {
    fn count(self, table: &Table) -> usize {
        let idle = table.count_up_to(self.idle_up_to);
        idle.min(table.len().saturating_sub(self.keep))
    }
}

/// Entries after the newest checkpoint.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SinceCheckpoint {
    /// Index of the newest checkpoint; 0 if there is none.
    pub(super) last: LogIndex,
    bytes: u64,
    entries: u64,
    /// Number of batches of idempotent producers.
    flagged: u64,
    /// Whether a checkpoint is proposed and not in the log yet.
    queued: bool,
    /// What that checkpoint evicts.
    eviction: Option<Eviction>,
    /// Whether one of the entries of the current `Ready` began a segment.
    rolled: bool,
}

impl SinceCheckpoint {
    pub(super) fn count(&mut self, flags: u8, bytes: u64) {
        self.bytes += bytes;
        self.entries += 1;
        self.rolled |= flags & FLAG_ROLL != 0;
        self.flagged += u64::from(flags & FLAG_PRODUCER != 0);
    }

    pub(super) fn written(&mut self, at: LogIndex) {
        *self = Self {
            last: at,
            ..Self::default()
        };
    }

    /// The `Ready` is processed: a proposed checkpoint is now in the log, or was dropped.
    pub(super) fn end_ready(&mut self) {
        self.queued = false;
        self.eviction = None;
    }

    /// Entries from `from` on were truncated, possibly with the newest checkpoint.
    pub(super) fn truncate(&mut self, from: LogIndex) {
        if self.last >= from {
            // The previous checkpoint is not known. An index that is too low only causes an extra
            // checkpoint.
            self.last = LogIndex(0);
        }
    }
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
        self.may_propose(batch.size() as u64)?;
        self.check_transaction(&batch)?;
        let stamp = batch.producer();
        if let Some(stamp) = stamp
            && let Verdict::Duplicate(known) = self.check_producer(stamp, &batch)?
        {
            return Ok(Proposed::Duplicate {
                index: known.index,
                base_offset: known.base_offset,
                timestamp: known.timestamp,
            });
        }
        let last_delta = batch.last_offset_delta();
        let waiting = Waiting::Batch(Box::new(batch));
        self.propose(EntryKind::Data, u64::from(last_delta) + 1, token, waiting)?;
        if let Some(stamp) = stamp {
            self.producers.propose(stamp, last_delta);
        }
        if self.checkpoint.bytes >= CHECKPOINT_BYTES
            || self.checkpoint.entries >= CHECKPOINT_ENTRIES
        {
            self.propose_checkpoint();
        }
        Ok(Proposed::Queued)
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
        self.producers.knows(id)
    }

    /// The last entry for which [`Replica::is_visible`] is true. No truncation removes it.
    pub fn visible_index(&self) -> LogIndex {
        self.visible
    }

    /// Number of idempotent producers in the state.
    pub fn producer_count(&self) -> usize {
        self.producers.table().len()
    }

    /// Number of idempotent producers without a batch after this entry. Takes time in proportion to the result.
    pub fn producers_idle_after(&self, index: LogIndex) -> usize {
        self.producers.table().count_up_to(index)
    }

    /// As leader: proposes a checkpoint that evicts the least recently used producers until `keep` are left, but none with a batch
    /// after the entry `idle_up_to`. Returns how many that are now; unless it is 0, [`Replica::advance`] must be called.
    pub fn evict_producers(&mut self, idle_up_to: LogIndex, keep: usize) -> usize {
        if self.may_propose(0).is_err() {
            return 0;
        }
        let eviction = Eviction { idle_up_to, keep };
        let count = eviction.count(self.producers.table());
        if count == 0 || !self.propose_checkpoint() {
            return 0;
        }
        // The producers are chosen when the entry is appended: batches that were proposed before it may be theirs.
        self.checkpoint.eviction = Some(eviction);
        count
    }

    /// Whether this replica is the leader and has a batch of this idempotent producer from its current term. If so, it
    /// has accepted batches that the producer sent since the leader changed.
    pub fn has_batch_from_current_term(&self, id: i64) -> bool {
        let began = self.own_noop.filter(|it| it.term == self.leader_epoch());
        let newest = self.producers.newest_of(id);
        began.is_some_and(|began| newest.is_some_and(|newest| newest > began.index))
    }

    fn check_producer(
        &self,
        stamp: ProducerStamp,
        batch: &CheckedBatch,
    ) -> Result<Verdict, ProposeError> {
        match self.producers.check(stamp, batch.last_offset_delta()) {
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

    /// Proposes a checkpoint before the log is closed, if that makes the next start faster. Returns whether it did;
    /// then [`Replica::advance`] must be called.
    pub fn prepare_close(&mut self) -> bool {
        let worth = self.checkpoint.flagged > 0 || self.checkpoint.entries >= CLOSING_ENTRIES;
        worth && self.may_propose(0).is_ok() && self.propose_checkpoint()
    }

    /// Proposes a checkpoint after a full segment: compaction removes the batches of idempotent producers only before one.
    pub(super) fn checkpoint_after_roll(&mut self) {
        if !std::mem::take(&mut self.checkpoint.rolled) {
            return;
        }
        let least =
            ROLL_BATCHES.max(ROLL_BATCHES_PER_PRODUCER * self.producers.table().len() as u64);
        if self.checkpoint.flagged >= least && self.may_propose(0).is_ok() {
            self.propose_checkpoint();
        }
    }

    /// Proposes a checkpoint, which is created when its entry is appended. Returns whether one is
    /// pending.
    pub(super) fn propose_checkpoint(&mut self) -> bool {
        if !self.checkpoint.queued {
            let number = self.queue.next_number();
            // During a leadership transfer, the next leader writes the checkpoint.
            let Ok(index) = self.consensus.propose(EntryKind::Producers, number) else {
                return false;
            };
            self.enqueue(index, 0, None, Waiting::Checkpoint);
            self.checkpoint.queued = true;
        }
        true
    }

    /// The encoded checkpoint for the next entry in the log.
    pub(super) fn checkpoint_payload(&self) -> Payload {
        let table = self.producers.table();
        let evicted = self.checkpoint.eviction.map_or(0, |it| it.count(table));
        Payload::whole(Bytes::from(self.producers.encode(table.len() - evicted)))
    }

    /// Restores the producer state from before entry `from`: the entries from there on were
    /// truncated.
    pub(super) fn unlearn(&mut self, from: LogIndex) -> Result<(), Fatal> {
        if self.producers.truncate(from) {
            self.checkpoint.truncate(from);
        } else {
            // These entries were in the log when it was opened, so their changes cannot be undone.
            let store = self.consensus.store();
            let end = store.written_end().min(from);
            (self.producers, self.checkpoint) = read_producers(
                store.log(),
                &store.losses,
                &self.damage.markers.replacements,
                end,
            )?;
            self.producers.settle(self.visible);
            let unwritten = store.unwritten().into_iter().flat_map(Unwritten::iter);
            let unwritten: Vec<_> = unwritten.map(|entry| entry.cached.clone()).collect();
            for entry in unwritten {
                let header = parse_head(&entry.payload);
                let (index, payload) = (entry.at.index, &entry.payload);
                self.learn(index, entry.kind, entry.flags, payload, header.as_ref())?;
            }
        }
        Ok(())
    }

    /// Updates the producer state for an entry that is about to be appended. `header` is that of a batch.
    pub(super) fn learn(
        &mut self,
        index: LogIndex,
        kind: EntryKind,
        flags: u8,
        payload: &Payload,
        header: Option<&BatchHeader>,
    ) -> Result<(), Fatal> {
        match kind {
            EntryKind::Data if flags & FLAG_PRODUCER != 0 => {
                if let Some((id, epoch, batch)) = header.and_then(|head| known_batch(index, head)) {
                    self.producers.append(id, epoch, batch);
                }
            }
            // The leader's own checkpoint is equal to its producer state unless it evicts, so it need not be decoded.
            EntryKind::Producers
                if self.is_leader() && self.producers.table().is_whole_in(&payload.body) =>
            {
                self.checkpoint.written(index);
                return Ok(());
            }
            EntryKind::Producers => {
                let what = NO_CHECKPOINT;
                let checkpoint = Checkpoint::decode(&payload.body, index)
                    .map_err(|_| Fatal::Entry { index, what })?;
                self.producers.load(index, checkpoint);
                self.checkpoint.written(index);
                return Ok(());
            }
            _ => {}
        }
        let learned = self
            .producers
            .learn_transaction(index, (kind, flags), payload, header);
        learned.ok_or(Fatal::Entry {
            index,
            what: NO_TRANSACTION,
        })?;
        self.checkpoint.count(flags, payload.len() as u64);
        Ok(())
    }
}

/// The producer id, epoch and batch metadata from a batch header; `None` if the batch is not
/// idempotent.
fn known_batch(index: LogIndex, header: &BatchHeader) -> Option<(i64, i16, KnownBatch)> {
    let batch = KnownBatch {
        index,
        base_offset: Offset(u64::try_from(header.base_offset).ok()?),
        base_sequence: header.base_sequence,
        last_delta: u32::try_from(header.last_offset_delta).ok()?,
        timestamp: header.max_timestamp,
    };
    let possible =
        header.producer_id >= 0 && header.producer_epoch >= 0 && batch.base_sequence >= 0;
    possible.then_some((header.producer_id, header.producer_epoch, batch))
}

/// Why the producer state cannot be read from the log.
#[derive(Debug)]
pub(super) enum ProducersUnread {
    Read(ReadError),
    /// The entry is not what its kind and its flags say.
    Entry(LogIndex, &'static str),
}

const NO_TRANSACTION: &str = "not an entry of a transaction";
const NO_CHECKPOINT: &str = "not a checkpoint of the producer state";

impl From<ReadError> for ProducersUnread {
    fn from(error: ReadError) -> Self {
        Self::Read(error)
    }
}

impl From<ProducersUnread> for OpenError {
    fn from(error: ProducersUnread) -> Self {
        match error {
            ProducersUnread::Read(error) => Self::Read(error),
            ProducersUnread::Entry(index, what) => Self::Entry { index, what },
        }
    }
}

impl From<ProducersUnread> for Fatal {
    fn from(error: ProducersUnread) -> Self {
        match error {
            ProducersUnread::Read(error) => Self::Read(error),
            ProducersUnread::Entry(index, what) => Self::Entry { index, what },
        }
    }
}

/// Reads the producer state before entry `end` from the log: the newest checkpoint, and the batches after it.
pub(super) fn read_producers<E: LogEnv>(
    log: &Log<E>,
    losses: &Losses,
    lost_markers: &[LostMarker],
    end: LogIndex,
) -> Result<(Producers, SinceCheckpoint), ProducersUnread> {
    let mut producers = Producers::default();
    let mut since = SinceCheckpoint::default();
    let mut first = log.start_index();
    for index in losses.intact(log.start_index()..end.get()).rev() {
        if poll_ready(log.entry(index))?.kind == EntryKind::Producers.as_u8() {
            let record = poll_ready(log.read(index))?;
            let at = LogIndex(index);
            let checkpoint = Checkpoint::decode(&record.value, at);
            producers.load(
                at,
                checkpoint.map_err(|_| ProducersUnread::Entry(at, NO_CHECKPOINT))?,
            );
            if producers.transactions.table().is_used() {
                // A discard may have added aborts of which the checkpoint does not know.
                producers
                    .transactions
                    .aborts
                    .forget_before(Offset(record.key));
            }
            since.written(LogIndex(index));
            first = index + 1;
            break;
        }
    }
    let is_replayed = |it: &&LostMarker| it.index >= first && losses.run_at(it.index).is_some();
    let mut lost_markers = lost_markers.iter().filter(is_replayed).peekable();
    let mut replay_lost = |producers: &mut Producers, before: u64| {
        while let Some(lost) = lost_markers.next_if(|it| it.index < before) {
            producers
                .transactions
                .end(LogIndex(lost.index), lost.ending.producer_id, None);
        }
    };
    for index in losses.intact(first..end.get()) {
        replay_lost(&mut producers, index);
        let entry = poll_ready(log.entry(index))?;
        since.count(entry.flags, entry.length);
        let kind = EntryKind::from_u8(entry.kind).filter(|kind| match kind {
            EntryKind::Data => entry.flags & (FLAG_PRODUCER | FLAG_MARKER) != 0,
            kind => *kind == EntryKind::Begin,
        });
        if let Some(kind) = kind {
            let payload = Payload::whole(poll_ready(log.read(index))?.value);
            replay(
                &mut producers,
                LogIndex(index),
                (kind, entry.flags),
                &payload,
            )?;
        }
    }
    replay_lost(&mut producers, end.get());
    let last = LogIndex(end.get() - 1);
    producers.settle(last);
    producers.transactions.was_read(last);
    Ok((producers, since))
}

/// Updates the producer state for a batch or a begin that is already in the log, and needs no undo information.
fn replay(
    producers: &mut Producers,
    index: LogIndex,
    (kind, flags): (EntryKind, u8),
    payload: &Payload,
) -> Result<(), ProducersUnread> {
    let head = payload
        .body
        .get(..HEAD_BYTES)
        .filter(|_| kind.has_offsets());
    let header = head.and_then(|head| BatchHeader::parse(head).ok());
    if let Some((id, epoch, batch)) = header.and_then(|it| known_batch(index, &it)) {
        producers.append(id, epoch, batch);
    }
    let learned = producers.learn_transaction(index, (kind, flags), payload, header.as_ref());
    producers.settle(index);
    learned.ok_or(ProducersUnread::Entry(index, NO_TRANSACTION))
}
