//! Tells an administrator whether users have certain passwords. That is no login, so a difference counts as no failed one.

use super::access::{Cluster, op};
use super::logins::configured;
use crate::{NodeContext, RequestContext};
use laminarmq_control::messages::ControlError;
use laminarmq_control::passwords::{Candidate, PasswordRequest, Salt};
use laminarmq_metadata::Credentials;
use serde_json::{Value, json};

pub(crate) fn handle(
    context: RequestContext<'_>,
    request: PasswordRequest,
) -> Result<Value, ControlError> {
    context.permit(op::Alter, Cluster)?;
    let node = context.node;
    Ok(match request {
        PasswordRequest::Salts(users) => json!(Vec::from_iter(
            users.iter().flat_map(|user| salts(node, user))
        )),
        PasswordRequest::Compare(candidates) => {
            json!(Vec::from_iter(
                candidates
                    .iter()
                    .map(|candidate| is_present(node, candidate))
            ))
        }
    })
}

/// Those with which the user logs in at this node.
fn credentials(node: &NodeContext, user: &str) -> Credentials {
    let image = node.image();
    let Some(stored) = image.security().users.get(user) else {
        return Credentials::new();
    };
    configured::effective(node, user, stored)
}

fn salts(node: &NodeContext, user: &str) -> Vec<Salt> {
    let salts = credentials(node, user)
        .into_iter()
        .map(|(mechanism, credential)| Salt {
            user: user.to_owned(),
            mechanism: mechanism as i8,
            iterations: credential.iterations,
            salt: credential.salt,
        });
    salts.collect()
}

fn is_present(node: &NodeContext, candidate: &Candidate) -> bool {
    credentials(node, &candidate.user)
        .iter()
        .any(|(mechanism, credential)| {
            *mechanism as i8 == candidate.mechanism && credential.stored_key == candidate.stored_key
        })
}
