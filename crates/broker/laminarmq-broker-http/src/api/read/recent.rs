//! The newest records of the partitions that have live readers.

use super::record::Found;
use laminarmq_admin::Isolation;
use laminarmq_broker_node::base::budget::Reservation;
use laminarmq_broker_node::limits::api::TAIL_BYTES;
use laminarmq_kafka::Uuid;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::watch;

/// What the readers of one tail have in common.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Key {
    pub(super) topic: Uuid,
    pub(super) partition: i32,
    pub(super) isolation: Isolation,
    pub(super) leader_epoch: Option<i32>,
}

#[derive(Default)]
pub(in crate::api) struct Tails(Mutex<HashMap<Key, watch::Sender<Arc<Recent>>>>);

impl Tails {
    pub(super) fn lock(&self) -> MutexGuard<'_, HashMap<Key, watch::Sender<Arc<Recent>>>> {
        self.0.lock().expect("no holder panics")
    }
}

/// The records of one fetch, each with its JSON.
pub(super) struct Encoded {
    pub(super) from: i64,
    pub(super) records: Vec<(Found, Vec<u8>)>,
    pub(super) bytes: usize,
    pub(super) _memory: Reservation,
}

/// All records up to `next`, from where the first fetch began.
pub(super) struct Recent {
    fetches: Vec<Arc<Encoded>>,
    pub(super) next: i64,
}

impl Recent {
    pub(super) fn at(next: i64) -> Arc<Self> {
        Arc::new(Self {
            fetches: Vec::new(),
            next,
        })
    }

    pub(super) fn with(&self, newest: Encoded, next: i64) -> Arc<Self> {
        let mut bytes = newest.bytes;
        let kept = self
            .fetches
            .iter()
            .rev()
            .take_while(|fetch| {
                bytes += fetch.bytes;
                bytes <= TAIL_BYTES
            })
            .count();
        let fetches = self.fetches[self.fetches.len() - kept..]
            .iter()
            .cloned()
            .chain([Arc::new(newest)])
            .collect();
        Arc::new(Self { fetches, next })
    }

    /// The first offset from which it has all records.
    pub(super) fn start(&self) -> i64 {
        self.fetches.first().map_or(self.next, |fetch| fetch.from)
    }

    pub(super) fn after(&self, offset: i64) -> impl Iterator<Item = &(Found, Vec<u8>)> + use<'_> {
        let first = self
            .fetches
            .partition_point(|fetch| fetch.from <= offset)
            .saturating_sub(1);
        self.fetches[first..]
            .iter()
            .flat_map(|fetch| &fetch.records)
            .skip_while(move |(record, _)| record.offset < offset)
    }
}
