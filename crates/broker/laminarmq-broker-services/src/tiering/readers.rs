//! Recognizes sequential readers. Fetches do not say who sends them, so a reader is the offset at which a response has ended.

use super::limits::{IDLE_TIME_MAX, PRESENCE_TIME, READERS_MAX, WINDOW_BYTES_MAX};
use super::position::Position;
use laminarmq_replica::Offset;
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Default)]
pub(super) struct Readers(BTreeMap<Position, Reader>);

#[derive(Clone, Copy)]
pub(super) struct Reader {
    /// The size of its recent responses.
    bytes: u64,
    /// Whether a response has continued an earlier one.
    pub(super) is_sequential: bool,
    seen_at: Duration,
}

impl Reader {
    /// The bytes that are worth downloading for it. They grow with its responses, so little is wasted if it stops.
    pub(super) fn window(self) -> u64 {
        self.bytes.saturating_mul(2).min(WINDOW_BYTES_MAX)
    }
}

impl Readers {
    pub(super) fn at(&self, position: Position) -> Option<Reader> {
        self.0.get(&position).copied()
    }

    /// Moves the reader at `from` to the end of its response, and returns it.
    pub(super) fn advance(
        &mut self,
        from: Position,
        end: Offset,
        bytes: u64,
        now: Duration,
    ) -> Reader {
        let before = self.0.remove(&from);
        // Each second of a pause halves the window, since a slow reader would only hold the memory.
        let earlier_bytes = before.map_or(0, |reader| {
            let seconds = now.saturating_sub(reader.seen_at).as_secs();
            reader.bytes >> seconds.min(63)
        });
        let reader = Reader {
            bytes: (earlier_bytes + bytes).min(WINDOW_BYTES_MAX),
            is_sequential: before.is_some(),
            seen_at: now,
        };
        if self.0.len() < READERS_MAX {
            // Of two readers at one offset, the first has the longer history.
            let known = self.0.entry(from.at(end)).or_insert(reader);
            known.seen_at = now;
        }
        reader
    }

    /// Keeps a reader present while it waits for a download.
    pub(super) fn touch(&mut self, position: Position, now: Duration) {
        if let Some(reader) = self.0.get_mut(&position) {
            reader.seen_at = now;
        }
    }

    /// The sequential readers that are present.
    pub(super) fn active(&self, now: Duration) -> impl Iterator<Item = (Position, Reader)> {
        self.0
            .iter()
            .filter(move |(_, reader)| reader.is_sequential && now < reader.seen_at + PRESENCE_TIME)
            .map(|(position, reader)| (*position, *reader))
    }

    /// Forgets idle readers. Readers at random offsets leave many positions, which must not keep new readers out for long.
    pub(super) fn expire(&mut self, now: Duration) {
        let is_crowded = self.0.len() > READERS_MAX / 2;
        let idle_time = if is_crowded {
            PRESENCE_TIME
        } else {
            IDLE_TIME_MAX
        };
        self.0.retain(|_, reader| now < reader.seen_at + idle_time);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
