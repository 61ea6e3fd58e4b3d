//! Retention of a `Log` with default options and default records.

use laminarmq::retention::{self, Policy};
use laminarmq::{Append, Log, LogOptions, MemEnv, poll_ready};

use crate::common::open;

fn append(log: &mut Log<MemEnv>, count: usize) {
    poll_ready(log.append_many(&vec![
        Append {
            value: &[&[7; 9896]],
            ..Append::default()
        };
        count
    ]))
    .unwrap();
}

#[test]
fn records_without_timestamps_age_from_the_next_roll() {
    let disk = MemEnv::new();
    disk.set_now_ms(50_000);
    let mut log = open(disk.clone(), LogOptions::default());
    append(&mut log, 1);
    for (now_ms, start) in [(50_000, 0), (51_000, 0), (52_000, 0), (52_001, 1)] {
        disk.set_now_ms(now_ms);
        log.apply_retention(&Policy {
            max_age_ms: Some(1000),
            ..Policy::default()
        })
        .unwrap();
        assert_eq!(log.start_index(), start, "{now_ms}");
    }
}

#[test]
fn size_limit_applies_inside_the_write_segment() {
    let policy = Policy {
        max_bytes: Some(100_000),
        ..Policy::default()
    };
    let stored = |log: &Log<MemEnv>| {
        log.segments()
            .map(|segment| segment.store_bytes)
            .sum::<u64>()
    };
    let mut log = open(MemEnv::new(), LogOptions::default());
    append(&mut log, 300);
    log.apply_retention(&policy).unwrap();
    assert_eq!(log.start_index(), 290);
    assert!(stored(&log) < 101_000);
    for _ in 0..30 {
        append(&mut log, 10);
        let plan = retention::plan(&Vec::from_iter(log.segments()), 0, &policy);
        poll_ready(log.retain(&plan)).unwrap();
        assert!(stored(&log) < 1_400_000);
    }
}
