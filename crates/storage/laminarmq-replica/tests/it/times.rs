//! Offset lookups by timestamp, compared with a plain list of timestamps, while the log is trimmed at random offsets.

use crate::common::{self, Node, checked, config, random};
use laminarmq_kafka::batch::{BatchBuilder, BatchLimits, Compression, NewRecord};
use laminarmq_replica::{Offset, OffsetQuery, RandomSource, ReplicaConfig, Token, TrimTo};

/// The timestamps of all records ever written, by offset.
type Times = Vec<i64>;

fn below(random: &mut dyn RandomSource, end: u64) -> u64 {
    random.next_u64() % end
}

fn check(node: &Node, times: &Times) {
    let look = |query| {
        let answer = node.replica.offset_for(query).unwrap();
        let found = answer.resolve(&BatchLimits::default()).unwrap();
        found.map(|found| (found.offset.get(), found.timestamp.unwrap()))
    };
    let start = node.replica.start_offset().get();
    let readable = || {
        (0..)
            .zip(times.iter().copied())
            .filter(|&(offset, _)| offset >= start)
    };
    for time in (0..140).step_by(9).chain([i64::MAX]) {
        let want = readable().find(|&(_, at)| at >= time);
        let got = look(OffsetQuery::AtOrAfter(time));
        assert_eq!(got, want, "time {time} from {start} on in {times:?}");
    }
    let latest = readable().map(|(_, at)| at).max();
    let want = readable().find(|&(_, at)| Some(at) == latest && at >= 0);
    assert_eq!(
        look(OffsetQuery::MaxTimestamp),
        want,
        "from {start} on in {times:?}"
    );
}

/// Appends a batch with a random codec. Its timestamps are out of order, or all the same, as if set by the broker.
fn write(node: &mut Node, random: &mut dyn RandomSource, times: &mut Times) {
    let codec = usize::try_from(below(random, 5)).unwrap();
    let mut builder = BatchBuilder::new(Compression::ALL[codec]);
    // Rarely, a timestamp is far ahead of the others.
    let span = if below(random, 12) == 0 { 130 } else { 60 };
    let written: Vec<i64> = (0..=below(random, 5))
        .map(|_| i64::try_from(below(random, span)).unwrap() - 1)
        .collect();
    for &timestamp in &written {
        let record = NewRecord {
            timestamp,
            value: Some(b"value"),
            ..NewRecord::default()
        };
        builder.push(&record).unwrap();
    }
    let mut batch = checked(builder.build());
    if below(random, 4) == 0 {
        let now = i64::try_from(below(random, 60)).unwrap();
        batch.set_log_append_time(now);
        times.extend(written.iter().map(|_| now));
    } else {
        times.extend(written);
    }
    node.replica.propose_batch(batch, Token(1)).unwrap();
    node.settle();
}

#[test]
fn a_lookup_by_time_finds_the_first_record_that_is_left() {
    for seed in 0..30 {
        let random = &mut *random(seed);
        let mut node = Node::new(ReplicaConfig {
            segment_bytes: 1_024,
            ..config(1, &[1])
        });
        node.settle();
        let mut times = Times::new();
        for _ in 0..40 {
            write(&mut node, random, &mut times);
            let end = times.len() as u64;
            let start = node.replica.start_offset().get();
            if below(random, 3) > 0 {
                check(&node, &times);
                continue;
            }
            let to = match below(random, 8) {
                0 => end,
                _ => start + below(random, (end - start).min(9) + 1),
            };
            let to = TrimTo::Offset(Offset(to));
            node.replica.propose_trim(to, Token(2)).unwrap();
            // Also checks between the commit of the trim and the deletion of the entries.
            loop {
                let effects = node.replica.advance().unwrap();
                check(&node, &times);
                match effects.persist {
                    Some(job) => {
                        let done = common::run(*job, &mut node.saved);
                        node.replica.on_persisted(done).unwrap();
                    }
                    None if effects.more => {}
                    None => break,
                }
            }
            if below(random, 4) == 0 {
                node.restart(true);
                node.settle();
                check(&node, &times);
            }
        }
    }
}
