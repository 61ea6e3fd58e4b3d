//! Recognizes btrfs, and asks it for its identity.

use rustix::fs::{FsWord, fstatfs};
use rustix::ioctl::{Opcode, Updater, ioctl, opcode};
use std::fs::File;
use std::ops::Range;

#[allow(overflowing_literals, reason = "the type is signed on 32-bit systems")]
const MAGIC: FsWord = 0x9123_683e;

/// The bytes of `struct btrfs_ioctl_fs_info_args`.
type Info = [u8; 1024];

/// `BTRFS_IOC_FS_INFO`, which needs no privileges.
const GET_INFO: Opcode = opcode::read::<Info>(0x94, 31);

/// The field `fsid` of [`Info`].
const UUID: Range<usize> = 16..32;

pub(super) fn is_on_btrfs(file: &File) -> bool {
    fstatfs(file).is_ok_and(|stat| stat.f_type == MAGIC)
}

/// The UUID of the file system of a file, as sysfs spells it. `None` on other file systems.
#[expect(unsafe_code, reason = "rustix does not have the requests of btrfs")]
pub(super) fn uuid(file: &File) -> Option<String> {
    if !is_on_btrfs(file) {
        return None;
    }
    let mut info: Info = [0; _];
    // SAFETY: btrfs reads and writes only the bytes of `info`, whose number is part of the opcode. Any content is valid for them.
    unsafe { ioctl(file, Updater::<GET_INFO, Info>::new(&mut info)) }.ok()?;
    let mut text = format!("{:032x}", u128::from_be_bytes(info[UUID].try_into().ok()?));
    for position in [20, 16, 12, 8] {
        text.insert(position, '-');
    }
    Some(text)
}
