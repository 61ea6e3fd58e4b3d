//! Watches the last store of each log by its name, because the files of an idle log are closed.

use std::collections::{BTreeMap, HashMap};
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, Weak};
use std::time::SystemTime;

use super::names::base_of_store;
use super::open_files::lock;
use super::slot::{Kind, Slot};
use super::written_part::Sample;
use crate::limits::STORES_CHECKED_MAX;

/// What another program has done to the last store of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StoreLoss {
    /// Its name does not exist.
    Missing,
    /// It was shortened or overwritten. The next open may take that for a write that a crash has interrupted, or trust its footer.
    Altered,
}

/// What the last check of a store has found.
#[derive(Debug, Default)]
pub(super) struct Sighting {
    /// The length of the file and the time of its last change. The sample is compared only if they differ.
    version: Option<(u64, Option<SystemTime>)>,
    sample: Option<Sample>,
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
        if self.loss == Some(StoreLoss::Altered) {
            return;
        }
        let loss = match slot.path().metadata() {
            Ok(file) => {
                let version = Some((file.len(), file.modified().ok()));
                let has_changed = std::mem::replace(&mut self.version, version) != version;
                (has_changed && self.is_altered(slot)).then_some(StoreLoss::Altered)
            }
            Err(error) => (error.kind() == ErrorKind::NotFound).then_some(StoreLoss::Missing),
        };
        self.loss = loss.filter(|_| slot.is_watched());
    }

    /// Compares the sample, and replaces it.
    fn is_altered(&mut self, slot: &Slot) -> bool {
        let Ok(file) = Kind::File.open(slot.path(), false) else {
            self.version = None;
            return false;
        };
        // The new sample first, so that a change between the two reads does not become part of it.
        let new = slot.written.sample(&file);
        let old = self.sample;
        self.sample = new.or(old);
        old.is_some_and(|old| slot.written.differs_from(&file, old))
    }
}
