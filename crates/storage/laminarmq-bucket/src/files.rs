//! Keeps the objects in a directory from delaying the clients of a broker.

use crate::limits::STEP_BYTES;
use laminarmq_backup::Creation;
use laminarmq_security::random;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The disk of a broker. The sync of a whole object would delay those of its records by tens of milliseconds.
pub trait SharedDisk: Send + Sync {
    /// Whether an object on this device must be written in steps now.
    fn needs_steps(&self, device: u64) -> bool;

    /// Runs one short write, and blocks for as long as background work has to pause.
    fn step(&self, write: &mut dyn FnMut() -> io::Result<()>) -> io::Result<()>;
}

/// The first object of a folder never does, so [`create_in_steps`] creates no folders.
pub(crate) fn needs_steps(disk: &dyn SharedDisk, path: &Path) -> bool {
    let folder = path.parent().and_then(|it| it.metadata().ok());
    folder.is_some_and(|it| disk.needs_steps(it.dev()))
}

/// Has the guarantees of [`laminarmq_backup::Store::create`]. Blocks.
pub(crate) fn create_in_steps(
    disk: &dyn SharedDisk,
    path: &Path,
    content: &[u8],
) -> io::Result<Creation> {
    // The lists of `object_store` leave out names of this form.
    let mut staged = path.as_os_str().to_owned();
    staged.push(format!("#{}", u64::from_le_bytes(random())));
    let mut file = File::create_new(&staged)?;
    let written = content.chunks(STEP_BYTES).try_for_each(|chunk| {
        disk.step(&mut || file.write_all(chunk).and_then(|()| file.sync_data()))
    });
    let linked = written.and_then(|()| fs::hard_link(&staged, path));
    let removed = fs::remove_file(&staged);
    let creation = match linked {
        Ok(()) => Creation::Created,
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Creation::Exists,
        Err(error) => return Err(error),
    };
    removed?;
    File::open(path.parent().expect("an object is in a folder"))?.sync_all()?;
    evict_from_page_cache(path);
    Ok(creation)
}

/// A broker does not read its objects again, and they would displace the records that consumers need. A failure costs only that.
#[cfg(target_os = "linux")]
pub(crate) fn evict_from_page_cache(path: &Path) {
    if let Ok(file) = File::open(path) {
        let _ = rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed);
    }
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn evict_from_page_cache(_path: &Path) {}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicI32, Ordering};

    struct FullAfter(AtomicI32);

    impl SharedDisk for FullAfter {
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
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("object");
        let content = vec![7; 2 * STEP_BYTES + 1];
        let create =
            |steps: i32, content| create_in_steps(&FullAfter(steps.into()), &path, content);
        assert!(create(2, &content).is_err());
        assert_eq!(create(3, &content).unwrap(), Creation::Created);
        assert_eq!(create(3, b"other").unwrap(), Creation::Exists);
        assert_eq!(fs::read(&path).unwrap(), content);
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 1);
    }
}
