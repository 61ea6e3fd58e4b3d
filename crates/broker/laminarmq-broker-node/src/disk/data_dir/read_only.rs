//! Lets `raft-state` be read without a change.

use laminarmq_replica::{StateDir, StateFs};
use std::io;

/// Ignores all writes: opening the file repairs and syncs it.
pub(super) struct ReadOnly(pub(super) StateDir);

impl StateFs for ReadOnly {
    fn read(&mut self, name: &str) -> io::Result<Option<Vec<u8>>> {
        self.0.read(name)
    }

    fn write(&mut self, _name: &str, _bytes: &[u8]) -> io::Result<()> {
        Ok(())
    }

    fn append(&mut self, _name: &str, _bytes: &[u8]) -> io::Result<()> {
        Ok(())
    }

    fn truncate(&mut self, _name: &str, _length: u64) -> io::Result<()> {
        Ok(())
    }

    fn sync(&mut self, _name: &str) -> io::Result<()> {
        Ok(())
    }

    fn rename(&mut self, _from: &str, _to: &str) -> io::Result<()> {
        Ok(())
    }

    fn sync_names(&mut self) -> io::Result<()> {
        Ok(())
    }
}
