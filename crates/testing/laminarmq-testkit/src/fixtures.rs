//! Unpacks the frozen data directories and logs in `tests/fixtures/`.
//!
//! This does not run `tar`: until a child process runs its program, it holds the file locks of all threads, and a log that
//! another test reopens would be locked.

use std::fs::{self, File};
use std::path::Path;

use flate2::read::GzDecoder;
use serde_json::{Map, Value};

use crate::workspace_root;

/// Writes a fixture of a release to the directory `to`, and returns the flags that its nodes need for `serve`.
///
/// `release` is a commit, such as `bab95ba`. `name` is `node-stopped`, `node-killed`, `cluster-stopped` or `cluster-killed`.
/// The data directories are `node-1`, and for a cluster `node-2` and `node-3`. `tests/fixtures/README.md` describes the rest.
///
/// # Panics
/// If there is no such fixture, or a file cannot be written.
pub fn unpack_release(release: &str, name: &str, to: &Path) -> Vec<String> {
    let mut archive = open(&format!("releases/{release}/{name}.tar.gz"));
    archive.set_preserve_mtime(false);
    archive.unpack(to).expect("the files are written");
    for node in ["node-1", "node-2", "node-3"] {
        forget_inode(&to.join(node).join("epoch.json"));
    }
    let mut flags = Vec::new();
    if name.starts_with("cluster") {
        flags.push("--cluster-id=fixture".to_owned());
    }
    if to.join("password").exists() {
        flags.push("--security=sasl_plaintext".to_owned());
    }
    for (file, flag) in [
        ("secret", "--cluster-secret-file="),
        ("backup", "--backup=file://"),
        ("backup.key", "--backup-key-file="),
    ] {
        if to.join(file).exists() {
            flags.push(format!("{flag}{}", to.join(file).display()));
        }
    }
    flags
}

/// Makes a data directory pass for the original, as it is at an upgrade. By another inode, the broker would infer a restore.
fn forget_inode(epoch_file: &Path) {
    let Ok(bytes) = fs::read(epoch_file) else {
        return;
    };
    let mut fields: Map<String, Value> = serde_json::from_slice(&bytes).expect("a JSON object");
    fields.remove("file");
    fields.remove("crc32c");
    fs::write(epoch_file, Value::Object(fields).to_string()).expect("the file is written");
}

fn open(name: &str) -> tar::Archive<GzDecoder<File>> {
    let path = workspace_root().join("tests/fixtures").join(name);
    let file = File::open(path).unwrap_or_else(|error| panic!("cannot open {name}: {error}"));
    tar::Archive::new(GzDecoder::new(file))
}

/// Writes the content of the directory `name` in `tests/fixtures/data-v1.tar.gz` to `to`, which is created if needed.
///
/// # Panics
/// If the archive has no such directory, or a file cannot be written.
pub fn unpack_data_v1(name: &str, to: &Path) {
    let mut archive = open("data-v1.tar.gz");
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
