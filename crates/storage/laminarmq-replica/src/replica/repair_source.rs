//! Sends copies of entries to a replica that has lost them. Any replica does that, whether it leads or not.
//!
//! A copy is the right entry if this log has the anchor of the request, since logs with the same entry have the same entries before
//! it; or if both replicas know that it is committed.

use laminarmq::{LogEnv, ReadError, poll_ready};

use crate::config::{PEER_READ_BYTES, REPAIR_ENTRIES_MAX};
use crate::jobs::{StoredRead, Work};
use crate::replica::Replica;
use crate::replica::snapshot::snapshot;
use crate::{
    Copies, LogIndex, PeerBody, PeerError, PeerMessage, RepairReply, RepairRequest, ReplicaId,
    StoredEntry,
};

/// Maximum number of jobs in flight that read copies. Further requests count as lost.
const COPY_JOBS_MAX: usize = 4;
/// A member counts as damaged for this many minimum election timeouts after its last request.
const DAMAGED_TIMEOUTS: u32 = 4;

impl<E: LogEnv> Replica<E> {
    /// Processes a valid repair request or reply.
    pub(super) fn step_repair(
        &mut self,
        from: ReplicaId,
        message: PeerMessage,
    ) -> Result<(), PeerError> {
        match message.body {
            PeerBody::RepairRequest(request) => self.serve_repair(from, &request),
            PeerBody::RepairReply(reply) => self.take_repair_reply(from, message.term, *reply),
            _ => Ok(()),
        }
    }

    fn serve_repair(&mut self, from: ReplicaId, request: &RepairRequest) -> Result<(), PeerError> {
        if self.damage.copying >= COPY_JOBS_MAX {
            return Err(PeerError::Busy);
        }
        if self.members.members.contains(from) {
            self.damage
                .peers
                .insert(from, DAMAGED_TIMEOUTS * self.config.election_ticks);
            self.compaction.withdraw(from);
        }
        let store = self.consensus.store();
        let RepairRequest {
            first, end, anchor, ..
        } = *request;
        let has_anchor =
            anchor.index.get() > 0 && store.terms().get(anchor.index) == Some(anchor.term);
        let copies = if first == end {
            Copies::NoneBefore(end)
        } else if first < store.start().index {
            self.trimmed(has_anchor).ok_or(PeerError::Busy)?
        } else if has_anchor || (request.is_committed && first <= self.visible) {
            let end = if has_anchor {
                end
            } else {
                end.min(LogIndex(self.visible.get() + 1))
            };
            match self.read_copies(from, request, end.min(store.written_end()).get())? {
                Some(next) => Copies::NoneBefore(next),
                None => return Ok(()),
            }
        } else if anchor.index.get() == 0 || store.losses.is_unknown(anchor.index) {
            Copies::NoneBefore(end)
        } else {
            Copies::OtherLog
        };
        self.reply_to_repair(from, request, copies);
        Ok(())
    }

    fn trimmed(&self, has_anchor: bool) -> Option<Copies> {
        match snapshot(&self.consensus, self.end_offset, &self.members) {
            Ok(PeerBody::Snapshot {
                at,
                offset,
                members,
            }) if self.can_describe_start() => Some(Copies::Trimmed {
                at,
                offset,
                members,
                has_anchor,
            }),
            _ => None,
        }
    }

    /// Starts to read the requested entries before `end`. If the first one cannot be read, it returns the index of the next one that can.
    fn read_copies(
        &mut self,
        to: ReplicaId,
        request: &RepairRequest,
        end: u64,
    ) -> Result<Option<LogIndex>, PeerError> {
        let store = self.consensus.store();
        let first = request.first.get();
        let next = store
            .losses
            .intact(first..end)
            .next()
            .map_or(request.end, LogIndex);
        if next != request.first {
            return Ok(Some(next));
        }
        let lost = store
            .losses
            .run_from(first)
            .map_or(end, |it| it.records.start);
        let entries = first..end.min(lost).min(first + REPAIR_ENTRIES_MAX as u64);
        let plan = poll_ready(self.log().plan(entries, PEER_READ_BYTES));
        let plan = plan
            .inspect_err(|error| store.suspect(error))
            .map_err(|_| PeerError::Busy)?;
        self.damage.copying += 1;
        self.damage
            .jobs
            .push(Work::Copy(to, *request, StoredRead { first, plan }));
        Ok(None)
    }

    /// After a failed read there is no reply: the other replica asks again.
    pub(super) fn send_copies(
        &mut self,
        to: ReplicaId,
        request: &RepairRequest,
        read: Result<Vec<StoredEntry>, ReadError>,
    ) {
        self.damage.copying -= 1;
        match read {
            Ok(copies) if copies.is_empty() => {}
            Ok(copies) => self.reply_to_repair(to, request, Copies::Entries(copies)),
            Err(error) => self.consensus.store().suspect(&error),
        }
    }

    fn reply_to_repair(&mut self, to: ReplicaId, request: &RepairRequest, copies: Copies) {
        let reply = RepairReply {
            nonce: request.nonce,
            first: request.first,
            leads: self.is_leader(),
            is_whole: !self.is_damaged() && self.halt.is_none(),
            copies,
        };
        self.damage
            .messages
            .push((to, PeerBody::RepairReply(Box::new(reply))));
    }
}
