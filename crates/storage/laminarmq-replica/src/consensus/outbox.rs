//! Collects the messages of one `Ready`, and joins consecutive appends to the same peer.
//!
//! The raft crate creates an append for each entry, and one without entries for each new commit index. A joined append costs one
//! frame and one reply instead. Nothing waits for further entries, and the messages to a peer keep their order.

use crate::codec::APPEND_ENTRIES_MAX;
use crate::{LogPoint, PeerBody, PeerMessage, ReplicaId};

pub(super) struct Outbox {
    messages: Vec<(ReplicaId, PeerMessage)>,
    /// The latest message to each peer. Groups have few members.
    latest: Vec<Latest>,
    bytes_max: usize,
}

struct Latest {
    to: ReplicaId,
    /// Position in `messages`.
    at: usize,
    /// Size of its entries in bytes.
    bytes: usize,
}

impl Outbox {
    /// The entries of a joined append have fewer than `bytes_max` bytes.
    pub(super) fn new(bytes_max: usize) -> Self {
        Self {
            messages: Vec::new(),
            latest: Vec::new(),
            bytes_max,
        }
    }

    pub(super) fn push(&mut self, to: ReplicaId, mut message: PeerMessage) {
        let at = self.messages.len();
        let bytes = message.payload_bytes();
        match self.latest.iter_mut().find(|latest| latest.to == to) {
            Some(latest) => {
                let (_, earlier) = &mut self.messages[latest.at];
                if latest.bytes + bytes < self.bytes_max && join(earlier, &mut message) {
                    latest.bytes += bytes;
                    return;
                }
                *latest = Latest { to, at, bytes };
            }
            None => self.latest.push(Latest { to, at, bytes }),
        }
        self.messages.push((to, message));
    }

    pub(super) fn into_messages(self) -> Vec<(ReplicaId, PeerMessage)> {
        self.messages
    }
}

/// Moves the content of `later` into `earlier`, if both are appends and one continues the other.
fn join(earlier: &mut PeerMessage, later: &mut PeerMessage) -> bool {
    let (
        PeerBody::Append {
            prev,
            commit,
            entries,
        },
        PeerBody::Append {
            prev: later_prev,
            commit: later_commit,
            entries: more,
        },
    ) = (&mut earlier.body, &mut later.body)
    else {
        return false;
    };
    let end = entries.last().map_or(*prev, |last| LogPoint {
        index: last.index,
        term: last.term,
    });
    let continues = earlier.term == later.term && end == *later_prev;
    if !continues || entries.len() + more.len() > APPEND_ENTRIES_MAX {
        return false;
    }
    entries.append(more);
    *commit = *later_commit;
    true
}

#[cfg(test)]
mod tests;
