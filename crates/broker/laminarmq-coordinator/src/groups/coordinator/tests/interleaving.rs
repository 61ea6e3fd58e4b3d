//! Checkpoints with other commands between their chunks.

use super::checkpoints::{kinds, long_commit};
use super::*;
use crate::groups::command::Change;
use laminarmq_types::transactions::TransactionRef;
use proptest::prelude::*;

/// A coordinator with a state of about `chunks` chunks, which has just proposed the begin of a checkpoint.
fn beginning(chunks: usize) -> Bench {
    let mut bench = Bench::new();
    bench.commits = false;
    for n in 0.. {
        bench.send(&format!("g{}", n % chunks), long_commit(60, 4000));
        bench.commit_one();
        if !bench.uncommitted.is_empty() && n >= chunks {
            break;
        }
        bench.commit_all();
    }
    bench
}

/// Commits what is in flight, as one sync does.
fn commit_round(bench: &mut Bench) {
    for _ in 0..bench.uncommitted.len() {
        bench.commit_one();
    }
}

fn is_end(command: &Command) -> bool {
    matches!(command, Command::CheckpointEnd { .. })
}

/// Commits rounds until a checkpoint has ended, and runs `step` before each. Returns the commands of these rounds.
fn finish(bench: &mut Bench, mut step: impl FnMut(&mut Bench)) -> Vec<Command> {
    let mut commands = Vec::new();
    while !commands.iter().any(is_end) {
        assert!(commands.len() < 2000, "the checkpoint does not end");
        step(bench);
        assert!(!bench.uncommitted.is_empty(), "the checkpoint is stuck");
        let from = bench.log.len();
        commit_round(bench);
        let committed = bench.log[from..].iter();
        commands.extend(committed.map(|(_, command)| Command::decode(command).unwrap()));
    }
    commands
}

/// The state that a replica has whose log starts with these commands.
fn loaded(commands: &[Command]) -> State {
    let mut state = State::default();
    for command in commands {
        state.apply(command.clone(), false);
    }
    state
}

#[test]
fn a_commit_waits_for_one_round_of_a_checkpoint() {
    let mut bench = beginning(12);
    let mut replies = Vec::new();
    let commands = finish(&mut bench, |bench| {
        // It was sent during one round, and is written in the next.
        if let [.., earlier, _] = replies[..] {
            assert_eq!(bench.take_answer(earlier), Answer::Commit(Ok(())));
        }
        replies.push(bench.send(&format!("z{:03}", replies.len()), long_commit(1, 1)));
    });
    assert!(replies.len() > 12, "{} rounds", replies.len());
    assert!(loaded(&commands) == bench.coordinator.state);
}

#[test]
fn a_checkpoint_has_the_offsets_of_open_transactions() {
    let mut bench = beginning(3);
    let offset = bench
        .coordinator
        .state
        .group("g0")
        .unwrap()
        .offsets
        .values()
        .next()
        .unwrap()
        .clone();
    // More than one chunk, and older than the checkpoint.
    for producer_id in 0..100 {
        let transaction = TransactionRef {
            producer_id,
            number: 1,
            coordinator: 0,
        };
        let offsets = vec![(key(1, 0), offset.clone())];
        bench
            .coordinator
            .state
            .pending
            .insert(transaction, "g0", offsets);
    }
    bench.coordinator.participation.pending = bench.coordinator.state.pending.clone();
    let state = loaded(&finish(&mut bench, |_| {}));
    assert_eq!(state.pending.after(None).count(), 100);
    assert!(state == bench.coordinator.state);
}

#[test]
fn a_checkpoint_keeps_pace_with_the_commits() {
    let mut bench = beginning(20);
    let commands = finish(&mut bench, |bench| {
        for _ in 0..4 {
            bench.send("g0", long_commit(60, 4000));
        }
    });
    let is_change = |command: &&Command| matches!(command, Command::Change(_));
    let changes = commands.iter().filter(is_change).count();
    assert!((10..=30).contains(&changes), "{changes} for 20 chunks");
}

#[test]
fn an_abandoned_checkpoint_is_replaced_at_once() {
    let mut bench = beginning(5);
    commit_round(&mut bench);
    commit_round(&mut bench);
    bench.crash();
    let commands = finish(&mut bench, |_| {});
    assert!(loaded(&commands) == bench.coordinator.state);
    assert!(bench.uncommitted.is_empty(), "one is enough");
    for first_kept in &bench.trims {
        let at = bench.log.iter().position(|(index, _)| index == first_kept);
        let kept = kinds(&bench).split_off(at.unwrap() + 1);
        let is_begin = |command: &Command| matches!(command, Command::CheckpointBegin { .. });
        let mut until_next = kept.iter().take_while(|command| !is_begin(command));
        assert!(until_next.any(is_end), "the log starts at a complete one");
    }
}

/// Proposals can be in flight to the partition while another node leads it for a moment.
#[test]
fn a_checkpoint_does_not_end_after_chunks_that_may_be_out_of_date() {
    let mut bench = beginning(5);
    let begin = bench.log.len();
    // So much is queued that all chunks are taken in one round.
    for _ in 0..10 {
        bench.send("other", long_commit(60, 4000));
    }
    commit_round(&mut bench);
    bench.send("other", long_commit(1, 1));
    let on_their_way = std::mem::take(&mut bench.uncommitted);
    bench.call(|coordinator, _, out| coordinator.on_resigned(out));
    let foreign = Command::from(Change::RemoveGroup { group: "g0".into() });
    bench.uncommitted = [(ProposalToken(u64::MAX), foreign.encode().into())].into();
    bench.commit_one();
    bench.call(|coordinator, now, out| coordinator.on_elected(now, out));
    bench.uncommitted = on_their_way;
    bench.commit_all();
    assert!(loaded(&kinds(&bench)[begin..]).group("g0").is_none());
}

/// A change of one of the groups of [`beginning`], or of one before, between or after them.
fn request() -> impl Strategy<Value = (String, Request)> {
    let group = prop::sample::select(vec!["a", "g0", "g1", "g1x", "g2", "g3", "g4", "z"]);
    let commit = (0..70, 1..1000i64).prop_map(|(partition, offset)| {
        Request::Commit(commit_of(-1, member(""), &[(key(1, partition), offset)]))
    });
    let request = prop_oneof![
        4 => commit,
        1 => Just(Request::Delete),
        1 => (1..70).prop_map(|partitions| long_commit(partitions, 4000)),
    ];
    (group.prop_map(str::to_owned), request)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 40, ..ProptestConfig::default() })]
    /// The second part is what readers of `__consumer_offsets` rely on.
    #[test]
    fn a_checkpoint_restores_the_state_and_repeats_nothing_old(
        rounds in prop::collection::vec(prop::collection::vec(request(), 0..4), 8),
    ) {
        let mut bench = beginning(5);
        let mut whole = bench.replayed().state;
        let mut rounds = rounds.into_iter();
        let commands = finish(&mut bench, |bench| {
            for (group, request) in rounds.next().unwrap_or_default() {
                bench.send(&group, request);
            }
        });
        prop_assert!(loaded(&commands) == bench.coordinator.state);
        for command in commands {
            match command {
                Command::Change(_) => whole.apply(command, false),
                Command::CheckpointChunk { changes, .. } => for change in changes {
                    let Change::Offsets { group, offsets } = change else { continue };
                    let current = |key| whole.group(&group)?.offsets.get(key);
                    prop_assert!(offsets.iter().all(|(key, offset)| current(key) == Some(offset)));
                },
                _ => {}
            }
        }
    }
}
