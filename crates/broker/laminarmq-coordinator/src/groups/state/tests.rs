use super::*;
use crate::groups::checkpoint::Cursor;
use crate::groups::record::MemberRecord;
use bytes::Bytes;
use laminarmq_types::limits::GROUP_CHUNK_BYTES;
use proptest::prelude::*;

fn key(topic: u8, partition: i32) -> OffsetKey {
    OffsetKey {
        topic: Uuid([topic; 16]),
        partition,
    }
}

fn offset(offset: i64, metadata: &str) -> CommittedOffset {
    CommittedOffset {
        offset,
        leader_epoch: -1,
        metadata: Some(metadata.to_owned()),
        committed_ms: offset,
        retention_ms: None,
    }
}

fn commit(group: &str, topic: u8, partition: i32, at: i64) -> Change {
    Change::Offsets {
        group: group.to_owned(),
        offsets: vec![(key(topic, partition), offset(at, "m"))],
    }
}

fn record(generation: i32, metadata: usize) -> GroupRecord {
    GroupRecord {
        generation,
        since_ms: 1,
        protocol_type: "consumer".to_owned(),
        protocol: None,
        leader: None,
        members: vec![MemberRecord {
            id: "a".to_owned(),
            instance: None,
            client_id: String::new(),
            client_host: String::new(),
            session_timeout_ms: 1,
            rebalance_timeout_ms: 1,
            protocols: vec![("p".to_owned(), Bytes::from(vec![1; metadata]))],
            assignment: Bytes::new(),
        }],
    }
}

fn apply(state: &mut State, change: Change) {
    state.apply(change.into(), false);
}

/// Returns the commands of a checkpoint of the state.
fn checkpoint(state: &State, id: u64) -> Vec<Command> {
    let mut cursor = Cursor::default();
    let mode = CheckpointMode::Exclusive;
    let mut commands = vec![Command::CheckpointBegin { id, mode }];
    let mut chunks = 0;
    while let Some(changes) = cursor.next_chunk(state) {
        let number = chunks;
        chunks += 1;
        commands.push(Command::CheckpointChunk {
            id,
            number,
            changes,
        });
    }
    commands.push(Command::CheckpointEnd { id, chunks });
    commands
}

fn replay(commands: &[Command]) -> State {
    let mut state = State::default();
    for command in commands {
        let command = Command::decode(&command.encode()).unwrap();
        state.apply(command, false);
    }
    state
}

#[test]
fn removed_data_leaves_no_state() {
    let mut state = State::default();
    apply(&mut state, commit("g", 1, 0, 5));
    apply(&mut state, commit("g", 2, 0, 6));
    apply(&mut state, commit("h", 1, 3, 7));
    let group = || "g".to_owned();
    apply(
        &mut state,
        Change::Group {
            group: group(),
            record: record(4, 10),
        },
    );
    assert_eq!((state.len(), state.topics().count()), (2, 2));
    apply(
        &mut state,
        Change::RemoveTopics {
            topics: vec![Uuid([1; 16])],
        },
    );
    assert_eq!(state.group("h"), None);
    assert_eq!(state.topics().collect::<Vec<_>>(), [Uuid([2; 16])]);
    apply(
        &mut state,
        Change::RemoveOffsets {
            group: group(),
            keys: vec![key(2, 0), key(2, 1)],
        },
    );
    let left = state.group("g").unwrap();
    assert!(left.offsets.is_empty() && left.highest_generation == 4 && left.record.is_some());
    apply(&mut state, Change::RemoveGroup { group: group() });
    assert_eq!(state, State::default());
    assert_eq!(state.bytes(), 0);
    // Removals do not fail if there is nothing to remove.
    apply(&mut state, Change::RemoveGroup { group: group() });
    apply(
        &mut state,
        Change::RemoveOffsets {
            group: group(),
            keys: vec![key(2, 0)],
        },
    );
    apply(
        &mut state,
        Change::Offsets {
            group: group(),
            offsets: vec![],
        },
    );
    assert_eq!(state, State::default());
}

#[test]
fn highest_generation_never_decreases() {
    let mut state = State::default();
    let generation = |generation| Change::Generation {
        group: "g".to_owned(),
        generation,
    };
    apply(&mut state, generation(7));
    apply(
        &mut state,
        Change::Group {
            group: "g".to_owned(),
            record: record(6, 1),
        },
    );
    apply(&mut state, generation(5));
    assert_eq!(state.group("g").unwrap().highest_generation, 7);
}

#[test]
fn incomplete_or_interrupted_checkpoint_is_ignored() {
    let mut state = State::default();
    for n in 0..3 {
        apply(&mut state, commit(&format!("g{n}"), 1, n, 5));
    }
    let whole = checkpoint(&state, 9);
    assert_eq!(replay(&whole), state);
    let old = Command::Change(commit("old", 1, 0, 1));
    let behind = |commands: &[Command]| {
        let mut all = vec![old.clone()];
        all.extend_from_slice(commands);
        replay(&all)
    };
    // The checkpoint replaces the previous state.
    assert_eq!(behind(&whole), state);
    let only_old = replay(std::slice::from_ref(&old));
    // A checkpoint without its end, its start or a chunk is ignored.
    assert_eq!(behind(&whole[..whole.len() - 1]), only_old);
    assert_eq!(behind(&whole[1..]), only_old);
    assert_eq!(behind(&[whole[0].clone(), whole[2].clone()]), only_old);
    // A checkpoint with a chunk of another one, or with a duplicate chunk, is ignored.
    let other = checkpoint(&state, 10);
    let mixed = [whole[0].clone(), other[1].clone(), whole[2].clone()];
    assert_eq!(behind(&mixed), only_old);
    let twice = [
        whole[0].clone(),
        whole[1].clone(),
        whole[1].clone(),
        whole[2].clone(),
    ];
    assert_eq!(behind(&twice), only_old);
    // Another command in between: the checkpoint was interrupted, because the leader changed.
    let mut disturbed = whole.clone();
    let change = commit("new", 1, 0, 2);
    disturbed.insert(2, Command::Change(change.clone()));
    let mut want = only_old;
    apply(&mut want, change);
    assert_eq!(behind(&disturbed), want);
    // A second, complete checkpoint is applied.
    let again = [&whole[..2], &other[..]].concat();
    assert_eq!(behind(&again), state);
}

#[test]
fn only_a_large_record_exceeds_chunk_size() {
    let mut state = State::default();
    let large = usize::try_from(GROUP_CHUNK_BYTES).unwrap() * 3;
    for n in 0..20 {
        let group = format!("g{n:02}");
        for partition in 0..400 {
            let metadata = "x".repeat(usize::try_from(partition).unwrap() * 3);
            let offsets = vec![(key(1, partition), offset(1, &metadata))];
            apply(
                &mut state,
                Change::Offsets {
                    group: group.clone(),
                    offsets,
                },
            );
        }
        let metadata = if n == 7 { large } else { 100 };
        apply(
            &mut state,
            Change::Group {
                group,
                record: record(n, metadata),
            },
        );
    }
    let commands = checkpoint(&state, 1);
    let bound = usize::try_from(GROUP_CHUNK_BYTES).unwrap() + 1024;
    let long: Vec<_> = commands
        .iter()
        .map(|c| c.encode().len())
        .filter(|n| *n > bound)
        .collect();
    assert!(long.len() == 1 && long[0] < large + bound, "{long:?}");
    assert!(commands.len() > 20, "{}", commands.len());
    assert_eq!(replay(&commands), state);
}

fn change() -> impl Strategy<Value = Change> {
    let group = || prop::sample::select(vec!["", "a", "a\0", "b", "bb"]).prop_map(str::to_owned);
    let key = || (0u8..3, -1i32..3).prop_map(|(topic, partition)| key(topic, partition));
    let offset = || (0i64..9, "[a-z]{0,3}").prop_map(|(at, metadata)| offset(at, &metadata));
    prop_oneof![
        4 => (group(), prop::collection::vec((key(), offset()), 0..4))
            .prop_map(|(group, offsets)| Change::Offsets { group, offsets }),
        2 => (group(), 0i32..9, 0usize..9)
            .prop_map(|(group, n, size)| Change::Group { group, record: record(n, size) }),
        2 => (group(), 1i32..12).prop_map(|(group, generation)| Change::Generation { group, generation }),
        1 => group().prop_map(|group| Change::RemoveGroup { group }),
        1 => (group(), prop::collection::vec(key(), 0..4))
            .prop_map(|(group, keys)| Change::RemoveOffsets { group, keys }),
        1 => (0u8..3).prop_map(|topic| Change::RemoveTopics { topics: vec![Uuid([topic; 16])] }),
    ]
}

proptest! {
    #[test]
    fn checkpoint_reproduces_state(
        before in prop::collection::vec(change(), 0..40),
        behind in prop::collection::vec(change(), 0..10),
    ) {
        let mut state = State::default();
        before.into_iter().for_each(|change| apply(&mut state, change));
        let mut commands = checkpoint(&state, 3);
        prop_assert_eq!(&replay(&commands), &state);
        for change in behind {
            commands.push(change.clone().into());
            apply(&mut state, change);
        }
        prop_assert_eq!(&replay(&commands), &state);
        let counted: u64 = state.groups().map(|(name, stored)| {
            let offsets: u64 = stored.offsets.values().map(CommittedOffset::size).sum();
            group_size(name) + offsets + stored.record.as_ref().map_or(0, GroupRecord::size)
        }).sum();
        prop_assert_eq!(counted, state.bytes());
    }
}
