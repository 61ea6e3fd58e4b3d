//! Free space on the disk of the data directory.
//!
//! ```text
//! open       batches are accepted while the free space exceeds the margin
//! stopped    produce requests are rejected; all other writes may use the margin and the first half of the reserve
//! exhausted  the second half of the reserve is in use: only for deletions and the state of the replicas
//! ```
//!
//! - The margin is for batches that were accepted and are not written yet.
//! - The reserve is a preallocated file. When a write finds no space, the keeper shrinks this file and
//!   the replicas retry their writes.
//! - Batches also leave room for a copy of one segment, which frees the space of trimmed records, and for the entries
//!   with which partitions trim or evict theirs.
//! - Where the checkpoints among those entries would use up the reserve, their room is allocated as an extension of the
//!   reserve, so that other programs cannot take it.
//! - When space is available again, the reserve is refilled first. Then produce requests are accepted.
//!
//! Margin and reserve are proportional to the size of the disk, within limits.

mod indexes;
pub(super) mod inodes;
mod reserve;

use laminarmq_shard::space::{DiskSpace, Level, Need};

use crate::limits::{
    CHECKPOINT_ROOM_PART_MAX, CHECKPOINTS_PER_DELETION, COPY_INODES, EVICTION_BYTES,
    EVICTION_ROOM_PART_MAX, NEARLY_FULL_BYTES, PARTITION_BYTES, RESERVE_BYTES_MAX,
    RESERVE_BYTES_MIN, RESERVE_PART, SPACE_WARNING_PART, TRIM_BYTES,
};
pub(crate) use inodes::lacks_inodes;
use inodes::{InodeReserve, has_fewer_inodes};
use laminarmq::{WriteBehind, is_out_of_room};
use laminarmq_types::ids::NodeId;
use laminarmq_types::limits::segment_bytes_of_disk;
use reserve::Reserve;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU8, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::{fmt, io};
use tokio::sync::Notify;

/// XFS copies a shared block together with its neighbours, 128 KiB by default.
const RESERVE_STEP_BYTES: u64 = 128 << 10;

/// A write that finds no space releases this fraction (1/n) of the reserve's extension, or the usual size of the reserve if that is more.
const EXTENSION_STEP_PART: u64 = 8;

/// The space for one roll, and for a tiny copy after it.
const ROLL_ROOM_BYTES_MIN: u64 = 3 * PARTITION_BYTES;

/// Free and total size of a file system, in bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Measure {
    pub free: u64,
    pub total: u64,
}

impl Measure {
    fn of_disk(path: &Path) -> io::Result<Self> {
        let stat = rustix::fs::statvfs(path)?;
        Ok(Self {
            free: stat.f_bavail.saturating_mul(stat.f_frsize),
            total: stat.f_blocks.saturating_mul(stat.f_frsize),
        })
    }

    /// Size of the full reserve, in bytes. The margin has the same size.
    fn reserve(self) -> u64 {
        let part = self.total / RESERVE_PART;
        part.clamp(RESERVE_BYTES_MIN, RESERVE_BYTES_MAX)
    }

    /// The free space that a copy of this size lacks, in bytes.
    fn missing_for_copy(self, bytes: u64) -> u64 {
        (bytes + PARTITION_BYTES).saturating_sub(self.free)
    }
}

/// Measures the file system. Tests supply their own function.
struct Probe(Box<dyn Fn() -> io::Result<Measure> + Send + Sync>);

impl fmt::Debug for Probe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Probe").finish()
    }
}

/// Values for the metrics.
#[derive(Debug, Clone, Copy)]
pub struct SpaceNumbers {
    pub measure: Measure,
    pub reserve: u64,
    pub is_open: bool,
}

/// See the module documentation.
#[derive(Debug)]
pub struct Space {
    root: PathBuf,
    probe: Probe,
    level: AtomicU8,
    /// Remaining bytes of batches that may be accepted before the next check.
    budget: AtomicI64,
    is_nearly_full: AtomicBool,
    /// See [`Space::keep_room_for_copy`].
    copy_room: AtomicU64,
    /// The size of the copy that uses that room now.
    copying: AtomicU64,
    /// See [`Space::keep_room_for_tiers`].
    tier_room: AtomicU64,
    /// The bytes that evictions could free. `u64::MAX`: the disk has no tiered partition.
    tiered_bytes: AtomicU64,
    /// See [`Space::keep_room_for_checkpoints`].
    checkpoint_room: AtomicU64,
    /// The part of that room that the extension of the reserve should have.
    wanted_extension: AtomicU64,
    /// The remaining rolls of [`Space::allow_rolls`].
    rolls: AtomicUsize,
    /// Size of the largest rejected batch.
    rejected: AtomicU64,
    /// Accepted batches wait for space.
    data_waits: AtomicBool,
    /// Other writes wait for space.
    upkeep_waits: AtomicBool,
    /// Nodes that reported that they reject produce requests.
    full_nodes: Mutex<Arc<[NodeId]>>,
    has_full_nodes: AtomicBool,
    /// Wakes the keeper.
    pub wake: Notify,
    state: Mutex<State>,
}

/// The room of a copy that is being written. Drop it when the old file is deleted.
#[derive(Debug)]
pub struct CopyRoom<'a>(&'a Space);

impl Drop for CopyRoom<'_> {
    fn drop(&mut self) {
        self.0.copying.store(0, Ordering::Relaxed);
    }
}

/// State of the keeper.
#[derive(Debug)]
struct State {
    reserve: Reserve,
    inodes: InodeReserve,
    measure: Measure,
    /// The early warning was logged.
    warned: bool,
    /// A write failed although the file system reported enough free space, because of a quota for example.
    was_refused: bool,
}

impl State {
    /// The space for writes that free more of it.
    fn usable_bytes(&self) -> u64 {
        self.measure.free.saturating_add(self.reserved_bytes())
    }

    fn reserved_bytes(&self) -> u64 {
        self.reserve.bytes() + self.reserve.extension_bytes()
    }

    /// Allocates free room for checkpoints. That takes several calls, because some file systems need all bytes written.
    fn extend_reserve_to(&mut self, extension_bytes: u64) {
        let before = self.reserve.extension_bytes();
        let missing = extension_bytes.saturating_sub(before);
        self.reserve.extend(missing.min(RESERVE_BYTES_MAX));
        let allocated = self.reserve.extension_bytes() - before;
        self.measure.free = self.measure.free.saturating_sub(allocated);
    }

    /// The size to which the reserve must shrink for a copy of this size. `None`: the copy does not fit.
    fn reserve_after_copy(&self, measure: Measure, bytes: u64) -> Option<u64> {
        let missing = measure.missing_for_copy(bytes);
        let missing = missing.saturating_sub(self.reserve.extension_bytes());
        let left = self.reserve.bytes().checked_sub(missing);
        // A tiny copy returns its space at once, so it may also use the part that is kept for deletions.
        let is_tiny = bytes <= PARTITION_BYTES;
        left.filter(|left| missing == 0 || is_tiny || *left >= measure.reserve() / 4)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder panics")
}

impl DiskSpace for Space {
    fn level(&self) -> Level {
        match self.level.load(Ordering::Relaxed) {
            0 => Level::Open,
            1 => Level::Stopped,
            _ => Level::Exhausted,
        }
    }

    #[inline]
    fn admits(&self, bytes: usize) -> bool {
        let size = i64::try_from(bytes).unwrap_or(i64::MAX);
        if self.level() == Level::Open {
            if self.budget.fetch_sub(size, Ordering::Relaxed) >= size {
                return true;
            }
            self.budget.fetch_add(size, Ordering::Relaxed);
        }
        self.rejected.fetch_max(bytes as u64, Ordering::Relaxed);
        self.wake.notify_one();
        false
    }

    fn admits_roll(&self) -> bool {
        let take_one = |rolls: usize| rolls.checked_sub(1);
        self.rolls
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, take_one)
            .is_ok()
    }

    fn spare_bytes(&self) -> u64 {
        match self.level() {
            Level::Open => self.budget.load(Ordering::Relaxed).max(0).unsigned_abs(),
            Level::Stopped | Level::Exhausted => 0,
        }
    }

    fn is_nearly_full(&self) -> bool {
        self.is_nearly_full.load(Ordering::Relaxed) || self.level() != Level::Open
    }

    fn is_short(&self, need: Need) {
        let waits = match need {
            Need::Data => &self.data_waits,
            Need::Upkeep => &self.upkeep_waits,
        };
        if !waits.swap(true, Ordering::Relaxed) {
            self.wake.notify_one();
        }
    }

    fn has_full_nodes(&self) -> bool {
        self.has_full_nodes.load(Ordering::Relaxed)
    }

    fn full_nodes(&self) -> Arc<[NodeId]> {
        Arc::clone(&lock(&self.full_nodes))
    }
}

impl Space {
    /// Checks the disk of a locked data directory, and frees enough space for the start: from the reserve
    /// or, if there is none yet, by deleting files that can be rebuilt.
    pub fn open(root: &Path) -> io::Result<Arc<Self>> {
        let path = root.to_owned();
        Self::open_with(root, Probe(Box::new(move || Measure::of_disk(&path))))
    }

    fn open_with(root: &Path, probe: Probe) -> io::Result<Arc<Self>> {
        let reserve = Reserve::open(root)?;
        let mut state = State {
            reserve,
            inodes: InodeReserve::open(root),
            measure: probe.0()?,
            warned: false,
            was_refused: false,
        };
        let wanted = state.measure.reserve();
        state.reserve.extend_beyond(wanted);
        if state.measure.free < wanted / 2 && state.reserve.bytes() < wanted / 4 {
            indexes::remove_largest(root, wanted.min(RESERVE_BYTES_MIN))?;
            state.measure = probe.0()?;
            // Half of the freed space is left for the start itself.
            state.reserve.grow(state.measure.free / 2);
        }
        let space = Self::with(root, probe, state);
        space.make_room(0);
        space.check_free_space();
        Ok(Arc::new(space))
    }

    fn with(root: &Path, probe: Probe, state: State) -> Self {
        // The extension stays until the partitions have reported their producers.
        let extension_bytes = state.reserve.extension_bytes();
        Self {
            root: root.to_owned(),
            probe,
            level: AtomicU8::new(Level::Open as u8),
            budget: AtomicI64::new(0),
            is_nearly_full: AtomicBool::new(false),
            copy_room: AtomicU64::new(0),
            copying: AtomicU64::new(0),
            tier_room: AtomicU64::new(0),
            tiered_bytes: AtomicU64::new(u64::MAX),
            checkpoint_room: AtomicU64::new(extension_bytes),
            wanted_extension: AtomicU64::new(extension_bytes),
            rolls: AtomicUsize::new(0),
            rejected: AtomicU64::new(0),
            data_waits: AtomicBool::new(false),
            upkeep_waits: AtomicBool::new(false),
            full_nodes: Mutex::new(Arc::new([])),
            has_full_nodes: AtomicBool::new(false),
            wake: Notify::new(),
            state: Mutex::new(state),
        }
    }

    /// Whether a file of this size can be written without taking the space that producers or deletions need.
    pub fn has_room_for_copy(&self, bytes: u64) -> bool {
        let measure = self.probe.0().unwrap_or_default();
        let needed = bytes.saturating_add(3 * measure.reserve());
        self.level() == Level::Open && measure.free >= needed
    }

    /// Keeps batches from using the space for a copy of one segment. No segment is larger than `log_bytes`, the size of the largest log.
    pub fn keep_room_for_copy(&self, log_bytes: u64) {
        let measure = lock(&self.state).measure;
        let segment = log_bytes.min(segment_bytes_of_disk(measure.total));
        // The margin is free too, once the writes in progress have ended.
        let room = segment.saturating_sub(measure.reserve() / 2);
        self.copy_room.store(room, Ordering::Relaxed);
    }

    /// Keeps batches from using the space that this number of tiered partitions needs to evict their records at the same time.
    /// `log_bytes` is what that could free. The room is only a part of the space that they have or can get, so that it cannot
    /// keep the disk closed when nothing is left to evict.
    pub fn keep_room_for_tiers(&self, replicas: usize, log_bytes: u64) {
        let tiered_bytes = if replicas > 0 { log_bytes } else { u64::MAX };
        self.tiered_bytes.store(tiered_bytes, Ordering::Relaxed);
        let usable = lock(&self.state).measure.free.saturating_add(log_bytes);
        let room = (replicas as u64 * EVICTION_BYTES).min(usable / EVICTION_ROOM_PART_MAX);
        if self.tier_room.swap(room, Ordering::Relaxed) < room {
            // The keeper lowers the budget of the batches.
            self.wake.notify_one();
        }
    }

    /// Keeps batches from using the space for the entries that all partitions write before a deletion frees any. `producer_bytes` is
    /// the size of the producers in one checkpoint of each.
    /// As that for tiers, the room is only a part of the space that the logs have or can get. `log_bytes` measures them if it matters.
    pub fn keep_room_for_checkpoints(
        &self,
        partitions: u64,
        producer_bytes: u64,
        log_bytes: impl FnOnce() -> u64,
    ) {
        let (free, step) = {
            let state = lock(&self.state);
            let measure = state.measure;
            let extension = state.reserve.extension_bytes();
            (
                measure.free.saturating_add(extension),
                measure.reserve() / 2,
            )
        };
        let producer_room = producer_bytes.saturating_mul(CHECKPOINTS_PER_DELETION);
        let mut room = producer_room.saturating_add(partitions * TRIM_BYTES);
        if room > free / CHECKPOINT_ROOM_PART_MAX {
            room = room.min(free.saturating_add(log_bytes()) / CHECKPOINT_ROOM_PART_MAX);
        }
        self.checkpoint_room.store(room, Ordering::Relaxed);
        // The reserve itself has enough for the rest of a step.
        let extension = producer_room.min(room) / step * step;
        self.wanted_extension.store(extension, Ordering::Relaxed);
    }

    /// The largest `producer_bytes` for which that room can be kept. `None`: the file system reports no size.
    pub fn producer_bytes_max(&self) -> Option<u64> {
        let total = lock(&self.state).measure.total;
        (total > 0).then_some(total / CHECKPOINT_ROOM_PART_MAX / CHECKPOINTS_PER_DELETION)
    }

    /// The part of the free space that is the room for tiers and for checkpoints, in bytes.
    pub fn room_for_deletions(&self) -> u64 {
        self.free_room(&lock(&self.state))
    }

    fn free_room(&self, state: &State) -> u64 {
        let checkpoint_room = self.checkpoint_room.load(Ordering::Relaxed);
        self.tier_room.load(Ordering::Relaxed)
            + checkpoint_room.saturating_sub(state.reserve.extension_bytes())
    }

    /// The number of evictions for which there is space now. Another program may have taken their room, or the disk was full
    /// before the partitions became tiered.
    pub fn evictions_max(&self) -> usize {
        count_within(lock(&self.state).usable_bytes(), EVICTION_BYTES)
    }

    /// Admits as many rolls, until the next call, as leave space for their copies. If all trimmed partitions rolled at once, their new
    /// files could use up the reserve before the first copy has freed anything.
    /// `full_disk_bytes` is the size of the smallest full disk of another node, whose replicas roll too.
    pub fn allow_rolls(&self, full_disk_bytes: Option<u64>) {
        let own = lock(&self.state).usable_bytes();
        // That node has only its reserve, for the partitions of several leaders.
        let other = full_disk_bytes.map(|total| Measure { free: 0, total }.reserve() / 2);
        let bytes = own.min(other.unwrap_or(u64::MAX));
        let rolls = if bytes < ROLL_ROOM_BYTES_MIN {
            0
        } else {
            count_within(bytes, PARTITION_BYTES)
        };
        self.rolls.store(rolls, Ordering::Relaxed);
    }

    /// Takes the room for one file of this size that frees more space afterwards, if it fits. It may get most of the reserve.
    pub fn take_room_for_copy(&self, bytes: u64) -> Option<CopyRoom<'_>> {
        let mut state = lock(&self.state);
        let measure = self.probe.0().ok()?;
        let left = state.reserve_after_copy(measure, bytes)?;
        let missing = measure.missing_for_copy(bytes);
        state.reserve.release_extension(missing);
        state.reserve.shrink_to(left);
        self.copying.store(bytes.max(1), Ordering::Relaxed);
        Some(CopyRoom(self))
    }

    /// Whether [`Self::take_room_for_copy`] would succeed once `freed` further bytes are free.
    pub fn would_fit_copy(&self, bytes: u64, freed: u64) -> bool {
        // A deleted segment frees inodes too.
        if freed == 0 && has_fewer_inodes(&self.root, COPY_INODES) {
            return false;
        }
        let state = lock(&self.state);
        let measure = Measure {
            free: state.measure.free.saturating_add(freed),
            ..state.measure
        };
        state.reserve_after_copy(measure, bytes).is_some()
    }

    /// Asks the file system. `None`: it does not respond with its size.
    pub(crate) fn measure_now(&self) -> Option<Measure> {
        self.probe.0().ok()
    }

    /// The free space that batches must leave.
    fn kept_bytes(&self, state: &State) -> u64 {
        let room = self.copy_room.load(Ordering::Relaxed);
        let room = room.saturating_sub(self.copying.load(Ordering::Relaxed));
        state.measure.reserve() + room + self.free_room(state)
    }

    /// Whether the file system has too few inodes for an internal topic.
    pub fn lacks_inodes(&self) -> bool {
        lacks_inodes(&self.root)
    }

    /// Whether the disk is full or nearly full, so that work which frees space has priority.
    pub fn is_filling(&self) -> bool {
        self.level() != Level::Open || lock(&self.state).warned
    }

    /// Takes space for a file that the broker can do without, if as much as the largest margin is left for batches.
    pub(crate) fn takes_spare(&self, bytes: u64) -> bool {
        let rest = |budget: i64| {
            budget
                .checked_sub_unsigned(bytes)
                .filter(|rest| *rest >= RESERVE_BYTES_MAX.cast_signed())
        };
        self.level() == Level::Open
            && self
                .budget
                .fetch_update(Ordering::Relaxed, Ordering::Relaxed, rest)
                .is_ok()
    }

    /// The limits of the appends that wait in this much memory. Their blocks on the disk count as spare.
    pub fn write_behind(self: &Arc<Self>, memory_bytes: usize) -> WriteBehind {
        let space = Arc::clone(self);
        let reserve = Arc::clone(self);
        let has_room = move |bytes| !space.is_nearly_full() && space.takes_spare(bytes);
        WriteBehind::with_reserve(memory_bytes, has_room, move || reserve.release_step())
    }

    /// Releases a part of the reserve for acknowledged records that cannot wait for space. Returns false if it is used up.
    pub(crate) fn release_step(&self) -> bool {
        let mut state = lock(&self.state);
        self.stop(&state);
        let before = state.reserve.bytes();
        (state.reserve).shrink_to(before.saturating_sub(RESERVE_STEP_BYTES));
        state.reserve.bytes() < before || state.reserve.release_extension(RESERVE_STEP_BYTES) > 0
    }

    pub fn set_full_nodes(&self, nodes: Arc<[NodeId]>) {
        self.has_full_nodes
            .store(!nodes.is_empty(), Ordering::Relaxed);
        *lock(&self.full_nodes) = nodes;
    }

    pub fn set_level(&self, level: Level) {
        self.level.store(level as u8, Ordering::Relaxed);
    }

    pub fn numbers(&self) -> SpaceNumbers {
        let state = lock(&self.state);
        SpaceNumbers {
            measure: state.measure,
            reserve: state.reserved_bytes(),
            is_open: self.level() == Level::Open,
        }
    }

    /// Releases space from the reserve if there is not enough free space for the files of this number of
    /// new partitions, or for a few small files.
    pub fn make_room(&self, partitions: usize) {
        let mut state = lock(&self.state);
        // New topics would use up the inodes that are reserved for trims and starts.
        if partitions == 0 {
            state.inodes.release();
        }
        let Ok(measure) = self.probe.0() else {
            return;
        };
        state.measure = measure;
        let wanted = measure.reserve();
        let partitions = PARTITION_BYTES.saturating_mul(partitions as u64);
        let short = partitions.max(wanted / 4).saturating_sub(measure.free);
        let short = short - state.reserve.release_extension(short);
        if short > 0 {
            let reserved = state.reserve.bytes();
            // Keeps a part of the reserve: deletions need some space too.
            let kept = reserved.saturating_sub(short).min(reserved / 2);
            state.reserve.shrink_to(kept.max(reserved / 8));
        }
    }

    /// Checks the disk and sets the limit for batches until the next check. Returns whether waiting writes
    /// should be retried.
    pub fn check_free_space(&self) -> bool {
        let mut state = lock(&self.state);
        state.reserve.verify();
        let wanted_extension = self.wanted_extension.load(Ordering::Relaxed);
        let surplus = state
            .reserve
            .extension_bytes()
            .saturating_sub(wanted_extension);
        state.reserve.release_extension(surplus);
        match self.probe.0() {
            Ok(measure) => state.measure = measure,
            Err(error) => {
                tracing::warn!(%error, path = %self.root.display(), "cannot determine the free disk space");
                return false;
            }
        }
        let Measure { free, total } = state.measure;
        let free = free.saturating_sub(self.free_room(&state));
        let is_nearly_full = free < NEARLY_FULL_BYTES.min(total / SPACE_WARNING_PART);
        self.is_nearly_full.store(is_nearly_full, Ordering::Relaxed);
        let data_waits = self.data_waits.swap(false, Ordering::Relaxed);
        let upkeep_waits = self.upkeep_waits.swap(false, Ordering::Relaxed);
        if data_waits || upkeep_waits {
            state.was_refused |= state.measure.free > state.measure.reserve();
            self.stop(&state);
            self.release(&mut state, upkeep_waits);
            return true;
        }
        let rejected = self.rejected.load(Ordering::Relaxed);
        match self.level() {
            Level::Open => {
                state.inodes.refill();
                let margin = state.measure.reserve();
                let missing = margin.saturating_sub(state.reserve.bytes());
                if missing > 0 && state.measure.free >= 2 * margin + missing {
                    let before = state.reserve.bytes();
                    state.reserve.grow(missing);
                    state.measure.free -= state.reserve.bytes() - before;
                }
                let kept = self.kept_bytes(&state);
                if state.measure.free < kept + rejected {
                    self.stop(&state);
                } else {
                    warn_early(&mut state);
                    self.open_for(state.measure.free - kept);
                    state.extend_reserve_to(wanted_extension);
                }
            }
            // The reserve would take its space back.
            _ if self.copying.load(Ordering::Relaxed) > 0 => {}
            Level::Stopped | Level::Exhausted => self.recover(&mut state, rejected),
        }
        false
    }

    fn open_for(&self, bytes: u64) {
        let budget = i64::try_from(bytes).unwrap_or(i64::MAX / 2);
        self.budget.store(budget, Ordering::Relaxed);
        self.rejected.store(0, Ordering::Relaxed);
        self.set_level(Level::Open);
    }

    fn stop(&self, state: &State) {
        if self.level() != Level::Open {
            return;
        }
        self.set_level(Level::Stopped);
        if self.lacks_inodes() {
            return tracing::warn!(
                path = %self.root.display(),
                "the file system has no free inodes: rejecting produce requests, reads still work; delete topics, or other files on it"
            );
        }
        tracing::warn!(
            free_bytes = state.measure.free,
            total_bytes = state.measure.total,
            path = %self.root.display(),
            "the disk is full: rejecting produce requests, reads still work; delete records (laminarmq topic trim) or topics, \
             lower their retention, or make the disk larger; tiered topics free their space once `laminarmq backup status` shows a new point"
        );
    }

    /// Shrinks the reserve for writes that found no space.
    fn release(&self, state: &mut State, is_upkeep: bool) {
        state.inodes.release();
        // Neither accepted batches nor other programs should get the room for checkpoints, so it is released in steps too.
        let step =
            (state.reserve.extension_bytes() / EXTENSION_STEP_PART).max(state.measure.reserve());
        if is_upkeep && state.reserve.release_extension(step) > 0 {
            return;
        }
        let bytes = state.reserve.bytes();
        let half = state.measure.reserve() / 2;
        if bytes > half {
            state.reserve.shrink_to(half);
        } else if is_upkeep && bytes > 0 {
            // In steps, so that a single request does not use up the reserve.
            state.reserve.shrink_to(bytes - bytes.min(half.div_ceil(4)));
            self.set_level(Level::Exhausted);
        }
    }

    /// Refills the reserve, then accepts produce requests again if there is enough free space left.
    fn recover(&self, state: &mut State, rejected: u64) {
        let wanted = state.measure.reserve();
        let missing = wanted.saturating_sub(state.reserve.bytes());
        let spare = state.measure.free.saturating_sub(wanted / 2);
        if missing > 0 && spare > 0 {
            state.reserve.grow(missing.min(spare));
        }
        let half = wanted / 2;
        if state.reserve.is_full(half) && self.level() == Level::Exhausted {
            self.set_level(Level::Stopped);
        }
        if !state.reserve.is_full(wanted) {
            return;
        }
        let free = state.measure.free.saturating_sub(missing);
        let kept = self.kept_bytes(state);
        // A further margin keeps the level from changing with each batch. Tiers wait for no more of it than they can free.
        let further = wanted.min(self.tiered_bytes.load(Ordering::Relaxed));
        if free < kept + further + rejected || self.lacks_inodes() {
            return;
        }
        if state.was_refused && !state.reserve.can_grow(wanted) {
            return;
        }
        state.was_refused = false;
        state.warned = false;
        self.open_for(free - kept);
        tracing::info!(
            free_bytes = free,
            total_bytes = state.measure.total,
            "disk space is available again: accepting produce requests"
        );
    }
}

/// The number of writes of `each_bytes` that may start in this space, at least one. Half of it is left for checkpoints and deletions.
fn count_within(bytes: u64, each_bytes: u64) -> usize {
    usize::try_from(bytes / 2 / each_bytes).map_or(usize::MAX, |count| count.max(1))
}

/// Logs one warning when the disk is nearly full.
fn warn_early(state: &mut State) {
    let Measure { free, total } = state.measure;
    let limit = state.measure.reserve();
    let early = (total / SPACE_WARNING_PART).max(2 * limit);
    if free >= early + early / 4 {
        state.warned = false;
    } else if free < early && !state.warned {
        state.warned = true;
        tracing::warn!(
            free_bytes = free,
            total_bytes = total,
            limit_bytes = limit,
            "the disk is nearly full: below limit_bytes of free space, produce requests are rejected; delete records or topics, \
             lower their retention, or make the disk larger; tiered topics free their space once `laminarmq backup status` shows a new point"
        );
    }
}

/// Whether an operation on the data directory failed for lack of disk space.
pub(crate) fn was_out_of_room(error: &(dyn std::error::Error + 'static)) -> bool {
    let mut cause = Some(error);
    while let Some(error) = cause {
        if let Some(error) = error.downcast_ref::<io::Error>() {
            return is_out_of_room(error);
        }
        cause = error.source();
    }
    false
}

#[cfg(test)]
mod tests;
