//! A bounded queue with two producers and acknowledgements in any order, on a disk that fills and empties. The checks use only what
//! the callers have seen.

use std::collections::BTreeSet;
use std::io::ErrorKind;

use futures_lite::future::{block_on, poll_once};
use proptest::prelude::*;

use super::{Machine, queue_settings};
use crate::{Consumer, Error, Pending, Stream};

const LIMIT: u64 = 150_000;

#[derive(Debug, Clone, Copy)]
enum Fate {
    Awaited,
    Kept,
    Dropped,
}

#[derive(Debug, Clone)]
enum Op {
    Append(usize, usize, Fate),
    Ready(usize),
    Flush(usize),
    Fill(u64),
    Empty,
    Take,
    Ack(usize),
    Measure,
}

fn op() -> impl Strategy<Value = Op> {
    let length = prop_oneof![3 => 8..600_usize, 1 => 20_000..70_000_usize];
    let fate = prop::sample::select(vec![
        Fate::Awaited,
        Fate::Kept,
        Fate::Dropped,
        Fate::Dropped,
    ]);
    prop_oneof![
        12 => (0..2_usize, length, fate).prop_map(|(handle, length, fate)| Op::Append(handle, length, fate)),
        1 => (0..2_usize).prop_map(Op::Ready),
        1 => (0..2_usize).prop_map(Op::Flush),
        1 => (0..20_000_u64).prop_map(Op::Fill),
        1 => Just(Op::Empty),
        6 => Just(Op::Take),
        6 => any::<usize>().prop_map(Op::Ack),
        1 => Just(Op::Measure),
    ]
}

/// An event is of one handle. An append is known by the number of its event.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Event {
    Accepted,
    Told,
}

#[derive(Default)]
struct History {
    events: Vec<(usize, Event)>,
    /// The results of the futures, by append.
    results: Vec<(usize, Option<u64>)>,
    /// The append of each record, by index.
    stored: Vec<usize>,
    /// The indexes that are acknowledged, and those that are only taken.
    acked: BTreeSet<u64>,
    taken: Vec<u64>,
}

impl History {
    fn saw<T>(&mut self, handle: usize, result: Result<T, Error>) -> Option<T> {
        if let Err(error) = &result {
            assert_eq!(error.kind(), ErrorKind::StorageFull, "{error}");
            self.events.push((handle, Event::Told));
        }
        result.ok()
    }

    fn wait(&mut self, append: usize, pending: Pending<u64>) {
        let index = self.saw(self.events[append].0, pending.wait());
        self.results.push((append, index));
    }

    fn take(&mut self, consumer: &Consumer) {
        let record = consumer.iter().next().unwrap().unwrap();
        let append = usize::from_le_bytes(record.value[..8].try_into().unwrap());
        if record.index == self.stored.len() as u64 {
            self.stored.push(append);
        }
        assert_eq!(self.stored[usize::try_from(record.index).unwrap()], append);
        self.taken.push(record.index);
    }

    fn first_unacked(&self) -> u64 {
        (0..u64::MAX)
            .find(|index| !self.acked.contains(index))
            .unwrap()
    }

    /// For each handle, and for all together.
    fn check_prefixes(&self) {
        assert!(self.stored.is_sorted_by(|a, b| a < b));
        for (append, index) in &self.results {
            let place = self.stored.iter().position(|stored| stored == append);
            assert_eq!(place.map(|place| place as u64), *index);
        }
        for observer in [Some(0), Some(1), None] {
            let mut lost = None;
            for (number, (handle, event)) in self.events.iter().enumerate() {
                match event {
                    _ if observer.is_some_and(|observer| observer != *handle) => {}
                    Event::Told => lost = None,
                    Event::Accepted if self.stored.contains(&number) => {
                        assert_eq!(lost, None, "{number} is stored after a lost append");
                    }
                    Event::Accepted => lost = Some(number),
                }
            }
            assert_eq!(lost, None, "no call has returned the error");
        }
    }
}

struct Session<'a> {
    machine: &'a Machine,
    history: &'a mut History,
    handles: [Stream; 2],
    consumer: Consumer,
    kept: Vec<(usize, Pending<u64>)>,
}

impl Session<'_> {
    fn apply(&mut self, op: &Op) {
        let history = &mut *self.history;
        match *op {
            Op::Append(handle, length, fate) => self.append(handle, length, fate),
            Op::Ready(handle) => {
                if let Some(result) = block_on(poll_once(self.handles[handle].ready())) {
                    history.saw(handle, result);
                }
            }
            Op::Flush(handle) => {
                history.saw(handle, self.handles[handle].flush().wait());
                // A failure is reported once.
                self.handles[handle].flush().wait().unwrap();
            }
            Op::Fill(left) => {
                (self.machine.segments).set_capacity(Some(self.machine.used_bytes() + left));
            }
            Op::Empty => self.machine.segments.set_capacity(None),
            Op::Take if self.consumer.lag() > 0 => history.take(&self.consumer),
            Op::Ack(choice) if !history.taken.is_empty() => {
                let index = history.taken.swap_remove(choice % history.taken.len());
                history.acked.insert(index);
                self.consumer.committer().ack(index).wait().unwrap();
                assert_eq!(self.handles[0].consumers()["a"], history.first_unacked());
            }
            Op::Measure => self.measure(),
            Op::Take | Op::Ack(_) => {}
        }
    }

    fn append(&mut self, handle: usize, length: usize, fate: Fate) {
        let append = self.history.events.len();
        let mut value = append.to_le_bytes().to_vec();
        value.resize(length, 0);
        let pending = match self.handles[handle].append(value) {
            Err(Error::Full { bytes, max }) => return assert!(bytes >= max && max == LIMIT),
            result => self.history.saw(handle, result),
        };
        let Some(pending) = pending else { return };
        self.history.events.push((handle, Event::Accepted));
        match fate {
            Fate::Awaited => self.history.wait(append, pending),
            Fate::Kept => self.kept.push((append, pending)),
            Fate::Dropped => {}
        }
    }

    fn measure(&mut self) {
        let log = &self.handles[0];
        self.history.saw(0, log.flush().wait());
        let sizes_from = |first| {
            let records = log.reader(first..log.end_index());
            Vec::from_iter(
                records
                    .iter()
                    .map(|record| record.unwrap().value.len() as u64 + 104),
            )
        };
        let sizes = sizes_from(self.history.first_unacked());
        let unconsumed: u64 = sizes.iter().sum();
        assert_eq!(log.unconsumed_bytes(), unconsumed);
        assert!(unconsumed - sizes.last().unwrap_or(&0) < LIMIT);
        assert_eq!(
            block_on(poll_once(log.ready())).is_some(),
            unconsumed < LIMIT
        );
        let lag: u64 = sizes_from(self.consumer.position()).iter().sum();
        assert_eq!(self.consumer.lag_bytes().wait().unwrap(), lag);
    }

    fn close(self) {
        for (handle, log) in self.handles.iter().enumerate() {
            self.history.saw(handle, log.flush().wait());
        }
        for (append, pending) in self.kept {
            self.history.wait(append, pending);
        }
        while self.consumer.lag() > 0 {
            self.history.take(&self.consumer);
        }
        self.machine.segments.set_capacity(None);
        self.handles[0].close().wait().unwrap();
        self.history.check_prefixes();
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn bounded_queue_stores_a_prefix_up_to_each_reported_failure(
        sessions in prop::collection::vec(prop::collection::vec(op(), 0..120), 1..4),
    ) {
        let (machine, mut history) = (Machine::default(), History::default());
        for ops in sessions {
            let log = machine.open(&queue_settings().max_unconsumed_bytes(LIMIT)).unwrap();
            let consumer = log.consumer("a").unwrap();
            let position = history.first_unacked();
            assert_eq!(consumer.position(), position);
            (history.acked, history.taken) = ((0..position).collect(), Vec::new());
            let mut session = Session {
                machine: &machine,
                history: &mut history,
                handles: [log.clone(), log],
                consumer,
                kept: Vec::new(),
            };
            for op in &ops {
                session.apply(op);
            }
            session.close();
        }
    }
}
