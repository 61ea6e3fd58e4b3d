//! Writes an object into a directory: as a whole, for the owner of its history, and without harm to a broker on the same disk.

use super::found;
use crate::limits::STEP_BYTES;
use laminarmq_backup::Creation;
use laminarmq_security::permissions::{DIRECTORY_MODE, FILE_MODE, OTHERS};
use laminarmq_security::random;
use rustix::fs::{Mode, OFlags};
use std::fs::{self, DirBuilder, File, Metadata, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::Path;

/// The disk of a broker. The sync of a whole object would delay those of its records by tens of milliseconds.
pub trait SharedDisk: Send + Sync {
    /// Fails with [`ErrorKind::StorageFull`] if an object of this size on this device would take space that the broker needs.
    fn check_room(&self, device: u64, bytes: u64) -> io::Result<()>;

    /// Whether an object on this device must be written in steps now.
    fn needs_steps(&self, device: u64) -> bool;

    /// Runs one short write, and blocks for as long as background work has to pause.
    fn step(&self, write: &mut dyn FnMut() -> io::Result<()>) -> io::Result<()>;
}

/// Has the guarantees of [`laminarmq_backup::Store::create`]. Blocks.
pub(super) fn create(
    root: &Path,
    relative: &str,
    content: &[u8],
    disk: Option<&dyn SharedDisk>,
) -> io::Result<Creation> {
    let path = root.join(relative);
    let folder = path.parent().expect("an object is in a folder");
    // A full disk must not hide that. An earlier attempt may have ended before its sync.
    if path.try_exists()? {
        File::open(folder)?.sync_all()?;
        return Ok(Creation::Exists);
    }
    let history = root.join(relative.split('/').next().unwrap_or_default());
    let mut owner = found(history.metadata())?;
    let device = owner.as_ref().map_or_else(
        || root.metadata().map(|root| root.dev()),
        |owner| Ok(owner.dev()),
    )?;
    disk.map_or(Ok(()), |disk| disk.check_room(device, content.len() as u64))?;
    if owner.is_none() && disk.is_none() && rustix::process::geteuid().is_root() {
        // A restore by root begins the history that the user of the broker continues.
        owner = Some(root.metadata()?);
    }
    create_folder(&history, owner.as_ref())?;
    create_folder(folder, owner.as_ref())?;
    let disk = disk.filter(|disk| content.len() > STEP_BYTES && disk.needs_steps(device));
    let creation = create_file(&path, content, owner.as_ref(), disk)?;
    File::open(folder)?.sync_all()?;
    Ok(creation)
}

fn create_folder(path: &Path, owner: Option<&Metadata>) -> io::Result<()> {
    let sync_name = || File::open(path.parent().expect("it is below the root"))?.sync_all();
    match DirBuilder::new().mode(DIRECTORY_MODE).create(path) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {
            // The attempt that has created it may have ended before its sync.
            let is_empty = fs::read_dir(path)?.next().is_none();
            return if is_empty { sync_name() } else { Ok(()) };
        }
        created => created?,
    }
    // The owner of the history could have replaced it by a link to a directory of root.
    let folder = rustix::fs::open(
        path,
        OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC,
        Mode::empty(),
    )?;
    hand_over(&folder.into(), owner, 0o2777)?;
    sync_name()
}

fn create_file(
    path: &Path,
    content: &[u8],
    owner: Option<&Metadata>,
    disk: Option<&dyn SharedDisk>,
) -> io::Result<Creation> {
    // The expiry knows names of this form.
    let mut staged = path.as_os_str().to_owned();
    staged.push(format!("#{}", u64::from_le_bytes(random())));
    let mut options = File::options();
    options.write(true).create_new(true);
    let mut file = options.mode(FILE_MODE).open(&staged)?;
    let written = hand_over(&file, owner, 0o666).and_then(|()| write(&mut file, content, disk));
    let linked = written.and_then(|()| fs::hard_link(&staged, path));
    evict_from_page_cache(&file);
    let removed = found(fs::remove_file(&staged));
    let creation = match linked {
        Ok(()) => Creation::Created,
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Creation::Exists,
        Err(error) => return Err(error),
    };
    removed.map(|_| creation)
}

fn write(file: &mut File, content: &[u8], disk: Option<&dyn SharedDisk>) -> io::Result<()> {
    let mut write = |bytes: &[u8]| file.write_all(bytes).and_then(|()| file.sync_data());
    match disk {
        Some(disk) => content
            .chunks(STEP_BYTES)
            .try_for_each(|chunk| disk.step(&mut || write(chunk))),
        None => write(content),
    }
}

/// Lets the owner of a history use a new file of another user, such as root with a strict umask. `mask` has the bits of its mode to copy.
fn hand_over(file: &File, owner: Option<&Metadata>, mask: u32) -> io::Result<()> {
    let user = file.metadata()?.uid();
    let Some(owner) = owner.filter(|owner| owner.uid() != user) else {
        return Ok(());
    };
    // Only root may change the user, and some file systems permit none of this.
    let _ = file.set_permissions(Permissions::from_mode(owner.mode() & mask & !OTHERS));
    let _ = fchown(file, Some(owner.uid()), Some(owner.gid()))
        .or_else(|_| fchown(file, None, Some(owner.gid())));
    Ok(())
}

/// A broker does not read its objects again, and they would displace the records that consumers need. A failure costs only that.
#[cfg(target_os = "linux")]
fn evict_from_page_cache(file: &File) {
    let _ = rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed);
}

#[cfg(not(target_os = "linux"))]
fn evict_from_page_cache(_file: &File) {}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicI32, Ordering};

    struct FullAfter(AtomicI32);

    impl SharedDisk for FullAfter {
        fn check_room(&self, _: u64, _: u64) -> io::Result<()> {
            Ok(())
        }

        fn needs_steps(&self, _: u64) -> bool {
            true
        }

        fn step(&self, write: &mut dyn FnMut() -> io::Result<()>) -> io::Result<()> {
            match self.0.fetch_sub(1, Ordering::Relaxed) {
                1.. => write(),
                _ => Err(ErrorKind::StorageFull.into()),
            }
        }
    }

    #[test]
    fn an_object_appears_whole_and_is_never_replaced() {
        let root = tempfile::tempdir().unwrap();
        let content = vec![7; 2 * STEP_BYTES + 1];
        let create = |steps: i32, content| {
            create(
                root.path(),
                "a/b/object",
                content,
                Some(&FullAfter(steps.into())),
            )
        };
        assert!(create(2, &content).is_err());
        assert_eq!(create(3, &content).unwrap(), Creation::Created);
        assert_eq!(create(3, b"other").unwrap(), Creation::Exists);
        let path = root.path().join("a/b/object");
        assert_eq!(
            create_file(&path, b"other", None, None).unwrap(),
            Creation::Exists
        );
        assert_eq!(fs::read(&path).unwrap(), content);
        assert_eq!(fs::read_dir(root.path().join("a/b")).unwrap().count(), 1);
    }
}
