//! The file system of the data directory, and its reserves. [`Keeper`] decides what they are used for.

mod indexes;
pub(super) mod inodes;
mod reserve;

use crate::limits::RESERVE_BYTES_MIN;
use inodes::InodeReserve;
pub(crate) use inodes::lacks_inodes;
use laminarmq::is_out_of_room;
pub use laminarmq_shard::space::SpaceNumbers;
use laminarmq_shard::space::{Keeper, Measure, Volume};
use reserve::Reserve;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::Notify;

/// The free space on the disk of the data directory.
pub type Space = Keeper<FileSystem>;

/// See the module documentation.
#[derive(Debug)]
pub struct FileSystem {
    root: PathBuf,
    /// Tests supply their own function.
    measure: fn(&Path) -> io::Result<Measure>,
    reserve: Mutex<Reserve>,
    inodes: Mutex<InodeReserve>,
    /// Notified when a check of the free space is due.
    pub wake: Notify,
}

/// Checks the disk of a locked data directory, and frees enough space for the start: from the reserve
/// or, if there is none yet, by deleting files that can be rebuilt.
pub fn open(root: &Path) -> io::Result<Arc<Space>> {
    open_with(root, measure_disk)
}

fn open_with(root: &Path, measure: fn(&Path) -> io::Result<Measure>) -> io::Result<Arc<Space>> {
    let mut reserve = Reserve::open(root)?;
    let disk = measure(root)?;
    let reserved = reserve.bytes().unwrap_or(0);
    if disk.free < disk.margin() / 2 && reserved < disk.margin() / 4 {
        indexes::remove_largest(root, RESERVE_BYTES_MIN)?;
        // Half of the freed space is left for the start itself.
        reserve.resize(reserved + (measure(root)?.free / 2).min(disk.margin() / 2));
    }
    Keeper::open(FileSystem {
        root: root.to_owned(),
        measure,
        reserve: Mutex::new(reserve),
        inodes: Mutex::new(InodeReserve::open(root)),
        wake: Notify::new(),
    })
}

fn measure_disk(path: &Path) -> io::Result<Measure> {
    let stat = rustix::fs::statvfs(path)?;
    Ok(Measure {
        free: stat.f_bavail.saturating_mul(stat.f_frsize),
        total: stat.f_blocks.saturating_mul(stat.f_frsize),
    })
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder panics")
}

impl Volume for FileSystem {
    fn path(&self) -> &Path {
        &self.root
    }

    fn measure(&self) -> io::Result<Measure> {
        (self.measure)(&self.root)
    }

    fn free_inodes(&self) -> u64 {
        inodes::free_inodes(&self.root)
    }

    fn reserved_bytes(&self) -> Option<u64> {
        lock(&self.reserve).bytes()
    }

    fn resize_reserve(&self, bytes: u64) {
        lock(&self.reserve).resize(bytes);
    }

    fn verify_reserve(&self) {
        lock(&self.reserve).fill_holes();
    }

    fn reserve_inodes(&self) {
        lock(&self.inodes).refill();
    }

    fn release_inodes(&self) {
        lock(&self.inodes).release();
    }

    fn request_check(&self) {
        self.wake.notify_one();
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
pub(crate) mod tests;
