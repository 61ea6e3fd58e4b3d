//! Random topics with gaps, unordered times and large records, against a merge that has them all.

use std::cell::Cell;
use std::collections::VecDeque;
use std::convert::Infallible;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;

#[derive(Clone, Copy)]
struct Stored {
    offset: i64,
    timestamp: i64,
    bytes: usize,
    is_wanted: bool,
}

struct Topic {
    partitions: Vec<(Vec<Stored>, i64)>,
    reads: Cell<usize>,
}

impl Topic {
    fn generate(random: &mut ChaCha8Rng) -> Self {
        let wanted_share = [1.0, 0.5, 0.02][random.random_range(0..3)];
        let disorder = [1, 10, 1000][random.random_range(0..3)];
        let partitions = (0..random.random_range(1..20)).map(|_| {
            let mut end = 0;
            let records = Vec::from_iter((0..random.random_range(0..60)).map(|number| {
                let offset = end;
                end += [1, 1, 1, 2, 100_000][random.random_range(0..5)];
                Stored {
                    offset,
                    timestamp: number + random.random_range(0..disorder),
                    bytes: 1 << random.random_range(0..18),
                    is_wanted: random.random_bool(wanted_share),
                }
            }));
            (records, end)
        });
        Self {
            partitions: partitions.collect(),
            reads: Cell::new(0),
        }
    }

    fn expected(&self, order: Order) -> Vec<(i32, i64)> {
        let mut queues = Vec::from_iter(
            self.partitions
                .iter()
                .map(|(records, _)| VecDeque::from(records.clone())),
        );
        let mut merged = Vec::new();
        loop {
            let waiting = (0..)
                .zip(&mut queues)
                .filter(|(_, queue)| !queue.is_empty());
            let next = match order {
                Order::OldestFirst => waiting
                    .min_by_key(|(_, queue)| queue[0].timestamp)
                    .map(|(partition, queue)| (partition, queue.pop_front())),
                Order::NewestFirst => waiting
                    .max_by_key(|(_, queue)| queue.back().unwrap().timestamp)
                    .map(|(partition, queue)| (partition, queue.pop_back())),
            };
            let Some((partition, Some(record))) = next else {
                return merged;
            };
            merged.extend(record.is_wanted.then_some((partition, record.offset)));
        }
    }
}

impl Log for Topic {
    type Record = i64;
    type Error = Infallible;

    async fn read(
        &self,
        partition: i32,
        offsets: Range<i64>,
        bytes: usize,
    ) -> Result<Run<i64>, Infallible> {
        self.reads.update(|reads| reads + 1);
        let (records, _) = &self.partitions[usize::try_from(partition).unwrap()];
        let mut run = Run::ending_at(offsets.end);
        for stored in records
            .iter()
            .filter(|stored| offsets.contains(&stored.offset))
        {
            if run.scanned_bytes >= bytes {
                run.next = stored.offset;
                break;
            }
            run.scanned_bytes += stored.bytes;
            if stored.is_wanted {
                run.push(Entry {
                    offset: stored.offset,
                    timestamp: stored.timestamp,
                    bytes: stored.bytes,
                    record: stored.offset,
                });
            } else {
                run.push_hidden(stored.timestamp);
            }
        }
        Ok(run)
    }
}

fn now<T>(future: impl Future<Output = Result<T, Infallible>>) -> T {
    let Poll::Ready(Ok(output)) = pin!(future).poll(&mut Context::from_waker(Waker::noop())) else {
        panic!("nothing waits")
    };
    output
}

fn seeds() -> Range<u64> {
    std::env::var("LAMINARMQ_SEED").map_or(0..100, |seed| {
        seed.parse().map(|seed| seed..seed + 1).unwrap()
    })
}

#[test]
fn pages_of_any_limits_have_each_record_once_and_in_order() {
    for seed in seeds() {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let topic = Topic::generate(&mut random);
        for order in [Order::OldestFirst, Order::NewestFirst] {
            let mut left =
                Vec::from_iter((0..).zip(topic.partitions.iter().map(|(_, end)| 0..*end)));
            let mut read = Vec::new();
            while left.iter().any(|(_, offsets)| !offsets.is_empty()) {
                let [memory_bytes, scan_bytes, limit] =
                    [22, 22, 7].map(|bits| 1 << random.random_range(0..bits));
                let mut merge = Merge::new(
                    order,
                    left.clone(),
                    Limits {
                        memory_bytes,
                        scan_bytes,
                        expected_offsets: limit,
                    },
                );
                read.extend(std::iter::from_fn(|| now(merge.next(&topic))).take(limit));
                let before = std::mem::replace(&mut left, merge.left().collect());
                assert_ne!(left, before, "seed {seed}: a page makes no progress");
            }
            assert_eq!(read, topic.expected(order), "seed {seed}, {order:?}");
        }
    }
}

#[test]
fn the_last_records_are_counted_over_gaps_with_few_reads() {
    for seed in seeds() {
        let mut topic = Topic::generate(&mut ChaCha8Rng::seed_from_u64(seed));
        topic.partitions[0].0.retain(|stored| stored.is_wanted);
        let (records, end) = &topic.partitions[0];
        for count in [0_u8, 1, 10, 100] {
            let bounds = Bounds {
                start: 0,
                end: *end,
            };
            let start = now(start_of_last(&topic, 0, bounds, count.into(), 1));
            let after = records.iter().filter(|stored| stored.offset >= start);
            assert_eq!(
                after.count(),
                records.len().min(count.into()),
                "seed {seed}"
            );
            assert!(topic.reads.take() < 100, "seed {seed}");
        }
    }
}
