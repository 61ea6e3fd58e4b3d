//! Temporary directories for tests: removed at the end, kept (and printed) if the test fails.

use std::path::{Path, PathBuf};

/// The parent directory of test directories; by default the system's temporary directory. Set it to the file
/// system under test: on an in-memory file system a sync has no effect.
const PARENT_VARIABLE: &str = "LAMINARMQ_TEST_DIR";

/// An in-memory file system, on most systems.
const MEMORY: &str = "/dev/shm";

/// A separate directory for one test.
#[derive(Debug)]
pub struct TestDir {
    dir: Option<tempfile::TempDir>,
}

impl TestDir {
    /// Creates a new directory whose name starts with `name`.
    ///
    /// # Panics
    /// If it cannot be created.
    #[must_use]
    pub fn new(name: &str) -> Self {
        let parent = std::env::var_os(PARENT_VARIABLE);
        Self::make(&parent.map_or_else(std::env::temp_dir, PathBuf::from), name)
    }

    /// The same on an in-memory file system, if there is one: for many short-lived files that need not be
    /// durable.
    ///
    /// # Panics
    /// If it cannot be created.
    #[must_use]
    pub fn in_memory(name: &str) -> Self {
        let memory = Path::new(MEMORY);
        if std::env::var_os(PARENT_VARIABLE).is_none() && memory.is_dir() {
            Self::make(memory, name)
        } else {
            Self::new(name)
        }
    }

    fn make(parent: &Path, name: &str) -> Self {
        let dir = tempfile::Builder::new()
            .prefix(&format!("laminarmq-{name}-"))
            .tempdir_in(parent)
            .unwrap_or_else(|error| {
                panic!(
                    "cannot create a test directory in {}: {error}",
                    parent.display()
                )
            });
        Self { dir: Some(dir) }
    }

    /// The path of the directory.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.dir
            .as_ref()
            .expect("the directory is taken only at the end")
            .path()
    }

    /// A path inside the directory; nothing is created.
    #[must_use]
    pub fn join(&self, name: &str) -> PathBuf {
        self.path().join(name)
    }

    /// Keeps the directory, and returns its path.
    #[must_use]
    pub fn keep(mut self) -> PathBuf {
        let dir = self.dir.take();
        dir.expect("the directory is taken only at the end").keep()
    }
}

impl Drop for TestDir {
    fn drop(&mut self) {
        if let Some(dir) = self.dir.take()
            && std::thread::panicking()
        {
            eprintln!("kept the test directory: {}", dir.keep().display());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_is_there_while_held_and_gone_afterwards() {
        let dir = TestDir::new("tempdir");
        let path = dir.path().to_owned();
        std::fs::write(dir.join("file"), b"content").expect("a file can be written");
        assert!(path.join("file").exists());
        drop(dir);
        assert!(!path.exists());
    }
}
