//! The users that the settings of a node define, as a JAAS line does in Kafka (`docs/adr/0043-kafka-settings.md`).
//!
//! - The salt of a stored credential says whether it came from settings. That needs no feature level.
//! - A node verifies such a user against its own settings, and not against the stored credential. If its settings lack the user,
//!   the credential does not exist for that node. So the settings of one node decide nothing for another one.

use super::credentials::{credential_of_salted, decoy, hash_of};
use super::outcome::Proved;
use crate::NodeContext;
use laminarmq_metadata::{Credentials, ScramCredential, ScramMechanism};
use laminarmq_security::Secret;
use laminarmq_security::sasl::scram::{ITERATIONS_DEFAULT, generate_salt, salted_password};

/// The start of the salt. Generated salts have only letters and digits.
const MARK: &[u8] = b"settings:";

pub fn is_marked(credential: &ScramCredential) -> bool {
    credential.salt.starts_with(MARK)
}

/// The credential to store for a password of the settings. It takes a few milliseconds.
pub fn marked(mechanism: ScramMechanism, password: &Secret) -> ScramCredential {
    derive(mechanism, password, &[MARK, &generate_salt()].concat())
}

/// Derives the credentials of this node's users, once the cluster has its decoy key. It takes a few milliseconds for each.
///
/// Their salts are those that unknown users appear to have. So they reveal nothing, and a session is valid on every node that has
/// the same password.
pub fn load(node: &NodeContext) {
    let of_user = |(name, password): (&String, &Secret)| {
        let credentials = ScramMechanism::ALL.map(|mechanism| {
            let salt = decoy(node, name, hash_of(mechanism)).salt;
            (mechanism, derive(mechanism, password, &salt))
        });
        (name.clone(), credentials.into())
    };
    let users = &node.config.security.users.0;
    (node.security.logins.configured).get_or_init(|| users.iter().map(of_user).collect());
}

/// Those of the stored credentials of a user that exist for this node, as it verifies them.
pub(crate) fn effective(node: &NodeContext, name: &str, stored: &Credentials) -> Credentials {
    let all = node.security.logins.configured.get();
    let own = all.and_then(|users| users.get(name));
    let effective = stored.iter().filter_map(|(mechanism, credential)| {
        let credential = if is_marked(credential) {
            own?.get(mechanism)?
        } else {
            credential
        };
        Some((*mechanism, credential.clone()))
    });
    effective.collect()
}

/// Whether `proved` is among the [`effective`] credentials. It copies none.
pub(super) fn has_proved(
    node: &NodeContext,
    name: &str,
    stored: &Credentials,
    proved: Proved,
) -> bool {
    let own = (node.security.logins.configured.get()).and_then(|users| users.get(name));
    let of_settings = own.filter(|_| stored.values().any(is_marked));
    let mut credentials = stored
        .values()
        .chain(of_settings.into_iter().flat_map(Credentials::values));
    credentials.any(|credential| Proved::of(&credential.stored_key) == proved)
}

fn derive(mechanism: ScramMechanism, password: &Secret, salt: &[u8]) -> ScramCredential {
    let salted = salted_password(
        hash_of(mechanism),
        password.expose(),
        salt,
        ITERATIONS_DEFAULT,
    );
    credential_of_salted(mechanism, &salted, salt, ITERATIONS_DEFAULT)
}
