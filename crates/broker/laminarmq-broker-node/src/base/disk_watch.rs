//! The disk operations that are in progress, and the watchdog's verdict about them.
//!
//! - A thread that uses the disk all the time has a [`Probe`], which costs it two stores per operation.
//! - Rare operations are listed with their paths ([`on_path`]).
//! - No lock of this module is held during an operation, so a reader never waits for the disk.

use laminarmq_metadata::cluster::DiskState;
use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// An operation in progress. No two are equal, so one that two samples contain has lasted from the first to the second.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Operation {
    /// The number of its probe, if it has one, and its own number.
    id: (Option<usize>, u64),
    what: &'static str,
    path: Option<PathBuf>,
    /// The shard that it blocks.
    pub shard: Option<usize>,
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.what)?;
        let path = self.path.as_ref();
        path.map_or(Ok(()), |path| write!(f, " {}", path.display()))
    }
}

/// The operation that hangs, or that has hung last.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Hang {
    pub operation: String,
    pub duration: Duration,
}

/// Shows whether one thread is in a disk operation. It has a cache line of its own.
#[derive(Debug)]
#[repr(align(128))]
pub struct Probe {
    /// Odd during an operation.
    count: AtomicU64,
    what: &'static str,
    shard: Option<usize>,
}

impl Probe {
    pub fn during<T>(&self, operation: impl FnOnce() -> T) -> T {
        let before = self.count.load(Ordering::Relaxed);
        debug_assert!(before.is_multiple_of(2), "one operation at a time");
        self.count.store(before + 1, Ordering::Relaxed);
        let result = operation();
        self.count.store(before + 2, Ordering::Relaxed);
        result
    }
}

/// The rare operations of the whole process, because the functions that write small files know a path and no broker.
static LISTED: Mutex<BTreeMap<u64, (&'static str, PathBuf)>> = Mutex::new(BTreeMap::new());
static NEXT_LISTED: AtomicU64 = AtomicU64::new(0);

/// Lists an operation until it is dropped.
#[derive(Debug)]
#[must_use]
pub struct Listed(u64);

/// Lists an operation for the watchdog of the data directory that contains `path`.
pub fn on_path(what: &'static str, path: &Path) -> Listed {
    let number = NEXT_LISTED.fetch_add(1, Ordering::Relaxed);
    lock(&LISTED).insert(number, (what, path.to_owned()));
    Listed(number)
}

impl Drop for Listed {
    fn drop(&mut self) {
        lock(&LISTED).remove(&self.0);
    }
}

/// The probes of one broker, and the state of its disk.
#[derive(Debug, Default)]
pub struct DiskWatch {
    probes: Mutex<Vec<Arc<Probe>>>,
    /// Whether the partitions that existed at the start are open. Their recovery may take long on a working disk.
    has_started: AtomicBool,
    state: Mutex<DiskState>,
    hang: Mutex<Hang>,
}

impl DiskWatch {
    /// Returns a probe for the calling thread. `what` names its operations.
    pub fn probe(&self, what: &'static str, shard: Option<usize>) -> Arc<Probe> {
        let count = AtomicU64::new(0);
        let probe = Arc::new(Probe { count, what, shard });
        lock(&self.probes).push(Arc::clone(&probe));
        probe
    }

    pub fn set_started(&self) {
        self.has_started.store(true, Ordering::Relaxed);
    }

    /// As [`on_path`], unless the node is starting.
    pub fn once_started(&self, what: &'static str, path: &Path) -> Option<Listed> {
        let has_started = self.has_started.load(Ordering::Relaxed);
        has_started.then(|| on_path(what, path))
    }

    /// Returns the operations in progress. `root` is the data directory.
    pub fn sample(&self, root: &Path) -> Vec<Operation> {
        let of_probe = |(number, probe): (usize, &Arc<Probe>)| {
            let count = probe.count.load(Ordering::Relaxed);
            (!count.is_multiple_of(2)).then(|| Operation {
                id: (Some(number), count),
                what: probe.what,
                path: None,
                shard: probe.shard,
            })
        };
        let probes = lock(&self.probes);
        let mut operations: Vec<_> = probes.iter().enumerate().filter_map(of_probe).collect();
        let listed = lock(&LISTED);
        let own = listed.iter().filter(|(_, it)| it.1.starts_with(root));
        operations.extend(own.map(|(number, (what, path))| Operation {
            id: (None, *number),
            what,
            path: Some(path.clone()),
            shard: None,
        }));
        operations
    }

    pub fn state(&self) -> DiskState {
        *lock(&self.state)
    }

    pub fn set_state(&self, state: DiskState) {
        *lock(&self.state) = state;
    }

    pub fn hang(&self) -> Hang {
        lock(&self.hang).clone()
    }

    pub fn set_hang(&self, hang: Hang) {
        *lock(&self.hang) = hang;
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
