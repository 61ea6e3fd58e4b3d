use super::*;
use laminarmq_types::limits::GROUP_CHECKPOINT_BYTES_MIN;

pub(super) fn long_commit(partitions: i32, metadata: usize) -> Request {
    let offset = |partition| NewOffset {
        key: key(1, partition),
        offset: 1,
        leader_epoch: -1,
        metadata: Some("x".repeat(metadata)),
    };
    Request::Commit(Commit {
        generation: -1,
        offsets: (0..partitions).map(offset).collect(),
        ..Commit::default()
    })
}

pub(super) fn kinds(bench: &Bench) -> Vec<Command> {
    bench
        .log
        .iter()
        .map(|(_, command)| Command::decode(command).unwrap())
        .collect()
}

#[test]
fn checkpoint_truncates_log_larger_than_state() {
    let mut bench = Bench::new();
    let (ids, generation) = bench.stable("members", 3);
    let mut bytes = 0;
    while bench.trims.is_empty() {
        assert_eq!(
            bench.ask("g", long_commit(100, 100)),
            Answer::Commit(Ok(()))
        );
        bytes = bench
            .log
            .iter()
            .map(|(_, command)| command.len() as u64)
            .sum();
        assert!(bytes < 3 * GROUP_CHECKPOINT_BYTES_MIN, "no checkpoint");
    }
    assert!(bytes > GROUP_CHECKPOINT_BYTES_MIN);
    assert_eq!(bench.replayed().state, bench.coordinator.state);
    let at = bench
        .log
        .iter()
        .position(|(index, _)| *index == bench.trims[0])
        .unwrap();
    assert!(matches!(kinds(&bench)[at], Command::CheckpointBegin { .. }));
    let kept: usize = bench.log[at..]
        .iter()
        .map(|(_, command)| command.len())
        .sum();
    assert!(
        (GROUP_CHECKPOINT_BYTES_MIN..GROUP_CHECKPOINT_BYTES_MIN + 60_000).contains(&(kept as u64)),
        "{kept}"
    );
    bench.crash();
    assert_eq!(bench.beat("members", generation, &ids[0]), Ok(()));
    // Later checkpoints are written as well.
    for _ in 0..300 {
        bench.ask("g", long_commit(100, 100));
    }
    assert!(bench.trims.len() > 2, "{:?}", bench.trims);
    assert!(bench.trims.is_sorted());
    assert_eq!(bench.replayed().state, bench.coordinator.state);
}
