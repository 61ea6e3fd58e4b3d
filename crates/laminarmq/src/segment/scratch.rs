//! Memory that writes reuse. Each thread keeps one set, however many logs it writes to.

use std::cell::Cell;
use std::ops::Range;

use crate::format::IndexEntry;
use crate::limits::SCRATCH_KEEP_BYTES;

thread_local! {
    static SPARE: Cell<Option<Box<Scratch>>> = const { Cell::new(None) };
}

/// One buffer of a vectored write.
#[derive(Debug, Clone)]
pub(super) enum Stretch {
    /// Range of the scratch bytes.
    Copied(Range<usize>),
    /// Buffer `.1` of the value of record `.0`, not copied.
    Given(usize, usize),
}

#[derive(Debug, Default)]
pub(super) struct Scratch {
    pub(super) bytes: Vec<u8>,
    pub(super) stretches: Vec<Stretch>,
    pub(super) entries: Vec<IndexEntry>,
}

impl Scratch {
    /// Returns empty buffers. They are owned, because an asynchronous write may end on another thread.
    pub(super) fn take() -> Box<Self> {
        SPARE
            .try_with(Cell::take)
            .ok()
            .flatten()
            .unwrap_or_default()
    }

    /// Keeps the memory for the next write, unless the thread is exiting.
    pub(super) fn recycle(mut self: Box<Self>) {
        clear(&mut self.bytes);
        clear(&mut self.stretches);
        clear(&mut self.entries);
        let _ = SPARE.try_with(|spare| spare.set(Some(self)));
    }

    #[inline]
    pub(super) fn copy(&mut self, bytes: &[u8]) {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(bytes);
        let end = self.bytes.len();
        match self.stretches.last_mut() {
            Some(Stretch::Copied(range)) => range.end = end,
            _ => self.stretches.push(Stretch::Copied(start..end)),
        }
    }
}

fn clear<T>(buffer: &mut Vec<T>) {
    buffer.clear();
    buffer.shrink_to(SCRATCH_KEEP_BYTES / size_of::<T>());
}
