//! The output of the raft crate: entries to append, messages to send, and committed entries.

use laminarmq::LogEnv;
use raft::eraftpb::Message;
use raft::{Ready, SnapshotStatus, StateRole};

use super::outbox::Outbox;
use super::{Consensus, VoteState, convert};
use crate::{EntryKind, Fatal, LogIndex, LogPoint, PeerBody, PeerMessage, ReplicaId, Term};

/// An entry that is to be appended to the log.
#[derive(Clone, Copy)]
pub(crate) struct NewEntry {
    pub(crate) index: LogIndex,
    pub(crate) term: Term,
    /// Its number in the payload queue; `None` for the no-op of this replica's own term.
    pub(crate) queued: Option<u64>,
}

/// The output of the raft crate's `Ready`. First append `entries`, then send the messages.
pub(crate) struct RaftReady {
    ready: Ready,
    pub(crate) number: u64,
    pub(crate) entries: Vec<NewEntry>,
    /// The new vote state, if it changed. It must be persisted before the `Ready` counts as persisted.
    pub(crate) vote_state: Option<VoteState>,
    messages: Vec<Message>,
    /// Whether the messages must wait until this one and all earlier ones are persisted.
    pub(crate) messages_wait: bool,
    /// Entries that are committed and persisted on this replica, in order.
    pub(crate) committed: Vec<CommittedEntry>,
}

pub(crate) struct CommittedEntry {
    pub(crate) index: LogIndex,
    pub(crate) kind: EntryKind,
}

impl<E: LogEnv> Consensus<E> {
    /// Continues the appends that the byte budget of the last round stopped.
    pub(crate) fn resume(&mut self) {
        for context in self.raw.store().take_stopped(self.flow.bytes_max()) {
            self.raw.on_entries_fetched(context);
        }
        self.send_read();
    }

    /// Whether this replica is the leader and only member of its group. It then commits persisted entries without sending messages.
    pub(crate) fn leads_alone(&self) -> bool {
        let raft = &self.raw.raft;
        raft.state == StateRole::Leader && raft.prs().iter().len() == 1
    }

    /// The entries up to this one are applied, although no `Ready` has returned them. The next one has a no-op in their place.
    pub(crate) fn applied_ahead(&mut self, index: LogIndex) {
        self.store_mut().applied_ahead = index;
        self.applied(index);
    }

    /// A `Ready` that would only repeat what was [applied ahead](Self::applied_ahead) waits for further output.
    pub(super) fn has_ready(&self) -> bool {
        let raft = &self.raw.raft;
        let log = &self.raw.raft.raft_log;
        let only_repeats = log.committed == self.store().applied_ahead.get()
            && log.unstable_entries().is_empty()
            && raft.msgs.is_empty()
            && self.leads_alone();
        !only_repeats && self.raw.has_ready()
    }

    /// Returns the next `Ready`, if there is any output. It must be passed to [`Self::finish`].
    pub(crate) fn ready(&mut self) -> Option<RaftReady> {
        if !self.has_ready() {
            return None;
        }
        let mut ready = self.raw.ready();
        let vote_state = ready
            .hs()
            .map(convert::vote_state)
            .filter(|vote_state| *vote_state != self.vote_state);
        if let Some(vote_state) = vote_state {
            self.vote_state = vote_state;
        }
        let entries = ready.take_entries();
        let messages = ready.take_messages();
        let messages_wait = messages.is_empty();
        let messages = if messages_wait {
            ready.take_persisted_messages()
        } else {
            messages
        };
        let committed = ready.take_committed_entries();
        Some(RaftReady {
            number: ready.number(),
            ready,
            entries: entries.iter().map(convert::new_entry).collect(),
            vote_state,
            messages,
            messages_wait,
            committed: committed.iter().map(convert::committed).collect(),
        })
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

    /// Finishes a `Ready`: its entries are in the log, and its committed entries are being applied.
    pub(crate) fn finish(&mut self, ready: RaftReady) -> Result<(), Fatal> {
        self.raw.advance_append_async(ready.ready);
        for peer in std::mem::take(&mut self.snapshots) {
            self.raw.report_snapshot(peer, SnapshotStatus::Finish);
        }
        self.store_mut().take_error()
    }

    /// The `Ready` with this number and all earlier ones are persisted.
    pub(crate) fn persisted(&mut self, number: u64) {
        self.raw.on_persist_ready(number);
        self.after_call();
    }
}
