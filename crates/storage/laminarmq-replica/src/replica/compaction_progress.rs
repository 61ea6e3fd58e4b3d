//! Determines how far all members have compacted their logs. Only tombstones below that index may be removed: otherwise a
//! replica could get an old record from one leader and miss its tombstone at the next, and the deleted key would return.
//!
//! - Members report their progress to the leader, which replies with the minimum of all, including learners and absent ones.
//! - Only reports of the leader's own term count, and only once it has applied all earlier membership changes. It then knows
//!   every replica that can have received entries from a log that was not compacted.
//! - A damaged member withdraws its report before it copies entries, and the repaired segment counts as not compacted.
//! - A result stays true, because later members copy compacted logs (see [`discards_log`](crate::ReplicaConfig::discards_log)).
//!   It is not saved: after a restart it is determined again.

use std::collections::{BTreeMap, BTreeSet};

use laminarmq::LogEnv;

use crate::replica::Replica;
use crate::{Effects, LogIndex, PeerBody, PeerMessage, ReplicaId, Term};

#[derive(Debug, Default)]
pub(super) struct CompactionProgress {
    /// All members have compacted the entries below this index.
    by_all: LogIndex,
    /// This replica has compacted the entries below this index, durably.
    own: LogIndex,
    /// The last report of each other member, with its term.
    reports: BTreeMap<ReplicaId, (Term, LogIndex)>,
    /// Members that get a report or a reply with the next effects.
    recipients: BTreeSet<ReplicaId>,
}

impl CompactionProgress {
    /// Withdraws the progress of a member that may copy entries from a log that was not compacted.
    pub(super) fn withdraw(&mut self, member: ReplicaId) {
        self.reports.remove(&member);
    }
}

pub(super) fn is_progress(body: &PeerBody) -> bool {
    matches!(
        body,
        PeerBody::CompactionReport { .. } | PeerBody::CompactionReply { .. }
    )
}

impl CompactionProgress {
    pub(super) fn has_recipients(&self) -> bool {
        !self.recipients.is_empty()
    }
}

impl<E: LogEnv> Replica<E> {
    /// As follower: sends the progress of compaction to the leader with the next effects. Call it periodically, once all members
    /// support [`PeerBody::CompactionReport`].
    pub fn report_compaction(&mut self) {
        self.update_compaction_progress();
        let leader = self.leader().filter(|_| !self.is_leader());
        self.compaction.recipients.extend(leader);
    }

    /// Returns an index below which all members have compacted their logs.
    pub fn compacted_by_all(&mut self) -> LogIndex {
        self.update_compaction_progress();
        self.compaction.by_all
    }

    fn update_compaction_progress(&mut self) {
        let log = self.log();
        if !log.has_unsynced_install() {
            let compacted = log.segments().take_while(|segment| segment.is_compacted);
            let end = compacted.last().map_or(0, |segment| segment.end_index);
            self.compaction.own = LogIndex(end.max(log.start_index()));
        }
        if !self.leads_in_full() {
            return;
        }
        let own = self.id();
        let term = self.leader_epoch();
        let members = &self.members.members;
        let progress = &mut self.compaction;
        progress
            .reports
            .retain(|id, report| members.contains(*id) && report.0 == term);
        let all = members
            .voters
            .iter()
            .chain(&members.outgoing)
            .chain(&members.learners);
        let reported = |id| {
            progress
                .reports
                .get(id)
                .map_or(LogIndex(0), |report| report.1)
        };
        let lowest = all
            .filter(|id| **id != own)
            .map(reported)
            .fold(progress.own, Ord::min);
        progress.by_all = progress.by_all.max(lowest);
    }

    /// Processes a report or a reply of a member. Returns false for other messages.
    pub(super) fn step_compaction(&mut self, from: ReplicaId, message: &PeerMessage) -> bool {
        match message.body {
            PeerBody::CompactionReport { compacted }
                if self.is_leader() && !self.is_damaged_peer(from) =>
            {
                self.compaction
                    .reports
                    .insert(from, (message.term, compacted));
                self.compaction.recipients.insert(from);
                self.update_compaction_progress();
            }
            PeerBody::CompactionReply { compacted } if self.leader() == Some(from) => {
                self.compaction.by_all = self.compaction.by_all.max(compacted);
            }
            _ => {}
        }
        is_progress(&message.body)
    }

    pub(super) fn send_compaction_progress(&mut self, effects: &mut Effects<E>) {
        while let Some(to) = self.compaction.recipients.pop_first() {
            let body = if self.is_leader() {
                let compacted = self.compaction.by_all;
                PeerBody::CompactionReply { compacted }
            } else {
                let compacted = self.compaction.own;
                PeerBody::CompactionReport { compacted }
            };
            let term = self.leader_epoch();
            effects.messages.push((to, PeerMessage { term, body }));
        }
    }
}
