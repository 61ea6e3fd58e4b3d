//! The lock on the directory of a stream. It is the only descriptor of an idle stream.

use std::path::Path;
use std::sync::{Arc, Mutex};

use super::error::Error;
use super::process::lock;
use crate::env::FileLock;
use crate::log::open::lock_failed;

/// By default, it has no directory, as for a stream in memory.
#[derive(Default)]
pub(super) struct DirLock(Mutex<Option<FileLock>>);

impl DirLock {
    pub(super) fn take(dir: &Path) -> Result<Arc<Self>, Error> {
        let locked = FileLock::exclusive(dir).map_err(lock_failed(dir))?;
        Ok(Arc::new(Self(Mutex::new(Some(locked)))))
    }

    /// Whether `dir` no longer leads to the locked directory.
    pub(super) fn is_lost(&self, dir: &Path) -> bool {
        (lock(&self.0).as_ref()).is_some_and(|locked| locked.is_lost(dir))
    }

    /// Only the writer uses the mutex. If it did so during a fork, the child must not wait for it.
    pub(super) fn release(&self) {
        if let Ok(mut locked) = self.0.try_lock() {
            *locked = None;
        }
    }
}
