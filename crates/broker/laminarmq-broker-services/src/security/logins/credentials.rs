//! Derives the SCRAM credentials that the metadata stores, and the decoys of unknown users.

use crate::NodeContext;
use laminarmq_metadata::{Credentials, ScramCredential, ScramMechanism};
use laminarmq_security::Secret;
use laminarmq_security::sasl::scram::{Credential, Hash, ITERATIONS_DEFAULT};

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

/// What an unknown user of this name appears to have.
pub(super) fn decoy(node: &NodeContext, name: &str, hash: Hash) -> Credential {
    let image = node.image();
    let shared = image.security().users.decoy_key();
    Credential::decoy(
        hash,
        shared.unwrap_or(&node.security.logins.decoy_key),
        name,
    )
}
