//! Decides whether a data directory may be an older copy, which was put back from a backup or a snapshot.
//!
//! The replicas in an older copy lack votes and acknowledged entries, and do not know it. So they must not vote or acknowledge
//! entries under the same ids. Two signs reveal an older copy:
//!
//! - Each data directory has an epoch, which increases at each start and while its node writes. The node reports it to another
//!   node before it processes a message of that node's replicas, and the other one saves it. If a node has received a higher
//!   epoch than this directory has ever reported to it, the directory is an older copy.
//! - The files of a copy have other inode numbers. A copy of a directory that was closed has all entries, unless the original
//!   was used again. This is certain once all other nodes have responded.

/// A state of the data directory of a node. Later states are greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct DirectoryEpoch {
    /// Number of data directories that were registered for the node after its first one.
    pub incarnation: u32,
    /// Increases while the directory is in use.
    pub epoch: u64,
}

/// What a node knows about its own data directory when it starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DirectoryOrigin {
    /// The files are not those that were written, but copies.
    pub is_copied: bool,
    /// The last process that used the directory, or its original, has closed it.
    pub was_closed: bool,
}

/// The response of another node about the data directory of this one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EpochReply {
    /// The latest epoch that this directory has reported to that node.
    pub reported: DirectoryEpoch,
    /// The latest epoch that the node has received.
    pub received: DirectoryEpoch,
}

/// Whether a data directory has all that its replicas have acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DirectoryState {
    /// There is no sign of an older copy.
    Latest,
    /// It is an older copy, or may be one.
    Older,
    /// This depends on nodes that have not responded yet.
    Unknown,
}

impl DirectoryOrigin {
    /// Returns the state of the directory. `replies` has an element for each other node; `None`: it has not responded.
    pub fn state(self, replies: impl IntoIterator<Item = Option<EpochReply>>) -> DirectoryState {
        let mut all_responded = true;
        for reply in replies {
            match reply {
                Some(reply) if reply.received > reply.reported => return DirectoryState::Older,
                Some(_) => {}
                None => all_responded = false,
            }
        }
        match (self.is_copied, self.was_closed) {
            (false, _) => DirectoryState::Latest,
            (true, false) => DirectoryState::Older,
            (true, true) if all_responded => DirectoryState::Latest,
            (true, true) => DirectoryState::Unknown,
        }
    }
}

#[cfg(test)]
mod tests;
