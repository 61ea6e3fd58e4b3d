//! The epoch of a data directory, and those that other nodes have reported of theirs. The caller saves each change before it acts
//! on it. See [`DirectoryOrigin`](laminarmq_replica::DirectoryOrigin).

use laminarmq_replica::DirectoryEpoch;
use laminarmq_types::ids::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Contents of `epoch.json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpochState {
    pub version: u32,
    /// The incarnation of the node to which `epoch` and `reported` belong.
    pub incarnation: u32,
    /// 0: the directory has not been used.
    pub epoch: u64,
    /// The node has closed the directory, and has not used it since.
    pub closed: bool,
    /// `None`: the file system does not keep inode numbers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<FileId>,
    /// The directory was found to be an older copy while it had this incarnation. Removed by a clean shutdown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub older_copy_of: Option<u32>,
    #[serde(default, skip_serializing_if = "LostFiles::is_none")]
    pub lost: LostFiles,
    /// The latest epoch that was reported to each node.
    #[serde(default)]
    reported: BTreeMap<i32, u64>,
    /// The latest epoch that each node has reported.
    #[serde(default)]
    received: BTreeMap<i32, Received>,
}

/// The files that a data directory has lost.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostFiles {
    /// A replica may have a log and no saved state. Removed by a clean shutdown.
    pub raft_state: bool,
    /// The epochs that were reported are unknown, so those that other nodes have received prove nothing. Removed by the next epoch.
    pub epochs: bool,
    /// A lost file is the only reason for [`EpochState::older_copy_of`].
    pub is_only_sign: bool,
}

impl LostFiles {
    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes references")]
    fn is_none(&self) -> bool {
        *self == Self::default()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Received {
    incarnation: u32,
    epoch: u64,
}

/// Identifies a file. No copy has the same.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileId {
    pub inode: u64,
    /// In nanoseconds since 1970; `None`: unknown. Inode numbers are reused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_ns: Option<u64>,
}

impl FileId {
    /// A new kernel or container may know the creation time when the previous one did not.
    pub fn is_same(&self, other: &Self) -> bool {
        let created = self.created_ns.zip(other.created_ns);
        self.inode == other.inode && created.is_none_or(|(one, two)| one == two)
    }
}

impl EpochState {
    /// Whether the directory was found to be an older copy, and was not registered again since.
    pub fn is_outdated(&self) -> bool {
        self.older_copy_of == Some(self.incarnation)
    }

    pub fn set_older_copy(&mut self) {
        self.older_copy_of = Some(self.incarnation);
        self.lost.is_only_sign = false;
    }

    /// The directory counts as an older copy, because it has lost a file.
    pub fn assume_older_copy(&mut self) {
        if !self.is_outdated() {
            self.older_copy_of = Some(self.incarnation);
            self.lost.is_only_sign = true;
        }
    }

    /// The replicas have lost their votes.
    pub fn set_state_lost(&mut self) {
        self.assume_older_copy();
        self.lost.raft_state = true;
    }

    /// Whether there is nothing that a clean shutdown would have to record.
    pub fn is_unused(&self) -> bool {
        self.epoch == 0 && !self.lost.raft_state
    }

    /// Whether another node has ever reported an epoch.
    pub fn has_received(&self) -> bool {
        !self.received.is_empty()
    }

    /// Continues an older copy without new replica ids, after what `node` has received.
    pub fn continue_after(&mut self, node: NodeId, received: DirectoryEpoch) {
        self.epoch = self.epoch.max(received.epoch);
        self.reported.insert(node.get(), received.epoch);
    }

    /// Begins to use the directory, which was registered under this incarnation.
    pub fn begin(&mut self, incarnation: u32) {
        if self.incarnation != incarnation {
            self.reset(incarnation);
        }
        self.advance(&[]);
        self.closed = false;
        self.lost.epochs = false;
    }

    /// Begins the next epoch, which will be reported to `nodes`.
    pub fn advance(&mut self, nodes: &[NodeId]) {
        self.epoch = self.epoch.saturating_add(1);
        nodes.iter().for_each(|node| self.report_to(*node));
    }

    /// Records a clean shutdown. The replicas have saved what they may be missing.
    pub fn close(&mut self) {
        self.closed = true;
        self.older_copy_of = None;
        self.lost = LostFiles::default();
    }

    /// Records that the current epoch will be reported to `node`.
    pub fn report_to(&mut self, node: NodeId) {
        self.reported.insert(node.get(), self.epoch);
    }

    /// The latest epoch that this directory has reported to `node`.
    pub fn reported_to(&self, node: NodeId) -> DirectoryEpoch {
        DirectoryEpoch {
            incarnation: self.incarnation,
            epoch: self.reported.get(&node.get()).copied().unwrap_or(0),
        }
    }

    /// The latest epoch that `node` has reported.
    pub fn received_from(&self, node: NodeId) -> DirectoryEpoch {
        let received = self.received.get(&node.get());
        received.map_or_else(
            DirectoryEpoch::default,
            |&Received { incarnation, epoch }| DirectoryEpoch { incarnation, epoch },
        )
    }

    pub fn receive(&mut self, node: NodeId, reported: DirectoryEpoch) {
        let DirectoryEpoch { incarnation, epoch } = reported.max(self.received_from(node));
        self.received
            .insert(node.get(), Received { incarnation, epoch });
    }

    /// The directory was registered again. No node has received an epoch of this incarnation.
    pub fn reset(&mut self, incarnation: u32) {
        self.incarnation = incarnation;
        self.epoch = 0;
        self.reported.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise the other node would make the copy look older at each start.
    #[test]
    fn continued_copy_adopts_the_epoch_that_the_other_node_has_received() {
        let other = NodeId::new(2).unwrap();
        let received = DirectoryEpoch {
            incarnation: 0,
            epoch: 7,
        };
        let mut copy = EpochState::default();
        copy.continue_after(other, received);
        assert_eq!(copy.reported_to(other), received);
        assert_eq!(copy.epoch, received.epoch);
    }
}
