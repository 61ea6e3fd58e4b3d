//! Reads the derived state from a log: its newest checkpoint and the entries after it, whatever the length of the log.

use laminarmq::{Log, LogEnv, ReadError, poll_ready};
use laminarmq_kafka::batch::{BatchHeader, HEAD_BYTES};

use super::Derived;
use crate::derived_state::{Entry, InvalidEntry};
use crate::losses::Losses;
use crate::{EntryKind, Fatal, LogIndex, Offset, OpenError, Payload};

#[derive(Debug)]
pub(crate) enum RebuildError {
    Read(ReadError),
    Entry(InvalidEntry),
}

impl From<ReadError> for RebuildError {
    fn from(error: ReadError) -> Self {
        Self::Read(error)
    }
}

impl From<RebuildError> for OpenError {
    fn from(error: RebuildError) -> Self {
        match error {
            RebuildError::Read(error) => Self::Read(error),
            RebuildError::Entry(InvalidEntry { index, what }) => Self::Entry { index, what },
        }
    }
}

impl From<RebuildError> for Fatal {
    fn from(error: RebuildError) -> Self {
        match error {
            RebuildError::Read(error) => Self::Read(error),
            RebuildError::Entry(InvalidEntry { index, what }) => Self::Entry { index, what },
        }
    }
}

impl Derived {
    /// The state before entry `end`. `lost_markers` has the index and the producer id of each marker that replaces a lost entry,
    /// in log order.
    pub(crate) fn rebuild<E: LogEnv>(
        log: &Log<E>,
        losses: &Losses,
        lost_markers: impl IntoIterator<Item = (u64, i64)>,
        end: LogIndex,
    ) -> Result<Self, RebuildError> {
        let mut derived = Self::default();
        let first = derived.read_checkpoint(log, losses, end)?;
        let is_replayed =
            |(index, _): &(u64, i64)| *index >= first && losses.run_at(*index).is_some();
        let mut lost_markers = lost_markers.into_iter().filter(is_replayed).peekable();
        let mut replay_lost = |derived: &mut Self, before: u64| {
            while let Some((index, producer_id)) =
                lost_markers.next_if(|(index, _)| *index < before)
            {
                derived.transactions.end(LogIndex(index), producer_id, None);
            }
        };
        for index in losses.intact(first..end.get()) {
            replay_lost(&mut derived, index);
            derived.replay(log, LogIndex(index))?;
        }
        replay_lost(&mut derived, end.get());
        for state in derived.states() {
            state.rebuilt(LogIndex(end.get() - 1));
        }
        Ok(derived)
    }

    /// Loads the newest intact checkpoint before `end`. Returns the first entry to replay.
    fn read_checkpoint<E: LogEnv>(
        &mut self,
        log: &Log<E>,
        losses: &Losses,
        end: LogIndex,
    ) -> Result<u64, RebuildError> {
        let intact = losses.intact(log.start_index()..end.get());
        let Some(index) = newest_checkpoint(log, intact)? else {
            return Ok(log.start_index());
        };
        let record = poll_ready(log.read(index.get()))?;
        self.load_checkpoint(index, &record.value)
            .map_err(RebuildError::Entry)?;
        if self.transactions.table().is_used() {
            // A discard may have added aborts of which the checkpoint does not know.
            self.transactions.aborts.forget_before(Offset(record.key));
        }
        Ok(index.get() + 1)
    }

    fn replay<E: LogEnv>(&mut self, log: &Log<E>, index: LogIndex) -> Result<(), RebuildError> {
        let info = poll_ready(log.entry(index.get()))?;
        let is_needed = |kind: &EntryKind| {
            self.states()
                .iter()
                .any(|state| state.depends_on(*kind, info.flags))
        };
        let Some(kind) = EntryKind::from_u8(info.kind).filter(is_needed) else {
            self.checkpoint.count(info.flags, info.length);
            return Ok(());
        };
        let payload = Payload::whole(poll_ready(log.read(index.get()))?.value);
        let head = payload
            .body
            .get(..HEAD_BYTES)
            .filter(|_| kind.has_offsets());
        let header = head.and_then(|head| BatchHeader::parse(head).ok());
        let entry = Entry {
            index,
            kind,
            flags: info.flags,
            payload: &payload,
            header: header.as_ref(),
        };
        self.apply(&entry).map_err(RebuildError::Entry)?;
        // So that the information to undo entries does not grow with their number.
        self.settle(index);
        Ok(())
    }
}

/// The last of these entries that is a checkpoint.
pub(crate) fn newest_checkpoint<E: LogEnv>(
    log: &Log<E>,
    entries: impl DoubleEndedIterator<Item = u64>,
) -> Result<Option<LogIndex>, ReadError> {
    for index in entries.rev() {
        if poll_ready(log.entry(index))?.kind == EntryKind::Producers.as_u8() {
            return Ok(Some(LogIndex(index)));
        }
    }
    Ok(None)
}
