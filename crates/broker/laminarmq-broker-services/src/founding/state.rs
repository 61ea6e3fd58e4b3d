//! Whether this node is established, and whether it rejects records.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard};

pub(crate) const CONFIRMATION: &str =
    "if a new cluster is meant, run `laminarmq cluster confirm-new`";

#[derive(Debug, Default)]
pub struct Founding {
    /// `None`: the node is established.
    probation: Mutex<Option<Probation>>,
    is_contested: AtomicBool,
}

#[derive(Debug, Clone)]
pub(super) struct Probation {
    pub(super) root: PathBuf,
    pub(super) since_ms: i64,
    /// A history of another cluster in the store.
    pub(super) other_history: Option<String>,
}

impl Founding {
    #[inline]
    pub(crate) fn rejects_records(&self) -> bool {
        self.is_contested.load(Ordering::Relaxed)
    }

    /// Says whether another cluster calls this node. Returns whether the node then rejects records.
    pub(crate) fn set_called(&self, is_called: bool) -> bool {
        let probation = self.probation();
        let is_contested = is_called && probation.is_some();
        self.is_contested.store(is_contested, Ordering::Relaxed);
        is_contested
    }

    pub(super) fn probation(&self) -> MutexGuard<'_, Option<Probation>> {
        self.probation.lock().expect("no holder panics")
    }
}
