//! Repairs the damaged segments of a replica with copies from the other members.
//!
//! A *pass* goes through the damaged segments, and a *round* through the lost entries of one segment. It asks one member after the
//! other for the next lost entry, and skips what none of them has. If it got any copy, the segment is replaced, and the replica is
//! reopened. Otherwise the next pass begins after a pause.
//!
//! - No intact entry is dropped, unless the leader's log shows that it will be replaced, or it was trimmed.
//! - The replica reports its damage to all members, and asks for no copy until its compaction progress is withdrawn: the leader has
//!   replied, or all members have. Otherwise the others could remove a tombstone while it copies an older record of that key.

use std::collections::BTreeMap;

use laminarmq::{Installed, LogEnv, RewriteError, RewrittenSegment};

use crate::jobs::{Work, Writer};
use crate::membership::MembershipAt;
use crate::replica::Replica;
use crate::replica::reopen::Change;
use crate::state::LogStart;
use crate::{
    Copies, EntryKind, Fatal, LogIndex, LogPoint, Offset, PeerBody, PeerError, RepairReply,
    RepairRequest, ReplicaId, StoredEntry, Term,
};

/// The timeout of a request, and the pause between two passes, in minimum election timeouts.
const WAIT_TIMEOUTS: u32 = 2;

pub(super) struct Repair<E: LogEnv> {
    /// The members that have replied recently.
    heard: BTreeMap<ReplicaId, Heard>,
    /// Ticks until the damage is reported again.
    report_in: u32,
    /// Set once no leader counts the earlier compaction progress of this replica. Members in an earlier term may still report to one
    /// that does, so their copies are not used.
    withdrawn_in: Option<Term>,
    /// Ticks until the next pass.
    pause: u32,
    /// The pass continues with the first damaged segment from this index on.
    segment: u64,
    round: Option<Round<E>>,
    /// Whether every member has replied to every request of this pass.
    all_replied: bool,
    /// See [`Damage::has_no_copy`](crate::Damage::has_no_copy).
    pub(super) has_no_copy: bool,
    /// Whether lost entries are replaced with ones that have no records.
    discards: bool,
}

#[derive(Clone, Copy)]
struct Heard {
    is_whole: bool,
    /// Ticks until it is forgotten.
    left: u32,
}

struct Round<E: LogEnv> {
    /// `None` while a job has it.
    writer: Option<Writer<E>>,
    /// The end of the segment.
    end: u64,
    /// The entries before this one are written or skipped.
    next: u64,
    /// The term of the last copy.
    term: Term,
    /// Whether the new segment is better than the old one.
    is_worth: bool,
    search: Option<Search>,
}

/// The search for a copy of the next entry.
struct Search {
    request: RepairRequest,
    /// The last one is asked.
    members: Vec<ReplicaId>,
    /// Ticks until it counts as silent.
    left: u32,
    /// The first index of which a member has a copy.
    available: LogIndex,
}

impl<E: LogEnv> Repair<E> {
    pub(super) fn new() -> Self {
        Self {
            heard: BTreeMap::new(),
            report_in: 0,
            withdrawn_in: None,
            pause: 0,
            segment: 0,
            round: None,
            all_replied: true,
            has_no_copy: false,
            discards: false,
        }
    }

    pub(super) fn is_whole(&self, member: ReplicaId) -> bool {
        self.heard.get(&member).is_some_and(|it| it.is_whole)
    }

    pub(super) fn is_writing(&self) -> bool {
        self.round.as_ref().is_some_and(|it| it.writer.is_none())
    }

    /// Begins a pass that discards the lost entries.
    pub(super) fn discard_lost(&mut self) {
        if !self.is_writing() {
            (self.discards, self.pause, self.segment, self.round) = (true, 0, 0, None);
        }
    }

    fn search(&mut self) -> Option<&mut Search> {
        self.round.as_mut()?.search.as_mut()
    }
}

impl<E: LogEnv> Replica<E> {
    fn repair(&mut self) -> &mut Repair<E> {
        self.damage.repair.as_mut().expect("the replica is damaged")
    }

    fn round(&mut self) -> &mut Round<E> {
        self.repair()
            .round
            .as_mut()
            .expect("a round is in progress")
    }

    fn wait_ticks(&self) -> u32 {
        WAIT_TIMEOUTS * self.config.election_ticks
    }

    /// The other members. The leader may be none of them if entries about the membership are lost.
    fn sources(&self) -> Vec<ReplicaId> {
        let members = &self.members.members;
        let all = [&members.voters, &members.outgoing, &members.learners]
            .into_iter()
            .flatten();
        let mut all: Vec<_> = all
            .copied()
            .chain(self.leader())
            .filter(|it| *it != self.id())
            .collect();
        all.sort_unstable();
        all.dedup();
        all
    }

    pub(super) fn tick_repair(&mut self) {
        let repair = self.repair();
        repair.report_in = repair.report_in.saturating_sub(1);
        repair.pause = repair.pause.saturating_sub(1);
        repair.heard.retain(|_, heard| {
            heard.left -= 1;
            heard.left > 0
        });
        if let Some(search) = repair.search() {
            search.left -= 1;
            if search.left == 0 {
                repair.all_replied = false;
                self.ask_next_member();
            }
        }
    }

    pub(super) fn continue_repair(&mut self) {
        if self.log().damaged_segments().next().is_none() && !self.repair().is_writing() {
            // They were deleted.
            self.damage.repair = None;
            return;
        }
        if self.repair().report_in == 0 {
            self.repair().report_in = self.config.election_ticks / 2 + 1;
            let report = PeerBody::RepairRequest(RepairRequest {
                nonce: self.damage.nonce,
                ..RepairRequest::default()
            });
            let reports = self.sources().into_iter().map(|to| (to, report.clone()));
            self.damage.messages.extend(reports);
        }
        while self.step_round() {}
    }

    /// Returns whether there is more to do at once.
    fn step_round(&mut self) -> bool {
        let Some(round) = &self.repair().round else {
            return self.repair().pause == 0 && self.begin_round();
        };
        if round.writer.is_none() || round.search.is_some() {
            return false;
        }
        let next = round.next;
        let end = round.end;
        let lost = self.consensus.store().losses.range_from(next);
        let Some(lost) = lost.filter(|it| it.entries.start.max(next) < end).cloned() else {
            return self.end_round();
        };
        let entries = lost.entries.start.max(next)..lost.entries.end.min(end);
        if self.repair().discards {
            match self.replacements(&lost, entries) {
                Some(replacements) => self.write_copies(replacements),
                None => self.pause_repair(),
            }
            return false;
        }
        if !self.has_withdrawn() {
            return false;
        }
        let is_sole_voter = self.members.members.is_sole_voter(self.id());
        let request = RepairRequest {
            nonce: self.damage.nonce,
            first: LogIndex(entries.start),
            end: LogIndex(entries.end),
            anchor: lost.anchor,
            is_committed: entries.end <= self.consensus.commit().get() + 1
                || (is_sole_voter && !self.is_leader()),
        };
        self.begin_search(request);
        true
    }

    fn has_withdrawn(&mut self) -> bool {
        let sources = self.sources();
        let term = self.leader_epoch();
        // A log of commands is never compacted.
        let leads = self.is_leader();
        let is_exempt = self.config.state_machine;
        let repair = self.repair();
        if is_exempt || sources.iter().all(|it| repair.heard.contains_key(it)) {
            repair.withdrawn_in = Some(Term(0));
        } else if leads {
            repair.withdrawn_in.get_or_insert(term);
        }
        repair.withdrawn_in.is_some()
    }

    fn begin_round(&mut self) -> bool {
        let from = self.repair().segment;
        let next = self
            .log()
            .damaged_segments()
            .find(|(it, _)| it.base_index >= from);
        let start = self.log().start_index();
        let next =
            next.map(|(segment, lost)| (segment, lost.iter().all(|run| run.records.end <= start)));
        let Some(((segment, has_no_losses), prepared)) = next.and_then(|next| {
            Some((
                next,
                self.log()
                    .repair(next.0.base_index, EntryKind::Filler.as_u8())?,
            ))
        }) else {
            let repair = self.repair();
            repair.has_no_copy = repair.all_replied;
            self.pause_repair();
            return false;
        };
        self.repair().segment = segment.end_index;
        self.repair().round = Some(Round {
            writer: Some(Writer::Prepared(Box::new(prepared))),
            end: segment.end_index,
            next: segment.base_index,
            term: Term(0),
            is_worth: has_no_losses,
            search: None,
        });
        true
    }

    fn end_round(&mut self) -> bool {
        let round = self.round();
        match round.writer.take().filter(|_| round.is_worth) {
            Some(writer) => self.damage.jobs.push(Work::Finish(writer)),
            None => self.repair().round = None,
        }
        true
    }

    /// Ends the pass.
    fn pause_repair(&mut self) {
        let pause = self.wait_ticks();
        let repair = self.repair();
        (repair.pause, repair.segment, repair.round) = (pause, 0, None);
        (repair.all_replied, repair.discards) = (true, false);
    }

    fn begin_search(&mut self, request: RepairRequest) {
        let mut members = self.sources();
        let leader = self.leader();
        let all = members.len();
        let repair = self.repair();
        members.retain(|it| repair.heard.contains_key(it));
        repair.all_replied &= members.len() == all;
        // Whole followers first, to spare the leader.
        members.sort_by_key(|it| (repair.is_whole(*it), Some(*it) != leader));
        self.round().search = Some(Search {
            request,
            members,
            left: 0,
            available: request.end,
        });
        self.ask_member();
    }

    fn ask_next_member(&mut self) {
        self.repair().search().map(|it| it.members.pop());
        self.ask_member();
    }

    /// Sends the request of the search. If all members were asked, it skips the entries that none of them has.
    fn ask_member(&mut self) {
        let wait = self.wait_ticks();
        let round = self.round();
        let search = round.search.as_mut().expect("a search is in progress");
        search.left = wait;
        if let Some(member) = search.members.last() {
            let message = (*member, PeerBody::RepairRequest(search.request));
            self.damage.messages.push(message);
        } else {
            round.next = search.available.get();
            round.search = None;
        }
    }

    pub(super) fn take_repair_reply(
        &mut self,
        from: ReplicaId,
        term: Term,
        reply: RepairReply,
    ) -> Result<(), PeerError> {
        if !self.is_damaged() || reply.nonce != self.damage.nonce || !self.sources().contains(&from)
        {
            return Ok(());
        }
        let left = 2 * self.wait_ticks();
        let is_from_leader = reply.leads && term >= self.leader_epoch();
        let repair = self.repair();
        let is_whole = reply.is_whole;
        if repair
            .heard
            .insert(from, Heard { is_whole, left })
            .is_none()
        {
            repair.pause = 0;
        }
        if is_from_leader {
            repair.withdrawn_in.get_or_insert(term);
        }
        let is_current = repair.withdrawn_in.is_some_and(|it| it <= term);
        let is_asked =
            |it: &&mut Search| it.request.first == reply.first && it.members.last() == Some(&from);
        let Some(search) = repair.search().filter(is_asked).filter(|_| is_current) else {
            return Ok(());
        };
        let request = search.request;
        match reply.copies {
            Copies::Entries(copies) => return self.take_copies(&request, copies),
            Copies::NoneBefore(next) if next > request.first => {
                search.available = search.available.min(next);
            }
            Copies::NoneBefore(_) => {}
            Copies::OtherLog if is_from_leader => self.drop_replaced(&request),
            Copies::OtherLog => {}
            Copies::Trimmed {
                at,
                offset,
                members,
                has_anchor,
            } => self.adopt_start(at, offset, members, has_anchor),
        }
        self.ask_next_member();
        Ok(())
    }

    fn take_copies(
        &mut self,
        request: &RepairRequest,
        copies: Vec<StoredEntry>,
    ) -> Result<(), PeerError> {
        let (first, last) = (&copies[0].entry, &copies[copies.len() - 1].entry);
        let copied = self.round().term;
        let terms = self.consensus.store().terms();
        let losses = &self.consensus.store().losses;
        let Some(lost) = losses
            .range_at(first.index.get())
            .filter(|it| last.index.get() < it.entries.end)
        else {
            // They were deleted meanwhile.
            self.ask_next_member();
            return Ok(());
        };
        // The term before the log may be that of a later entry.
        let before = LogIndex(lost.entries.start - 1);
        let lowest = terms
            .get(before)
            .filter(|_| before >= self.start.index)
            .unwrap_or_default();
        let highest = terms.get(LogIndex(lost.entries.end)).unwrap_or(Term::MAX);
        if last.index >= request.end || first.term < lowest.max(copied) || last.term > highest {
            return Err(PeerError::Malformed(
                "copies that do not fit between their neighbours",
            ));
        }
        self.write_copies(copies);
        Ok(())
    }

    fn write_copies(&mut self, copies: Vec<StoredEntry>) {
        let round = self.round();
        let last = &copies.last().expect("there is at least one").entry;
        (round.next, round.term, round.is_worth, round.search) =
            (last.index.get() + 1, last.term, true, None);
        let writer = round.writer.take().expect("no job is in flight");
        self.damage.jobs.push(Work::Write(writer, copies));
    }

    /// The leader does not have the anchor, so that entry and all later ones will be replaced. The lost entries before it can neither be
    /// compared nor repaired.
    fn drop_replaced(&mut self, request: &RepairRequest) {
        let lost = self.consensus.store().losses.range_at(request.first.get());
        if let Some(lost) = lost.filter(|_| request.anchor.index > self.consensus.commit()) {
            self.halt(Change::Cut(LogIndex(lost.entries.start)));
        }
    }

    /// Takes over the start of another log, if this one has the entry before it.
    fn adopt_start(
        &mut self,
        at: LogPoint,
        offset: Offset,
        members: MembershipAt,
        has_anchor: bool,
    ) {
        let is_known = !self.consensus.store().losses.is_unknown(at.index);
        let is_in_log = at.index >= self.start.index && at.index <= self.last_written();
        if !is_in_log || !(has_anchor || (is_known && self.consensus.matches(at))) {
            return;
        }
        let start = LogStart {
            index: LogIndex(at.index.get() + 1),
            prev_term: at.term,
            offset: offset.max(self.start.offset),
        };
        let skips_changes = self.applied < at.index && members.index > self.members.index;
        let members = if skips_changes {
            members
        } else {
            self.members.clone()
        };
        self.halt(Change::Start(start, members));
    }

    pub(super) fn copies_written(
        &mut self,
        result: Result<Writer<E>, RewriteError>,
    ) -> Result<(), Fatal> {
        match result {
            Ok(writer) => self.round().writer = Some(writer),
            Err(error) => self.repair_failed(error)?,
        }
        Ok(())
    }

    pub(super) fn repair_finished(
        &mut self,
        result: Result<RewrittenSegment, RewriteError>,
    ) -> Result<(), Fatal> {
        let log = self.consensus.store_mut().log_mut();
        match result.and_then(|it| Ok((it.base_index(), log.install(it)?))) {
            Ok((segment, Installed::Yes)) => {
                let remains = log
                    .damaged_segments()
                    .any(|(it, _)| it.base_index == segment);
                let what = match (self.repair().discards, remains) {
                    (true, _) => "discarded the lost records of a corrupt segment",
                    (false, true) => {
                        "repaired a part of a corrupt segment; no reachable replica has the other entries"
                    }
                    (false, false) => "repaired a corrupt segment",
                };
                tracing::warn!(group = self.config.group.get(), segment, "{what}");
                self.repair().round = None;
                self.halt(Change::None);
            }
            Ok((_, Installed::Outdated)) => self.pause_repair(),
            Err(error) => self.repair_failed(error)?,
        }
        Ok(())
    }

    fn repair_failed(&mut self, error: RewriteError) -> Result<(), Fatal> {
        match &error {
            RewriteError::Sync { .. } | RewriteError::Poisoned(_) => {
                return Err(Fatal::Repair(error));
            }
            RewriteError::Outdated { .. } => {}
            RewriteError::Read(error) => self.consensus.store().suspect(error),
            _ => {
                tracing::warn!(group = self.config.group.get(), %error, "cannot repair a corrupt segment; retrying later");
            }
        }
        self.pause_repair();
        Ok(())
    }
}
