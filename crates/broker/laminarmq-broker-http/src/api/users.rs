//! The users that have a password.

use super::call::Call;
use super::operation::{Json, NoParameters};
use super::problem::Problem;
use laminarmq_admin::users::{self, DeleteError, Rights};
use laminarmq_broker_services::Principal;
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

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Deletion {
    user: String,
    /// Whether the ACLs that allow something to the user go too. It is required if there are any, because they also apply to a later
    /// user, a certificate or a token with this name.
    delete_acls: Option<bool>,
}

pub(super) async fn delete(call: Call, deletion: Deletion, (): ()) -> Result<(), Problem> {
    call.context().permit(op::Describe, Cluster)?;
    let admin = call.admin();
    let rights = (deletion.delete_acls).map(|deletes| {
        if deletes {
            Rights::Delete
        } else {
            Rights::Keep
        }
    });
    let caller = match &call.context().caller.principal {
        Principal::User(name) => Some(name.to_string()),
        _ => None,
    };
    let names = [deletion.user.as_str()];
    let planned = users::plan_delete(&admin, &names, rights, caller.as_deref()).await;
    let mut plans = planned.map_err(|error| match error {
        DeleteError::Undecided(doubt) => Problem::invalid(format!(
            "{doubt}; add delete_acls=true or delete_acls=false"
        )),
        DeleteError::OwnRights(_) => Problem::invalid(error.to_string()),
        DeleteError::Client(error) => error.into(),
    })?;
    let Some(plan) = plans.pop() else {
        let detail = "there is no such user".to_owned();
        return Err(Problem::kafka(ErrorCode::RESOURCE_NOT_FOUND, Some(detail)));
    };
    Ok(plan.apply(&admin).await?)
}
