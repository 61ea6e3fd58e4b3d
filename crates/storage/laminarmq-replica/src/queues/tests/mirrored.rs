//! The steps that copy ledgers to a mirror, in a partition with one replica.

use bytes::Bytes;
use laminarmq::{Log, LogOptions, MemEnv, SyncTicket, poll_ready};
use laminarmq_kafka::batch::BatchLimits;

use super::*;
use crate::import::{Import, ImportStep, MirrorMark, MirrorStep};
use crate::queues::job_ids::StoredId;
use crate::{
    GroupId, GroupState, Membership, PersistDone, Replica, ReplicaConfig, ReplicaId, Term, Token,
    TrimTo,
};

const GROUP: &str = "mails";

struct Mirror {
    disk: MemEnv,
    saved: Option<GroupState>,
    replica: Replica<MemEnv>,
}

impl Mirror {
    fn open(disk: MemEnv, saved: Option<GroupState>) -> Self {
        let options = LogOptions {
            initial_index: 1,
            auto_roll: false,
            ..LogOptions::default()
        };
        let log = poll_ready(Log::open_with(disk.clone(), options)).unwrap();
        let config = ReplicaConfig {
            first_start: true,
            ..ReplicaConfig::new(
                GroupId(7),
                ReplicaId(1),
                Membership::of_voters([ReplicaId(1)]),
            )
        };
        let replica = Replica::open(config, log, saved.clone(), Box::new(|| 7)).unwrap();
        let mut mirror = Self {
            disk,
            saved,
            replica,
        };
        mirror.settle();
        mirror
    }

    fn ending_at(end: u64) -> Self {
        let mut mirror = Self::open(MemEnv::new(), None);
        mirror.propose_mark(end, false);
        mirror.settle();
        mirror
    }

    fn reopen(self) -> Self {
        self.disk.crash();
        Self::open(self.disk, self.saved)
    }

    fn settle(&mut self) {
        loop {
            let effects = self.replica.advance().unwrap();
            if let Some(job) = effects.persist {
                let id = job.id();
                self.saved = job.state.or(self.saved.take());
                let done = PersistDone::new(id, job.ticket.map(SyncTicket::run), Ok(()));
                self.replica.on_persisted(done).unwrap();
            } else if !effects.more {
                return;
            }
        }
    }

    /// A batch without records takes the offsets up to `until`.
    fn propose_mark(&mut self, until: u64, is_finished: bool) {
        self.propose_with_ids(until, is_finished, ArrivedIds::default());
    }

    /// Appends a job for each number, which is its id.
    fn arrive(&mut self, now_ms: i64, ids: impl IntoIterator<Item = usize>) {
        let end = self.replica.end_offset().get();
        let ids = Vec::from_iter((end..).map(Offset).zip(ids.into_iter().map(id)));
        self.propose_with_ids(end + ids.len() as u64, false, ArrivedIds::new(now_ms, ids));
        self.settle();
    }

    /// The offset and the time of an id.
    fn find(&self, number: usize) -> Option<(u64, i64)> {
        let stored = self.replica.job_ids().find(id(number), i64::MIN)?;
        Some((stored.offset.get(), stored.stored_ms))
    }

    fn propose_with_ids(&mut self, until: u64, is_finished: bool, ids: ArrivedIds) {
        let at = self.replica.mirror_state().unwrap().at;
        let mark = MirrorMark {
            generation: 1,
            is_finished,
            until: Offset(until),
            bookmark: "".into(),
        };
        let step = MirrorStep::new(at.end, mark, &Bytes::new(), &BatchLimits::default());
        let step = ImportStep::Mirror(step.unwrap().with_ids(ids));
        self.replica
            .propose_import(Import { at, step }, Token(until))
            .unwrap();
    }

    fn step(&self, change: ShareChange) -> ShareStep {
        ShareStep {
            generation: 1,
            term: self.replica.leader_epoch(),
            change,
        }
    }

    fn write(&mut self, change: ShareChange) -> LogIndex {
        let index = self.replica.propose_share_step(self.step(change)).unwrap();
        self.settle();
        index
    }

    /// Also checks that the step has proposed no entry.
    fn rejection(&mut self, step: ShareStep) -> ShareStepError {
        let last = self.replica.consensus.last_index();
        let error = self.replica.propose_share_step(step).unwrap_err();
        assert_eq!(self.replica.consensus.last_index(), last, "{error}");
        error
    }

    fn replacement(&self, ledger: Ledger) -> ShareChange {
        ShareChange::Ledger {
            group: GROUP.into(),
            expected: self.replica.ledgers().get(GROUP).map(|it| it.updated),
            ledger: Some(ledger),
        }
    }
}

fn ledger(cursor: u64, jobs: &[u64]) -> Ledger {
    Ledger {
        jobs: jobs
            .iter()
            .map(|offset| (Offset(*offset), job(Stage::Retry(DEADLINE))))
            .collect(),
        ..Ledger::starting_at(Offset(cursor), LogIndex(0))
    }
}

fn list(offsets: &[u64]) -> Vec<DueJob> {
    let due = |(due_ms, offset): (i64, &u64)| DueJob {
        due_ms,
        offset: Offset(*offset),
    };
    (100..).zip(offsets).map(due).collect()
}

fn with_timetable(mut ledger: Ledger, index: LogIndex, offsets: &[u64]) -> Ledger {
    ledger
        .timetables
        .insert(index, Timetable::of(&list(offsets)).unwrap());
    ledger
}

fn id(number: usize) -> IdHash {
    IdHash::of(&number.to_le_bytes())
}

fn first_id(offset: u64) -> ShareChange {
    let stored = StoredId {
        removal: None,
        offset: Offset(offset),
        stored_ms: 50,
    };
    let added = vec![(IdHash::of(b"order-7"), stored)];
    ShareChange::Ids(
        Offset(0)..Offset(offset + 1),
        IdList {
            horizon_ms: 0,
            added,
        },
    )
}

#[test]
fn step_is_rejected_until_its_jobs_are_committed() {
    let cancelled = Ledger {
        notes: [(Offset(10), Note::Cancelled)].into(),
        ..ledger(5, &[])
    };
    let empty = Mirror::ending_at(10);
    for change in [
        empty.replacement(ledger(11, &[])),
        empty.replacement(cancelled),
        ShareChange::Timetable(list(&[10, 3])),
        first_id(10),
    ] {
        let mut mirror = Mirror::ending_at(10);
        let step = mirror.step(change.clone());
        assert!(matches!(
            mirror.rejection(step.clone()),
            ShareStepError::Ahead
        ));
        mirror.propose_mark(11, false);
        let job = mirror.replica.advance().unwrap().persist.unwrap();
        assert_eq!(mirror.replica.end_offset(), Offset(11));
        assert!(matches!(mirror.rejection(step), ShareStepError::Ahead));
        let done = PersistDone::new(job.id(), job.ticket.map(SyncTicket::run), Ok(()));
        mirror.replica.on_persisted(done).unwrap();
        mirror.settle();
        mirror.write(change);
    }
}

#[test]
fn repeated_step_and_that_of_another_leader_or_mirror_are_stale() {
    let mut mirror = Mirror::ending_at(10);
    let repeated = mirror.step(mirror.replacement(ledger(5, &[2])));
    mirror.write(repeated.change.clone());
    let next = mirror.step(mirror.replacement(ledger(6, &[])));
    let foreign = [
        ShareStep {
            term: Term(next.term.get() - 1),
            ..next.clone()
        },
        ShareStep {
            generation: 2,
            ..next.clone()
        },
    ];
    for step in foreign.into_iter().chain([repeated]) {
        assert!(matches!(mirror.rejection(step), ShareStepError::Stale));
    }
    mirror.propose_mark(10, true);
    mirror.settle();
    assert!(matches!(mirror.rejection(next), ShareStepError::Stale));
}

#[test]
fn invalid_step_leaves_the_ledger_as_it_is() {
    let mut mirror = Mirror::ending_at(10);
    let index = mirror.write(ShareChange::Timetable(list(&[2, 3])));
    mirror.write(mirror.replacement(ledger(8, &[7])));
    let long_reason = Note::Reason("x".repeat(REASON_BYTES_MAX + 1).into());
    // Their cursors go back, which takes two entries.
    let ledgers = [
        ledger(5, &[5]),
        with_timetable(ledger(3, &[]), index, &[2, 3]),
        with_timetable(ledger(5, &[2]), index, &[2, 3]),
        with_timetable(ledger(5, &[]), LogIndex(1_000), &[2, 3]),
        Ledger {
            notes: [(Offset(1), long_reason)].into(),
            ..ledger(5, &[1])
        },
    ];
    let unnamed = ShareChange::Ledger {
        group: "".into(),
        expected: None,
        ledger: Some(ledger(5, &[])),
    };
    let unsorted = ShareChange::Timetable(list(&[2, 3]).into_iter().rev().collect());
    let replacements = ledgers.map(|ledger| mirror.replacement(ledger));
    for change in replacements.into_iter().chain([unnamed, unsorted]) {
        let step = mirror.step(change);
        assert!(matches!(mirror.rejection(step), ShareStepError::Invalid));
    }
}

#[test]
fn timetable_and_ids_survive_a_restart_and_a_checkpoint() {
    let mut mirror = Mirror::ending_at(10);
    mirror.write(mirror.replacement(ledger(10, &[4])));
    mirror.write(first_id(4));
    mirror.propose_mark(20, false);
    mirror.settle();
    let index = mirror.write(ShareChange::Timetable(list(&[17, 12, 15])));
    let wanted = with_timetable(ledger(20, &[11]), index, &[17, 12, 15]);
    let updated = mirror.write(mirror.replacement(wanted.clone()));
    let assert_kept = |mirror: &Mirror| {
        let Mirror { replica, .. } = mirror;
        assert_eq!(
            replica.ledgers()[GROUP],
            Ledger {
                updated,
                ..wanted.clone()
            }
        );
        assert_eq!(
            replica
                .job_ids()
                .find(IdHash::of(b"order-7"), 0)
                .map(|stored| stored.offset),
            Some(Offset(4))
        );
        let entries = replica
            .plan_outcomes(index)
            .unwrap()
            .unwrap()
            .read()
            .unwrap();
        assert_eq!(
            DueJob::decode_list(&entries[0].value),
            Some(list(&[17, 12, 15]))
        );
    };
    mirror = mirror.reopen();
    assert_kept(&mirror);
    // After the trim, only its checkpoint has the start of the ledger, and the id.
    mirror
        .replica
        .propose_trim(TrimTo::Offset(Offset(10)), Token(0))
        .unwrap();
    mirror.settle();
    mirror = mirror.reopen();
    assert_eq!(mirror.replica.start_offset(), Offset(10));
    assert_kept(&mirror);
}

#[test]
fn snapshot_is_not_committed_while_its_ledger_waits_for_disk_space() {
    let mut mirror = Mirror::ending_at(10);
    mirror.disk.set_capacity(Some(0));
    mirror.write(mirror.replacement(ledger(5, &[2])));
    let snapshot = mirror.replica.share_snapshot(Offset(0));
    assert_eq!(snapshot.ledgers[GROUP].cursor, Offset(5));
    assert!(!mirror.replica.is_visible(snapshot.last));
    mirror.disk.set_capacity(None);
    mirror.replica.retry();
    mirror.settle();
    assert!(mirror.replica.is_visible(snapshot.last));
}

#[test]
fn list_of_the_source_corrects_only_the_ids_that_it_has_seen() {
    let mut mirror = Mirror::ending_at(0);
    mirror.arrive(900, [0, 1, 2]);
    mirror.arrive(20, [2, 3]);
    // The source has seen the first three jobs, and the id of the first one has expired.
    let listed = [1, 2].map(|number| {
        let stored = StoredId {
            offset: Offset(number as u64),
            stored_ms: 50,
            removal: None,
        };
        (id(number), stored)
    });
    let list = IdList {
        horizon_ms: 50,
        added: listed.into(),
    };
    let change = ShareChange::Ids(Offset(0)..Offset(3), list);
    let index = mirror.write(change.clone());
    assert_eq!(
        mirror.write(change),
        index,
        "a repeated list writes nothing"
    );
    mirror = mirror.reopen();
    assert_eq!(
        [0, 1, 2, 3].map(|number| mirror.find(number)),
        [None, Some((1, 50)), Some((3, 20)), Some((4, 20))]
    );
}

#[test]
fn mirror_with_too_many_ids_forgets_the_oldest() {
    let mut mirror = Mirror::ending_at(0);
    mirror.arrive(1, [0]);
    mirror.arrive(2, [1]);
    mirror.arrive(3, 2..IDS_MAX);
    mirror.arrive(4, [0, IDS_MAX]);
    assert_eq!(mirror.replica.job_ids().count(), IDS_MAX);
    let known = [0, 1, 2, IDS_MAX].map(|number| mirror.find(number).is_some());
    assert_eq!(known, [true, false, true, true]);
}
