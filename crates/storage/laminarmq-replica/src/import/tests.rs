use bytes::Bytes;
use laminarmq::Record;
use laminarmq_kafka::batch::{
    self, BatchBuilder, BatchLimits, Compression, NewRecord, Outcome, ProducerStamp,
};

use super::aborts::ABORTS_MAX;
use super::*;
use crate::{Ending, EntryKind, FLAG_ABORT, FLAG_MARKER, FLAG_TRANSACTION};

/// The open transaction of this producer is committed at its coordinator.
const DECIDED: i64 = 9;

/// Each entry has one offset, which is its index.
#[derive(Default)]
struct Entries(Vec<Record>);

impl Entries {
    fn push(&mut self, batch: &Bytes, flags: u8) -> u64 {
        let index = self.0.len() as u64 + 1;
        self.0.push(Record {
            index,
            term: 1,
            kind: EntryKind::Data.as_u8(),
            flags,
            key: index,
            timestamp: 0,
            value: [&index.to_be_bytes()[..], &batch[8..]].concat().into(),
        });
        index
    }

    fn write(&mut self, producer: Option<i64>) -> u64 {
        let mut builder = BatchBuilder::new(Compression::None);
        builder.set_producer(producer.map(|id| ProducerStamp {
            id,
            epoch: 0,
            base_sequence: 0,
        }));
        builder.push(&NewRecord::default()).unwrap();
        match producer {
            Some(_) => self.push(&builder.build_transactional(), FLAG_TRANSACTION),
            None => self.push(&builder.build(), 0),
        }
    }

    fn end(&mut self, producer_id: i64, first: u64, outcome: Outcome) {
        let ending = Ending {
            producer_id,
            producer_epoch: 0,
            number: 1,
            outcome,
            decided_ms: 0,
        };
        let flags = match outcome {
            Outcome::Abort => FLAG_MARKER | FLAG_ABORT,
            Outcome::Commit => FLAG_MARKER,
        };
        self.push(&ending.marker(Offset(first), Offset(0)), flags);
    }

    /// Returns the offset of each copied batch, and the bookmark after it.
    fn copy(&self, mut source: SourceLog) -> (Vec<u64>, Vec<LogIndex>) {
        let (mut offsets, mut bookmarks) = (Vec::new(), Vec::new());
        loop {
            let first = source.bookmark().get();
            for record in self.0.iter().filter(|it| it.index >= first) {
                if let Some(copy) = source.read(record).unwrap() {
                    let header = batch::verify(&copy.payload(Term(2)).joined()).unwrap();
                    assert_eq!(header.producer_id, -1);
                    assert!(!header.attributes.is_transactional());
                    offsets.push(copy.offsets().start.get());
                    bookmarks.push(source.bookmark());
                }
            }
            if let Pass::Last(..) = source.end_pass(|it| it.producer_id == DECIDED).unwrap() {
                return (offsets, bookmarks);
            }
        }
    }
}

#[test]
fn committed_batches_are_copied_once_wherever_it_is_interrupted() {
    let mut log = Entries::default();
    let mut committed = vec![log.write(None), log.write(Some(1))];
    let aborted = log.write(Some(2));
    log.end(1, committed[1], Outcome::Commit);
    let also_aborted = log.write(Some(1));
    committed.push(log.write(None));
    log.write(Some(2));
    log.end(2, aborted, Outcome::Abort);
    log.end(1, also_aborted, Outcome::Abort);
    committed.push(log.write(Some(DECIDED)));
    log.write(Some(1));
    committed.extend([log.write(None), log.write(Some(DECIDED))]);

    let (offsets, bookmarks) = log.copy(SourceLog::default());
    assert_eq!(offsets, committed);
    assert_eq!(bookmarks.last(), Some(&LogIndex(committed[3])));
    for (at, bookmark) in bookmarks.into_iter().enumerate() {
        let (rest, _) = log.copy(SourceLog::new(Offset(offsets[at] + 1), bookmark));
        assert_eq!(rest, committed[at + 1..]);
    }
}

#[test]
fn aborts_beyond_the_memory_take_another_pass() {
    let mut log = Entries::default();
    let long = log.write(Some(1));
    for _ in 0..ABORTS_MAX + 10 {
        let first = log.write(Some(2));
        log.end(2, first, Outcome::Abort);
    }
    log.write(Some(1));
    log.end(1, long, Outcome::Abort);
    let committed = log.write(Some(DECIDED));
    assert_eq!(log.copy(SourceLog::default()).0, [committed]);
}

#[test]
fn step_of_a_mirror_takes_only_whole_batches_with_ascending_offsets() {
    let at = |base: i64| {
        let mut builder = BatchBuilder::new(Compression::None);
        (0..2).for_each(|_| builder.push(&NewRecord::default()).unwrap());
        [&base.to_be_bytes(), &builder.build()[8..]].concat()
    };
    let ends = |data: Vec<u8>, until: u64, is_finished: bool| {
        let mark = MirrorMark {
            generation: 1,
            is_finished,
            until: Offset(until),
            bookmark: "".into(),
        };
        let step = MirrorStep::new(Offset(5), mark, &data.into(), &BatchLimits::default()).ok()?;
        Some(Vec::from_iter(
            step.batches.iter().map(|batch| batch.offsets().end.get()),
        ))
    };
    assert_eq!(
        ends([at(6), at(8)].concat(), 12, false),
        Some(vec![6, 8, 10, 12])
    );
    assert_eq!(ends(Vec::new(), 5, true), Some(Vec::new()));
    assert_eq!(ends(at(5), 7, true), None);
    let mut corrupt = at(5);
    corrupt[65] ^= 1;
    for data in [
        at(4),
        at(-5),
        at(11),
        at(i64::MAX),
        [at(5), at(6)].concat(),
        at(5)[..65].to_vec(),
        corrupt,
    ] {
        assert_eq!(ends(data, 12, false), None);
    }
    for until in [4, 1 << 60, u64::MAX] {
        assert_eq!(ends(Vec::new(), until, false), None);
    }
}
