use super::*;
use crate::checkpoint::{decode_state, encode_state};
use crate::{Applied, Command, MetadataState, SecurityCommand, is_command_of};
use laminarmq_types::features::FeatureLevel;
use laminarmq_types::registry::{NodeCommand, NodeState};
use std::collections::BTreeSet;

fn id(number: u32) -> NodeId {
    NodeId::from_number(number).unwrap()
}

fn verifier(number: u8) -> PassVerifier {
    PassVerifier {
        public: PublicKey([number; 32]),
        confirmation_key: [!number; 32],
    }
}

fn add_token(number: u8, expires_ms: u64, now_ms: u64) -> NodeKeyCommand {
    let token = JoinToken {
        verifier: verifier(number),
        expires_ms,
    };
    NodeKeyCommand::AddToken { token, now_ms }
}

fn register(node: u32, key: u8, pass: Option<u8>) -> NodeKeyCommand {
    NodeKeyCommand::Register {
        node: id(node),
        key: PublicKey([key; 32]),
        pass: pass.map(|it| verifier(it).public),
    }
}

fn wrapped(command: NodeKeyCommand) -> Command {
    Command::Security(SecurityCommand::NodeKeys(command))
}

/// Returns whether the command was accepted.
fn apply(state: &mut MetadataState, command: NodeKeyCommand) -> bool {
    let command = wrapped(command);
    assert_eq!(Command::decode(&command.encode()).as_ref(), Ok(&command));
    state.apply(command) == Applied::Security(Ok(()))
}

fn cluster(nodes: u32) -> MetadataState {
    let mut state = MetadataState::new();
    let level = FeatureLevel::SUPPORTED.0;
    state.apply(Command::FinalizeLevel { level });
    let founders = (1..=nodes).map(|it| (id(it), String::new()));
    state.apply(Command::Nodes(NodeCommand::Found(founders.collect())));
    state.apply(Command::Nodes(NodeCommand::SetVoters(vec![id(1)])));
    state
}

#[test]
fn no_node_forwards_a_key() {
    let may = |command| is_command_of(id(2), &wrapped(command).encode());
    assert!(may(add_token(1, 2, 1)) && may(NodeKeyCommand::SetSecret(verifier(1))));
    assert!(!may(register(2, 9, Some(1))) && !may(register(2, 9, None)));
    assert!(!may(NodeKeyCommand::Restore {
        book: KeyBook::default(),
        retired_secrets: Vec::new(),
    }));
}

#[test]
fn only_a_sole_node_needs_no_pass() {
    assert!(apply(&mut cluster(1), register(1, 9, None)));
    assert!(!apply(&mut cluster(2), register(1, 9, None)));
}

#[test]
fn expired_tokens_make_space() {
    let mut state = cluster(1);
    let mut numbers = 0..;
    for number in numbers.by_ref().take(TOKENS_MAX) {
        assert!(apply(&mut state, add_token(number, 10, 0)));
    }
    let next = numbers.next().unwrap();
    assert!(!apply(&mut state, add_token(next, 20, 9)));
    assert!(apply(&mut state, add_token(next, 20, 10)));
    assert_eq!(state.security().node_keys.tokens().count(), 1);
}

#[derive(Default)]
struct Model {
    keys: BTreeMap<u32, u8>,
    of_removed: BTreeSet<u8>,
    tokens: BTreeMap<u8, u64>,
    secret: Option<u8>,
    retired: BTreeSet<u8>,
    is_required: bool,
}

impl Model {
    /// Applies a random command to both.
    fn step(&mut self, state: &mut MetadataState, now: u64, below: &mut impl FnMut(u8) -> u8) {
        let (node, key, pass) = (u32::from(below(6)) + 1, below(24), below(8));
        match below(12) {
            0 | 1 if pass < 5 => {
                assert!(apply(state, add_token(pass, now + 20, now)));
                self.tokens.retain(|_, expiry| *expiry > now);
                self.tokens.insert(pass, now + 20);
            }
            0 | 1 => {
                let is_new = !self.retired.contains(&pass);
                let command = NodeKeyCommand::SetSecret(verifier(pass));
                assert_eq!(apply(state, command), is_new);
                if is_new {
                    let before = self.secret.replace(pass);
                    self.retired.extend(before.filter(|it| *it != pass));
                }
            }
            2 => {
                assert!(apply(state, NodeKeyCommand::Revoke(verifier(pass).public)));
                self.tokens.remove(&pass);
                self.retired.extend(self.secret.take_if(|it| *it == pass));
            }
            3 => drop(state.apply(Command::Nodes(NodeCommand::Join {
                node: Some(id(node)),
                address: format!("a:{node}"),
                directory: String::new(),
            }))),
            4 if key < 8 => {
                let leave = NodeCommand::SetState(id(node), NodeState::Leaving);
                state.apply(Command::Nodes(leave));
                let remove = Command::Nodes(NodeCommand::Remove(id(node)));
                if state.apply(remove) == Applied::NodesChanged {
                    self.of_removed.extend(self.keys.remove(&node));
                }
            }
            _ => {
                let is_valid = state.registry().nodes.contains_key(&id(node))
                    && (self.tokens.contains_key(&pass) || self.secret == Some(pass))
                    && !self.of_removed.contains(&key)
                    && self.keys.iter().all(|(of, it)| *it != key || *of == node);
                assert_eq!(apply(state, register(node, key, Some(pass))), is_valid);
                self.keys.extend(is_valid.then_some((node, key)));
            }
        }
        let mut nodes = state.registry().nodes.keys();
        self.is_required |= nodes.all(|it| self.keys.contains_key(&it.number()));
    }
}

#[test]
fn random_commands_agree_with_a_model_across_checkpoints() {
    let mut required = 0;
    for seed in 1..=100_u64 {
        let mut number = seed;
        let mut below = |bound: u8| {
            number = number.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
            number.to_be_bytes()[0] % bound
        };
        let (mut state, mut model) = (cluster(3), Model::default());
        for now in 0..150 {
            let before = state.security().node_keys.book().clone();
            model.step(&mut state, now, &mut below);
            let book = state.security().node_keys.book();
            let keys = book.keys.iter().map(|(node, it)| (node.number(), it.0[0]));
            assert_eq!(keys.collect::<BTreeMap<_, _>>(), model.keys, "seed {seed}");
            assert_eq!(book.is_required, model.is_required, "seed {seed}");
            assert_eq!(book.revision > before.revision, *book != before);
            if below(10) == 0 {
                let restored = decode_state(&encode_state(&state)).unwrap();
                assert_eq!(restored.security(), state.security(), "seed {seed}");
                state = restored;
            }
        }
        required += u32::from(model.is_required);
    }
    assert!((10..100).contains(&required), "{required}");
}
