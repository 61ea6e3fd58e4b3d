//! The schemas that were parsed last.

use crate::{Fingerprint, Schema};
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

/// Estimates of the memory of a parsed schema: for each byte of its texts, and for built-in imports.
const FACTOR: usize = 24;
const FIXED_BYTES: usize = 32 << 10;

/// The fingerprint tells schemas apart that have one id after the loss of the whole log.
pub(super) type Key = (u32, Fingerprint);

#[derive(Debug, Default)]
pub(super) struct Cache {
    schemas: HashMap<Key, Arc<Schema>>,
    /// With their sizes, the oldest first.
    order: VecDeque<(Key, usize)>,
    bytes: usize,
}

impl Cache {
    pub(super) fn get(&self, key: Key) -> Option<Arc<Schema>> {
        self.schemas.get(&key).cloned()
    }

    pub(super) fn insert(
        &mut self,
        key: Key,
        schema: Arc<Schema>,
        text_bytes: usize,
        bytes_max: usize,
    ) {
        let bytes = FIXED_BYTES + FACTOR * text_bytes;
        if bytes > bytes_max || self.schemas.insert(key, schema).is_some() {
            return;
        }
        self.order.push_back((key, bytes));
        self.bytes += bytes;
        while let Some((oldest, bytes)) = self.order.pop_front_if(|_| self.bytes > bytes_max) {
            self.schemas.remove(&oldest);
            self.bytes -= bytes;
        }
    }
}
