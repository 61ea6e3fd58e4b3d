//! The users that have a password.

use super::call::Call;
use super::operation::{Json, NoParameters};
use super::problem::Problem;
use laminarmq_admin::users;
use laminarmq_broker_services::security::access::{Cluster, op};
use laminarmq_kafka::ErrorCode;
use laminarmq_security::Secret;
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
    let names = users::describe(&call.admin(), &[]).await?.into_keys();
    Ok(Json(Users {
        users: names.map(|name| User { name }).collect(),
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
    Ok(users::set(&call.admin(), &user, &Secret::new(password)).await?)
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
    let admin = call.admin();
    let Some(plan) = users::plan_delete(&admin, &[user.as_str()]).await?.pop() else {
        let detail = "there is no such user".to_owned();
        return Err(Problem::kafka(ErrorCode::RESOURCE_NOT_FOUND, Some(detail)));
    };
    Ok(plan.apply(&admin).await?)
}
