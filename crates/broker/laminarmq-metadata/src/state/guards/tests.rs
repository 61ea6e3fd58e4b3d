use super::*;
use NodeState::{Active, Draining, Leaving};
use laminarmq_kafka::Uuid;
use laminarmq_types::features::FeatureLevel;
use laminarmq_types::moves::{MoveStep, Placement};
use std::collections::BTreeMap;

fn node(number: u32) -> NodeId {
    NodeId::from_number(number).unwrap()
}

fn create(name: &str, nodes: &[u32]) -> Command {
    Command::CreateTopic(CreateTopic {
        topic_id: Uuid([name.bytes().fold(0, u8::wrapping_add); 16]),
        name: name.to_owned(),
        replicas: vec![nodes.to_vec()],
        settings: BTreeMap::new(),
    })
}

fn set(number: u32, state: NodeState) -> Command {
    Command::Nodes(NodeCommand::SetState(node(number), state))
}

/// Four nodes, and the topic `t` on the first three.
fn cluster() -> MetadataState {
    let mut state = MetadataState::new();
    let nodes = (1..=4).map(|it| (node(it), it.to_string()));
    state.apply(Command::FinalizeLevel {
        level: FeatureLevel::PREVIOUS.0,
    });
    state.apply(Command::Nodes(NodeCommand::Found(nodes.collect())));
    state.apply(create("t", &[1, 2, 3]));
    state
}

fn move_to(state: &MetadataState, to: &[u32]) -> Command {
    let (of, _) = state.topic("t").unwrap().revisions().next().unwrap();
    let step = MoveStep::Request {
        to: to.to_vec(),
        placement: Placement::Pinned,
    };
    Command::Moves(vec![MoveCommand { of, step }])
}

/// Whether a guarded command changes the state.
fn takes_effect(state: &mut MetadataState, command: &Command) -> bool {
    let encoded = command.clone().guarded().encode();
    match state.apply(Command::decode(&encoded).unwrap()) {
        Applied::Rejected(_) => false,
        Applied::Reassigned(moved) => !moved.is_empty(),
        _ => true,
    }
}

#[test]
fn second_of_two_conflicting_commands_has_no_effect() {
    let grow = Command::AddPartitions {
        topic_id: cluster().topic("t").unwrap().id,
        present: 1,
        replicas: vec![vec![1, 2, 3, 4]],
    };
    for pair in [
        [set(3, Leaving), set(4, Leaving)],
        [set(3, Draining), set(4, Leaving)],
        [set(3, Draining), set(4, Draining)],
        [set(4, Leaving), create("wide", &[1, 2, 3, 4])],
        [set(4, Leaving), grow],
        [set(4, Leaving), move_to(&cluster(), &[1, 2, 3, 4])],
        [set(3, Draining), move_to(&cluster(), &[1, 2, 3, 4])],
        [create("a.b", &[1]), create("a_b", &[1])],
    ] {
        for [first, second] in [[&pair[0], &pair[1]], [&pair[1], &pair[0]]] {
            let [mut state, mut expected] = [cluster(), cluster()];
            assert!(takes_effect(&mut state, first), "{first:?}");
            assert!(
                !takes_effect(&mut state, second),
                "{second:?} after {first:?}"
            );
            expected.apply(first.clone());
            assert_eq!(state, expected);
        }
    }
}

#[test]
fn stored_commands_without_a_guard_keep_their_effect() {
    let mut state = cluster();
    for number in [3, 4] {
        assert_eq!(state.apply(set(number, Leaving)), Applied::NodesChanged);
    }
    let created = state.apply(create("late", &[3, 4]));
    assert!(matches!(created, Applied::TopicCreated(_)));
    // Such a cluster can still get out of it.
    for command in [set(3, Leaving), move_to(&state, &[1, 2]), set(3, Active)] {
        assert!(takes_effect(&mut state, &command), "{command:?}");
    }
}

#[test]
fn nodes_that_leave_get_no_replicas_and_no_votes() {
    let mut state = cluster();
    let voters = |numbers: &[u32]| {
        Command::Nodes(NodeCommand::SetVoters(
            numbers.iter().copied().map(node).collect(),
        ))
    };
    assert!(takes_effect(&mut state, &set(4, Leaving)));
    for command in [
        create("there", &[4]),
        move_to(&state, &[1, 2, 4]),
        voters(&[1, 2, 4]),
        voters(&[1]),
    ] {
        assert!(!takes_effect(&mut state, &command), "{command:?}");
    }
    assert!(takes_effect(&mut state, &voters(&[1, 2, 3])));
}

#[test]
fn cancelled_move_does_not_bring_back_more_replicas_than_nodes() {
    let mut state = cluster();
    for command in [move_to(&state, &[1, 2]), set(3, Leaving), set(4, Leaving)] {
        assert!(takes_effect(&mut state, &command), "{command:?}");
    }
    let cancellation = move_to(&state, &[1, 2, 3]);
    assert!(!takes_effect(&mut state, &cancellation));
}
