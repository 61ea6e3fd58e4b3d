//! Watches the last store of each log by its name, because the files of an idle log are closed.

use std::collections::{BTreeMap, HashMap};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};

use super::names::base_of_store;
use super::open_files::lock;
use super::slot::Slot;
use crate::limits::STORES_CHECKED_MAX;

/// What another program has done to the last store of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StoreLoss {
    /// Its name does not exist.
    Missing,
    /// It has become shorter without a change by its log. The next open cannot tell that from a write that a crash has interrupted.
    Shortened,
}

/// What the last check of a store has found.
#[derive(Debug, Default)]
pub(super) struct Sighting {
    /// The number of changes by the log, and the length of the file after them.
    idle: Option<(u64, u64)>,
    loss: Option<StoreLoss>,
}

/// The stores of all open logs, by directory and base index.
#[derive(Debug, Default)]
pub(super) struct LastStores(Mutex<Stores>);

#[derive(Debug, Default)]
struct Stores {
    by_directory: HashMap<PathBuf, BTreeMap<u64, Weak<Slot>>>,
    checks: usize,
}

impl LastStores {
    /// Other files than stores are ignored.
    pub(super) fn add(&self, slot: &Arc<Slot>) {
        if let Some((directory, base)) = slot.path().parent().zip(base_of_store(slot.path())) {
            let mut stores = lock(&self.0);
            let of_log = stores.by_directory.entry(directory.to_owned()).or_default();
            of_log.insert(base, Arc::downgrade(slot));
        }
    }

    pub(super) fn remove(&self, slot: &Slot) {
        let Some((directory, base)) = slot.path().parent().zip(base_of_store(slot.path())) else {
            return;
        };
        let mut stores = lock(&self.0);
        let Some(of_log) = stores.by_directory.get_mut(directory) else {
            return;
        };
        // A new file may have taken its name.
        if of_log
            .get(&base)
            .is_some_and(|known| std::ptr::eq(known.as_ptr(), slot))
        {
            of_log.remove(&base);
        }
        if of_log.is_empty() {
            stores.by_directory.remove(directory);
        }
    }

    /// With many logs, each call looks at a part of them, and at those that were lost before.
    pub(super) fn check(&self) -> Vec<(PathBuf, StoreLoss)> {
        let mut stores = lock(&self.0);
        stores.checks += 1;
        let turn = stores.checks;
        let last = |of_log: &BTreeMap<u64, Weak<Slot>>| of_log.values().next_back()?.upgrade();
        let slots = Vec::from_iter(stores.by_directory.values().filter_map(last));
        drop(stores);
        let stride = slots.len().div_ceil(STORES_CHECKED_MAX);
        let check = |(number, slot): (usize, &Arc<Slot>)| {
            let mut sighting = lock(&slot.sighting);
            if sighting.loss.is_some() || (number + turn).is_multiple_of(stride) {
                sighting.update(slot);
            }
            Some((slot.path().to_owned(), sighting.loss?))
        };
        slots.iter().enumerate().filter_map(check).collect()
    }
}

impl Sighting {
    fn update(&mut self, slot: &Slot) {
        // A later append would hide this loss behind a hole.
        if self.loss == Some(StoreLoss::Shortened) {
            return;
        }
        let before = slot.finished_changes();
        let length = length_of(slot.path());
        let changes = before.filter(|_| slot.finished_changes() == before);
        let now = changes.zip(length.ok());
        let is_shorter = |((changes, old), (same, new))| changes == same && new < old;
        self.loss = match length {
            _ if !slot.is_watched() => None,
            Err(ErrorKind::NotFound) => Some(StoreLoss::Missing),
            _ => (self.idle.zip(now).is_some_and(is_shorter)).then_some(StoreLoss::Shortened),
        };
        self.idle = now;
    }
}

fn length_of(path: &Path) -> Result<u64, ErrorKind> {
    path.metadata()
        .map(|file| file.len())
        .map_err(|error| error.kind())
}
