//! The output of the raft crate: entries to append, messages to send, and committed entries.
//!
//! It is collected here, by the rules of the crate's own `Ready`. That one would copy the entries, and would return committed ones
//! that are [applied already](Consensus::applied_ahead). It took a tenth of the work for a batch.

use std::collections::VecDeque;

use laminarmq::LogEnv;
use raft::eraftpb::Message;
use raft::{Raft, SnapshotStatus, StateRole, Storage};

use super::outbox::Outbox;
use super::{Consensus, convert};
use crate::{EntryKind, Fatal, LogIndex, LogPoint, PeerBody, PeerMessage, ReplicaId};

/// Size in bytes of the descriptors of committed entries in one `Ready`; about a thousand entries.
const COMMITTED_BYTES_PER_READY: u64 = 32 << 10;

/// An entry that is to be appended to the log.
#[derive(Clone, Copy)]
pub(crate) struct NewEntry {
    pub(crate) at: LogPoint,
    /// Whether its payload is in the queue. False for the no-op of this replica's own term.
    pub(crate) is_queued: bool,
}

/// One batch of output. First append its entries, then send the messages. Nothing may be proposed or received meanwhile.
pub(crate) struct RaftReady {
    pub(crate) number: u64,
    /// The number of its entries; see [`Consensus::new_entry`].
    pub(crate) entries: usize,
    has_snapshot: bool,
    /// Whether the vote state has changed. It must be persisted before the `Ready` counts as persisted.
    pub(crate) has_vote_state: bool,
    messages: Vec<Message>,
    /// Whether the messages must wait until this one and all earlier ones are persisted.
    pub(crate) messages_wait: bool,
    /// Entries that are committed and persisted on this replica, in order.
    pub(crate) committed: Vec<CommittedEntry>,
}

impl RaftReady {
    pub(crate) fn has_messages(&self) -> bool {
        !self.messages.is_empty()
    }
}

pub(crate) struct CommittedEntry {
    pub(crate) index: LogIndex,
    pub(crate) kind: EntryKind,
}

/// What the `Ready`s have returned so far.
pub(super) struct Returned {
    number: u64,
    standing: Standing,
    /// The last committed entry.
    committed: u64,
    /// Those with entries or a snapshot that are not persisted, oldest first.
    unpersisted: VecDeque<Unpersisted>,
}

/// The crate's hard and soft state.
#[derive(PartialEq, Eq)]
struct Standing {
    term: u64,
    vote: u64,
    commit: u64,
    leader: u64,
    role: StateRole,
}

struct Unpersisted {
    number: u64,
    end: End,
}

#[derive(Clone, Copy)]
enum End {
    Entry { index: u64, term: u64 },
    Snapshot { index: u64 },
}

impl Returned {
    pub(super) fn nothing(raft: &Raft<impl Storage>) -> Self {
        Self {
            number: 0,
            standing: Standing::of(raft),
            committed: raft.raft_log.applied,
            unpersisted: VecDeque::new(),
        }
    }
}

impl Standing {
    fn of(raft: &Raft<impl Storage>) -> Self {
        Self {
            term: raft.term,
            vote: raft.vote,
            commit: raft.raft_log.committed,
            leader: raft.leader_id,
            role: raft.state,
        }
    }
}

impl<E: LogEnv> Consensus<E> {
    /// Continues the appends that the byte budget of the last round stopped.
    pub(crate) fn resume(&mut self) {
        if self.store().begin_round(self.flow.bytes_max()) {
            self.resume_stopped();
        }
    }

    #[cold]
    fn resume_stopped(&mut self) {
        for context in self.store().take_stopped() {
            self.raw.on_entries_fetched(context);
        }
        self.send_read();
    }

    /// Whether this replica is the leader and only member of its group. It then commits persisted entries without sending messages.
    pub(crate) fn leads_alone(&self) -> bool {
        let raft = &self.raw.raft;
        raft.state == StateRole::Leader && raft.prs().iter().len() == 1
    }

    /// The entries up to this one are committed and applied, so no `Ready` needs to return them.
    pub(crate) fn applied_ahead(&mut self, index: LogIndex) {
        let returned = &mut self.returned;
        returned.committed = returned.committed.max(index.get());
        returned.standing.commit = returned.standing.commit.max(index.get());
        self.applied(index);
    }

    pub(crate) fn has_ready(&self) -> bool {
        let raft = &self.raw.raft;
        !raft.raft_log.unstable_entries().is_empty()
            || !raft.msgs.is_empty()
            || self.has_snapshot()
            || self.has_committed()
            || Standing::of(raft) != self.returned.standing
    }

    fn has_committed(&self) -> bool {
        (self.raw.raft.raft_log).has_next_entries_since(self.returned.committed)
    }

    /// Returns the next `Ready`, which must be passed to [`Self::finish`].
    #[inline]
    pub(crate) fn ready(&mut self) -> RaftReady {
        self.returned.number += 1;
        self.returned.standing = Standing::of(&self.raw.raft);
        let vote_state = convert::vote_state(self.raw.raft.term, self.raw.raft.vote);
        let snapshot = self.raw.snap().map(|it| it.get_metadata().index);
        if let Some(index) = snapshot {
            assert!(
                index >= self.returned.committed,
                "it replaces no applied entry"
            );
            self.returned.committed = index;
        }
        RaftReady {
            number: self.returned.number,
            entries: self.raw.raft.raft_log.unstable_entries().len(),
            has_snapshot: snapshot.is_some(),
            has_vote_state: std::mem::replace(&mut self.vote_state, vote_state) != vote_state,
            committed: if self.has_committed() {
                self.next_committed()
            } else {
                Vec::new()
            },
            messages: std::mem::take(&mut self.raw.raft.msgs),
            // A leader may replicate its entries while it writes them.
            messages_wait: self.raw.raft.state != StateRole::Leader,
        }
    }

    #[inline(never)]
    fn next_committed(&mut self) -> Vec<CommittedEntry> {
        let log = &self.raw.raft.raft_log;
        let entries =
            log.next_entries_since(self.returned.committed, Some(COMMITTED_BYTES_PER_READY));
        let entries = entries.expect("there are some");
        self.returned.committed = entries.last().expect("there is at least one").index;
        entries.iter().map(convert::committed).collect()
    }

    /// An entry of the present `Ready`.
    pub(crate) fn new_entry(&self, number: usize) -> NewEntry {
        convert::new_entry(&self.raw.raft.raft_log.unstable_entries()[number])
    }

    /// Converts the messages of `ready`. `entry` returns the log entry at an index.
    ///
    /// A message about an entry that was replaced meanwhile counts as lost.
    pub(crate) fn messages(
        &mut self,
        ready: &mut RaftReady,
        mut entry: impl FnMut(&Self, LogPoint) -> Result<Option<crate::PeerEntry>, Fatal>,
        snapshot: impl Fn(&Self) -> Result<PeerBody, Fatal>,
    ) -> Result<Vec<(ReplicaId, PeerMessage)>, Fatal> {
        let mut out = Outbox::new(self.joined_append_bytes);
        for message in std::mem::take(&mut ready.messages) {
            let to = ReplicaId(message.to);
            let find = |point| entry(self, point);
            if let Some(mut message) = convert::outgoing(&message, find, || snapshot(self))? {
                self.claim_withdrawn(&mut message);
                self.flow.sent(to, &message);
                if matches!(message.body, PeerBody::Snapshot { .. }) {
                    self.snapshots.push(to.get());
                }
                out.push(to, message);
            }
        }
        Ok(out.into_messages())
    }

    /// Finishes a `Ready`: its snapshot or its entries are in the log, and its committed entries are being applied.
    #[inline]
    pub(crate) fn finish(&mut self, ready: &RaftReady) -> Result<(), Fatal> {
        let log = &mut self.raw.raft.raft_log;
        let (number, unpersisted) = (ready.number, &mut self.returned.unpersisted);
        assert_eq!(log.unstable_entries().len(), ready.entries);
        if ready.has_snapshot {
            let snapshot = log.unstable_snapshot().as_ref();
            let index = snapshot.expect("it has stayed").get_metadata().index;
            log.stable_snap(index);
            let end = End::Snapshot { index };
            unpersisted.push_back(Unpersisted { number, end });
        }
        if let Some(last) = log.unstable_entries().last() {
            let (index, term) = (last.index, last.term);
            log.stable_entries(index, term);
            let end = End::Entry { index, term };
            unpersisted.push_back(Unpersisted { number, end });
        }
        while let Some(peer) = self.snapshots.pop() {
            self.raw.report_snapshot(peer, SnapshotStatus::Finish);
        }
        self.store_mut().take_error()
    }

    /// The `Ready` with this number and all earlier ones are persisted.
    pub(crate) fn persisted(&mut self, number: u64) {
        let mut last_entry = None;
        while let Some(done) = (self.returned.unpersisted).pop_front_if(|it| it.number <= number) {
            match done.end {
                End::Entry { index, term } => last_entry = Some((index, term)),
                End::Snapshot { index } => {
                    last_entry = None;
                    self.raw.raft.on_persist_snap(index);
                }
            }
        }
        if let Some((index, term)) = last_entry {
            self.raw.raft.on_persist_entries(index, term);
        }
        self.after_call();
    }
}
