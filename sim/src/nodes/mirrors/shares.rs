//! The runners copy the state of a share group. Each reads the target, then the source, and sends the steps between the two.

use std::collections::BTreeMap;

use laminarmq_replica::queues::{Ledger, ShareChange, ShareSnapshot, ShareStep, Timetable};
use laminarmq_replica::{LogIndex, Offset, Term};
use laminarmq_shard::QueueInput;
use laminarmq_shard::queues::{Answer, MirrorAnswer, MirrorRequest};
use laminarmq_types::ShardError;

use super::history::{GROUP, History, SourceLedger, Version};
use super::{MIRRORED, MirrorEvent, RUNNERS};
use crate::checkers::Broken;
use crate::disk::Disk;
use crate::nodes::engine::QueueReply;
use crate::nodes::world::{Event, World};

/// The share group in one partition.
#[derive(Default)]
pub(super) struct Shares {
    pub(super) history: History,
    runners: [Runner; RUNNERS],
    /// The highest end of an acknowledged step with records.
    pub(super) copied_end: Offset,
    /// Whether a runner has found the last state of the source in the target.
    pub(super) is_complete: bool,
}

#[derive(Default)]
struct Runner {
    /// The latest one that it knows. An earlier leader may lack the `entries`.
    term: Term,
    /// The committed entries of the target that have the [lists](SourceLedger::lists) of the source.
    entries: BTreeMap<i64, LogIndex>,
    /// The source has confirmed the ids of the jobs before this offset.
    ids_compared: Offset,
    round: Option<Round>,
}

struct Round {
    found: ShareSnapshot,
    wanted: Version,
    /// It does not wait for the records.
    is_hasty: bool,
}

#[derive(Clone, Copy)]
pub(in crate::nodes) struct ShareCall {
    partition: usize,
    runner: usize,
    subject: Subject,
    /// The offset after the last record that the step concerns.
    end: Offset,
    /// Whether it has reached its leader before those records were committed.
    is_early: bool,
}

#[derive(Clone, Copy)]
enum Subject {
    Snapshot,
    /// With the key of the list in the source.
    List(i64),
    Ledger,
    /// With the end of the compared offsets.
    Ids(Offset),
}

impl Runner {
    /// The lists come first, and the round ends with the other steps.
    fn next_changes(&mut self, round: Round) -> Vec<(Subject, Offset, ShareChange)> {
        let Round { found, wanted, .. } = &round;
        let mut changes = Vec::new();
        let present = found.ledgers.get(GROUP);
        if !wanted.has_ledger(present) {
            let mut lists = wanted.ledger.iter().flat_map(|ledger| &ledger.lists);
            if let Some((key, list)) = lists.find(|(key, _)| !self.entries.contains_key(key)) {
                let ends = list.iter().map(|job| job.offset.next());
                let end = ends.max().unwrap_or_default();
                changes.push((
                    Subject::List(*key),
                    end,
                    ShareChange::Timetable(list.clone()),
                ));
                self.round = Some(round);
                return changes;
            }
            let change = ShareChange::Ledger {
                group: GROUP.into(),
                expected: present.map(|ledger| ledger.updated),
                ledger: wanted.ledger.as_ref().map(|ledger| self.translate(ledger)),
            };
            let end = wanted.ledger.as_ref().map(SourceLedger::end);
            changes.push((Subject::Ledger, end.unwrap_or_default(), change));
        }
        if found.ids != wanted.ids_from(Offset(0)) {
            let (from, end) = (self.ids_compared, found.end.min(wanted.source_end));
            let change = ShareChange::Ids(from..end, wanted.ids_from(from));
            changes.push((Subject::Ids(end), wanted.ids_end(), change));
        }
        changes
    }

    /// The jobs pass through the encoding in which brokers exchange them.
    fn translate(&self, source: &SourceLedger) -> Ledger {
        let ledger = Ledger {
            jobs: source.jobs.clone(),
            notes: source.notes.clone(),
            ..Ledger::starting_at(source.cursor, LogIndex(0))
        };
        let lists = source.lists.iter();
        let timetables =
            lists.filter_map(|(key, list)| Some((self.entries[key], Timetable::of(list)?)));
        Ledger {
            timetables: timetables.collect(),
            ..Ledger::decode_jobs(&ledger.encode_jobs()).expect("it was just encoded")
        }
    }
}

impl World {
    pub(super) fn run_shares(&mut self, partition: usize) {
        let runner = self.random.pick(&[0, 0, RUNNERS - 1]);
        let of = &mut self.mirrors.partitions[partition];
        if self.clock.now() < self.mirrors.quiet_at && self.random.per_mille(400) {
            let records = Vec::from_iter(of.expected.records().map(|(offset, _)| Offset(offset)));
            of.shares.history.advance(&records, &mut self.random);
        }
        let has_round = of.shares.runners[runner].round.is_some();
        match self.random.below(10) {
            0..=4 => {}
            5..=8 if has_round => self.continue_round(partition, runner),
            _ => {
                let call = ShareCall {
                    partition,
                    runner,
                    subject: Subject::Snapshot,
                    end: Offset(0),
                    is_early: false,
                };
                self.ask_mirror(MirrorRequest::Snapshot(Offset(0)), call);
            }
        }
    }

    fn continue_round(&mut self, partition: usize, runner: usize) {
        let shares = &mut self.mirrors.partitions[partition].shares;
        let is_due = |round: &mut Round| round.is_hasty || round.wanted.end() <= shares.copied_end;
        let Some(round) = shares.runners[runner].round.take_if(is_due) else {
            return;
        };
        let term = round.found.term;
        for (subject, end, change) in shares.runners[runner].next_changes(round) {
            let step = ShareStep {
                generation: 1,
                term,
                change,
            };
            let call = ShareCall {
                partition,
                runner,
                subject,
                end,
                is_early: false,
            };
            for _ in 0..self.random.pick(&[1, 1, 1, 2]) {
                let delay = self.random.pick(&[5, 5, 50, 3_000]);
                let arrival = MirrorEvent::ShareArrival(Box::new(step.clone()), call);
                self.within(delay, Event::Mirror(arrival));
            }
        }
    }

    pub(super) fn ask_mirror(&mut self, request: MirrorRequest, mut call: ShareCall) {
        let Some((id, group, _)) = self.connect(MIRRORED, call.partition) else {
            return;
        };
        if let (MirrorRequest::Step(step), Some(replica)) = (&request, self.replica(id, group)) {
            call.is_early = replica.is_mirror()
                && replica
                    .mirror_state()
                    .is_some_and(|it| it.at.term == step.term)
                && replica.high_watermark() < call.end;
        }
        self.pass_to_queues(
            id,
            group,
            QueueInput::Mirror(request, QueueReply::Mirror(call)),
        );
    }

    pub(in crate::nodes) fn on_mirror_answer(
        &mut self,
        call: ShareCall,
        result: Result<Answer<Disk>, ShardError>,
    ) -> Result<(), Broken> {
        let runner = &mut self.mirrors.partitions[call.partition].shares.runners[call.runner];
        let answer = match result {
            Ok(Answer::Mirror(answer)) => *answer,
            Ok(_) => return Err("a mirror has got the answer to another request".to_owned()),
            Err(ShardError::Unsuitable(reason)) => {
                return Err(format!("a mirror rejects a state of its source: {reason}"));
            }
            Err(error) => {
                runner.round = None;
                match (call.subject, error) {
                    (Subject::Snapshot, _) => {}
                    (_, ShardError::NotAvailable) if call.is_early => self.counts.early_states += 1,
                    (_, ShardError::NotAvailable) => self.counts.late_states += 1,
                    _ => {}
                }
                return Ok(());
            }
        };
        match (call.subject, answer) {
            (Subject::Snapshot, MirrorAnswer::Snapshot(found)) => self.begin_round(call, found),
            (Subject::List(key), MirrorAnswer::Written(index)) => {
                runner.entries.insert(key, index);
                self.continue_round(call.partition, call.runner);
            }
            (Subject::Ledger, MirrorAnswer::Written(_)) => self.counts.mirrored_ledgers += 1,
            (Subject::Ids(end), MirrorAnswer::Written(_)) => {
                runner.ids_compared = end;
                self.counts.mirrored_ids += 1;
            }
            _ => return Err("a mirror has got the answer to another request".to_owned()),
        }
        Ok(())
    }

    fn begin_round(&mut self, call: ShareCall, found: ShareSnapshot) {
        let shares = &mut self.mirrors.partitions[call.partition].shares;
        let runner = &mut shares.runners[call.runner];
        if found.term < runner.term {
            return;
        }
        let wanted = shares.history.last().clone();
        shares.is_complete |= self.clock.now() >= self.mirrors.quiet_at
            && wanted.has_ledger(found.ledgers.get(GROUP))
            && found.end == wanted.source_end
            && found.ids == wanted.ids_from(Offset(0));
        runner.term = found.term;
        runner.round = Some(Round {
            found,
            wanted,
            is_hasty: self.random.per_mille(400),
        });
        self.continue_round(call.partition, call.runner);
    }
}
