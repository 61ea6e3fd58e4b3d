//! Users and operators in the metadata, and their credentials.

use super::credentials::{decoy, hash_of};
use super::outcome::{Ending, Proved};
use super::{Failure, Identity, Validity, configured};
use crate::NodeContext;
use laminarmq_metadata::Credentials;
use laminarmq_security::sasl::scram::{Credential, Hash};
use laminarmq_types::access::{OPERATOR_PREFIX, Principal};
use laminarmq_types::ids::NodeId;

/// The credential that a login under this name is checked against: the real one, or a decoy.
pub(super) fn credential(node: &NodeContext, name: &str, hash: Hash) -> Credential {
    // Derived for known users too, so that they take the same time.
    let decoy = decoy(node, name, hash);
    let real = find(node, name).and_then(|(_, all)| of_hash(&all, hash));
    real.unwrap_or(decoy)
}

/// Returns the identity of a client that has proved `proved`, unless that credential was replaced meanwhile.
pub(super) fn identity(
    node: &NodeContext,
    name: &str,
    proved: &Credential,
) -> Result<Identity, Failure> {
    match find(node, name) {
        Some(((principal, number), all)) if of_hash(&all, proved.hash).as_ref() == Some(proved) => {
            Ok(Identity {
                principal,
                validity: Validity::Account(number, Proved::of(&proved.stored_key)),
            })
        }
        _ => Err(Failure::Busy("the user was changed during the login")),
    }
}

/// Says for the log why a proof failed. `hash` is that of SCRAM, if the client uses it.
pub(super) fn rejection(node: &NodeContext, name: &str, hash: Option<Hash>) -> Failure {
    let reason = match (find(node, name), hash) {
        (None, _) if node.image().security().users.get(name).is_some() => {
            "the user came from JAAS settings, and those of this node lack it; add it there, or run `laminarmq user create`"
        }
        (None, _) => "unknown user",
        (Some((_, all)), Some(hash)) if of_hash(&all, hash).is_none() => {
            "the user has no password for this mechanism"
        }
        (Some(_), _) => "wrong password",
    };
    Failure::rejected(name, reason)
}

/// Certificates and tokens have no account that could be deleted, and no password.
pub(super) fn ending(node: &NodeContext, identity: &Identity) -> Option<Ending> {
    let Validity::Account(number, proved) = identity.validity else {
        return None;
    };
    let image = node.image();
    let users = &image.security().users;
    match &identity.principal {
        Principal::User(name) if users.number(name) == number => {
            let is_current = (users.get(name))
                .is_some_and(|stored| configured::has_proved(node, name, stored, proved));
            (!is_current).then_some(Ending::PasswordReplaced)
        }
        Principal::Operator(id) if users.operator(*id).is_some() => None,
        _ => Some(Ending::Deleted),
    }
}

/// The principal, the number of its account, and its credentials.
fn find(node: &NodeContext, name: &str) -> Option<((Principal, Option<u64>), Credentials)> {
    let image = node.image();
    let users = &image.security().users;
    let (account, credentials) = match name.strip_prefix(OPERATOR_PREFIX) {
        Some(id) => {
            let node = NodeId::new(id.parse().ok()?).filter(|it| it.to_string() == id)?;
            (
                (Principal::Operator(node), None),
                Credentials::clone(users.operator(node)?),
            )
        }
        None => {
            let credentials = configured::effective(node, name, users.get(name)?);
            (
                (Principal::User(name.into()), users.number(name)),
                credentials,
            )
        }
    };
    (!credentials.is_empty()).then_some((account, credentials))
}

fn of_hash(credentials: &Credentials, hash: Hash) -> Option<Credential> {
    let (_, it) = credentials.iter().find(|(of, _)| hash_of(**of) == hash)?;
    Some(Credential {
        hash,
        iterations: it.iterations,
        salt: it.salt.clone(),
        stored_key: it.stored_key.clone(),
        server_key: it.server_key.clone(),
    })
}
