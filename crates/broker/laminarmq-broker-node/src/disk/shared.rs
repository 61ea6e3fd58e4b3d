//! Holds a backup on the disk of the data directory to the [budget](super::budget) of background work, and away from its last space.

use super::budget::{DiskBudget, Urgency};
use super::data_dir::DataDir;
use super::space::Space;
use crate::limits::backup::{
    DELAY_IN_STEPS_MAX, FREE_BYTES_OF_LARGE_DISK_MAX, FREE_BYTES_OF_SMALL_DISK_MAX,
    SMALL_OBJECT_BYTES,
};
use laminarmq_bucket::SharedDisk;
use laminarmq_shard::space::Volume;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

#[derive(Default)]
pub struct DataDisk {
    /// Its device and its budget, once the directory is open.
    opened: OnceLock<(u64, Arc<DiskBudget>)>,
    space: OnceLock<Arc<Space>>,
    /// Concurrent steps would add up to a long one.
    turn: Mutex<()>,
    is_backup_late: AtomicBool,
}

impl DataDisk {
    /// Takes the time since a point was due. In steps, a backup would never catch up with clients that use the whole disk.
    pub fn set_backup_delay(&self, delay: Duration) {
        self.is_backup_late
            .store(delay > DELAY_IN_STEPS_MAX, Ordering::Relaxed);
    }

    fn is_on(&self, device: u64) -> bool {
        self.opened.get().is_some_and(|(own, _)| *own == device)
    }

    pub fn set(&self, dir: &DataDir) {
        if let Ok(root) = dir.root().metadata() {
            self.opened
                .get_or_init(|| (root.dev(), Arc::clone(dir.budget())));
            self.space.get_or_init(|| Arc::clone(dir.space()));
        }
    }
}

/// The free bytes that an object must leave on a disk. Small ones may take half of that, so that points still record deletions.
fn bytes_to_leave(total: u64, object_bytes: u64) -> u64 {
    let of_small_disk = (total / 4).min(FREE_BYTES_OF_SMALL_DISK_MAX);
    let bytes = of_small_disk.max((total / 20).min(FREE_BYTES_OF_LARGE_DISK_MAX));
    if object_bytes <= SMALL_OBJECT_BYTES {
        bytes / 2
    } else {
        bytes
    }
}

impl SharedDisk for DataDisk {
    fn check_room(&self, device: u64, bytes: u64) -> io::Result<()> {
        let Some(disk) = self
            .space
            .get()
            .filter(|_| self.is_on(device))
            .and_then(|space| space.volume().measure().ok())
        else {
            return Ok(());
        };
        if disk.free >= bytes.saturating_add(bytes_to_leave(disk.total, bytes)) {
            return Ok(());
        }
        let mebibytes = bytes_to_leave(disk.total, u64::MAX).div_ceil(1 << 20);
        let reason = format!(
            "the backup is on the disk of the data directory, and leaves the last {mebibytes} MiB of it to the records"
        );
        Err(io::Error::new(io::ErrorKind::StorageFull, reason))
    }

    fn needs_steps(&self, device: u64) -> bool {
        self.is_on(device) && !self.is_backup_late.load(Ordering::Relaxed)
    }

    fn step(&self, write: &mut dyn FnMut() -> io::Result<()>) -> io::Result<()> {
        let (_, budget) = self.opened.get().expect("it has a device");
        let _turn = self.turn.lock().expect("no holder panics");
        let began = budget.now();
        write()?;
        budget.pause_after(began, Urgency::Normal);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::env::Env;

    #[test]
    fn only_a_timely_backup_on_this_disk_is_written_in_steps() {
        let disk = DataDisk::default();
        disk.opened
            .set((7, Arc::new(DiskBudget::new(Env::system()))))
            .unwrap();
        disk.set_backup_delay(DELAY_IN_STEPS_MAX * 2);
        assert!(!disk.needs_steps(7));
        disk.set_backup_delay(Duration::ZERO);
        assert!(disk.needs_steps(7) && !disk.needs_steps(8));
    }
}
