//! A map for the lookups that the journal makes for each copy.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};

use crate::GroupId;

/// Its order is arbitrary, so sort whatever decides the order of writes.
pub(super) type GroupMap<T> = HashMap<GroupId, T, BuildHasherDefault<IdHasher>>;

/// Clients do not choose the ids of groups, so one multiplication spreads them well enough.
#[derive(Default)]
pub(super) struct IdHasher(u64);

impl Hasher for IdHasher {
    fn write(&mut self, _: &[u8]) {
        unreachable!("an id is one number");
    }

    fn write_u64(&mut self, id: u64) {
        // 2^64 divided by the golden ratio. The upper half of the product is the better one, and selects the bucket.
        self.0 = id.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(32);
    }

    fn finish(&self) -> u64 {
        self.0
    }
}
