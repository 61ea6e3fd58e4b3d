//! Decides who gets the free space of a disk (`docs/adr/0016-full-disks.md`).
//!
//! ```text
//! open       batches are accepted while the free space exceeds the margin and the rooms for deletions
//! stopped    produce requests are rejected; accepted batches may use the margin, and half as much of the reserve
//! exhausted  less than half a margin is left in the reserve: only for deletions and the state of the replicas
//! ```
//!
//! - The margin is for batches that were accepted and are not written yet.
//! - The room for checkpoints grows with each batch that adds to the state of a producer, and moves into the reserve at the next check.
//! - When a write finds no space, the keeper shrinks the reserve, and the replicas retry their writes.
//! - When space is available again, the reserve is refilled first. Then produce requests are accepted.

use super::limits::{
    CHECKPOINT_ROOM_PART_MAX, CHECKPOINTS_PER_DELETION, COPY_INODES, EVICTION_BYTES,
    FREE_INODES_MIN, NEARLY_FULL_BYTES, PARTITION_BYTES, RESERVE_BYTES_MAX, RESERVE_BYTES_MIN,
    SPACE_WARNING_PART,
};
use super::rooms::Rooms;
use super::{DiskSpace, Level, Measure, Need, Volume};
use laminarmq::WriteBehind;
use laminarmq_types::ids::NodeId;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU8, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

/// Filters and queries of logs know these lines under this name.
const LOG_TARGET: &str = "laminarmq_broker_node::disk::space";

/// XFS copies a shared block together with its neighbours, 128 KiB by default.
const RESERVE_STEP_BYTES: u64 = 128 << 10;

/// A check is requested whenever the room for checkpoints has grown by this many bytes. The smallest reserve covers as much.
const CHECKPOINT_STEP_BYTES: u64 = RESERVE_BYTES_MIN / 2;

/// The space for one roll, and for a tiny copy after it.
const ROLL_ROOM_BYTES_MIN: u64 = 3 * PARTITION_BYTES;

/// Values for the metrics.
#[derive(Debug, Clone, Copy)]
pub struct SpaceNumbers {
    pub measure: Measure,
    pub reserve: u64,
    pub is_open: bool,
}

/// See the module documentation. The shards use only the fields outside of `state`, whose lock is held during I/O.
#[derive(Debug)]
pub struct Keeper<V> {
    volume: V,
    level: AtomicU8,
    /// Remaining bytes of batches that may be accepted before the next check.
    budget: AtomicI64,
    /// The bytes of all admitted batches since the start.
    begun: AtomicU64,
    /// The part of `begun` whose writes have ended.
    ended: AtomicU64,
    /// The size of the producers in one checkpoint of each replica.
    producer_bytes: AtomicU64,
    is_nearly_full: AtomicBool,
    /// The size of the copy that is being written.
    copying: AtomicU64,
    /// The remaining rolls of [`Keeper::allow_rolls`].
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
    state: Mutex<State>,
}

/// The room of a copy that is being written. Drop it when the old file is deleted.
#[derive(Debug)]
pub struct CopyRoom<'a>(&'a AtomicU64);

impl Drop for CopyRoom<'_> {
    fn drop(&mut self) {
        self.0.store(0, Ordering::Relaxed);
    }
}

#[derive(Debug, Default)]
struct State {
    measure: Measure,
    /// The value of `Keeper::ended` before the last check measured the disk. Later writes may be missing in that measurement.
    measured_writes: u64,
    rooms: Rooms,
    /// The early warning was logged.
    warned: bool,
    /// A write failed although the file system reported enough free space, because of a quota for example.
    was_refused: bool,
}

impl State {
    /// The size of the full reserve.
    fn wanted_reserve(&self) -> u64 {
        self.measure.margin() + self.rooms.reserved
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder panics")
}

impl<V: Volume> DiskSpace for Keeper<V> {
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
        self.volume.request_check();
        false
    }

    fn begin_write(&self, bytes: u64) {
        self.begun.fetch_add(bytes, Ordering::Relaxed);
    }

    fn end_write(&self, bytes: u64) {
        self.ended.fetch_add(bytes, Ordering::Relaxed);
    }

    fn charge_producers(&self, before: u64, after: u64) {
        let Some(growth) = after.checked_sub(before) else {
            self.producer_bytes
                .fetch_sub(before - after, Ordering::Relaxed);
            return;
        };
        let room =
            self.producer_bytes.fetch_add(growth, Ordering::Relaxed) * CHECKPOINTS_PER_DELETION;
        let added_room = growth * CHECKPOINTS_PER_DELETION;
        self.budget
            .fetch_sub(added_room.cast_signed(), Ordering::Relaxed);
        // The budget does not limit the appends of followers, so the next check must soon move this room into the reserve.
        if room % CHECKPOINT_STEP_BYTES + added_room >= CHECKPOINT_STEP_BYTES {
            self.volume.request_check();
        }
    }

    fn admits_roll(&self) -> bool {
        let take_one = |rolls: usize| rolls.checked_sub(1);
        self.rolls
            .try_update(Ordering::Relaxed, Ordering::Relaxed, take_one)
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
            self.volume.request_check();
        }
    }

    fn has_full_nodes(&self) -> bool {
        self.has_full_nodes.load(Ordering::Relaxed)
    }

    fn full_nodes(&self) -> Arc<[NodeId]> {
        Arc::clone(&lock(&self.full_nodes))
    }
}

impl<V: Volume> Keeper<V> {
    /// Checks the disk, and releases enough of the reserve for a start.
    pub fn open(volume: V) -> std::io::Result<Arc<Self>> {
        let measure = volume.measure()?;
        let reserved = volume.reserved_bytes().unwrap_or(0);
        let state = State {
            measure,
            rooms: Rooms::at_start(reserved.saturating_sub(measure.margin())),
            ..State::default()
        };
        let keeper = Self {
            volume,
            level: AtomicU8::new(Level::Open as u8),
            budget: AtomicI64::new(0),
            begun: AtomicU64::new(0),
            ended: AtomicU64::new(0),
            producer_bytes: AtomicU64::new(0),
            is_nearly_full: AtomicBool::new(false),
            copying: AtomicU64::new(0),
            rolls: AtomicUsize::new(0),
            rejected: AtomicU64::new(0),
            data_waits: AtomicBool::new(false),
            upkeep_waits: AtomicBool::new(false),
            full_nodes: Mutex::new(Arc::new([])),
            has_full_nodes: AtomicBool::new(false),
            state: Mutex::new(state),
        };
        keeper.make_room(0);
        keeper.check_free_space();
        Ok(Arc::new(keeper))
    }

    pub fn volume(&self) -> &V {
        &self.volume
    }

    fn reserved(&self) -> u64 {
        self.volume.reserved_bytes().unwrap_or(0)
    }

    /// Whether the reserve has this size, or none is possible.
    fn has_reserved(&self, bytes: u64) -> bool {
        self.volume.reserved_bytes().is_none_or(|has| has >= bytes)
    }

    /// The part of the room for checkpoints that the reserve has.
    fn reserved_room(&self, state: &State) -> u64 {
        self.reserved().saturating_sub(state.measure.margin())
    }

    /// The space for writes that free more of it.
    fn usable_bytes(&self) -> u64 {
        let state = lock(&self.state);
        state.measure.free.saturating_add(self.reserved())
    }

    /// Returns whether the reserve has become smaller.
    fn shrink_reserve(&self, bytes: u64) -> bool {
        let before = self.reserved();
        self.volume.resize_reserve(bytes.min(before));
        self.reserved() < before
    }

    /// Lets the reserve grow by this many bytes, or not at all.
    fn grow_reserve(&self, state: &mut State, bytes: u64) {
        let before = self.reserved();
        self.volume.resize_reserve(before + bytes);
        let allocated = self.reserved().saturating_sub(before);
        state.measure.free = state.measure.free.saturating_sub(allocated);
    }

    /// Whether a file of this size can be written without taking the space that producers or deletions need.
    pub fn has_room_for_copy(&self, bytes: u64) -> bool {
        let measure = self.volume.measure().unwrap_or_default();
        let needed = bytes.saturating_add(3 * measure.margin());
        self.level() == Level::Open && measure.free >= needed
    }

    /// Keeps batches from using the space for a copy of one segment. No segment is larger than `log_bytes`, the size of the largest log.
    pub fn keep_room_for_copy(&self, log_bytes: u64) {
        let state = &mut *lock(&self.state);
        state.rooms.fit_copy(state.measure, log_bytes);
    }

    /// Keeps batches from using the space that this number of tiered partitions needs to evict their records. `log_bytes` is what
    /// that could free.
    pub fn keep_room_for_tiers(&self, replicas: usize, log_bytes: u64) {
        let state = &mut *lock(&self.state);
        let before = state.rooms.tiers;
        state.rooms.fit_tiers(state.measure, replicas, log_bytes);
        if state.rooms.tiers > before {
            // The check lowers the budget of the batches.
            self.volume.request_check();
        }
    }

    /// Keeps batches from using the space for the entries that all partitions write before a deletion frees any.
    /// `log_bytes` measures the logs if that matters.
    pub fn keep_room_for_checkpoints(&self, partitions: u64, log_bytes: impl FnOnce() -> u64) {
        let state = &mut *lock(&self.state);
        let producer_bytes = self.producer_bytes.load(Ordering::Relaxed);
        let mut disk = state.measure;
        disk.free = disk.free.saturating_add(self.reserved_room(state));
        (state.rooms).fit_checkpoints(disk, partitions, producer_bytes, log_bytes);
    }

    /// The largest size of the producers in one checkpoint of each replica for which that room can be kept. `None`: the file system reports no size.
    pub fn producer_bytes_max(&self) -> Option<u64> {
        let total = lock(&self.state).measure.total;
        (total > 0).then_some(total / CHECKPOINT_ROOM_PART_MAX / CHECKPOINTS_PER_DELETION)
    }

    /// The part of the free space that is the room for tiers and for checkpoints, in bytes.
    pub fn room_for_deletions(&self) -> u64 {
        self.free_room(&lock(&self.state))
    }

    fn free_room(&self, state: &State) -> u64 {
        let rooms = &state.rooms;
        rooms.tiers + rooms.checkpoints.saturating_sub(self.reserved_room(state))
    }

    /// The number of evictions for which there is space now. Another program may have taken their room, or the disk was full
    /// before the partitions became tiered.
    pub fn evictions_max(&self) -> usize {
        count_within(self.usable_bytes(), EVICTION_BYTES)
    }

    /// Admits as many rolls, until the next call, as leave space for their copies. If all trimmed partitions rolled at once, their new
    /// files could use up the reserve before the first copy has freed anything.
    /// `full_disk_bytes` is the size of the smallest full disk of another node, whose replicas roll too.
    pub fn allow_rolls(&self, full_disk_bytes: Option<u64>) {
        let own = self.usable_bytes();
        // That node has only its reserve, for the partitions of several leaders.
        let other = full_disk_bytes.map(|total| Measure { free: 0, total }.margin() / 2);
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
        let _state = lock(&self.state);
        let left = self.reserve_after_copy(self.volume.measure().ok()?, bytes)?;
        self.shrink_reserve(left);
        self.copying.store(bytes.max(1), Ordering::Relaxed);
        Some(CopyRoom(&self.copying))
    }

    /// Whether [`Self::take_room_for_copy`] would succeed once `freed` further bytes are free.
    pub fn would_fit_copy(&self, bytes: u64, freed: u64) -> bool {
        // A deleted segment frees inodes too.
        if freed == 0 && self.volume.free_inodes() < COPY_INODES {
            return false;
        }
        let mut measure = lock(&self.state).measure;
        measure.free = measure.free.saturating_add(freed);
        self.reserve_after_copy(measure, bytes).is_some()
    }

    /// The size to which the reserve must shrink for a copy of this size. `None`: the copy does not fit.
    fn reserve_after_copy(&self, measure: Measure, bytes: u64) -> Option<u64> {
        let missing = (bytes + PARTITION_BYTES).saturating_sub(measure.free);
        let left = self.reserved().checked_sub(missing);
        // A tiny copy returns its space at once, so it may also use the part that is kept for deletions.
        let is_tiny = bytes <= PARTITION_BYTES;
        left.filter(|left| missing == 0 || is_tiny || *left >= measure.margin() / 4)
    }

    /// The free space that batches must leave.
    fn kept_bytes(&self, state: &State) -> u64 {
        let copy_room = (state.rooms.copy).saturating_sub(self.copying.load(Ordering::Relaxed));
        state.measure.margin() + copy_room + self.free_room(state)
    }

    /// Whether the file system has too few inodes for an internal topic.
    pub fn lacks_inodes(&self) -> bool {
        self.volume.free_inodes() < FREE_INODES_MIN
    }

    /// Whether the disk is full or nearly full, so that work which frees space has priority.
    pub fn is_filling(&self) -> bool {
        self.level() != Level::Open || lock(&self.state).warned
    }

    /// Takes space for a file that the broker can do without, if as much as the largest margin is left for batches.
    pub fn takes_spare(&self, bytes: u64) -> bool {
        let rest = |budget: i64| {
            budget
                .checked_sub_unsigned(bytes)
                .filter(|rest| *rest >= RESERVE_BYTES_MAX.cast_signed())
        };
        self.level() == Level::Open
            && self
                .budget
                .try_update(Ordering::Relaxed, Ordering::Relaxed, rest)
                .is_ok()
    }

    /// The limits of the appends that wait in this much memory. Their blocks on the disk count as spare.
    pub fn write_behind(self: &Arc<Self>, memory_bytes: usize) -> WriteBehind
    where
        V: 'static,
    {
        let space = Arc::clone(self);
        let reserve = Arc::clone(self);
        let has_room = move |bytes| !space.is_nearly_full() && space.takes_spare(bytes);
        WriteBehind::with_reserve(memory_bytes, has_room, move || reserve.release_step())
    }

    /// Releases a part of the reserve for acknowledged records that cannot wait for space. Returns false if it is used up.
    pub fn release_step(&self) -> bool {
        let state = lock(&self.state);
        self.stop(&state);
        self.shrink_reserve(self.reserved().saturating_sub(RESERVE_STEP_BYTES))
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
            reserve: self.reserved(),
            is_open: self.level() == Level::Open,
        }
    }

    /// Releases space from the reserve if there is not enough free space for the files of this number of
    /// new partitions, or for a few small files.
    pub fn make_room(&self, partitions: usize) {
        let mut state = lock(&self.state);
        // New topics would use up the inodes that are reserved for trims and starts.
        if partitions == 0 {
            self.volume.release_inodes();
        }
        let Ok(measure) = self.volume.measure() else {
            return;
        };
        state.measure = measure;
        let partitions = PARTITION_BYTES.saturating_mul(partitions as u64);
        let needed = partitions.max(measure.margin() / 4);
        let reserved = self.reserved();
        let left = reserved.saturating_sub(needed.saturating_sub(measure.free));
        let usual = reserved.min(measure.margin());
        // Keeps a part of the reserve: deletions need some space too.
        self.shrink_reserve(if left < usual {
            left.clamp(usual / 8, usual / 2)
        } else {
            left
        });
    }

    /// Checks the disk and sets the limit for batches until the next check. Returns whether waiting writes
    /// should be retried.
    pub fn check_free_space(&self) -> bool {
        let state = &mut *lock(&self.state);
        self.volume.verify_reserve();
        self.shrink_reserve(state.wanted_reserve());
        state.measured_writes = self.ended.load(Ordering::Relaxed);
        match self.volume.measure() {
            Ok(measure) => state.measure = measure,
            Err(error) => {
                let path = self.volume.path().display();
                tracing::warn!(target: LOG_TARGET, %error, %path, "cannot determine the free disk space");
                return false;
            }
        }
        let producer_bytes = self.producer_bytes.load(Ordering::Relaxed);
        state.rooms.follow_producers(state.measure, producer_bytes);
        let Measure { free, total } = state.measure;
        let free = free.saturating_sub(self.free_room(state));
        let is_nearly_full = free < NEARLY_FULL_BYTES.min(total / SPACE_WARNING_PART);
        self.is_nearly_full.store(is_nearly_full, Ordering::Relaxed);
        let data_waits = self.data_waits.swap(false, Ordering::Relaxed);
        let upkeep_waits = self.upkeep_waits.swap(false, Ordering::Relaxed);
        if data_waits || upkeep_waits {
            state.was_refused |= state.measure.free > state.measure.margin();
            self.stop(state);
            self.release(
                state,
                if upkeep_waits {
                    Need::Upkeep
                } else {
                    Need::Data
                },
            );
            return true;
        }
        match self.level() {
            Level::Open => self.renew_budget(state),
            // The reserve would take its space back.
            _ if self.copying.load(Ordering::Relaxed) > 0 => {}
            Level::Stopped | Level::Exhausted => self.recover(state),
        }
        false
    }

    fn renew_budget(&self, state: &mut State) {
        self.volume.reserve_inodes();
        let margin = state.measure.margin();
        let missing = margin.saturating_sub(self.reserved());
        if state.measure.free >= 2 * margin + missing {
            self.grow_reserve(state, missing);
        }
        let kept = self.kept_bytes(state);
        if state.measure.free < kept + self.rejected.load(Ordering::Relaxed) {
            self.stop(state);
        } else {
            warn_early(state);
            self.open_for(state, state.measure.free - kept);
        }
        // Also if the disk has just become full: until it opens again, the reserve gives this room only to deletions.
        let missing_room = (state.rooms.reserved).saturating_sub(self.reserved_room(state));
        let spare = state.measure.free.saturating_sub(margin);
        // In several checks, because some file systems need all bytes written.
        self.grow_reserve(state, missing_room.min(spare).min(RESERVE_BYTES_MAX));
    }

    fn open_for(&self, state: &State, bytes: u64) {
        let begun = self.begun.load(Ordering::Relaxed);
        let unmeasured = begun.saturating_sub(state.measured_writes);
        let budget = i64::try_from(bytes.saturating_sub(unmeasured)).unwrap_or(i64::MAX / 2);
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
                target: LOG_TARGET,
                path = %self.volume.path().display(),
                "the file system has no free inodes: rejecting produce requests, reads still work; delete topics, or other files on it"
            );
        }
        tracing::warn!(
            target: LOG_TARGET,
            free_bytes = state.measure.free,
            total_bytes = state.measure.total,
            path = %self.volume.path().display(),
            "the disk is full: rejecting produce requests, reads still work; delete records (laminarmq topic trim) or topics, \
             lower their retention, or make the disk larger; tiered topics free their space once `laminarmq backup status` shows a new point"
        );
    }

    /// Shrinks the reserve for writes that found no space.
    fn release(&self, state: &State, need: Need) {
        self.volume.release_inodes();
        let half = state.measure.margin() / 2;
        let reserved = self.reserved();
        let has_shrunk = self.shrink_reserve(match need {
            Need::Data => state.wanted_reserve() - half,
            // In steps, so that neither a single request nor another program uses up the reserve.
            Need::Upkeep => reserved.saturating_sub((reserved / 4).max(half / 4)),
        });
        if has_shrunk && self.reserved() < half {
            self.set_level(Level::Exhausted);
        }
    }

    /// Refills the reserve, then accepts produce requests again if there is enough free space left.
    fn recover(&self, state: &mut State) {
        let margin = state.measure.margin();
        let missing = margin.saturating_sub(self.reserved());
        let spare = state.measure.free.saturating_sub(margin / 2);
        self.grow_reserve(state, missing.min(spare));
        if self.has_reserved(margin / 2) {
            self.set_level(Level::Stopped);
        }
        let free = state.measure.free;
        let kept = self.kept_bytes(state);
        // A further margin keeps the level from changing with each batch. Tiers wait for no more of it than they can free.
        let further = margin.min(state.rooms.evictable.unwrap_or(u64::MAX));
        if !self.has_reserved(margin)
            || free < kept + further + self.rejected.load(Ordering::Relaxed)
            || self.lacks_inodes()
            || (state.was_refused && !self.can_allocate(margin))
        {
            return;
        }
        state.was_refused = false;
        state.warned = false;
        self.open_for(state, free - kept);
        tracing::info!(
            target: LOG_TARGET,
            free_bytes = free,
            total_bytes = state.measure.total,
            "disk space is available again: accepting produce requests"
        );
    }

    fn can_allocate(&self, bytes: u64) -> bool {
        let before = self.reserved();
        self.volume.resize_reserve(before + bytes);
        let has_grown = self.has_reserved(before + bytes);
        self.shrink_reserve(before);
        has_grown
    }
}

/// The number of writes of `each_bytes` that may start in this space, at least one. Half of it is left for checkpoints and deletions.
fn count_within(bytes: u64, each_bytes: u64) -> usize {
    usize::try_from(bytes / 2 / each_bytes).map_or(usize::MAX, |count| count.max(1))
}

/// Logs one warning when the disk is nearly full.
fn warn_early(state: &mut State) {
    let Measure { free, total } = state.measure;
    let limit = state.measure.margin();
    let early = (total / SPACE_WARNING_PART).max(2 * limit);
    if free >= early + early / 4 {
        state.warned = false;
    } else if free < early && !state.warned {
        state.warned = true;
        tracing::warn!(
            target: LOG_TARGET,
            free_bytes = free,
            total_bytes = total,
            limit_bytes = limit,
            "the disk is nearly full: below limit_bytes of free space, produce requests are rejected; delete records or topics, \
             lower their retention, or make the disk larger; tiered topics free their space once `laminarmq backup status` shows a new point"
        );
    }
}
