//! Keeps the pages that were used last. A page never changes, so none becomes stale.

use crate::tiering::format::Page;
use std::collections::BTreeMap;
use std::sync::Arc;

/// About the memory of an entry beside its page, in bytes.
const ENTRY_BYTES: usize = 512;

pub(super) struct PageCache {
    bytes_max: usize,
    bytes: usize,
    /// By path, each with the number of its last use.
    pages: BTreeMap<Arc<str>, (Arc<Page>, u64)>,
    by_use: BTreeMap<u64, Arc<str>>,
    uses: u64,
}

impl PageCache {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self {
            bytes_max,
            bytes: 0,
            pages: BTreeMap::new(),
            by_use: BTreeMap::new(),
            uses: 0,
        }
    }

    pub(super) fn get(&mut self, path: &str) -> Option<Arc<Page>> {
        let (page, last_use) = self.pages.get_mut(path)?;
        let path = self.by_use.remove(last_use).expect("each page has its use");
        self.uses += 1;
        *last_use = self.uses;
        self.by_use.insert(self.uses, path);
        Some(Arc::clone(page))
    }

    pub(super) fn insert(&mut self, path: &str, page: &Arc<Page>) {
        if self.pages.contains_key(path) {
            return;
        }
        let path = Arc::<str>::from(path);
        self.uses += 1;
        self.bytes += page.memory_bytes() + ENTRY_BYTES;
        self.by_use.insert(self.uses, Arc::clone(&path));
        self.pages.insert(path, (Arc::clone(page), self.uses));
        while self.bytes > self.bytes_max
            && let Some((_, oldest)) = self.by_use.pop_first()
        {
            let (page, _) = self.pages.remove(&oldest).expect("each use has its page");
            self.bytes -= page.memory_bytes() + ENTRY_BYTES;
        }
    }
}
