use super::*;
use crate::CreateTopic;
use laminarmq_types::ids::NodeId;
use laminarmq_types::moves::{MoveCommand, MoveStep, Placement, Voting};
use laminarmq_types::registry::NodeCommand;
use std::collections::BTreeMap;

/// Node 2 loses its directory once before a topic is created, and twice afterwards.
fn state_at(level: u16) -> MetadataState {
    let replace = |incarnation| Command::ReplaceNode {
        node: 2,
        incarnation,
        directory: "d".to_owned(),
    };
    let create = Command::CreateTopic(CreateTopic {
        topic_id: Uuid([7; 16]),
        name: "t".to_owned(),
        replicas: vec![vec![2, 3, 1], vec![1, 2]],
        settings: BTreeMap::new(),
    });
    let mut state = MetadataState::new();
    let finalize = Command::FinalizeLevel { level };
    for command in [finalize, replace(1), create, replace(2), replace(3)] {
        state.apply(command);
    }
    state
}

#[test]
fn checkpoint_of_level_4_is_decoded() {
    let lines = [
        "0400 0300000000000000 0000000000000000 0000000000000000",
        // No addresses, one replaced node, no configs, no deleted partitions.
        "00000000 01000000 02000000 03000000 0100 64 00000000 00000000",
        "01000000 07070707070707070707070707070707 0100 74 00000000 02000000",
        "0100000000000000 03000000 02000000 03000000 01000000",
        "03000000 0200000001000000 0300000000000000 0100000000000000",
        "0200000000000000 02000000 01000000 02000000",
        "02000000 0100000000000000 0200000001000000",
    ];
    let digits = lines.concat().replace(' ', "");
    let byte = |at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap();
    let bytes: Vec<_> = (0..digits.len()).step_by(2).map(byte).collect();

    assert!(decode_state(&bytes) == Ok(state_at(4)));
}

/// A state with a registry, in which the first partition moves.
fn moving_at(level: u16, voting: Voting) -> MetadataState {
    let mut state = state_at(level);
    let nodes = (1..=4).map(|it| (NodeId::new(it).unwrap(), it.to_string()));
    state.apply(Command::Nodes(NodeCommand::Found(nodes.collect())));
    let (of, _) = state.topic("t").unwrap().revisions().next().unwrap();
    let step = MoveStep::request(vec![4, 3, 1], Placement::Pinned, voting);
    state.apply(Command::Moves(vec![MoveCommand { of, step }]));
    assert!(state.topic("t").unwrap().partitions[0].moving.is_some());
    state
}

#[test]
fn checkpoint_has_the_registry_and_the_moves() {
    let state = moving_at(FeatureLevel::PREVIOUS.0, Voting::First);
    let bytes = encode_state(&state);
    assert!(decode_state(&bytes) == Ok(state));
    assert!((0..bytes.len()).all(|length| decode_state(&bytes[..length]).is_err()));
}

#[test]
fn checkpoints_of_earlier_levels_are_decoded_without_the_later_parts() {
    let bytes = encode_state(&moving_at(FeatureLevel::PREVIOUS.0, Voting::All));
    // The header and the replaced node, the topic, its first partition, and the move.
    let (first, rest) = bytes[2..].split_at(51 + 31 + 147 + 36);
    let (first_voting, rest) = rest.split_at(2);
    let (second, rest) = rest.split_at(115);
    let (second_voting, rest) = rest.split_at(1);
    let (registry, rest) = rest.split_at(56 + 4 * 20);
    let (security, claims) = rest.split_at(4);
    let topics = [first, first_voting, second, second_voting].concat();
    for (level, parts) in [
        (5_u16, vec![first, second, registry]),
        (6, vec![&topics[..], registry]),
        (7, vec![&topics[..], registry, security]),
        (17, vec![&topics[..], registry, security]),
        (18, vec![&topics[..], registry, security, claims]),
        (25, vec![&topics[..], registry, security, claims]),
    ] {
        let stored = [&level.to_le_bytes()[..], &parts.concat()].concat();
        let expected = moving_at(level, Voting::All);
        assert!(decode_state(&stored) == Ok(expected), "level {level}");
    }
}
