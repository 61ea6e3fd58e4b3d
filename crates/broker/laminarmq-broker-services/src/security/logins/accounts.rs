//! Users and operators in the metadata, and their credentials.

use super::{Failure, Identity, Validity};
use crate::NodeContext;
use laminarmq_metadata::{Credentials, ScramCredential, ScramMechanism, Users};
use laminarmq_security::Secret;
use laminarmq_security::sasl::scram::{Credential, Hash, ITERATIONS_DEFAULT};
use laminarmq_types::access::{OPERATOR_PREFIX, Principal};
use laminarmq_types::ids::NodeId;
use std::sync::Arc;

pub fn hash_of(mechanism: ScramMechanism) -> Hash {
    match mechanism {
        ScramMechanism::Sha256 => Hash::Sha256,
        ScramMechanism::Sha512 => Hash::Sha512,
    }
}

/// For all mechanisms. It takes a few milliseconds.
pub fn credentials_of(password: &Secret) -> Credentials {
    let derive = |it| Credential::from_password(hash_of(it), password.expose(), ITERATIONS_DEFAULT);
    ScramMechanism::ALL
        .map(|it| (it, stored(derive(it))))
        .into()
}

pub(crate) fn credential_of_salted(
    mechanism: ScramMechanism,
    salted_password: &[u8],
    salt: &[u8],
    iterations: u32,
) -> ScramCredential {
    let hash = hash_of(mechanism);
    let credential = Credential::from_salted_password(hash, salted_password, salt, iterations);
    stored(credential)
}

fn stored(credential: Credential) -> ScramCredential {
    ScramCredential {
        iterations: credential.iterations,
        salt: credential.salt,
        stored_key: credential.stored_key,
        server_key: credential.server_key,
    }
}

/// The credential that a login under this name is checked against: the real one, or a decoy.
pub(super) fn credential(node: &NodeContext, name: &str, hash: Hash) -> Credential {
    let image = node.image();
    let users = &image.security().users;
    // Derived for known users too, so that they take the same time.
    let key = users.decoy_key().unwrap_or(&node.security.logins.decoy_key);
    let decoy = Credential::decoy(hash, key, name);
    let real = find(users, name).and_then(|(_, all)| of_hash(all, hash));
    real.unwrap_or(decoy)
}

/// Returns the identity of a client that has proved `proved`, unless that credential was replaced meanwhile.
pub(super) fn identity(
    node: &NodeContext,
    name: &str,
    proved: &Credential,
) -> Result<Identity, Failure> {
    match find(&node.image().security().users, name) {
        Some((identity, all)) if of_hash(all, proved.hash).as_ref() == Some(proved) => Ok(identity),
        _ => Err(Failure::Busy("the user was changed during the login")),
    }
}

/// Says for the log why a proof failed. `hash` is that of SCRAM, if the client uses it.
pub(super) fn rejection(node: &NodeContext, name: &str, hash: Option<Hash>) -> Failure {
    let reason = match (find(&node.image().security().users, name), hash) {
        (None, _) => "unknown user",
        (Some((_, all)), Some(hash)) if of_hash(all, hash).is_none() => {
            "the user has no password for this mechanism"
        }
        (Some(_), _) => "wrong password",
    };
    Failure::rejected(name, reason)
}

/// Certificates and tokens have no account that could be deleted.
pub(super) fn exists(users: &Users, identity: &Identity) -> bool {
    match (&identity.principal, identity.validity) {
        (_, Validity::Until(_)) => true,
        (Principal::User(name), Validity::Account(number)) => users.number(name) == number,
        (Principal::Operator(node), Validity::Account(_)) => users.operator(*node).is_some(),
        (_, Validity::Account(_)) => false,
    }
}

fn find<'a>(users: &'a Users, name: &str) -> Option<(Identity, &'a Arc<Credentials>)> {
    let (principal, number, credentials) = match name.strip_prefix(OPERATOR_PREFIX) {
        Some(id) => {
            let node = NodeId::new(id.parse().ok()?).filter(|it| it.to_string() == id)?;
            (Principal::Operator(node), None, users.operator(node)?)
        }
        None => {
            let credentials = users.get(name)?;
            (
                Principal::User(name.into()),
                users.number(name),
                credentials,
            )
        }
    };
    let identity = Identity {
        principal,
        validity: Validity::Account(number),
    };
    Some((identity, credentials))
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
