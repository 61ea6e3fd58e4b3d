//! The partitions that a client fetches, by the slots of their [`FetchSet`].

use laminarmq_broker_node::limits::SESSION_PARTITION_BYTES;
use laminarmq_broker_services::partitions::FetchSet;
use laminarmq_broker_services::{NodeContext, TopicRef};
use laminarmq_kafka::messages::fetch::{FetchPartition, FetchRequest};
use laminarmq_metadata::Image;
use laminarmq_replica::{FetchQuery, Isolation, Offset};
use laminarmq_shard::ReadFrom;
use std::sync::{Arc, Weak};

/// What a request says about all its partitions.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Options {
    pub(super) isolation: Isolation,
    pub(super) from: ReadFrom,
}

impl Options {
    pub(super) fn of(node: &NodeContext, request: &FetchRequest) -> Self {
        Self {
            isolation: match request.isolation_level {
                1 => Isolation::ReadCommitted,
                _ => Isolation::ReadUncommitted,
            },
            from: if node.config.placement.rack.as_ref() == Some(&request.rack_id) {
                ReadFrom::AnyVoter
            } else {
                ReadFrom::Leader
            },
        }
    }

    /// `None`: the offset is negative.
    pub(super) fn query(self, wanted: &FetchPartition) -> Option<FetchQuery> {
        Some(FetchQuery {
            offset: Offset(u64::try_from(wanted.fetch_offset).ok()?),
            max_bytes: u64::try_from(wanted.partition_max_bytes).unwrap_or(0),
            at_least_one: true,
            isolation: self.isolation,
        })
    }
}

pub(super) struct Wanted {
    pub(super) topic: Arc<TopicRef>,
    pub(super) partition: FetchPartition,
    /// The high watermark, the last stable offset and the start offset in the last response that had the partition.
    pub(super) reported: Option<[i64; 3]>,
}

impl Wanted {
    fn size(&self) -> usize {
        SESSION_PARTITION_BYTES
            + match &*self.topic {
                TopicRef::Name(name) => name.len(),
                TopicRef::Id(_) => 0,
            }
    }
}

pub(super) struct WantedPartitions {
    pub(super) set: FetchSet,
    slots: Vec<Option<Wanted>>,
    free: Vec<usize>,
    bytes: usize,
    /// What the targets of the idle slots depend on: the metadata, the number of times that a shard was blocked, and the options.
    basis: Option<(Weak<Image>, u64, Options)>,
}

impl WantedPartitions {
    pub(super) fn new() -> Self {
        Self {
            set: FetchSet::new(),
            slots: Vec::new(),
            free: Vec::new(),
            bytes: 0,
            basis: None,
        }
    }

    /// Approximate size in memory. Free slots count, because the lists do not shrink.
    pub(super) fn bytes(&self) -> usize {
        self.bytes + self.free.len() * SESSION_PARTITION_BYTES
    }

    pub(super) fn get(&self, slot: usize) -> &Wanted {
        self.slots[slot].as_ref().expect("the slot is in use")
    }

    pub(super) fn get_mut(&mut self, slot: usize) -> &mut Wanted {
        self.slots[slot].as_mut().expect("the slot is in use")
    }

    /// Returns the slot. Until one is removed, slots ascend.
    pub(super) fn add(&mut self, topic: &Arc<TopicRef>, partition: FetchPartition) -> usize {
        let slot = self.free.pop().unwrap_or(self.slots.len());
        self.slots
            .resize_with(self.slots.len().max(slot + 1), || None);
        self.bytes += self.slots[slot]
            .insert(Wanted {
                topic: Arc::clone(topic),
                partition,
                reported: None,
            })
            .size();
        self.set.make_due(slot);
        slot
    }

    pub(super) fn update(&mut self, slot: usize, partition: FetchPartition) {
        self.get_mut(slot).partition = partition;
        self.set.make_due(slot);
    }

    pub(super) fn remove(&mut self, slot: usize) {
        self.bytes -= self.slots[slot].take().expect("the slot is in use").size();
        self.set.remove(slot);
        self.free.push(slot);
    }

    /// Returns the slots to look up and to authorize for this fetch: all of them after a change of the metadata.
    pub(super) fn take_due(
        &mut self,
        node: &NodeContext,
        image: &Arc<Image>,
        options: Options,
    ) -> Vec<usize> {
        let image = Arc::downgrade(image);
        let blockings = node.router.blocking_count();
        if self
            .basis
            .as_ref()
            .is_some_and(|it| !it.0.ptr_eq(&image) || (it.1, it.2) != (blockings, options))
        {
            let used = (0..self.slots.len()).filter(|slot| self.slots[*slot].is_some());
            used.for_each(|slot| self.set.make_due(slot));
        }
        self.basis = Some((image, blockings, options));
        self.set.take_due()
    }
}
