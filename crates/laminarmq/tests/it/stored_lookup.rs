//! Looks up single records and segments of a stored log: the result is the same as that of the open log.

use crate::common::{as_rec, bases, changed, open, recs, small, stored};
use laminarmq::{Part, StoredLog, poll_ready};

const COUNT: u64 = 20;

#[test]
fn records_and_entries_are_those_of_the_open_log() {
    for is_closed in [false, true] {
        let model = recs(0..COUNT, 100);
        let disk = stored(&model, small(700), is_closed);
        let found = StoredLog::in_memory(&disk);
        let log = open(disk.copy(), small(700));
        assert!(bases(&disk).len() > 3);
        for (index, record) in (1..).zip(&model) {
            let entry = found.entry(index).unwrap().unwrap();
            assert_eq!(entry, poll_ready(log.entry(index)).unwrap());
            assert_eq!(as_rec(&found.record(index).unwrap().unwrap()), *record);
        }
        for index in [0, COUNT + 1, u64::MAX] {
            assert_eq!(found.entry(index).unwrap(), None);
            assert!(found.record(index).unwrap().is_none());
        }
    }
}

#[test]
fn corrupt_record_is_an_error_and_its_entry_is_not() {
    let disk = stored(&recs(0..COUNT, 100), small(700), true);
    let last = *bases(&disk).last().unwrap();
    let disk = changed(&disk, last, Part::Store, |bytes| {
        *bytes.last_mut().unwrap() ^= 1;
    });
    let found = StoredLog::in_memory(&disk);
    assert!(found.entry(COUNT).unwrap().is_some());
    assert!(found.record(COUNT).is_err());
    assert!(found.record(1).unwrap().is_some());
}

#[test]
fn all_segments_but_the_last_are_sealed() {
    let disk = stored(&recs(0..COUNT, 100), small(700), true);
    let found = StoredLog::in_memory(&disk);
    let bases = bases(&disk);
    let (last, sealed) = bases.split_last().unwrap();
    assert!(sealed.iter().all(|base| found.is_sealed(*base).unwrap()));
    assert!(!found.is_sealed(*last).unwrap());
    assert!(!found.is_sealed(last + 1).unwrap());
}

#[test]
fn log_continues_after_a_missing_segment() {
    let disk = stored(&recs(0..COUNT, 100), small(700), true);
    let bases = bases(&disk);
    assert_eq!(
        StoredLog::in_memory(&disk).segment_after_gap().unwrap(),
        None
    );
    for missing in [1, 2] {
        for part in [Part::Store, Part::Index] {
            disk.set_file(bases[missing], part, None);
        }
        let found = StoredLog::in_memory(&disk);
        let next = bases[missing + 1];
        assert_eq!(found.segment_after_gap().unwrap(), Some(next));
        assert_eq!(found.inspect().unwrap().end_index, bases[1]);
        let rest = found.from_segment(next);
        let bounds = rest.inspect().unwrap();
        assert_eq!((bounds.start_index, bounds.end_index), (next, COUNT + 1));
        assert_eq!(rest.segment_after_gap().unwrap(), None);
        assert!(rest.verify(&mut |_| {}).unwrap().is_sound());
        assert!(rest.entry(1).unwrap().is_none());
        let indexes = rest.records(0).unwrap().map(|record| record.unwrap().index);
        assert!(indexes.eq(next..=COUNT));
    }
}
