//! One compaction of a partition.

use std::ops::Range;

use laminarmq::{
    LogEnv, ReadError, RecordRef, Rewrite, RewriteError, RewrittenSegment, SegmentRewrite,
};
use laminarmq_kafka::batch::{
    BatchHeader, BatchLimits, RecordKey, remove_delete_horizon, retain_records, visit_keys,
};

use super::aborted::AbortedBatches;
use super::gaps::Removable;
use super::key_map::{KeyHash, Survivors};
use super::{Backlog, KeyMap};
use crate::kind::Compaction;
use crate::{AbortSearch, EntryKind, FLAG_MARKER, FetchError, LogIndex, Offset};

/// The rules and limits of a pass.
#[derive(Debug, Clone, Copy)]
pub struct PassRules {
    /// The current time in milliseconds since the Unix epoch.
    pub now_ms: i64,
    /// Minimum time for which tombstones are retained after their first compaction, in milliseconds.
    pub delete_retention_ms: u64,
    /// See [`Replica::compacted_by_all`](crate::Replica::compacted_by_all). Tombstones from this entry on are retained.
    pub compacted_by_all: LogIndex,
    /// See [`Replica::durable_checkpoint`](crate::Replica::durable_checkpoint). Empty batches of idempotent producers after it
    /// keep their headers; checkpoints, begins and outcomes before it become fillers.
    pub checkpoint: LogIndex,
    /// Limits of a batch, before and after the pass. Batches that exceed them are retained as they are.
    pub limits: BatchLimits,
    /// Memory of the key map in bytes.
    pub memory: u64,
    /// Random numbers for the key map.
    pub secret: [u64; 2],
}

/// How far a delete horizon may be in the future: 100 years. The timestamps of a batch are relative to its horizon, and sarama
/// holds the differences as nanoseconds in 64 bits, which is 292 years.
const HORIZON_AHEAD_MAX_MS: u64 = 100 * 365 * 24 * 3_600_000;

impl PassRules {
    /// The delete horizon for tombstones that have none. `None`: they are retained for ever.
    fn horizon_ms(&self) -> Option<i64> {
        let horizon_ms = self.now_ms.checked_add_unsigned(self.delete_retention_ms);
        horizon_ms.filter(|_| self.delete_retention_ms <= HORIZON_AHEAD_MAX_MS)
    }

    /// Returns the batch without its delete horizon, if an earlier version has set one that is too far away.
    fn without_distant_horizon(&self, batch: &[u8]) -> Option<bytes::Bytes> {
        let horizon_ms = BatchHeader::parse(batch).ok()?.delete_horizon_ms()?;
        if horizon_ms <= self.now_ms.saturating_add_unsigned(HORIZON_AHEAD_MAX_MS) {
            return None;
        }
        // The caller decodes the batch too, and reports the error.
        remove_delete_horizon(batch, &self.limits).ok()?
    }
}

/// Where the next pass continues, if the keys of a single segment did not fit into the key map.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ResumePoint {
    /// The first index of the segment.
    pub segment: LogIndex,
    /// The first record whose key was not read.
    pub offset: Offset,
}

/// The oldest batch with tombstones that a pass has retained.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tombstones {
    index: LogIndex,
    horizon_ms: i64,
}

impl Tombstones {
    /// Whether a pass would remove them now.
    #[must_use]
    pub fn are_expired(self, now_ms: i64, compacted_by_all: LogIndex) -> bool {
        self.horizon_ms <= now_ms && self.index < compacted_by_all
    }
}

/// Number of keys that are hashed before they are inserted.
const HASHED_KEYS_LEN: usize = 256;

const FILLER: Rewrite = Rewrite::Remove {
    kind: EntryKind::Filler.as_u8(),
};

/// Why a pass ended early. Everything that was installed before stays in effect.
#[derive(Debug, thiserror::Error)]
pub enum PassError {
    /// The caller stopped it.
    #[error("the compaction was stopped")]
    Stopped,
    /// A record cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The aborted transactions cannot be read.
    #[error(transparent)]
    Aborts(#[from] FetchError),
    /// A segment cannot be rewritten.
    #[error(transparent)]
    Rewrite(RewriteError),
}

impl From<RewriteError> for PassError {
    fn from(error: RewriteError) -> Self {
        match error {
            RewriteError::Stopped { .. } => Self::Stopped,
            error => Self::Rewrite(error),
        }
    }
}

/// A rewritten segment, to be installed before the next one is rewritten.
#[derive(Debug)]
pub struct Rewritten {
    /// The new files.
    pub segment: RewrittenSegment,
    /// Number of records that were removed.
    pub removed: u64,
}

/// See the [module documentation](super).
#[derive(Debug)]
pub struct Pass {
    rules: PassRules,
    newest: KeyMap,
    /// The offsets whose keys are in the map.
    read: Option<Range<u64>>,
    survivors: Survivors,
    /// All segments up to this index (exclusive) are marked as compacted: the map has all of their keys that are not in an
    /// earlier compacted segment.
    complete_to: u64,
    /// Number of segments to rewrite, from the start of the log.
    segments: usize,
    resume: Option<ResumePoint>,
    /// See [`Self::undecodable`].
    undecodable: Option<Offset>,
    tombstones: Option<Tombstones>,
    /// The first expired tombstone whose key did not fit into the map. It is retained, and so are later ones.
    unread_tombstone: Option<Offset>,
    aborted: AbortedBatches,
}

impl Pass {
    /// Reads the keys of the uncompacted segments. `segments`, `aborts` and `backlog` are those of one partition. `resume` is the resume
    /// point of its previous pass.
    ///
    /// Calls `pace` with the number of bytes that were read; it may wait, and returns false to stop the pass.
    pub fn begin<E: LogEnv>(
        segments: &[SegmentRewrite<E>],
        aborts: AbortSearch<E>,
        backlog: &Backlog,
        resume: Option<ResumePoint>,
        rules: PassRules,
        pace: &mut impl FnMut(usize) -> bool,
    ) -> Result<Self, PassError>
    where
        AbortSearch<E>: Send + 'static,
    {
        let (compacted, rest) = segments.split_at(backlog.compacted);
        let uncompacted = &rest[..backlog.uncompacted];
        let mut pass = Self {
            newest: KeyMap::new(rules.memory, rules.secret),
            rules,
            read: None,
            survivors: Survivors::default(),
            complete_to: compacted.last().map_or(0, |last| last.info().end_index),
            segments: backlog.compacted,
            resume: None,
            undecodable: None,
            tombstones: None,
            unread_tombstone: None,
            aborted: AbortedBatches::new(aborts),
        };
        for (number, segment) in uncompacted.iter().enumerate() {
            let info = *segment.info();
            let base = LogIndex(info.base_index);
            let from = resume.filter(|resume| number == 0 && resume.segment == base);
            let from = from.map_or(0, |resume| resume.offset.get());
            match pass.read_keys(segment, from, pace)? {
                None => {
                    pass.complete_to = info.end_index;
                    pass.segments += 1;
                }
                // The next pass starts with this segment.
                Some(_) if number > 0 => break,
                Some(offset) => {
                    pass.complete_to = info.base_index;
                    pass.segments += 1;
                    pass.resume = Some(ResumePoint {
                        segment: base,
                        offset,
                    });
                    break;
                }
            }
        }
        for segment in compacted {
            pass.read_expired_tombstones(segment, pace)?;
        }
        if let (Some(read), None) = (pass.read.take(), pass.undecodable) {
            pass.survivors = pass.newest.survivors(read);
        }
        Ok(pass)
    }

    /// Reads the keys of records from offset `from`. Returns the first offset whose key did not fit into the map.
    fn read_keys<E: LogEnv>(
        &mut self,
        segment: &SegmentRewrite<E>,
        from: u64,
        pace: &mut impl FnMut(usize) -> bool,
    ) -> Result<Option<Offset>, PassError> {
        let limits = self.rules.limits;
        let mut hashed = Vec::with_capacity(HASHED_KEYS_LEN);
        let mut records = segment.records()?;
        while let Some(record) = records.next()? {
            if !pace(record.value.len()) {
                return Err(PassError::Stopped);
            }
            if !EntryKind::stored_has_offsets(record.kind)
                || record.flags & FLAG_MARKER != 0
                || self.aborted.contains(&record, segment.info().end_index)?
            {
                continue;
            }
            let mut full = None;
            let visited = visit_keys(record.value, &limits, |record| {
                let offset = record.offset.unsigned_abs();
                let key = record.key.filter(|_| offset >= from && full.is_none());
                hashed.extend(key.map(|key| (self.newest.hash(key), offset)));
                if hashed.len() == HASHED_KEYS_LEN {
                    full = self.insert_all(&mut hashed);
                }
            });
            let full = full.or_else(|| self.insert_all(&mut hashed));
            if visited.is_err() {
                self.undecodable.get_or_insert(Offset(record.key));
            }
            if full.is_some() {
                return Ok(full);
            }
        }
        Ok(None)
    }

    /// Lets the tombstones that this pass removes supersede older records once more. A copy of a running broker may have an
    /// earlier segment from before the pass that first read them.
    fn read_expired_tombstones<E: LogEnv>(
        &mut self,
        segment: &SegmentRewrite<E>,
        pace: &mut impl FnMut(usize) -> bool,
    ) -> Result<(), PassError> {
        let rules = self.rules;
        if segment.info().base_index >= rules.compacted_by_all.get() {
            return Ok(());
        }
        let mut records = segment.records()?;
        while self.unread_tombstone.is_none()
            && let Some(record) = records.next()?
        {
            if !pace(record.value.len()) {
                return Err(PassError::Stopped);
            }
            let is_batch =
                EntryKind::stored_has_offsets(record.kind) && record.flags & FLAG_MARKER == 0;
            let header = BatchHeader::parse(record.value).ok().filter(|_| is_batch);
            let horizon_ms = header.and_then(|header| header.delete_horizon_ms());
            if horizon_ms.is_some_and(|it| it <= rules.now_ms)
                && visit_keys(record.value, &rules.limits, |it| self.insert_tombstone(it)).is_err()
            {
                self.undecodable.get_or_insert(Offset(record.key));
            }
        }
        Ok(())
    }

    fn insert_tombstone(&mut self, record: RecordKey<'_>) {
        let offset = record.offset.unsigned_abs();
        if let Some(key) = record.key.filter(|_| !record.has_value)
            && self.newest.newest(key) < Some(offset)
            && !self.newest.insert(key, offset)
        {
            self.unread_tombstone.get_or_insert(Offset(offset));
        }
    }

    /// Empties the list. Returns the first offset whose key did not fit into the map.
    fn insert_all(&mut self, hashed: &mut Vec<(KeyHash, u64)>) -> Option<Offset> {
        let (first, last) = (hashed.first()?.1, hashed.last()?.1);
        let full = hashed
            .drain(..)
            .find(|(hash, offset)| !self.newest.insert_hash(*hash, *offset));
        let full = full.map(|(_, offset)| offset);
        self.read.get_or_insert(first..first).end = full.unwrap_or(last + 1);
        full.map(Offset)
    }

    /// Number of segments to pass to [`Self::rewrite`], from the start of the log.
    #[must_use]
    pub fn segments(&self) -> usize {
        self.segments
    }

    /// Number of keys that the pass has read.
    #[must_use]
    pub fn keys(&self) -> usize {
        self.newest.len()
    }

    /// The first offset of a batch that cannot be decoded or encoded again, if there is one. Such batches are retained, and so are
    /// all tombstones.
    #[must_use]
    pub fn undecodable(&self) -> Option<Offset> {
        self.undecodable
    }

    /// The oldest tombstones that a later pass can remove, once this one is complete.
    #[must_use]
    pub fn tombstones(&self) -> Option<Tombstones> {
        self.tombstones
    }

    /// Where the next pass must continue, once this one is complete.
    #[must_use]
    pub fn resume_point(&self) -> Option<ResumePoint> {
        self.resume
    }

    /// Writes a segment without the superseded records. Returns `None` if it stays as it is. See [`Self::begin`] for `pace`.
    pub fn rewrite<E: LogEnv>(
        &mut self,
        segment: SegmentRewrite<E>,
        pace: &mut impl FnMut(usize) -> bool,
    ) -> Result<Option<Rewritten>, PassError> {
        let info = *segment.info();
        let is_complete = info.end_index <= self.complete_to;
        let removable = Removable::of(&segment, self.rules.checkpoint)?;
        if info.is_compacted
            && !segment.is_merge()
            && !self.would_change(&segment, &removable, pace)?
        {
            segment.skip();
            return Ok(None);
        }
        let mut removed = 0;
        let mut failure = None;
        let segment = segment.sparse().run(is_complete, |record| {
            if !pace(record.value.len()) {
                return Rewrite::Stop;
            }
            // A compacted segment has no aborted records.
            let is_aborted = if info.is_compacted {
                Ok(false)
            } else {
                self.aborted.contains(record, info.end_index)
            };
            match is_aborted {
                Ok(true) => self.remove_aborted(record, &removable, &mut removed),
                Ok(false) => self.change(record, &removable, is_complete, &mut removed),
                Err(error) => {
                    failure = Some(error);
                    Rewrite::Stop
                }
            }
        });
        failure.map_or(Ok(()), Err)?;
        Ok(Some(Rewritten {
            segment: segment?,
            removed,
        }))
    }

    /// Whether a segment contains a batch that the pass changes.
    fn would_change<E: LogEnv>(
        &mut self,
        segment: &SegmentRewrite<E>,
        removable: &Removable,
        pace: &mut impl FnMut(usize) -> bool,
    ) -> Result<bool, PassError> {
        let mut records = segment.records()?;
        while let Some(record) = records.next()? {
            if !pace(record.value.len()) {
                return Err(PassError::Stopped);
            }
            let is_filler = record.kind == EntryKind::Filler.as_u8();
            if !is_filler && self.change(&record, removable, true, &mut 0) != Rewrite::Keep {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Decides what becomes of an entry, and adds the number of its removed records to `removed`.
    fn change(
        &mut self,
        record: &RecordRef<'_>,
        removable: &Removable,
        is_complete: bool,
        removed: &mut u64,
    ) -> Rewrite {
        match Compaction::of_stored(record.kind) {
            Compaction::RemovesRecords if record.flags & FLAG_MARKER != 0 => {
                return self.change_marker(record, removable, is_complete);
            }
            Compaction::RemovesRecords => {}
            Compaction::HasRemoved => return FILLER,
            Compaction::RemovesBeforeCheckpoint | Compaction::RemovesAllBeforeCheckpoint
                if removable.contains(record) =>
            {
                return FILLER;
            }
            Compaction::RemovesBeforeCheckpoint
            | Compaction::RemovesAllBeforeCheckpoint
            | Compaction::Keeps => return Rewrite::Keep,
        }
        let mut removed_here = 0;
        let changed = self.compact(record, is_complete, &mut removed_here);
        if changed.is_some() {
            *removed += removed_here;
        }
        let header = BatchHeader::parse(changed.as_deref().unwrap_or(record.value));
        if header.is_ok_and(|header| header.record_count == 0) && removable.contains(record) {
            return FILLER;
        }
        changed.map_or(Rewrite::Keep, Rewrite::Replace)
    }

    fn remove_aborted(
        &mut self,
        record: &RecordRef<'_>,
        removable: &Removable,
        removed: &mut u64,
    ) -> Rewrite {
        let retains = |_: RecordKey<'_>| {
            *removed += 1;
            false
        };
        match retain_records(record.value, &self.rules.limits, None, retains) {
            Ok(_) if removable.contains(record) => FILLER,
            Ok(empty) => empty.map_or(Rewrite::Keep, Rewrite::Replace),
            Err(_) => {
                self.undecodable.get_or_insert(Offset(record.key));
                Rewrite::Keep
            }
        }
    }

    /// A marker gets a delete horizon, and becomes a filler after it. It is never emptied: some clients fail at such a batch.
    fn change_marker(
        &mut self,
        record: &RecordRef<'_>,
        removable: &Removable,
        is_complete: bool,
    ) -> Rewrite {
        let rules = &self.rules;
        if self.undecodable.is_some() || !is_complete {
            return Rewrite::Keep;
        }
        let index = LogIndex(record.index);
        let until = |horizon_ms| Tombstones { index, horizon_ms };
        let set = BatchHeader::parse(record.value).ok();
        let set = set.and_then(|header| header.delete_horizon_ms()).map(until);
        if removable.contains(record) {
            if set.is_some_and(|it| it.are_expired(rules.now_ms, rules.compacted_by_all)) {
                return FILLER;
            }
            self.tombstones = self.tombstones.or(set).or(rules.horizon_ms().map(until));
        }
        let changed = retain_records(record.value, &rules.limits, rules.horizon_ms(), |_| true);
        changed
            .ok()
            .flatten()
            .map_or(Rewrite::Keep, Rewrite::Replace)
    }

    /// Returns the batch without superseded records and expired tombstones, or `None` if it does not change.
    fn compact(
        &mut self,
        record: &RecordRef<'_>,
        is_complete: bool,
        removed: &mut u64,
    ) -> Option<bytes::Bytes> {
        let Self { rules, newest, .. } = self;
        let corrected = rules.without_distant_horizon(record.value);
        let batch = corrected.as_deref().unwrap_or(record.value);
        let mut horizon = None;
        let mut is_expired = false;
        let mut pending = None;
        // An older record of a deleted key may be in a batch that cannot be decoded.
        if self.undecodable.is_none() {
            let index = LogIndex(record.index);
            let until = |horizon_ms| Tombstones { index, horizon_ms };
            let set = BatchHeader::parse(batch).ok();
            let set = set.and_then(|header| header.delete_horizon_ms()).map(until);
            is_expired = set.is_some_and(|it| it.are_expired(rules.now_ms, rules.compacted_by_all));
            horizon = rules.horizon_ms().filter(|_| is_complete);
            pending = set.or(horizon.map(until));
        }
        let mut survives = self
            .survivors
            .starting_at(BatchHeader::parse(batch).map_or(0, |it| it.base_offset.unsigned_abs()));
        let retains = |record: RecordKey<'_>| {
            let is_retained = record.key.is_none_or(|key| {
                let offset = record.offset.unsigned_abs();
                let is_newest = survives(offset)
                    .unwrap_or_else(|| newest.newest(key).is_none_or(|newest| newest <= offset));
                let is_read = self
                    .unread_tombstone
                    .is_none_or(|tombstone| offset < tombstone.get());
                is_newest && (record.has_value || !is_expired || !is_read)
            });
            *removed += u64::from(!is_retained);
            if is_retained && record.key.is_some() && !record.has_value {
                self.tombstones = self.tombstones.or(pending);
            }
            is_retained
        };
        let retained = retain_records(batch, &rules.limits, horizon, retains);
        match retained.map(|retained| retained.or(corrected)) {
            Ok(Some(batch)) if batch.len() <= rules.limits.batch_bytes_max => Some(batch),
            Ok(None) => None,
            Ok(Some(_)) | Err(_) => {
                self.undecodable.get_or_insert(Offset(record.key));
                None
            }
        }
    }
}
