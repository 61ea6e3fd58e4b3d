//! Appends entries to the log: assigns offsets and epochs, decides when to roll, and writes batches
//! of entries.

use laminarmq::{AppendError, LogEnv, poll_ready};
use laminarmq_kafka::batch::{BatchHeader, HEAD_BYTES, NO_TIMESTAMP};

use crate::config::{Flush, RECORD_OVERHEAD_BYTES};
use crate::consensus::NewEntry;
use crate::payload_queue::{Queued, Waiting};
use crate::replica::{Answered, Replica, Tracked};
use crate::tail_cache::Cached;
use crate::unwritten::Placed;
use crate::{
    DropReason, Effects, EntryKind, FLAG_MARKER, FLAG_PRODUCER, FLAG_ROLL, FLAG_TRANSACTION, Fatal,
    LogIndex, Offset, Payload,
};

impl<E: LogEnv> Replica<E> {
    /// Appends the entries of the present `Ready`, with one write per segment. They replace existing entries
    /// from the index of the first one on. Entries for which the disk has no space stay in memory.
    pub(super) fn append(&mut self, entries: usize, effects: &mut Effects<E>) -> Result<(), Fatal> {
        let first = self.consensus.new_entry(0).at.index;
        if first <= self.last_index() {
            self.truncate(first, effects)?;
        }
        assert_eq!(
            first,
            self.consensus.store().terms().end(),
            "entries continue the log"
        );
        let mut segment_bytes = self.log().write_segment_bytes();
        let mut placed = std::mem::take(&mut effects.placed);
        for number in 0..entries {
            let entry = self.place(self.consensus.new_entry(number), segment_bytes)?;
            if entry.cached.flags & FLAG_ROLL != 0 {
                segment_bytes = 0;
            }
            segment_bytes += entry.cached.payload.len() as u64 + RECORD_OVERHEAD_BYTES;
            self.end_offset = entry.next_offset;
            placed.push(entry);
        }
        let terms = placed.iter().map(|entry| entry.cached.at.term);
        self.consensus.store_mut().push_terms(terms);
        let written = match self.consensus.store().unwritten() {
            None => {
                let (written, error) = self.write(&placed)?;
                if let Some(error) = error {
                    self.warn_of_full_disk(&error);
                }
                written
            }
            Some(_) => 0,
        };
        for appended in placed[..written].iter().filter_map(Placed::appended) {
            effects.appended.push(appended);
        }
        if written < placed.len() {
            let rest = placed[written..].iter().cloned();
            let ready = self.persisting.seen();
            self.consensus.store_mut().keep_unwritten(rest, ready);
        }
        for entry in placed.drain(..) {
            self.track(entry);
        }
        effects.placed = placed;
        Ok(())
    }

    #[cold]
    fn warn_of_full_disk(&self, error: &AppendError) {
        let group = self.config.group.get();
        tracing::warn!(group, %error, "the disk is full: new entries stay in memory until there is free space");
    }

    /// Retries writing the entries for which the disk had no space.
    #[cold]
    pub(super) fn write_unwritten(&mut self, effects: &mut Effects<E>) -> Result<(), Fatal> {
        let store = self.consensus.store_mut();
        let Some(mut unwritten) = store.take_unwritten() else {
            return Ok(());
        };
        let from = unwritten.from().get();
        if from < store.log().end_index() {
            match poll_ready(store.log_mut().truncate_suffix(from)) {
                Err(error) if error.is_out_of_room() => {
                    store.set_unwritten(unwritten);
                    return Ok(());
                }
                truncated => truncated?,
            }
        }
        let (written, _) = self.write(unwritten.entries())?;
        self.persisting.wrote();
        let appended = unwritten.written(written);
        effects
            .appended
            .extend(appended.filter_map(|entry| entry.appended()));
        if !unwritten.is_empty() {
            self.consensus.store_mut().set_unwritten(unwritten);
        }
        Ok(())
    }

    /// Prepares an entry for writing: assigns its offsets and flags, and encodes it.
    #[expect(clippy::too_many_lines, reason = "older than the limit")]
    #[inline(always)]
    fn place(&mut self, entry: NewEntry, segment_bytes: u64) -> Result<Placed, Fatal> {
        let at = entry.at;
        let roll_next = std::mem::take(&mut self.roll_next);
        let roll = if segment_bytes >= self.config.segment_bytes || roll_next {
            FLAG_ROLL
        } else {
            0
        };
        let mut base_offset = self.end_offset;
        if !entry.is_queued {
            self.own_noop = Some(at);
            let cached = Cached {
                at,
                kind: EntryKind::Noop,
                flags: roll,
                base_offset,
                payload: Payload::default(),
            };
            return Ok(Placed {
                cached,
                timestamp: NO_TIMESTAMP,
                next_offset: base_offset,
                token: None,
                verified_crc: None,
            });
        }
        let queued = self.queue.take(at);
        let mut verified_crc = None;
        let Queued { token, waiting, .. } =
            queued.expect("a payload is queued until its entry is appended");
        let (kind, flags, payload, header, records) = match waiting {
            Waiting::Checkpoint => {
                let payload = Payload::whole(self.derived.encode_checkpoint().into());
                (EntryKind::Producers, roll, payload, None, 0)
            }
            Waiting::Batch(batch) => {
                let base = i64::try_from(base_offset.get());
                let base = base.map_err(|_| bad(at.index, "no offsets are left"))?;
                verified_crc = Some(batch.crc());
                let header = BatchHeader {
                    base_offset: base,
                    ..*batch.header()
                };
                let records = u64::from(batch.last_offset_delta()) + 1;
                let producer = if batch.producer().is_some() {
                    FLAG_PRODUCER
                } else {
                    0
                };
                let is_transactional = header.attributes.is_transactional();
                let [head, body] = batch.into_pieces(base, at.term.leader_epoch());
                let payload = Payload { head, body };
                (
                    EntryKind::Data,
                    roll | producer
                        | if is_transactional {
                            FLAG_TRANSACTION
                        } else {
                            0
                        },
                    payload,
                    Some(header),
                    records,
                )
            }
            Waiting::Imported(batch) => {
                // A filler precedes a batch that skips offsets.
                let stated = batch.offsets().start;
                assert!(stated >= base_offset, "an import continues the log");
                base_offset = stated;
                let payload = batch.payload(at.term);
                let records = batch.offset_count();
                (EntryKind::Data, roll, payload, Some(batch.header), records)
            }
            Waiting::Marker(ending) => {
                let base = i64::try_from(base_offset.get());
                let base = base.map_err(|_| bad(at.index, "no offsets are left"))?;
                let (flags, payload, header) =
                    self.marker_entry(&ending, base, at.term.leader_epoch());
                (EntryKind::Data, roll | flags, payload, Some(header), 1)
            }
            Waiting::Own(kind, payload) => (kind, roll, payload, None, 0),
            Waiting::Sent {
                kind,
                flags,
                payload,
                header: Some(header),
            } => {
                // A gap before it was validated when the entry was received.
                let stated = u64::try_from(header.base_offset).ok().map(Offset);
                base_offset = stated
                    .filter(|stated| *stated >= base_offset)
                    .ok_or_else(|| bad(at.index, "its offset is below the end of this log"))?;
                let records = record_count(&header).ok_or_else(|| bad(at.index, "no records"))?;
                (kind, flags, payload, Some(header), records)
            }
            Waiting::Sent {
                kind,
                flags,
                payload,
                header: None,
            } => (kind, flags, payload, None, 0),
        };
        let next_offset = Offset(base_offset.get() + records);
        let cached = Cached {
            at,
            kind,
            flags,
            base_offset,
            payload,
        };
        self.derive_from(&cached, header.as_ref())?;
        Ok(Placed {
            cached,
            timestamp: header.map_or(NO_TIMESTAMP, |header| header.max_timestamp),
            next_offset,
            token,
            verified_crc,
        })
    }

    /// Writes entries to the log, with one write per run of entries between rolls. If the disk is full, returns the
    /// number of written entries and the error.
    fn write(&mut self, placed: &[Placed]) -> Result<(usize, Option<AppendError>), Fatal> {
        let mut rest = placed;
        let mut no_room = None;
        while let Some(first) = rest.first() {
            let log = self.consensus.store_mut().log_mut();
            if first.cached.flags & FLAG_ROLL != 0 {
                match poll_ready(log.roll()) {
                    Err(error) if error.is_out_of_room() => {
                        no_room = Some(error);
                        break;
                    }
                    rolled => rolled?,
                }
                // Saving the state now avoids reading the entries committed so far after a restart.
                self.persisting.state = true;
            }
            let run = rest
                .iter()
                .skip(1)
                .position(|entry| entry.cached.flags & FLAG_ROLL != 0);
            let (run, after) = rest.split_at(run.map_or(rest.len(), |at| at + 1));
            let limits = self.config.write_behind.as_ref();
            let behind = limits.filter(|_| self.config.flush == Flush::Sync);
            match poll_ready(log.append_from(run, behind)) {
                Err(error) if error.is_out_of_room() => {
                    no_room = Some(error);
                    break;
                }
                appended => appended?,
            };
            let has_tier = || self.derived.tiers.latest().is_some();
            self.persisting.needs_sync |= run.iter().any(|Placed { cached, .. }| {
                cached.flags & FLAG_MARKER != 0
                    || (cached.kind == EntryKind::Producers && has_tier())
            });
            rest = after;
        }
        Ok((placed.len() - rest.len(), no_room))
    }

    fn track(&mut self, entry: Placed) {
        let Placed {
            cached,
            next_offset,
            token,
            ..
        } = entry;
        let index = cached.at.index;
        let base_offset = cached.base_offset;
        let bytes = cached.payload.len() as u64;
        let answered = if cached.kind.has_offsets() {
            Answered::Committed
        } else {
            Answered::Applied
        };
        self.tracked.push_back(Tracked {
            index,
            bytes,
            token,
            base_offset,
            next_offset,
            answered,
        });
        self.tracked_bytes += bytes;
        if !cached.kind.is_routine() {
            self.last_unusual = index;
        }
        if !cached.is_plain() {
            self.last_special = index;
        }
        self.tail_cache.push(cached);
    }

    /// Truncates the end of the log from `from` on, since a newer leader has other entries there.
    #[cold]
    fn truncate(&mut self, from: LogIndex, effects: &mut Effects<E>) -> Result<(), Fatal> {
        assert!(
            from > self.applied && from > self.visible,
            "committed entries are never replaced"
        );
        self.end_offset = self.offset_after(LogIndex(from.get() - 1))?;
        let ready = self.persisting.seen();
        self.consensus.store_mut().truncate(from, ready)?;
        self.tail_cache.truncate(from);
        self.undo_derived(from)?;
        let kept = self.tracked.partition_point(|tracked| tracked.index < from);
        for gone in self.tracked.drain(kept..) {
            self.tracked_bytes -= gone.bytes;
            effects
                .dropped
                .extend(gone.token.map(|token| (token, DropReason::Overwritten)));
        }
        Ok(())
    }

    /// Drops the payloads that are left after a `Ready`: their entries were superseded.
    pub(super) fn drop_superseded(&mut self, effects: &mut Effects<E>) {
        for token in self.queue.clear() {
            effects.dropped.push((token, DropReason::NeverAppended));
        }
        self.derived.end_ready();
    }
}

/// Parses the header of a batch.
pub(crate) fn parse_head(payload: &Payload) -> Option<BatchHeader> {
    let header = BatchHeader::parse(payload.front().get(..HEAD_BYTES)?).ok()?;
    (header.size == payload.len()).then_some(header)
}

/// The number of offsets that a batch uses; `None` if its header is invalid.
pub(super) fn record_count(header: &BatchHeader) -> Option<u64> {
    let delta = u64::try_from(header.last_offset_delta).ok()?;
    let base = u64::try_from(header.base_offset).ok()?;
    i64::try_from(base + delta + 1).ok()?;
    Some(delta + 1)
}

fn bad(index: LogIndex, what: &'static str) -> Fatal {
    Fatal::Entry { index, what }
}
