//! Compares a stream and a follower with a list of values, with reopening and cancelled futures.

use std::path::Path;

use futures_lite::future::{block_on, poll_once};
use laminarmq::{Consumer, Error, Follower, Pending, Record, Stream};
use proptest::prelude::*;

const NAMES: [&str; 2] = ["a", "b"];

/// What the caller does with a future.
#[derive(Debug, Clone, Copy)]
enum Fate {
    Awaited,
    PolledOnce,
    Dropped,
}

impl Fate {
    fn run<T>(self, future: impl Future<Output = T>) -> Option<T> {
        match self {
            Self::Awaited => Some(block_on(future)),
            Self::PolledOnce => block_on(poll_once(future)),
            Self::Dropped => None,
        }
    }

    fn expect<T: PartialEq + std::fmt::Debug>(self, pending: Pending<T>, expected: &T) {
        if let Some(result) = self.run(pending) {
            assert_eq!(&result.unwrap(), expected);
        }
    }
}

#[derive(Debug, Clone)]
enum Op {
    Append(usize),
    Batch(Vec<usize>),
    Next(usize),
    Commit(usize),
    Seek(usize, u64),
    Trim(u64),
}

/// The operations between an open and a drop of the stream.
type Session = Vec<(Op, Fate)>;

fn session() -> impl Strategy<Value = Session> {
    let length = || prop_oneof![30 => 0..600_usize, 1 => 60_000..70_000_usize];
    let op = prop_oneof![
        4 => length().prop_map(Op::Append),
        3 => prop::collection::vec(length(), 0..5).prop_map(Op::Batch),
        12 => (0..2_usize).prop_map(Op::Next),
        3 => (0..2_usize).prop_map(Op::Commit),
        1 => (0..2_usize, any::<u64>()).prop_map(|(consumer, index)| Op::Seek(consumer, index)),
        1 => any::<u64>().prop_map(Op::Trim),
    ];
    prop::collection::vec(
        (
            op,
            prop::sample::select(vec![Fate::Awaited, Fate::PolledOnce, Fate::Dropped]),
        ),
        0..50,
    )
}

#[derive(Default)]
struct Model {
    values: Vec<Vec<u8>>,
    start: u64,
    positions: [u64; 2],
    committed: [u64; 2],
}

impl Model {
    fn end(&self) -> u64 {
        self.values.len() as u64
    }

    fn push(&mut self, length: usize) -> Vec<u8> {
        let value = vec![self.end().to_le_bytes()[0]; length];
        self.values.push(value.clone());
        value
    }

    fn check(&self, index: u64, record: &Record) {
        assert_eq!(record.index, index);
        assert!(record.value == self.values[usize::try_from(index).unwrap()]);
    }

    fn run(&mut self, dir: &Path, session: &Session) {
        let log = Stream::builder(dir).segment_bytes(2000).open().unwrap();
        assert_eq!(
            (log.start_index(), log.end_index()),
            (self.start, self.end())
        );
        let mut consumers = NAMES.map(|name| log.consumer(name).unwrap());
        self.positions = self.committed;
        for (op, fate) in session {
            assert_eq!(consumers.each_ref().map(Consumer::position), self.positions);
            self.apply(&log, &mut consumers, op, *fate);
        }
    }

    fn apply(&mut self, log: &Stream, consumers: &mut [Consumer; 2], op: &Op, fate: Fate) {
        let end = self.end();
        match *op {
            Op::Append(length) => fate.expect(log.append(self.push(length)).unwrap(), &end),
            Op::Batch(ref lengths) => {
                let appended = log
                    .append_batch(lengths.iter().map(|length| self.push(*length)))
                    .unwrap();
                fate.expect(appended, &(end..self.end()));
            }
            Op::Next(number) if self.positions[number] == end => {
                assert!(Fate::PolledOnce.run(consumers[number].next()).is_none());
            }
            Op::Next(number) => match fate.run(consumers[number].next()).map(Option::unwrap) {
                Some(Err(Error::Deleted { index, start })) => {
                    assert!(
                        index == self.positions[number] && index < start && start <= self.start
                    );
                    self.positions[number] = start;
                }
                Some(record) => {
                    self.check(self.positions[number], &record.unwrap());
                    self.positions[number] += 1;
                }
                None => {}
            },
            Op::Commit(number) => {
                fate.expect(consumers[number].commit(), &());
                self.committed[number] = self.positions[number];
            }
            Op::Seek(number, index) => {
                log.flush().wait().unwrap();
                self.positions[number] = index % (end + 1);
                consumers[number].seek(self.positions[number]);
            }
            Op::Trim(index) => {
                fate.expect(log.trim(index % (end + 1)), &());
                self.start = self.start.max(index % (end + 1));
            }
        }
    }
}

#[test]
fn stream_matches_a_list() {
    crate::replay::cases(
        "stream::model",
        "stream_matches_a_list",
        4000,
        &prop::collection::vec(session(), 1..5),
        |sessions| {
            let dir = tempfile::tempdir_in(crate::common::fast_dir()).unwrap();
            let mut model = Model::default();
            for session in sessions {
                model.run(dir.path(), session);
                let follower = Follower::open(&dir).unwrap();
                assert_eq!(follower.bounds().wait().unwrap(), model.start..model.end());
                for (index, record) in (model.start..model.end()).zip(&follower.reader(..)) {
                    model.check(index, &record.unwrap());
                }
            }
        },
    );
}
