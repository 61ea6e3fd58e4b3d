//! Decides when the appends that wait in memory are written to their stores. The appends of one store are a *piece*.
//!
//! The journal sees each append that may be acknowledged before it is written, so it knows the size and the age of every piece. It counts
//! appends that were written at once too: their piece is empty, but their store needs the write-back.
//!
//! Partitions that are written in turn would all be due at the same moment. The journal would then wait for the disk behind all of
//! them, while the processors are idle. So each store has its own fraction of the limits.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::hash_map::Entry;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use laminarmq::{BufferWriter, SyncNow};

use super::group_map::GroupMap;
use crate::GroupId;

/// With a piece that is due, those are written that would be due within this fraction (1/n) of the delay. That saves wake-ups.
const EARLY_PART: u32 = 64;

/// The fraction of a store is a number of these parts, more than half of them.
const PARTS: u32 = 256;

/// Consecutive stores differ by this many parts, modulo half of them. It is near the golden ratio, so that few stores are spread too.
const PARTS_STEP: u32 = 79;

/// When a piece is written, at the latest.
#[derive(Clone, Copy, Debug)]
pub struct PieceLimits {
    /// At this size, in bytes. After as many written bytes, the write-back of a store is started.
    pub bytes: usize,
    /// This long after its first copy.
    pub delay: Duration,
    /// If all pieces together have more bytes than this, and it is among the largest.
    pub total_bytes: usize,
}

/// A store with copies in the journal.
struct Store {
    writer: BufferWriter,
    /// Its fractions of the [`PieceLimits`].
    bytes_max: usize,
    delay: Duration,
    piece_bytes: usize,
    /// Written since its write-back was last started.
    dirty_bytes: usize,
    /// Of the current piece, once the clock has been read.
    deadline: Option<Duration>,
}

impl Store {
    fn new(writer: BufferWriter, limits: &PieceLimits, parts: u32) -> Self {
        Self {
            writer,
            bytes_max: limits.bytes - limits.bytes / PARTS as usize * (PARTS - parts) as usize,
            delay: limits.delay * parts / PARTS,
            piece_bytes: 0,
            dirty_bytes: 0,
            deadline: None,
        }
    }
}

/// See the module documentation.
pub(super) struct Pieces {
    limits: PieceLimits,
    stores: GroupMap<Store>,
    /// The sum of their pieces.
    bytes: usize,
    /// The stores that get a deadline with the next reading of the clock.
    begun: Vec<GroupId>,
    /// Also those of pieces that were written earlier.
    deadlines: BinaryHeap<Reverse<(Duration, GroupId)>>,
    full: Vec<GroupId>,
    /// The parts that the next store lacks.
    next_discount: u32,
}

/// The pieces of a journal, for the thread that writes them. All times are those of one steady clock.
#[derive(Clone)]
pub struct PieceSchedule(Arc<Mutex<Pieces>>);

impl PieceSchedule {
    pub(super) fn new(limits: PieceLimits) -> Self {
        Self(Arc::new(Mutex::new(Pieces {
            limits,
            stores: GroupMap::default(),
            bytes: 0,
            begun: Vec::new(),
            deadlines: BinaryHeap::new(),
            full: Vec::new(),
            next_discount: 0,
        })))
    }

    /// Gives the new pieces their deadlines; call it after each commit. Returns whether a piece is now due before the
    /// previous [`Self::deadline`].
    pub fn update(&self, now: Duration) -> bool {
        let mut pieces = self.lock();
        let before = pieces.deadline();
        pieces.set_deadlines(now);
        let is_full = !pieces.full.is_empty() || pieces.bytes > pieces.limits.total_bytes;
        is_full || pieces.deadline() != before
    }

    /// The time of the next [`Self::take_due`], unless [`Self::update`] asks for an earlier one.
    pub fn deadline(&self) -> Option<Duration> {
        self.lock().deadline()
    }

    /// Returns the pieces that should be written now.
    pub fn take_due(&self, now: Duration) -> Option<PieceWrites> {
        self.lock().take_due(now)
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Pieces> {
        self.0.lock().expect("no holder panics")
    }
}

/// Pieces that are due.
#[derive(Default)]
#[must_use = "the pieces stay in memory until the next checkpoint"]
pub struct PieceWrites {
    writes: Vec<BufferWriter>,
    write_backs: Vec<BufferWriter>,
}

impl PieceWrites {
    /// Writes the pieces for the page cache, and returns the rest of the work. After an error, which is fatal, the checkpoint of that
    /// store fails too.
    pub fn run(self) -> io::Result<Vec<DiskWork>> {
        let mut rest = Vec::new();
        for writer in self.writes {
            if writer.is_direct() {
                rest.push(DiskWork::DirectWrite(writer));
            } else {
                writer.write()?;
            }
        }
        if !self.write_backs.is_empty() {
            rest.push(DiskWork::WriteBacks(self.write_backs));
        }
        Ok(rest)
    }
}

/// Work on pieces that blocks while the disk is busy.
pub enum DiskWork {
    /// A piece that is due, and bypasses the page cache.
    DirectWrite(BufferWriter),
    /// Stores with many written bytes. Without this, their next sync takes longer.
    WriteBacks(Vec<BufferWriter>),
}

impl DiskWork {
    /// Does the work. An error is fatal.
    pub fn run(self) -> io::Result<()> {
        match self {
            Self::DirectWrite(writer) => writer.write()?,
            Self::WriteBacks(stores) => stores.iter().for_each(BufferWriter::start_write_back),
        }
        Ok(())
    }
}

impl Pieces {
    /// Counts a copy. The store of a group stays the same until it is [forgotten](Self::forget).
    pub(super) fn add(&mut self, group: GroupId, bytes: usize, sync: &impl SyncNow) {
        let store = match self.stores.entry(group) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let Some(writer) = sync.buffer_writer() else {
                    return;
                };
                let parts = PARTS - self.next_discount;
                self.next_discount = (self.next_discount + PARTS_STEP) % (PARTS / 2);
                entry.insert(Store::new(writer, &self.limits, parts))
            }
        };
        let before = store.piece_bytes;
        store.piece_bytes += bytes;
        self.bytes += bytes;
        if before == 0 {
            self.begun.push(group);
        }
        if before < store.bytes_max && store.piece_bytes >= store.bytes_max {
            self.full.push(group);
        }
    }

    /// Forgets a store that has been synced, or is about to be deleted.
    pub(super) fn forget(&mut self, group: GroupId) {
        if let Some(store) = self.stores.remove(&group) {
            self.bytes -= store.piece_bytes;
        }
    }

    fn deadline(&self) -> Option<Duration> {
        self.deadlines.peek().map(|Reverse((at, _))| *at)
    }

    fn set_deadlines(&mut self, now: Duration) {
        for group in self.begun.drain(..) {
            if let Some(store) = self.stores.get_mut(&group) {
                let deadline = *store.deadline.get_or_insert(now + store.delay);
                self.deadlines.push(Reverse((deadline, group)));
            }
        }
    }

    fn take_due(&mut self, now: Duration) -> Option<PieceWrites> {
        let mut due = PieceWrites::default();
        if self.deadline().is_some_and(|deadline| deadline <= now) {
            self.take_old(now + self.limits.delay / EARLY_PART, &mut due);
        }
        while let Some(group) = self.full.pop() {
            self.take(group, &mut due);
        }
        if self.bytes > self.limits.total_bytes {
            self.take_largest(&mut due);
        }
        Some(due).filter(|due| !due.writes.is_empty())
    }

    fn take_old(&mut self, time: Duration, due: &mut PieceWrites) {
        while let Some(&Reverse((at, group))) = self.deadlines.peek()
            && at <= time
        {
            self.deadlines.pop();
            if self.stores.get(&group).and_then(|store| store.deadline) == Some(at) {
                self.take(group, due);
            }
        }
    }

    /// Frees a quarter of the limit, so that the stores are not sorted again for each append.
    fn take_largest(&mut self, due: &mut PieceWrites) {
        let sizes = self.stores.iter();
        let sizes = sizes.map(|(group, store)| (Reverse(store.piece_bytes), *group));
        let mut sizes: Vec<_> = sizes.filter(|(Reverse(bytes), _)| *bytes > 0).collect();
        sizes.sort_unstable();
        for (_, group) in sizes {
            if self.bytes <= self.limits.total_bytes / 4 * 3 {
                break;
            }
            self.take(group, due);
        }
    }

    fn take(&mut self, group: GroupId, due: &mut PieceWrites) {
        let store = self.stores.get_mut(&group);
        let Some(store) = store.filter(|store| store.piece_bytes > 0) else {
            return;
        };
        let bytes = std::mem::take(&mut store.piece_bytes);
        self.bytes -= bytes;
        store.deadline = None;
        due.writes.push(store.writer.clone());
        if !store.writer.is_direct() {
            store.dirty_bytes += bytes;
        }
        if store.dirty_bytes >= store.bytes_max {
            store.dirty_bytes = 0;
            due.write_backs.push(store.writer.clone());
        }
    }
}
