use super::*;
use crate::security::acls::tests::{Numbers, from_hex, reopened};
use crate::{SecurityCommand, SecurityState};
use std::collections::BTreeSet;

fn made_of(byte: u8, salt: usize, key: usize) -> ScramCredential {
    ScramCredential {
        iterations: 4096,
        salt: vec![byte; salt],
        stored_key: vec![byte + 1; key],
        server_key: vec![byte + 2; key],
    }
}

fn set_all(names: impl IntoIterator<Item = impl ToString>) -> UserCommand {
    let changes = CredentialChanges::from([(ScramMechanism::Sha256, Some(made_of(1, 1, 1)))]);
    let users = names
        .into_iter()
        .map(|it| (it.to_string(), changes.clone()));
    UserCommand::AlterAll(users.collect())
}

fn encoded(command: &UserCommand) -> Vec<u8> {
    let mut out = Encoder(Vec::new());
    command.encode(&mut out);
    out.0
}

#[test]
fn commands_keep_their_format() {
    let (credential, text) = (made_of(0xa0, 2, 1), "00100000 0200 a0a0 0100 a1 0100 a2");
    let both = Credentials::from([(ScramMechanism::Sha512, credential.clone())]);
    let changes = CredentialChanges::from([
        (ScramMechanism::Sha256, None),
        (ScramMechanism::Sha512, Some(credential)),
    ]);
    let (name, user) = (
        "u".to_owned(),
        format!("0100 75 02000000 01 00 02 01 {text}"),
    );
    let all = UserCommand::AlterAll([(name.clone(), changes.clone())].into());
    let operator = UserCommand::SetOperator(NodeId::new(3).unwrap(), both.clone());
    for (command, hex) in [
        (UserCommand::Alter { name, changes }, format!("01 {user}")),
        (
            UserCommand::FirstAdmin(both),
            format!("02 01000000 02 {text}"),
        ),
        (operator, format!("03 03000000 01000000 02 {text}")),
        (
            UserCommand::SetDecoyKey([7; 32]),
            format!("04 {}", "07".repeat(32)),
        ),
        (all, format!("05 01000000 {user}")),
        (UserCommand::SetCreated(9), "06 0900000000000000".to_owned()),
    ] {
        let bytes = from_hex(&hex);
        assert_eq!(encoded(&command), bytes, "{command:?}");
        assert_eq!(UserCommand::decode(&mut Decoder(&bytes)), Ok(command));
        assert!(
            (0..bytes.len()).all(|it| UserCommand::decode(&mut Decoder(&bytes[..it])).is_err())
        );
    }
}

#[test]
fn the_largest_user_has_the_stated_size() {
    let user = |name: usize, salt: usize| {
        let change = |of| (of, Some(made_of(1, salt, KEY_BYTES_MAX)));
        let changes = ScramMechanism::ALL.map(change).into();
        UserCommand::AlterAll([("n".repeat(name), changes)].into())
    };
    let (largest, mut users) = (user(USER_NAME_BYTES_MAX, SALT_BYTES_MAX), Users::default());
    assert_eq!(encoded(&largest).len(), 5 + USER_BYTES_MAX);
    assert_eq!(users.apply(largest), Ok(()));
    assert!(users.apply(user(USER_NAME_BYTES_MAX + 1, 1)).is_err());
    assert!(users.apply(user(1, SALT_BYTES_MAX + 1)).is_err());
}

#[test]
fn a_command_beyond_the_limit_changes_nothing() {
    let mut users = Users::default();
    users.apply(set_all(1..USERS_MAX)).unwrap();
    let before = users.clone();
    let rejected = users.apply(set_all(["a", "b"]));
    assert!(matches!(rejected, Err(SecurityRejection::Full { .. })));
    assert!(users == before);
    assert_eq!(users.apply(set_all(["1", "a", ADMIN])), Ok(()));
}

#[test]
fn users_follow_a_model_across_checkpoints() {
    for seed in 0..20 {
        let (mut numbers, mut state) = (Numbers(seed), SecurityState::default());
        let mut model = BTreeMap::<(&str, ScramMechanism), ScramCredential>::new();
        let mut used = BTreeSet::new();
        for step in 0..100 {
            let name = numbers.pick(&[ADMIN, "a", "b", "z"]);
            let of = numbers.pick(&ScramMechanism::ALL);
            let change = numbers.pick(&[true, false]).then(|| made_of(step, 3, 4));
            match change.clone() {
                Some(credential) => model.insert((name, of), credential),
                None => model.remove(&(name, of)),
            };
            let before = state.users.number(name);
            let command = UserCommand::AlterAll([(name.to_owned(), [(of, change)].into())].into());
            state.apply(SecurityCommand::Users(command)).unwrap();
            if numbers.pick(&[true, false]) {
                state = reopened(&state);
            }
            let stored = state.users.iter().flat_map(|(name, credentials)| {
                credentials
                    .iter()
                    .map(|(of, it)| ((&**name, *of), it.clone()))
            });
            assert_eq!(stored.collect::<BTreeMap<_, _>>(), model, "seed {seed}");
            match (before, state.users.number(name)) {
                (None, Some(new)) => assert!(used.insert(new), "seed {seed}"),
                (Some(old), Some(new)) => assert_eq!(old, new, "seed {seed}"),
                (_, None) => assert!(state.users.get(name).is_none(), "seed {seed}"),
            }
        }
    }
}

#[test]
fn a_deleted_first_user_does_not_return_after_a_checkpoint() {
    let first = UserCommand::FirstAdmin([(ScramMechanism::Sha256, made_of(1, 1, 1))].into());
    let delete = UserCommand::Alter {
        name: ADMIN.to_owned(),
        changes: [(ScramMechanism::Sha256, None)].into(),
    };
    let mut state = SecurityState::default();
    for command in [first.clone(), UserCommand::SetDecoyKey([7; 32]), delete] {
        state.apply(SecurityCommand::Users(command)).unwrap();
        state = reopened(&state);
    }
    assert!(state.apply(SecurityCommand::Users(first)).is_err());
    assert_eq!(state.users.iter().len(), 0);
}
