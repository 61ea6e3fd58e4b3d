//! Identifies the mount of a file system.
//!
//! A disk that fails temporarily and is mounted again loses unsynced writes, although the host did not restart. The kernel
//! creates an entry in sysfs for each mounted file system. The inode number of the entry is not reused until the host
//! restarts, and it is the same in all containers and for all bind mounts. Some file systems have no such entry (overlay,
//! tmpfs, ZFS). There the id of the mount itself is used. It can be compared only within the same container, which is identified
//! by the mount of `/`.

use serde::{Deserialize, Serialize};
use std::path::Path;

/// See the module's documentation. Part of `boot.json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Mount {
    id: String,
    /// The mount of `/`, if `id` is only valid together with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    within: Option<u64>,
}

impl Mount {
    /// Whether this is certainly a different mount than `other`.
    pub(super) fn differs(&self, other: &Self) -> bool {
        self.within == other.within && self.id != other.id
    }

    /// Returns the mount of a directory; `None` if the system does not provide it.
    #[cfg(target_os = "linux")]
    pub(super) fn of(directory: &Path) -> Option<Self> {
        use linux::{btrfs, file_system, mount};
        let (number, device) = mount(directory)?;
        let sys = Path::new("/sys");
        if let Some(id) = btrfs(directory, sys).or_else(|| file_system(device, sys)) {
            return Some(Self { id, within: None });
        }
        Some(Self {
            id: format!("mount {}", number?),
            within: Some(mount(Path::new("/"))?.0?),
        })
    }

    /// Returns the mount of a directory; `None` if the system does not provide it.
    #[cfg(not(target_os = "linux"))]
    pub(super) fn of(_directory: &Path) -> Option<Self> {
        None
    }

    #[cfg(test)]
    pub(super) fn fake(id: &str, within: Option<u64>) -> Self {
        Self {
            id: id.to_owned(),
            within,
        }
    }
}

#[cfg(target_os = "linux")]
mod linux {
    use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
    use std::fs;
    use std::os::unix::fs::MetadataExt;
    use std::path::{Path, PathBuf};

    /// `STATX_MNT_ID_UNIQUE`, since Linux 6.8: an id that is not reused until the host restarts.
    const UNIQUE_ID: StatxFlags = StatxFlags::from_bits_retain(0x4000);

    /// Major and minor number.
    type Device = (u32, u32);

    pub(super) fn mount(path: &Path) -> Option<(Option<u64>, Device)> {
        let found = statx(CWD, path, AtFlags::empty(), UNIQUE_ID).ok()?;
        let has_id = found.stx_mask & UNIQUE_ID.bits() != 0;
        let device = (found.stx_dev_major, found.stx_dev_minor);
        Some((has_id.then_some(found.stx_mnt_id), device))
    }

    /// Returns the sysfs entry of a mounted file system, with its inode number.
    pub(super) fn file_system((major, minor): Device, sys: &Path) -> Option<String> {
        let entry = if major == 0 {
            // Network file systems and FUSE.
            sys.join(format!("class/bdi/{major}:{minor}"))
        } else {
            on_disk(&sys.join(format!("dev/block/{major}:{minor}")), sys)?
        };
        with_inode(&entry)
    }

    /// Like [`file_system`] for btrfs, whose entry is named after its UUID. The device numbers of its files belong to no disk.
    pub(super) fn btrfs(directory: &Path, sys: &Path) -> Option<String> {
        let uuid = crate::disk::btrfs::uuid(&fs::File::open(directory).ok()?)?;
        with_inode(&sys.join("fs/btrfs").join(uuid))
    }

    fn with_inode(entry: &Path) -> Option<String> {
        let inode = fs::metadata(entry).ok()?.ino();
        Some(format!("{} {inode}", entry.display()))
    }

    /// Returns the entry of a disk's file system, such as `/sys/fs/ext4/sda1`.
    fn on_disk(device: &Path, sys: &Path) -> Option<PathBuf> {
        let device = fs::read_link(device).ok()?;
        let name = device.file_name()?;
        let types = fs::read_dir(sys.join("fs")).ok()?.flatten();
        types
            .map(|one| one.path().join(name))
            .find(|entry| entry.is_dir())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mounts_of_different_containers_are_not_compared() {
        let mount = Mount::fake;
        assert!(mount("a", None).differs(&mount("b", None)));
        assert!(mount("a", Some(1)).differs(&mount("b", Some(1))));
        for (one, other) in [
            (mount("a", None), mount("a", None)),
            (mount("a", Some(1)), mount("b", Some(2))),
            (mount("a", None), mount("b", Some(2))),
        ] {
            assert!(!one.differs(&other), "{one:?} {other:?}");
        }
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn file_system_is_found_by_device() {
        use std::fs;
        use std::os::unix::fs::{MetadataExt, symlink};
        let sys = tempfile::tempdir().unwrap();
        let entries = [
            "fs/btrfs",
            "fs/ext4/features",
            "fs/ext4/sda1",
            "class/bdi/0:52",
            "dev/block",
        ];
        for entry in entries {
            fs::create_dir_all(sys.path().join(entry)).unwrap();
        }
        symlink("../../devices/sda/sda1", sys.path().join("dev/block/8:1")).unwrap();
        symlink("../../devices/sdb", sys.path().join("dev/block/8:16")).unwrap();
        let found = |device| linux::file_system(device, sys.path());
        for (device, entry) in [((8, 1), "fs/ext4/sda1"), ((0, 52), "class/bdi/0:52")] {
            let entry = sys.path().join(entry);
            let inode = fs::metadata(&entry).unwrap().ino();
            assert_eq!(found(device), Some(format!("{} {inode}", entry.display())));
        }
        assert_eq!(
            (found((8, 16)), found((8, 2)), found((0, 1))),
            (None, None, None)
        );
    }
}
