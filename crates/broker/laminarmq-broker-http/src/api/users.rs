//! The users that have a password.

use super::call::Call;
use super::gateway::only;
use super::operation::{Json, NoParameters};
use super::problem::Problem;
use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_broker_services::security::access::{Cluster, op};
use laminarmq_broker_services::security::logins::hash_of;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::alter_user_scram_credentials::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use laminarmq_kafka::messages::{
    AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest,
};
use laminarmq_metadata::ScramMechanism;
use laminarmq_security::sasl::scram::{ITERATIONS_DEFAULT, generate_salt, salted_password};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const PASSWORD_BYTES_MAX: usize = 1024;

#[derive(Serialize, JsonSchema)]
pub(super) struct Users {
    users: Vec<User>,
}

#[derive(Serialize, JsonSchema)]
struct User {
    name: String,
}

pub(super) async fn list(call: Call, _: NoParameters, (): ()) -> Result<Json<Users>, Problem> {
    let request = DescribeUserScramCredentialsRequest { users: None };
    let response = call.ask(0, &request).await?;
    Problem::check(response.error_code, response.error_message)?;
    Ok(Json(Users {
        users: response
            .results
            .into_iter()
            .map(|result| User { name: result.user })
            .collect(),
    }))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct OfUser {
    user: String,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Password {
    password: String,
}

pub(super) async fn set(
    call: Call,
    OfUser { user }: OfUser,
    Json(Password { password }): Json<Password>,
) -> Result<(), Problem> {
    // Before the work of the hashing.
    if call.context().may(op::Alter, Cluster).is_none() {
        call.context().permit(op::Alter, Cluster)?;
    }
    if !(1..=PASSWORD_BYTES_MAX).contains(&password.len()) || password.contains(char::is_control) {
        return Err(Problem::invalid(format!(
            "a password must have 1 to {PASSWORD_BYTES_MAX} bytes, and no control characters"
        )));
    }
    if call.node().image().security().users.get(&user).is_none() {
        check_new_name(&user)?;
    }
    let upsertions = blocking(move || {
        ScramMechanism::ALL.map(|mechanism| {
            let salt = generate_salt();
            let salted =
                salted_password(hash_of(mechanism), &password, &salt, ITERATIONS_DEFAULT).to_vec();
            ScramCredentialUpsertion {
                name: user.clone(),
                mechanism: mechanism as i8,
                iterations: ITERATIONS_DEFAULT.cast_signed(),
                salt: salt.into(),
                salted_password: salted.into(),
            }
        })
    })
    .await
    .ok_or_else(|| Problem::unavailable("the node is stopping"))?;
    let request = AlterUserScramCredentialsRequest {
        upsertions: upsertions.into(),
        deletions: Vec::new(),
    };
    alter(&call, &request).await
}

/// Rejects the names that only Kafka's clients could log in with. The service checks the rules for all users.
fn check_new_name(name: &str) -> Result<(), Problem> {
    // JavaScript also trims the byte order mark.
    let is_blank = |character: char| character.is_whitespace() || character == '\u{feff}';
    let reason = if name.contains(':') {
        "has a colon, which ends the name in a login over HTTP"
    } else if name.trim_matches(is_blank) != name {
        "begins or ends with a blank, which the console removes at a login"
    } else {
        return Ok(());
    };
    Err(Problem::invalid(format!(
        "the name of the user {reason}; choose another name, or run `laminarmq user create` if only Kafka clients use it"
    )))
}

pub(super) async fn delete(call: Call, OfUser { user }: OfUser, (): ()) -> Result<(), Problem> {
    call.context().permit(op::Describe, Cluster)?;
    let mechanisms = call
        .node()
        .image()
        .security()
        .users
        .get(&user)
        .map(|credentials| Vec::from_iter(credentials.keys().copied()));
    let mechanisms = mechanisms.ok_or_else(|| {
        Problem::kafka(
            ErrorCode::RESOURCE_NOT_FOUND,
            Some("there is no such user".to_owned()),
        )
    })?;
    let deletions = mechanisms
        .into_iter()
        .map(|mechanism| ScramCredentialDeletion {
            name: user.clone(),
            mechanism: mechanism as i8,
        })
        .collect();
    let request = AlterUserScramCredentialsRequest {
        deletions,
        upsertions: Vec::new(),
    };
    alter(&call, &request).await
}

async fn alter(call: &Call, request: &AlterUserScramCredentialsRequest) -> Result<(), Problem> {
    let result = only(call.ask(0, request).await?.results)?;
    Problem::check(result.error_code, result.error_message)
}
