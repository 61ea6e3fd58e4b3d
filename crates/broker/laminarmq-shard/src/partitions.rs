//! The partitions of a shard, and those of them that must run.

use crate::ShardTypeConfig;
use crate::partition::Partition;
use laminarmq_replica::GroupId;
use std::collections::VecDeque;
use std::ops::{Index, IndexMut};

/// The place of a partition in [`Partitions`], until the next one is inserted or removed.
#[derive(Clone, Copy)]
pub(crate) struct Position(usize);

/// See the module documentation.
pub(crate) struct Partitions<O: ShardTypeConfig> {
    /// Ascending. They are apart from the partitions, so that a search reads little memory.
    groups: Vec<GroupId>,
    /// In the same order.
    slots: Vec<Slot<O>>,
    /// The dirty partitions, oldest first, and some that have run out of turn since.
    dirty: VecDeque<Position>,
}

struct Slot<O: ShardTypeConfig> {
    partition: Box<Partition<O>>,
    /// It has received an input, and has not processed it yet.
    is_dirty: bool,
}

impl<O: ShardTypeConfig> Default for Partitions<O> {
    fn default() -> Self {
        Self {
            groups: Vec::new(),
            slots: Vec::new(),
            dirty: VecDeque::new(),
        }
    }
}

impl<O: ShardTypeConfig> Index<Position> for Partitions<O> {
    type Output = Partition<O>;

    fn index(&self, position: Position) -> &Partition<O> {
        &self.slots[position.0].partition
    }
}

impl<O: ShardTypeConfig> IndexMut<Position> for Partitions<O> {
    fn index_mut(&mut self, position: Position) -> &mut Partition<O> {
        &mut self.slots[position.0].partition
    }
}

impl<O: ShardTypeConfig> Partitions<O> {
    #[inline]
    pub(crate) fn find(&self, group: GroupId) -> Option<Position> {
        let place = self.groups.partition_point(|it| it.get() < group.get());
        (self.groups.get(place) == Some(&group)).then_some(Position(place))
    }

    pub(crate) fn get(&self, group: GroupId) -> Option<&Partition<O>> {
        Some(&self[self.find(group)?])
    }

    pub(crate) fn get_mut(&mut self, group: GroupId) -> Option<&mut Partition<O>> {
        self.find(group).map(|position| &mut self[position])
    }

    /// In the order of their groups.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Partition<O>> {
        self.slots.iter().map(|slot| &*slot.partition)
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Partition<O>> {
        self.slots.iter_mut().map(|slot| &mut *slot.partition)
    }

    /// The new partition is dirty.
    pub(crate) fn insert(&mut self, partition: Box<Partition<O>>) {
        let group = partition.group;
        let Err(place) = self.groups.binary_search(&group) else {
            panic!("group {group} is assigned twice");
        };
        self.groups.insert(place, group);
        let slot = Slot {
            partition,
            is_dirty: false,
        };
        self.slots.insert(place, slot);
        for dirty in &mut self.dirty {
            dirty.0 += usize::from(dirty.0 >= place);
        }
        self.mark(Position(place));
    }

    pub(crate) fn remove(&mut self, Position(place): Position) -> Box<Partition<O>> {
        self.dirty.retain(|dirty| dirty.0 != place);
        for dirty in &mut self.dirty {
            dirty.0 -= usize::from(dirty.0 > place);
        }
        self.groups.remove(place);
        self.slots.remove(place).partition
    }

    pub(crate) fn remove_all(&mut self) -> impl Iterator<Item = Box<Partition<O>>> + use<O> {
        let all = std::mem::take(self);
        all.slots.into_iter().map(|slot| slot.partition)
    }

    /// Makes a partition dirty, and returns it.
    pub(crate) fn mark(&mut self, position: Position) -> &mut Partition<O> {
        let partition = self.mark_for_batch(position);
        partition.steady = None;
        partition
    }

    /// As [`Self::mark`], for an input that cannot change the status of a partition without ending its
    /// [steady state](laminarmq_replica::SteadyState), apart from the high watermark.
    #[inline]
    pub(crate) fn mark_for_batch(&mut self, position: Position) -> &mut Partition<O> {
        let slot = &mut self.slots[position.0];
        if !std::mem::replace(&mut slot.is_dirty, true) {
            self.dirty.push_back(position);
        }
        &mut slot.partition
    }

    /// Applies `work` to all partitions, and marks those for which it returns true.
    pub(crate) fn mark_if(&mut self, mut work: impl FnMut(&mut Partition<O>) -> bool) {
        for position in (0..self.slots.len()).map(Position) {
            if work(&mut self[position]) {
                self.mark(position);
            }
        }
    }

    /// Returns whether the partition was dirty. The caller must then run it.
    pub(crate) fn take_mark(&mut self, position: Position) -> bool {
        std::mem::take(&mut self.slots[position.0].is_dirty)
    }

    /// As [`Self::take_mark`], for the partition that has been dirty for the longest time.
    #[inline]
    pub(crate) fn next_dirty(&mut self) -> Option<Position> {
        loop {
            let position = self.dirty.pop_front()?;
            if self.take_mark(position) {
                return Some(position);
            }
        }
    }

    /// False once [`Self::next_dirty`] has returned `None`, and until the next mark.
    pub(crate) fn may_be_dirty(&self) -> bool {
        !self.dirty.is_empty()
    }
}
