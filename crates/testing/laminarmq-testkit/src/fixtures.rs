//! Unpacks the frozen data directories and logs in `tests/fixtures/`.
//!
//! This does not run `tar`: until a child process runs its program, it holds the file locks of all threads, and a log that
//! another test reopens would be locked.

use std::fs::{self, File};
use std::path::Path;

use flate2::read::GzDecoder;

use crate::workspace_root;

/// Writes the content of the directory `name` in `tests/fixtures/data-v1.tar.gz` to `to`, which is created if needed.
///
/// # Panics
/// If the archive has no such directory, or a file cannot be written.
pub fn unpack_data_v1(name: &str, to: &Path) {
    let file = File::open(workspace_root().join("tests/fixtures/data-v1.tar.gz"))
        .expect("the archive exists");
    let mut archive = tar::Archive::new(GzDecoder::new(file));
    let (wanted, mut found) = (Path::new("data-v1").join(name), false);
    fs::create_dir_all(to).expect("the directory is created");
    for entry in archive.entries().expect("a valid archive") {
        let mut entry = entry.expect("a valid entry");
        let path = entry.path().expect("a valid path").into_owned();
        if let Ok(inside) = path.strip_prefix(&wanted) {
            found = true;
            entry.set_preserve_mtime(false);
            entry.unpack(to.join(inside)).expect("the file is written");
        }
    }
    assert!(found, "the archive has no directory {}", wanted.display());
}
