//! A small in-memory file system, for tests that fill it.

use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};

use crate::TestDir;

/// Mounts a tmpfs of $1 bytes at $0 in a separate mount namespace, and keeps it until its standard input ends.
const MOUNT: &str = r#"
own=--map-root-user
[ "$(id -u)" -ne 0 ] || own=
exec unshare $own --mount sh -c 'mount -t tmpfs -o size="$1" tmpfs "$0" && echo mounted && exec cat' "$0" "$1"
"#;

/// A tmpfs that only the test can access. It is removed when this value is dropped, or when the process of
/// the test exits.
#[derive(Debug)]
pub struct SmallDisk {
    holder: Child,
    stdin: Option<ChildStdin>,
    path: PathBuf,
    /// The mount point.
    _dir: TestDir,
}

impl SmallDisk {
    /// Mounts a file system with this size in bytes.
    ///
    /// # Panics
    /// If the system does not permit it: it needs root or user namespaces.
    #[must_use]
    pub fn mount(name: &str, bytes: u64) -> Self {
        let dir = TestDir::new(name);
        let mut holder = Command::new("sh")
            .args(["-c", MOUNT])
            .arg(dir.path())
            .arg(bytes.to_string())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("a shell");
        let mut output = String::new();
        let stdout = holder.stdout.take().expect("a piped stream");
        let read = BufReader::new(stdout).read_line(&mut output);
        if read.is_err() || output != "mounted\n" {
            let mut why = String::new();
            let mut stderr = holder.stderr.take().expect("a piped stream");
            drop(stderr.read_to_string(&mut why));
            panic!("cannot mount a small file system (this needs root or user namespaces): {why}");
        }
        // The root directory of the process that holds the mount.
        let root = format!("/proc/{}/root", holder.id());
        let inside = dir.path().strip_prefix("/").expect("an absolute path");
        Self {
            path: Path::new(&root).join(inside),
            stdin: holder.stdin.take(),
            holder,
            _dir: dir,
        }
    }

    /// The root directory of the file system.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        drop(self.stdin.take());
        drop(self.holder.wait());
    }
}
