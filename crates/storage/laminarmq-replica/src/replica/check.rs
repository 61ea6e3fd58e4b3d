//! Validates messages from peers before the raft crate processes them, since it panics on some invalid ones.
//!
//! The checks:
//!
//! - The sender is another member. Terms are in `[1, Term::MAX]`.
//! - A log position is `(0, 0)` or has both an index and a term.
//! - Entries follow `prev` without gaps. Terms never decrease, and are at most the message's term. Kinds, flags, sizes
//!   and batch headers are valid. Offsets continue those of the preceding entries, or skip those of removed batches.
//! - The commit index of a heartbeat and the last index that a follower reports are not past the end of this log. (The
//!   commit index of an append may be, since a message may hold only some of the committed entries. The crate uses
//!   the lower of the two.)
//! - Replies that could win an election are accepted only after the request was sent.
//! - A snapshot covers at least one entry.
//!
//! Requests and commands are also accepted from replicas that are not known as members, as Raft requires: during a
//! membership change the sender may know newer members. Replies from them are rejected. A replica that does not know
//! itself as a member does not vote.
//!
//! Batch headers and this replica's log are not checked for messages that the crate ignores or rejects anyway.

use std::ops::Range;

use laminarmq::{LogEnv, poll_ready};
use laminarmq_kafka::batch::BatchHeader;

use crate::config::ENTRY_BYTES_CEILING;
use crate::payload_queue::Waiting;
use crate::producers::Checkpoint;
use crate::queues::Update;
use crate::replica::Replica;
use crate::replica::append::{parse_head, record_count};
use crate::transactions::{marker_note, orphan};
use crate::trim::Trim;
use crate::{
    AppendResult, Copies, EntryKind, FLAG_MARKER, FLAG_TRANSACTION, FLAGS_KNOWN, LogIndex,
    LogPoint, MembershipAt, MembershipChange, Offset, OpenTransaction, PeerBody, PeerEntry,
    PeerError, PeerMessage, RepairRequest, ReplicaId, Role, StoredEntry, Term, VoteReply,
};

/// Maximum index, which no log reaches. It prevents integer overflows.
const INDEX_MAX: u64 = 1 << 62;

/// A received entry that the log does not have.
struct Missing {
    at: LogPoint,
    /// The offset after the entry.
    next_offset: Offset,
    /// The validated header, if the entry is a batch. It is not parsed again.
    header: Option<BatchHeader>,
}

impl<E: LogEnv> Replica<E> {
    pub(super) fn step_checked(
        &mut self,
        from: ReplicaId,
        message: PeerMessage,
    ) -> Result<(), PeerError> {
        let members = &self.members.members;
        let own = self.config.replica;
        if from == own || (is_reply(&message.body) && !members.contains(from)) {
            return Err(PeerError::NotMember(from));
        }
        if is_vote(&message.body) && !members.contains(own) {
            return Err(PeerError::NotMember(own));
        }
        check_alone(&message)?;
        if message.body.is_repair() {
            return self.step_repair(from, message);
        }
        if self.touches_lost(&message) {
            return Err(PeerError::Busy);
        }
        if self.step_compaction(from, &message) || self.step_doubt(from, &message) {
            return Ok(());
        }
        let term = self.leader_epoch();
        match &message.body {
            PeerBody::Append { prev, entries, .. } if message.term >= term => {
                let new = self.check_entries(*prev, entries)?;
                return self.step_entries(from, message, new);
            }
            PeerBody::Snapshot { .. } if message.term >= term => {
                return self.step_snapshot(from, message);
            }
            PeerBody::Heartbeat { commit } | PeerBody::Quiesce { commit }
                if message.term >= term =>
            {
                self.must_have(*commit)
                    .inspect_err(|_| self.begin_doubt())?;
            }
            PeerBody::AppendReply { result, .. }
                if message.term == term && self.role() == Role::Leader =>
            {
                match *result {
                    AppendResult::Matched(index) | AppendResult::Rejected { at: index, .. } => {
                        self.must_have(index)?;
                    }
                }
            }
            PeerBody::VoteReply(_) if message.term == term && !self.consensus.is_settled() => {
                return Err(PeerError::Unasked);
            }
            PeerBody::TimeoutNow
                if !self.consensus.is_settled() || term.max(message.term) >= Term::MAX =>
            {
                return Err(PeerError::Unasked);
            }
            _ => {}
        }
        self.consensus.step(from, &message)
    }

    fn must_have(&self, index: LogIndex) -> Result<(), PeerError> {
        let last = self.consensus.last_index();
        if index > last {
            Err(PeerError::PastEnd { index, last })
        } else {
            Ok(())
        }
    }

    /// Queues the payloads of the new entries, and passes the whole message to the raft crate.
    fn step_entries(
        &mut self,
        from: ReplicaId,
        message: PeerMessage,
        new: Vec<Missing>,
    ) -> Result<(), PeerError> {
        let bytes: u64 = match &message.body {
            PeerBody::Append { entries, .. } => {
                entries.iter().map(|e| e.payload.len() as u64).sum()
            }
            _ => 0,
        };
        let max = self
            .config
            .uncommitted_bytes_max
            .max(self.config.inflight_bytes_max);
        if !self.queue.is_empty() && self.queue.bytes() + bytes > max {
            return Err(PeerError::Busy);
        }
        if !new.is_empty() && self.consensus.store().unwritten().is_some() {
            // Entries that were accepted earlier still wait for free disk space.
            return Err(PeerError::Busy);
        }
        let result = self.consensus.step(from, &message);
        // The log did not have that entry before, so it has it only if the crate has accepted the message.
        let first = new.first().map(|missing| missing.at);
        let accepted = first.filter(|first| self.consensus.matches(*first));
        let (Some(first), PeerBody::Append { entries, .. }) = (accepted, message.body) else {
            return result;
        };
        let fresh = entries
            .into_iter()
            .filter(|entry| entry.index >= first.index);
        for (entry, missing) in fresh.zip(new) {
            let at = missing.at;
            debug_assert_eq!(entry.index, at.index, "new entries are a suffix");
            let PeerEntry {
                kind,
                flags,
                payload,
                ..
            } = entry;
            self.queue.push(
                at,
                missing.next_offset,
                None,
                Waiting::Sent {
                    kind,
                    flags,
                    payload,
                    header: missing.header,
                },
            );
        }
        result
    }

    /// Validates entries against the local log. Returns those that the log does not have, or none if the crate is
    /// going to reject or ignore the append anyway.
    fn check_entries(
        &self,
        prev: LogPoint,
        entries: &[PeerEntry],
    ) -> Result<Vec<Missing>, PeerError> {
        if prev.index < self.consensus.commit() || !self.consensus.matches(prev) {
            return Ok(Vec::new());
        }
        if entries.is_empty() {
            return Ok(Vec::new());
        }
        let at = |index, what| PeerError::Entry { index, what };
        // If the log cannot be read, it is inspected, and the message counts as lost.
        let mut offset = self.offset_behind(prev).ok_or(PeerError::Busy)?;
        let mut new = Vec::with_capacity(entries.len());
        // The preceding entry, with its kind if the log does not have it.
        let mut before = (prev, None);
        for entry in entries {
            let mut header = None;
            if entry.kind.has_offsets() {
                let (checked, offsets) =
                    check_batch(entry).map_err(|what| at(entry.index, what))?;
                let follows_gap = || {
                    before.1.map_or_else(
                        || self.may_precede_gap(before.0),
                        EntryKind::may_precede_gap,
                    )
                };
                if offsets.start < offset || (offsets.start > offset && !follows_gap()) {
                    return Err(at(entry.index, "an offset that does not follow"));
                }
                (header, offset) = (Some(checked), offsets.end);
            }
            let point = LogPoint {
                index: entry.index,
                term: entry.term,
            };
            if !new.is_empty() || !self.consensus.matches(point) {
                new.push(Missing {
                    at: point,
                    next_offset: offset,
                    header,
                });
                before = (point, Some(entry.kind));
                continue;
            }
            let local = self.offset_behind(point).ok_or(PeerError::Busy)?;
            if local != offset && !entry.kind.may_precede_gap() && !self.may_precede_gap(point) {
                // The same index and term, but a different entry: there were two leaders in one
                // term.
                return Err(at(entry.index, "another entry than the one that is there"));
            }
            (before, offset) = ((point, None), local);
        }
        Ok(new)
    }

    /// Whether a batch may skip offsets after this entry of the log or of the payload queue.
    fn may_precede_gap(&self, at: LogPoint) -> bool {
        if let Some(kind) = self.queue.kind_at(at) {
            return kind.may_precede_gap();
        }
        // A snapshot can end among removed batches.
        if at.index < self.start.index {
            return at.index.get() > 0;
        }
        self.kind_in_log(at.index)
            .is_some_and(EntryKind::may_precede_gap)
    }

    /// The entry may be unwritten. `None`: it cannot be read.
    pub(crate) fn kind_in_log(&self, index: LogIndex) -> Option<EntryKind> {
        let unwritten = self.consensus.store().unwritten();
        match unwritten.and_then(|entries| entries.get(index)) {
            Some(entry) => Some(entry.cached.kind),
            None => EntryKind::from_u8(poll_ready(self.log().entry(index.get())).ok()?.kind),
        }
    }

    /// The offset after an entry that is in the log or in the payload queue.
    fn offset_behind(&self, at: LogPoint) -> Option<Offset> {
        if let Some(offset) = self.queue.offset_after(at.index, at.term) {
            return Some(offset);
        }
        // An entry that is neither queued nor in the log can only be this replica's own no-op.
        self.offset_after(at.index).ok()
    }
}

/// Validates the header of a batch. Returns it with the offsets of the batch.
fn check_batch(entry: &PeerEntry) -> Result<(BatchHeader, Range<Offset>), &'static str> {
    let header = parse_head(&entry.payload).ok_or("not a record batch")?;
    if u32::try_from(header.partition_leader_epoch) != Ok(entry.term.get()) {
        return Err("a batch of another leader epoch");
    }
    let base = u64::try_from(header.base_offset).map_err(|_| "an offset that does not follow")?;
    let records = record_count(&header).ok_or("an impossible number of records")?;
    let is_invalid = |flag, is_valid: &dyn Fn() -> bool| entry.flags & flag != 0 && !is_valid();
    if is_invalid(FLAG_MARKER, &|| marker_note(&entry.payload).is_some())
        || is_invalid(FLAG_TRANSACTION, &|| orphan(&header).is_some())
    {
        return Err("a batch that does not match its flags");
    }
    Ok((header, Offset(base)..Offset(base + records)))
}

fn is_reply(body: &PeerBody) -> bool {
    match body {
        PeerBody::PreVoteReply(_)
        | PeerBody::VoteReply(_)
        | PeerBody::AppendReply { .. }
        | PeerBody::HeartbeatReply { .. }
        | PeerBody::QuiesceReply { .. }
        | PeerBody::CompactionReport { .. }
        | PeerBody::CompactionReply { .. }
        | PeerBody::LogStatusReply { .. } => true,
        PeerBody::PreVote { .. }
        | PeerBody::Vote { .. }
        | PeerBody::Append { .. }
        | PeerBody::Snapshot { .. }
        | PeerBody::Heartbeat { .. }
        | PeerBody::Quiesce { .. }
        | PeerBody::LogStatusRequest { .. }
        | PeerBody::RepairRequest(_)
        // The replica may have lost the entries that name the sender.
        | PeerBody::RepairReply(_)
        | PeerBody::TimeoutNow => false,
    }
}

fn is_vote(body: &PeerBody) -> bool {
    matches!(body, PeerBody::PreVote { .. } | PeerBody::Vote { .. })
}

/// Checks that need only the message.
#[expect(clippy::too_many_lines, reason = "older than the limit")]
fn check_alone(message: &PeerMessage) -> Result<(), PeerError> {
    let term = message.term;
    if term.get() == 0 || term > Term::MAX {
        return Err(PeerError::Term(term));
    }
    match &message.body {
        PeerBody::PreVote { last, commit } | PeerBody::Vote { last, commit, .. } => {
            check_point(*last)?;
            check_point(*commit)?;
            if last.term >= term {
                return Err(PeerError::Malformed(
                    "a candidate whose log is of its own term or later",
                ));
            }
            if commit.index > last.index || commit.term > last.term {
                return Err(PeerError::Malformed("committed past the end"));
            }
            Ok(())
        }
        PeerBody::PreVoteReply(VoteReply { commit, .. })
        | PeerBody::VoteReply(VoteReply { commit, .. }) => check_point(*commit),
        PeerBody::Append {
            prev,
            commit,
            entries,
        } => {
            check_point(*prev)?;
            check_index(*commit)?;
            check_entries_alone(term, *prev, entries)
        }
        PeerBody::Snapshot {
            at,
            offset,
            members,
        } => check_snapshot(term, *at, *offset, members),
        PeerBody::AppendReply { result, commit } => {
            check_index(*commit)?;
            match *result {
                AppendResult::Matched(index) => check_index(index),
                AppendResult::Rejected { at, hint } => {
                    check_index(at)?;
                    if hint.index > at {
                        return Err(PeerError::Malformed("a hint after the rejected entry"));
                    }
                    if hint.term > term {
                        return Err(PeerError::Malformed("a hint of a later term"));
                    }
                    Ok(())
                }
            }
        }
        PeerBody::Heartbeat { commit }
        | PeerBody::HeartbeatReply { commit }
        | PeerBody::Quiesce { commit }
        | PeerBody::QuiesceReply { commit } => check_index(*commit),
        PeerBody::LogStatusRequest { last, .. } => check_point(*last),
        PeerBody::LogStatusReply { last, leads, .. } => {
            check_point(*last)?;
            if *leads && last.term > term {
                return Err(PeerError::Malformed(
                    "a leader with entries of a later term",
                ));
            }
            Ok(())
        }
        PeerBody::CompactionReport { compacted } | PeerBody::CompactionReply { compacted } => {
            check_index(*compacted)
        }
        PeerBody::RepairRequest(request) => check_repair_request(request),
        PeerBody::RepairReply(reply) => check_copies(reply.first, &reply.copies),
        PeerBody::TimeoutNow => Ok(()),
    }
}

fn check_repair_request(request: &RepairRequest) -> Result<(), PeerError> {
    check_point(request.anchor)?;
    check_index(request.end)?;
    let is_anchored =
        request.anchor.index.get() == 0 || request.end.get() <= request.anchor.index.get() + 1;
    if request.first > request.end || !is_anchored {
        return Err(PeerError::Malformed(
            "a repair request for an invalid range",
        ));
    }
    Ok(())
}

fn check_copies(first: LogIndex, copies: &Copies) -> Result<(), PeerError> {
    check_index(first)?;
    match copies {
        Copies::Entries(copies) => {
            if copies.is_empty() || first.get() == 0 {
                return Err(PeerError::Malformed("copies without entries"));
            }
            let mut before = LogPoint {
                index: LogIndex(first.get() - 1),
                term: Term(0),
            };
            for StoredEntry { entry, base_offset } in copies {
                check_entries_alone(Term::MAX, before, std::slice::from_ref(entry))?;
                let at = |what| PeerError::Entry {
                    index: entry.index,
                    what,
                };
                if entry.kind.has_offsets()
                    && check_batch(entry).map_err(at)?.1.start != *base_offset
                {
                    return Err(at("an offset that is not that of its batch"));
                }
                (before.index, before.term) = (entry.index, entry.term);
            }
            Ok(())
        }
        Copies::NoneBefore(index) => check_index(*index),
        Copies::OtherLog => Ok(()),
        Copies::Trimmed {
            at,
            offset,
            members,
            ..
        } => check_snapshot(Term::MAX, *at, *offset, members),
    }
}

fn check_snapshot(
    term: Term,
    at: LogPoint,
    offset: Offset,
    members: &MembershipAt,
) -> Result<(), PeerError> {
    check_point(at)?;
    check_index(members.index)?;
    if at.index.get() == 0 || at.term > term {
        return Err(PeerError::Malformed(
            "a snapshot without entries, or of a later term",
        ));
    }
    if i64::try_from(offset.get()).is_err() || members.members.check().is_err() {
        return Err(PeerError::Malformed("a snapshot with invalid contents"));
    }
    Ok(())
}

fn check_entries_alone(term: Term, prev: LogPoint, entries: &[PeerEntry]) -> Result<(), PeerError> {
    let mut before = prev;
    for entry in entries {
        let at = |what| {
            Err(PeerError::Entry {
                index: entry.index,
                what,
            })
        };
        if entry.index.get() != before.index.get() + 1 {
            return at("a gap before it");
        }
        if entry.term < before.term || entry.term > term || entry.term.get() == 0 {
            return at("a term that does not follow");
        }
        if entry.flags & !FLAGS_KNOWN != 0 {
            return at("unknown flags");
        }
        if entry.payload.len() as u64 > ENTRY_BYTES_CEILING.into() {
            return at("too large");
        }
        match entry.kind {
            // See `check_batch`.
            EntryKind::Data => {}
            EntryKind::Noop if !entry.payload.is_empty() => return at("a no-op with bytes"),
            EntryKind::Filler if !entry.payload.is_empty() => return at("a filler with bytes"),
            EntryKind::Noop | EntryKind::Filler => {}
            EntryKind::Membership => {
                if !entry.payload.head.is_empty()
                    || MembershipChange::decode(&entry.payload.body).is_err()
                {
                    return at("not a membership change");
                }
            }
            EntryKind::Trim => {
                let trim = Trim::decode(&entry.payload.body);
                let sound = trim.is_ok_and(|trim| trim.first <= entry.index);
                if !entry.payload.head.is_empty() || !sound {
                    return at("not a trim");
                }
            }
            EntryKind::Producers => {
                let table = Checkpoint::decode(&entry.payload.body, entry.index);
                if !entry.payload.head.is_empty() || table.is_err() {
                    return at("not a checkpoint of the producer state");
                }
            }
            EntryKind::Begin => {
                let open = OpenTransaction::decode_begin(&entry.payload.body);
                if !entry.payload.head.is_empty() || open.is_none() {
                    return at("not the begin of a transaction");
                }
            }
            EntryKind::Outcomes => {
                let update = Update::decode(&entry.payload.body, entry.index);
                if !entry.payload.head.is_empty() || update.is_none() {
                    return at("not the outcomes of a share group");
                }
            }
            EntryKind::Command if entry.payload.is_empty() => return at("a command without bytes"),
            EntryKind::Command => {}
        }
        before = LogPoint {
            index: entry.index,
            term: entry.term,
        };
    }
    check_index(before.index)
}

fn check_point(point: LogPoint) -> Result<(), PeerError> {
    check_index(point.index)?;
    if (point.index.get() == 0) != (point.term.get() == 0) {
        return Err(PeerError::Malformed(
            "an index without a term, or a term without an index",
        ));
    }
    if point.term > Term::MAX {
        return Err(PeerError::Term(point.term));
    }
    Ok(())
}

fn check_index(index: LogIndex) -> Result<(), PeerError> {
    if index.get() > INDEX_MAX {
        Err(PeerError::Malformed("an index out of range"))
    } else {
        Ok(())
    }
}
