//! How far consumer groups have read the queues, as `tasks::readers` has last found it.

use laminarmq_replica::{GroupId, Offset};
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

/// For the Raft group of each partition of a queue, the first offset that a consumer group has not read.
pub(super) type UnreadFrom = BTreeMap<u64, u64>;

/// The positions of all consumer groups at the last query. It is empty while the disks have enough space.
#[derive(Debug, Default)]
pub(crate) struct KnownPositions(Mutex<UnreadFrom>);

impl KnownPositions {
    /// The first offset of a partition that a consumer group may not have read.
    pub(crate) fn unread_from(&self, partition: GroupId) -> Offset {
        Offset(self.lock().get(&partition.get()).copied().unwrap_or(0))
    }

    pub(super) fn replace(&self, positions: UnreadFrom) {
        *self.lock() = positions;
    }

    fn lock(&self) -> MutexGuard<'_, UnreadFrom> {
        self.0.lock().expect("no holder panics")
    }
}
