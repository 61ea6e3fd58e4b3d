//! Steps on threads that must not wait for the disk. The ban of files is asserted in each of them.

use super::tests::{Bench, ONE, QUORUM, Seen, Test, append, config, produce, read};
use super::*;
use laminarmq::{MemEnv, WriteBehind};
use laminarmq_replica::{Flush, ReplicaConfig};

/// A partition with batch 0, whose last job went to the journal.
fn journaled(change: impl FnOnce(&mut ReplicaConfig)) -> Bench {
    let mut config = config(ONE);
    config.write_behind = Some(WriteBehind::new(1 << 20, |_| true));
    change(&mut config);
    let mut bench = Bench::with(config, &MemEnv::new());
    bench.step([read(ONE, 0, None, 0), produce(7, 0, 0, QUORUM, 1)]);
    bench.journal();
    bench
}

/// Returns the outputs if the step is complete.
fn in_memory(bench: &mut Bench, input: Input<Test>) -> Option<Vec<Seen>> {
    let mut out = Vec::new();
    let rest = bench.shard.step_in_memory(input, &mut out);
    let is_complete = rest.input.is_none() && !rest.is_unfinished;
    if !is_complete {
        bench.shard.step(rest.input, &mut out);
    }
    is_complete.then_some(bench.see_all(out))
}

#[test]
fn append_commit_and_read_of_the_tail_need_no_file() {
    let mut bench = journaled(|_| {});
    let appended = in_memory(&mut bench, produce(7, 0, 1, QUORUM, 2));
    assert_eq!(appended, Some(vec![Seen::Persist(ONE)]));
    let results = Input::Several(bench.run_jobs(|ticket| ticket.journaled().0));
    let committed = in_memory(&mut bench, results).unwrap();
    assert!(committed.contains(&Seen::Appended(2, Ok(1))));
    let planned = in_memory(&mut bench, read(ONE, 1, None, 3)).unwrap();
    assert!(matches!(&planned[..], [Seen::Read(3, plans)] if plans[0].as_ref().unwrap() > &0));
}

#[test]
fn appends_that_write_a_file_are_left_to_the_next_step() {
    let changes: [fn(&mut ReplicaConfig); 3] = [
        |config| config.write_behind = None,
        |config| config.write_behind = Some(WriteBehind::new(20_000, |_| true)),
        |config| config.segment_bytes = 5000,
    ];
    for change in changes {
        let mut bench = journaled(change);
        let value = "x".repeat(6000);
        assert_eq!(
            in_memory(&mut bench, append(ONE, &[&value], QUORUM, 2)),
            None
        );
        assert!(bench.persist().contains(&Seen::Appended(2, Ok(1))));
    }
}

#[test]
fn append_with_flush_os_is_left_to_the_next_step() {
    let mut config = config(ONE);
    config.flush = Flush::Os;
    let mut bench = Bench::with(config, &MemEnv::new());
    assert_eq!(in_memory(&mut bench, produce(7, 0, 0, QUORUM, 1)), None);
}

#[test]
fn read_of_evicted_batches_is_left_to_the_next_step() {
    let mut bench = journaled(|config| config.tail_cache_bytes = 0);
    assert_eq!(in_memory(&mut bench, read(ONE, 0, None, 2)), None);
    assert!(in_memory(&mut bench, read(ONE, 1, None, 3)).is_some());
}

#[test]
fn no_input_passes_one_that_is_left() {
    let mut bench = journaled(|config| config.tail_cache_bytes = 0);
    let inputs = vec![
        produce(7, 0, 1, QUORUM, 2),
        read(ONE, 0, None, 3),
        produce(7, 0, 2, QUORUM, 4),
    ];
    let rest = bench
        .shard
        .step_in_memory(Input::Several(inputs), &mut Vec::new());
    let Some(Input::Several(left)) = rest.input else {
        panic!("the read needs a file");
    };
    assert!(matches!(left[..], [Input::Read { .. }, Input::Append(_)]));
}
