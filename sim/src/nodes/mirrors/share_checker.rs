//! Checks the state of the share group after each step of a replica. It knows the history of the source, and nothing of the runners.
//!
//! A leader's state includes its uncommitted entries, because a promotion may commit them. A follower that has got a snapshot lacks
//! a part of the state until the next checkpoint, so followers are only compared with replicas that have the same log.

use std::collections::BTreeMap;

use laminarmq_replica::import::MirrorState;
use laminarmq_replica::queues::{DueJob, IdList, Ledger, Timetable};
use laminarmq_replica::{GroupId, LogIndex, Offset, Replica, Term};
use laminarmq_types::ids::NodeId;

use super::MIRRORED;
use super::history::{GROUP, History, SourceLedger, Version};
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
        let mut newest_first = history.versions.iter().rev();
        let Some(with_ids) = newest_first.find(|it| it.ids_from(Offset(0)) == state.ids) else {
            return Err("the source has never had the ids".to_owned());
        };
        let cursor = state.ledger.iter().map(|ledger| ledger.cursor);
        let noted = state.ledger.iter().flat_map(|ledger| ledger.notes.keys());
        let ends = cursor.chain(noted.map(|offset| offset.next()));
        if ends.fold(with_ids.ids_end(), Offset::max) > committed_end {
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

    /// `last` is set after a planned promotion.
    pub(super) fn check_final(
        &self,
        replica: &Replica<Disk>,
        last: Option<&Version>,
    ) -> Result<(), Broken> {
        let state = State::of(replica);
        let promoted = self.promoted_in.map(|term| &self.finished[&term]);
        if promoted != Some(&state) {
            return Err(format!(
                "a replica has {state:?}, but the mirror was finished with {promoted:?}"
            ));
        }
        // An empty state equals the first one, so a late step may have replaced it.
        let is_reached = |last: &Version| {
            (last.ledger.is_none() || last.has_ledger(state.ledger.as_ref()))
                && (last.ids_end() == Offset(0) || last.ids_from(Offset(0)) == state.ids)
        };
        if !last.is_none_or(is_reached) {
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
