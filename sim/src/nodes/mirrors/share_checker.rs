//! Checks the state of the share group after each step of a replica. It knows the history of the source, and nothing of the runners.
//!
//! A leader's state includes its uncommitted entries, because a promotion may commit them. A follower that has got a snapshot lacks
//! a part of the state until the next checkpoint, so followers are only compared with replicas that have the same log.

use std::collections::BTreeMap;

use laminarmq_replica::import::MirrorState;
use laminarmq_replica::queues::{DueJob, IdHash, IdList, JobIds, Ledger, Timetable};
use laminarmq_replica::{GroupId, LogIndex, Offset, Replica, Term};
use laminarmq_types::ids::NodeId;

use super::MIRRORED;
use super::history::{GROUP, History, SourceLedger, Version, header_at};
use crate::checkers::Broken;
use crate::disk::Disk;
use crate::nodes::queues::identify_log;
use crate::nodes::world::World;

type LogId = (LogIndex, u64, u64);

/// The state of one replica.
#[derive(Clone, Debug, PartialEq, Eq)]
struct State {
    ledger: Option<Ledger>,
    ids: IdList,
}

#[derive(Default)]
pub(super) struct ShareChecker {
    /// What was last checked on each node, and in which of its lifetimes.
    checked: BTreeMap<NodeId, (u64, LogId, Option<MirrorState>)>,
    /// With the node that has had it first, and its lifetime.
    by_log: BTreeMap<LogId, (State, (NodeId, u64))>,
    /// The lowest version of the source that the ledger of each leader can be.
    versions: BTreeMap<Term, usize>,
    /// The first state of each leader with a finished mark.
    finished: BTreeMap<Term, State>,
    /// The first leader that was seen to have committed that mark.
    promoted_in: Option<Term>,
}

impl State {
    fn of(replica: &Replica<Disk>) -> Self {
        Self {
            ledger: replica.ledgers().get(GROUP).cloned(),
            ids: replica.job_ids().after(Offset(0)),
        }
    }

    /// A ledger that is new, or whose cursor goes back, takes two entries. The first has only its start.
    fn is_start_of(&self, version: &Version) -> bool {
        let both = self.ledger.as_ref().zip(version.ledger.as_ref());
        both.is_some_and(|(copy, ledger)| {
            *copy == Ledger::starting_at(ledger.start(), copy.updated)
        })
    }
}

impl ShareChecker {
    /// Returns the version that the ledger is, or is the start of.
    fn check_leader<'a>(
        &mut self,
        state: &State,
        term: Term,
        committed_end: Offset,
        history: &'a History,
    ) -> Result<&'a Version, Broken> {
        let lowest = self.versions.entry(term).or_default();
        let is_same = |it: &Version| it.has_ledger(state.ledger.as_ref()) || state.is_start_of(it);
        let Some(later) = history.versions[*lowest..].iter().position(is_same) else {
            return Err(format!(
                "the source has not had the ledger since its version {lowest}"
            ));
        };
        let version = &history.versions[*lowest + later];
        // A late step that expects no ledger also takes effect after a removal.
        *lowest = state.ledger.as_ref().map_or(0, |_| *lowest + later);
        let cursor = state.ledger.iter().map(|ledger| ledger.cursor);
        let noted = state.ledger.iter().flat_map(|ledger| ledger.notes.keys());
        let ends = cursor.chain(noted.map(|offset| offset.next()));
        if ends.max().is_some_and(|end| end > committed_end) {
            return Err(format!(
                "an outcome is ahead of the jobs, which end at {committed_end}"
            ));
        }
        Ok(version)
    }

    fn check_finished(
        &mut self,
        state: &State,
        term: Term,
        is_committed: bool,
    ) -> Result<(), Broken> {
        self.finished.entry(term).or_insert_with(|| state.clone());
        // The mark of an earlier leader is never committed, unless it is the same one.
        let first = &self.finished[&self.promoted_in.map_or(term, |it| it.min(term))];
        if first != state {
            return Err(format!("the mirror was finished with {first:?}"));
        }
        if is_committed {
            self.promoted_in.get_or_insert(term);
        }
        Ok(())
    }

    /// `history` is set after a planned promotion.
    pub(super) fn check_final(
        &self,
        replica: &Replica<Disk>,
        history: Option<&History>,
    ) -> Result<(), Broken> {
        let state = State::of(replica);
        let promoted = self.promoted_in.map(|term| &self.finished[&term]);
        if promoted != Some(&state) {
            return Err(format!(
                "a replica has {state:?}, but the mirror was finished with {promoted:?}"
            ));
        }
        // An empty ledger equals the first one, so a late step may have replaced it.
        let is_reached = |history: &History| {
            let last = history.last();
            (last.ledger.is_none() || last.has_ledger(state.ledger.as_ref()))
                && has_last_ids(replica.job_ids(), history)
        };
        if !history.is_none_or(is_reached) {
            return Err(format!(
                "the mirror ends with {state:?}, which is not the last state of its source"
            ));
        }
        Ok(())
    }
}

impl World {
    pub(in crate::nodes) fn check_mirrored_shares(&mut self, id: NodeId) -> Result<(), Broken> {
        for number in 0..self.mirrors.partitions.len() {
            let Some(group) = self.group_of(MIRRORED, number) else {
                break;
            };
            self.check_share(id, number, group).map_err(|failure| {
                let state = self.replica(id, group).map(State::of);
                format!("node {id} has {state:?} in mirror {number}: {failure}")
            })?;
        }
        Ok(())
    }

    fn check_share(&mut self, id: NodeId, number: usize, group: GroupId) -> Result<(), Broken> {
        let Some(replica) = self.replica(id, group) else {
            return Ok(());
        };
        let Some(log) = identify_log(replica) else {
            return Ok(());
        };
        let (lifetime, leader) = (self.nodes[&id].lifetime, replica.mirror_state());
        let seen = (lifetime, log, leader.clone());
        if self.mirrors.partitions[number].checker.checked.get(&id) == Some(&seen) {
            return Ok(());
        }
        let (state, committed_end) = (State::of(replica), replica.high_watermark());
        if let Some(mark) = leader.as_ref().and_then(|leader| leader.mark.as_ref()) {
            let source = self.mirrors.partitions[number].shares.history.last();
            check_ids(
                replica.job_ids(),
                replica.end_offset().min(mark.until),
                source,
            )?;
        }
        let partition = &mut self.mirrors.partitions[number];
        let checker = &mut partition.checker;
        checker.checked.insert(id, seen);
        let first = checker.by_log.entry(log);
        let (other, process) = first.or_insert_with(|| (state.clone(), (id, lifetime)));
        if *other != state {
            return Err(format!(
                "with the same log, node {} has had {other:?}",
                process.0
            ));
        }
        if state.ledger.is_some() && *process != (id, lifetime) {
            self.counts.compared_ledgers += 1;
            self.counts.reopened_mirrors += u64::from(process.0 == id);
        }
        let Some(MirrorState {
            at,
            mark,
            is_committed,
            ..
        }) = leader
        else {
            return Ok(());
        };
        let is_new_leader = !checker.versions.contains_key(&at.term);
        let version =
            checker.check_leader(&state, at.term, committed_end, &partition.shares.history)?;
        if is_new_leader && state.ledger.is_some() {
            self.counts.inherited_ledgers += 1;
            self.counts.torn_ledgers += u64::from(!version.has_ledger(state.ledger.as_ref()));
        }
        if let Some(mark) = mark.filter(|mark| mark.is_finished) {
            checker.check_finished(&state, at.term, is_committed)?;
            if is_committed {
                partition.expected.promoted(mark.until.get())?;
            }
        }
        match (state.ledger, version.ledger.clone()) {
            (Some(copy), Some(source)) => self.check_lists(id, group, &copy, &source),
            _ => Ok(()),
        }
    }

    /// The entry of each timetable must end with its jobs, unless all of them are trimmed.
    fn check_lists(
        &mut self,
        id: NodeId,
        group: GroupId,
        copy: &Ledger,
        source: &SourceLedger,
    ) -> Result<(), Broken> {
        for (index, timetable) in &copy.timetables {
            let replica = self.replica(id, group).expect("it has the ledger");
            if timetable.offsets.end <= replica.start_offset() {
                continue;
            }
            let Some(listed) = self.unless_suspect(id, group, read_list(replica, *index))? else {
                continue;
            };
            let mut lists = source.lists.values();
            let wanted = lists.find(|list| Timetable::of(list).as_ref() == Some(timetable));
            if !wanted.is_some_and(|wanted| listed.ends_with(wanted)) {
                return Err(format!(
                    "entry {index} lists {listed:?}, and the source {wanted:?}"
                ));
            }
            self.counts.mirrored_lists += 1;
        }
        Ok(())
    }
}

/// No job before `end` may lack the id that it still has in the source, and each id must be in the header of its job.
fn check_ids(ids: &JobIds, end: Offset, source: &Version) -> Result<(), Broken> {
    for (id, (offset, _)) in &source.ids {
        let found = ids.find(*id, i64::MIN);
        if *offset < end && found.is_none_or(|found| found.offset != *offset) {
            return Err(format!("job {offset} lacks its id"));
        }
    }
    for id in ids.expired(i64::MAX) {
        let offset = ids.find(id, i64::MIN).expect("it is listed").offset;
        if offset >= end || header_at(offset) != Some(id) {
            return Err(format!(
                "no job at offset {offset} has the id that names it"
            ));
        }
    }
    Ok(())
}

/// Whether the ids are the last ones of the source, with their times. A late list may have added some that have expired there.
fn has_last_ids(ids: &JobIds, history: &History) -> bool {
    let is_copy_of = |id: &IdHash, (offset, stored_ms): &(Offset, i64)| {
        let is_same = ids.find(*id, *stored_ms).map(|found| found.offset) == Some(*offset);
        is_same && ids.find(*id, stored_ms + 1).is_none()
    };
    let was_in_source = |id: IdHash| {
        let mut known = history
            .versions
            .iter()
            .filter_map(|version| version.ids.get(&id));
        known.any(|stored| is_copy_of(&id, stored))
    };
    let mut last = history.last().ids.iter();
    last.all(|(id, stored)| is_copy_of(id, stored)) && ids.expired(i64::MAX).all(was_in_source)
}

fn read_list(replica: &Replica<Disk>, index: LogIndex) -> Result<Vec<DueJob>, Broken> {
    let missing = || format!("entry {index} has no list");
    let plan = replica
        .plan_outcomes(index)
        .map_err(|error| error.to_string())?;
    let mut entries = plan
        .ok_or_else(missing)?
        .read()
        .map_err(|error| error.to_string())?;
    let list = entries
        .pop()
        .and_then(|entry| DueJob::decode_list(&entry.value));
    list.ok_or_else(missing)
}
