//! The data directory of a node. Its small files are durable as soon as they are written.

use std::collections::BTreeMap;

use laminarmq_kafka::Uuid;
use laminarmq_metadata::cluster::{AddressBook, DirectoryFacts, EpochState};
use laminarmq_replica::{DirectoryOrigin, GroupId, ReplicaId};

use super::promises::Promises;
use crate::corruption::Marks;
use crate::disk::{Disk, DiskFaults};

pub(super) struct Directory {
    /// Has the file `raft-state`.
    pub(super) root: Disk,
    pub(super) partitions: BTreeMap<GroupId, PartitionDirectory>,
    pub(super) facts: DirectoryFacts,
    pub(super) book: AddressBook,
    pub(super) epochs: EpochState,
    /// Whether the host has crashed since the replicas were opened.
    pub(super) was_unclean: bool,
}

pub(super) struct PartitionDirectory {
    pub(super) topic: Uuid,
    pub(super) replica: ReplicaId,
    pub(super) log: Disk,
    pub(super) marks: Marks,
    /// Only in runs that neither damage nor replace directories.
    pub(super) promises: Option<Promises>,
}

impl Directory {
    pub(super) fn new(id: u64, faults: DiskFaults, book: AddressBook) -> Self {
        Self {
            root: Disk::new(faults),
            partitions: BTreeMap::new(),
            facts: DirectoryFacts {
                id: id.to_string(),
                ..DirectoryFacts::default()
            },
            book,
            epochs: EpochState::default(),
            was_unclean: false,
        }
    }

    pub(super) fn disks(&self) -> impl Iterator<Item = &Disk> {
        self.partitions
            .values()
            .map(|it| &it.log)
            .chain([&self.root])
    }

    pub(super) fn copy(&self, origin: DirectoryOrigin) -> Self {
        let root = self.root.copy();
        let copy = |(group, it): (&GroupId, &PartitionDirectory)| {
            (
                *group,
                PartitionDirectory {
                    log: root.another_log(Some(&it.log)),
                    marks: Marks::default(),
                    promises: None,
                    ..*it
                },
            )
        };
        Self {
            partitions: self.partitions.iter().map(copy).collect(),
            root,
            facts: DirectoryFacts {
                origin,
                ..self.facts.clone()
            },
            book: self.book.clone(),
            epochs: self.epochs.clone(),
            was_unclean: self.was_unclean,
        }
    }
}
