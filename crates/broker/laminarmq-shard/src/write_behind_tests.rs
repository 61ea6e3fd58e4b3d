//! Appends that may wait in memory, and the acknowledgements before which they are written.

use super::tests::{Bench, ONE, QUORUM, Seen, Test, config, produce};
use super::*;
use crate::space::FixedSpace;
use laminarmq::{Log, LogOptions, MemEnv, WriteBehind, poll_ready};
use laminarmq_replica::{Flush, ReplicaConfig};

/// A partition that uses the journal. It has batch 0, and batch 1 waits in memory and for its job.
fn with_buffered_batch(disk: &MemEnv) -> Bench {
    with_buffered_batch_on(FixedSpace::unlimited(), disk)
}

fn with_buffered_batch_on(space: Arc<FixedSpace>, disk: &MemEnv) -> Bench {
    let config = ReplicaConfig {
        write_behind: Some(WriteBehind::new(1 << 20, |_| true)),
        ..config(ONE)
    };
    let mut bench = Bench::on(space, config, disk);
    bench.step([produce(7, 0, 0, QUORUM, 1)]);
    bench.journal();
    bench.step([produce(7, 0, 1, QUORUM, 2)]);
    assert_eq!(written_batches(disk), 1);
    bench
}

/// The number of entries that SIGKILL would leave, without the first one of the term.
fn written_batches(disk: &MemEnv) -> u64 {
    let options = LogOptions {
        initial_index: 1,
        ..LogOptions::default()
    };
    let log = poll_ready(Log::open_with(disk.copy(), options)).unwrap();
    log.end_index() - 2
}

fn tune(flush: Flush) -> Input<Test> {
    let tuning = Tuning {
        flush,
        segment_bytes: 1 << 30,
        entry_bytes_max: 1 << 20,
        tier_use: laminarmq_replica::TierUse::Off,
    };
    Input::Tune {
        group: ONE,
        tuning,
        reply: 9,
    }
}

#[test]
fn change_to_flush_os_writes_the_batches_that_get_no_sync() {
    let disk = MemEnv::new();
    let mut bench = with_buffered_batch(&disk);
    bench.step([produce(7, 0, 2, QUORUM, 3)]);
    bench.step([tune(Flush::Os)]);
    assert!(bench.journal().contains(&Seen::Appended(3, Ok(2))));
    assert_eq!(written_batches(&disk), 3);
}

#[test]
fn batch_with_flush_os_fails_if_it_cannot_be_written() {
    let disk = MemEnv::new();
    let mut bench = with_buffered_batch(&disk);
    bench.step([produce(7, 0, 2, QUORUM, 3)]);
    bench.step([tune(Flush::Os)]);
    disk.fail_call(Some(0));
    let seen = bench.journal();
    assert!(
        seen.contains(&Seen::Appended(3, Err(ShardError::Failed))),
        "{seen:?}"
    );
}

#[test]
fn entries_are_written_before_a_state_that_refers_to_them() {
    let disk = MemEnv::new();
    let space = FixedSpace::unlimited();
    let mut bench = with_buffered_batch_on(space.clone(), &disk);
    bench.journal();
    // While space is short, the trim does not roll the segment, which would write the entries at once.
    space.set_full_nodes([NodeId::new(9).unwrap()].into());
    bench.step([Input::Trim {
        group: ONE,
        to: TrimTo::HighWatermark,
        reply: 6,
    }]);
    assert_eq!(written_batches(&disk), 1);
    assert!(
        bench.journal().contains(&Seen::Persist(ONE)),
        "the new start"
    );
    // The trim follows a checkpoint of the producers.
    assert_eq!(written_batches(&disk), 4);
}
