mod mirrored;

use super::overhead::{Overhead, SPANS_MAX};
use super::*;
use crate::derived_state::{DerivedState, Entry};
use crate::wire::Cursor;
use crate::{EntryKind, LogIndex, Offset, Payload};
use laminarmq_kafka::batch::{BatchBuilder, BatchHeader, Compression, NewRecord};

const DEADLINE: Deadline = Deadline {
    at_ms: 77,
    duration_ms: 5,
};

const POSITION: SchedulePosition = SchedulePosition {
    since_ms: 1,
    done_ms: 2,
    skipped: 3,
    last_job: Some(ScheduledJob {
        offset: Offset(4),
        due_ms: 5,
    }),
    early: Some(EarlyTimes {
        first_ms: 6,
        last_ms: 7,
    }),
};

fn job(stage: Stage) -> Job {
    Job {
        stage,
        deliveries: 3,
        key: KeyHash::new(9),
    }
}

#[test]
fn leases_keep_their_grace_and_their_last_holder() {
    let stages = [
        Stage::Held(Holder(4), DEADLINE, Grace::Used),
        Stage::Lapsed(Holder(5)),
    ];
    for stage in stages {
        let written = update(Change::Amend(Amendment {
            cursor: Offset(1),
            jobs: vec![(Offset(0), Some(job(stage)))],
            ..Amendment::default()
        }));
        assert_eq!(
            Update::decode(&written.encode(), LogIndex(1)),
            Some(written)
        );
        assert_eq!(job(stage).released(), job(Stage::Ready));
    }
}

fn update(change: Change) -> Update {
    Update {
        group: "mails".into(),
        change,
    }
}

/// The entries from index 1 on.
fn history() -> Vec<Update> {
    let stages = [
        Stage::Ready,
        Stage::Ready,
        Stage::Delayed(1000),
        Stage::Retry(DEADLINE),
        Stage::Held(Holder(4), DEADLINE, Grace::Unused),
        Stage::Failed(Failure::Rejected),
        Stage::Failed(Failure::Exhausted),
    ];
    let scheduled = [(50, 5), (60, 19)].map(|(due_ms, offset)| DueJob {
        due_ms,
        offset: Offset(offset),
    });
    let changes = [
        Change::Start(Offset(5)),
        Change::Amend(Amendment {
            endings: None,
            previous: LogIndex(1),
            cursor: Offset(20),
            jobs: (10..).map(Offset).zip(stages.map(job).map(Some)).collect(),
            timetables: Vec::new(),
            scheduled: scheduled.into(),
            notes: Vec::new(),
        }),
        Change::Amend(Amendment {
            endings: None,
            previous: LogIndex(2),
            cursor: Offset(30),
            jobs: vec![(Offset(10), None), (Offset(12), Some(job(Stage::Ready)))],
            timetables: vec![(LogIndex(2), Timetable::of(&scheduled[1..]))],
            scheduled: Vec::new(),
            notes: Vec::new(),
        }),
        Change::Start(Offset(2)),
        Change::Delete,
    ];
    changes.map(update).into()
}

fn after(indexes: impl IntoIterator<Item = usize>) -> Outcomes {
    let mut outcomes = Outcomes::default();
    for index in indexes {
        let entry = Entry {
            index: LogIndex(index as u64),
            kind: EntryKind::Outcomes,
            flags: 0,
            payload: &Payload::whole(history()[index - 1].encode().into()),
            header: None,
        };
        outcomes.apply(&entry).unwrap();
    }
    outcomes
}

#[test]
fn start_offset_is_the_oldest_job_of_ledger_and_timetables() {
    let start = |last| {
        after(1..=last)
            .table
            .ledgers
            .get("mails")
            .map(|it| (it.start_offset().get(), it.unfinished()))
    };
    assert_eq!(
        [1, 2, 3, 4, 5].map(start),
        [
            Some((5, 0)),
            Some((5, 9)),
            Some((11, 7)),
            Some((2, 0)),
            None
        ]
    );
}

#[test]
fn updates_after_a_lost_one_finish_no_job() {
    assert_eq!(after([1, 3]).table.ledgers, after([1]).table.ledgers);
    assert!(after([2, 3]).table.ledgers.is_empty());
}

#[test]
fn truncation_restores_the_ledgers_unless_the_entries_are_settled() {
    for kept in 0..5 {
        let mut outcomes = after(1..=5);
        outcomes.load_checkpoint(LogIndex(6), after(1..=2).table);
        outcomes.settle(LogIndex(kept as u64));
        assert!(!outcomes.undo(LogIndex(kept as u64)));
        assert!(outcomes.undo(LogIndex(kept as u64 + 1)));
        assert_eq!(outcomes.table.ledgers, after(1..=kept).table.ledgers);
    }
}

#[test]
fn checkpoint_has_the_ledgers_and_the_overhead() {
    let (outcomes, mut bytes) = (after(1..=3), Vec::new());
    outcomes.write_checkpoint(&mut bytes);
    let table = Table::decode(&mut Cursor::new(&bytes), LogIndex(4)).unwrap();
    assert_eq!(table.ledgers, outcomes.table.ledgers);
    assert_eq!(
        table.overhead.bytes_from(LogIndex(1)),
        outcomes.table.overhead.bytes_from(LogIndex(1))
    );
}

#[test]
fn only_whole_updates_are_decoded() {
    for update in history() {
        let bytes = [update.encode(), vec![0]].concat();
        for length in 0..=bytes.len() {
            let expected = (length == bytes.len() - 1).then(|| update.clone());
            assert_eq!(Update::decode(&bytes[..length], LogIndex(9)), expected);
        }
    }
}

#[test]
fn short_update_cannot_stand_for_any_number_of_jobs() {
    let is_decoded = |count| {
        let amendment = Amendment {
            cursor: Offset(1 << 40),
            jobs: (0..)
                .take(count)
                .map(|offset| (Offset(offset), None))
                .collect(),
            ..Amendment::default()
        };
        let bytes = update(Change::Amend(amendment)).encode();
        assert!(bytes.len() < 64);
        Update::decode(&bytes, LogIndex(1)).is_some()
    };
    assert_eq!(
        [2 * JOBS_MAX, 2 * JOBS_MAX + 1].map(is_decoded),
        [true, false]
    );
}

#[test]
fn overhead_is_bounded_and_errs_only_upwards() {
    let mut overhead = Overhead::default();
    (0..100_000).for_each(|index| overhead.count(LogIndex(index), 100));
    assert!(overhead.0.len() <= SPANS_MAX);
    for first in (0..100_000).step_by(997) {
        let exact = (100_000 - first) * 100;
        assert!((exact..exact + 400_000).contains(&overhead.bytes_from(LogIndex(first))));
    }
}

#[test]
fn claim_takes_effect_only_with_its_batch() {
    let id = IdHash::of(b"order-7");
    let claim = Claim {
        ids: vec![(0, id)],
        moves: vec![(id, Some(POSITION))],
        ..Claim::default()
    };
    let mut builder = BatchBuilder::new(Compression::None);
    builder.push(&NewRecord::default()).unwrap();
    let header = BatchHeader::parse(&builder.build()).unwrap();
    let payload = &Payload::whole(update(Change::Claim(claim, header.crc)).encode().into());
    let mut outcomes = Outcomes::default();
    // An entry replaces those from its index on.
    let mut has_id_after = |index, kind| {
        let (index, header) = (
            LogIndex(index),
            (kind == EntryKind::Data).then_some(&header),
        );
        assert!(outcomes.undo(index));
        outcomes
            .apply(&Entry {
                index,
                kind,
                flags: 0,
                payload,
                header,
            })
            .unwrap();
        let has_id = outcomes.table.ids.find(id, 0).is_some();
        assert_eq!(
            outcomes.table.positions.get(&id),
            has_id.then_some(&POSITION)
        );
        has_id
    };
    assert!(!has_id_after(1, EntryKind::Outcomes));
    assert!(has_id_after(2, EntryKind::Data));
    assert!(!has_id_after(2, EntryKind::Noop));
    assert!(!has_id_after(3, EntryKind::Data));
    assert!(has_id_after(2, EntryKind::Data));
}

#[test]
fn checkpoint_and_truncation_keep_positions_endings_and_details() {
    let dead = EndedRun {
        fate: Fate::Dead {
            partition: 1,
            letter: Offset(9),
        },
        end: Offset(4),
        at_ms: 77,
    };
    let amendment = Amendment {
        previous: LogIndex(1),
        cursor: Offset(5),
        notes: vec![(Offset(4), Some(Note::Detailed("why".into(), LogIndex(2))))],
        endings: Some(EndingChanges {
            known_from: Offset(1),
            runs: vec![(Offset(2), Some(dead))],
        }),
        ..Amendment::default()
    };
    let changes = [
        Change::Start(Offset(0)),
        Change::Detail("a trace".into()),
        Change::Amend(amendment),
        Change::Positions(vec![(IdHash::of(b"nightly"), Some(POSITION))]),
    ];
    let mut outcomes = Outcomes::default();
    for (index, change) in (1..).zip(changes) {
        let entry = Entry {
            index: LogIndex(index),
            kind: EntryKind::Outcomes,
            flags: 0,
            payload: &Payload::whole(update(change).encode().into()),
            header: None,
        };
        outcomes.apply(&entry).unwrap();
    }
    let mut bytes = Vec::new();
    outcomes.write_checkpoint(&mut bytes);
    let table = Table::decode(&mut Cursor::new(&bytes), LogIndex(5)).unwrap();
    assert_eq!(table.ledgers, outcomes.table.ledgers);
    assert_eq!(Vec::from_iter(table.positions.into_values()), [POSITION]);
    let endings = &table.ledgers["mails"].endings;
    assert_eq!(endings.fate_of(Offset(3)), Some(dead.fate.later_by(1)));
    assert_eq!(Endings::decode(&endings.encode()).as_ref(), Some(endings));
    assert!(outcomes.undo(LogIndex(3)));
    assert!(outcomes.table.positions.is_empty());
    assert_eq!(outcomes.table.ledgers["mails"].endings, Endings::NONE);
}
