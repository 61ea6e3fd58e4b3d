//! A disk of finite size, which the logs of a node share with `raft-state`, the reserve and another program.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};

use laminarmq::MemEnv;
use laminarmq_shard::space::{Measure, Volume};

use super::state::StateFiles;
use super::{Disk, lock};

/// All sizes are in bytes. Files take no more than their length, and inodes are unlimited.
#[derive(Debug)]
pub(crate) struct Capacity {
    total: AtomicU64,
    reserved: AtomicU64,
    /// What another program has taken.
    foreign: AtomicU64,
    state: Arc<Mutex<StateFiles>>,
    /// A deleted log keeps its space as long as a job uses it.
    logs: Mutex<Vec<Weak<MemEnv>>>,
    wants_check: AtomicBool,
}

impl Capacity {
    fn log_bytes_without(&self, left_out: &Weak<MemEnv>) -> u64 {
        let logs = lock(&self.logs);
        let others = logs.iter().filter(|log| !log.ptr_eq(left_out));
        (others.filter_map(Weak::upgrade).map(|log| log.used_bytes())).sum()
    }

    fn used_without(&self, left_out: &Weak<MemEnv>) -> u64 {
        self.reserved.load(Ordering::Relaxed)
            + self.foreign.load(Ordering::Relaxed)
            + lock(&self.state).bytes()
            + self.log_bytes_without(left_out)
    }

    fn free_without(&self, left_out: &Weak<MemEnv>) -> u64 {
        (self.total.load(Ordering::Relaxed)).saturating_sub(self.used_without(left_out))
    }

    /// A power loss can undo a deletion whose space other files have got. No file system allows that, so the disk grows by the excess.
    pub(crate) fn fit_after_crash(&self) {
        (self.total).fetch_max(self.used_without(&Weak::new()), Ordering::Relaxed);
    }

    pub(crate) fn free(&self) -> u64 {
        self.free_without(&Weak::new())
    }

    pub(crate) fn log_bytes(&self) -> u64 {
        self.log_bytes_without(&Weak::new())
    }

    /// Another program takes all free space.
    pub(crate) fn fill(&self) {
        self.foreign.fetch_add(self.free(), Ordering::Relaxed);
    }

    /// It deletes its files.
    pub(crate) fn unfill(&self) {
        self.foreign.store(0, Ordering::Relaxed);
    }

    /// Whether the keeper has asked for a check since the last call.
    pub(crate) fn take_request(&self) -> bool {
        self.wants_check.swap(false, Ordering::Relaxed)
    }
}

/// The place of a log on a finite disk.
#[derive(Clone, Debug)]
pub(crate) struct FiniteDisk {
    pub(crate) capacity: Arc<Capacity>,
    _log: Arc<MemEnv>,
}

impl FiniteDisk {
    pub(super) fn with_log(capacity: &Arc<Capacity>, segments: &MemEnv) -> Self {
        let log = Arc::new(segments.clone());
        let own = Arc::downgrade(&log);
        lock(&capacity.logs).push(own.clone());
        let shared = Arc::clone(capacity);
        segments.set_capacity_with(move || shared.free_without(&own));
        Self {
            capacity: Arc::clone(capacity),
            _log: log,
        }
    }
}

impl Disk {
    /// Gives an empty disk a size. It must not be [filled](Self::fill) or copied afterwards.
    pub(crate) fn set_size(&mut self, total: u64) {
        let capacity = Arc::new(Capacity {
            total: total.into(),
            reserved: AtomicU64::new(0),
            foreign: AtomicU64::new(0),
            state: Arc::clone(&self.state),
            logs: Mutex::default(),
            wants_check: AtomicBool::new(false),
        });
        self.finite = Some(FiniteDisk::with_log(&capacity, &self.segments));
    }

    pub(crate) fn finite(&self) -> Option<&FiniteDisk> {
        self.finite.as_ref()
    }

    /// How many of these bytes a finite disk has space for.
    pub(super) fn fitting(&self, bytes: usize) -> usize {
        let free = self.finite().map_or(u64::MAX, |it| it.capacity.free());
        usize::try_from(free).map_or(bytes, |free| free.min(bytes))
    }
}

impl Volume for FiniteDisk {
    fn path(&self) -> &Path {
        Path::new("simulated")
    }

    fn measure(&self) -> io::Result<Measure> {
        Ok(Measure {
            free: self.capacity.free(),
            total: self.capacity.total.load(Ordering::Relaxed),
        })
    }

    fn free_inodes(&self) -> u64 {
        u64::MAX
    }

    fn reserved_bytes(&self) -> Option<u64> {
        Some(self.capacity.reserved.load(Ordering::Relaxed))
    }

    fn resize_reserve(&self, bytes: u64) {
        let reserved = &self.capacity.reserved;
        if bytes <= reserved.load(Ordering::Relaxed) + self.capacity.free() {
            reserved.store(bytes, Ordering::Relaxed);
        }
    }

    fn verify_reserve(&self) {}

    fn reserve_inodes(&self) {}

    fn release_inodes(&self) {}

    fn request_check(&self) {
        self.capacity.wants_check.store(true, Ordering::Relaxed);
    }
}
