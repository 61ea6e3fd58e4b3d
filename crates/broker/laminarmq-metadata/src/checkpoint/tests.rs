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
fn checkpoint_of_level_4_keeps_its_format() {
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

    let state = state_at(4);
    assert_eq!(encode_state(&state), bytes);
    assert!(decode_state(&bytes) == Ok(state));
}

#[test]
fn checkpoint_has_the_registry_and_the_moves() {
    let (to, placement) = (vec![4, 3, 1], Placement::Pinned);
    let at_5 = check_moving(5, MoveStep::request(to.clone(), placement, Voting::All));
    let at_6 = check_moving(6, MoveStep::request(to, placement, Voting::First));
    // Level 6 adds a byte per partition and per move; level 5 has none of them.
    assert_eq!([at_5.len(), at_6.len()], [LEVEL_5_BYTES, LEVEL_5_BYTES + 3]);
}

/// The header and the replaced node, the topic, its two partitions, the move, and the registry of four nodes.
const LEVEL_5_BYTES: usize = 53 + 31 + (147 + 115) + 36 + (56 + 4 * 20);

/// Returns the checkpoint of a state with a move.
fn check_moving(level: u16, step: MoveStep) -> Vec<u8> {
    let mut state = state_at(level);
    let nodes = (1..=4).map(|it| (NodeId::new(it).unwrap(), it.to_string()));
    state.apply(Command::Nodes(NodeCommand::Found(nodes.collect())));
    let (of, _) = state.topic("t").unwrap().revisions().next().unwrap();
    state.apply(Command::Moves(vec![MoveCommand { of, step }]));
    assert!(state.topic("t").unwrap().partitions[0].moving.is_some());

    let bytes = encode_state(&state);
    assert!(decode_state(&bytes) == Ok(state));
    assert!((0..bytes.len()).all(|length| decode_state(&bytes[..length]).is_err()));
    bytes
}
