//! The users who log in with passwords, that is their SCRAM credentials.

use std::collections::{BTreeMap, BTreeSet};

use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::alter_user_scram_credentials::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use laminarmq_kafka::messages::describe_user_scram_credentials::{CredentialInfo, UserName};
use laminarmq_kafka::messages::{
    AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest,
};
use laminarmq_security::Secret;
use laminarmq_security::sasl::scram::{self, Hash};
use tokio::task::spawn_blocking;

use crate::acls::{self, Acl, WILDCARD};
use crate::{Admin, ClientError};

/// Kafka's numbers and names.
const MECHANISMS: [(i8, Hash, &str); 2] = [
    (1, Hash::Sha256, "SCRAM-SHA-256"),
    (2, Hash::Sha512, "SCRAM-SHA-512"),
];

/// The credentials of users, by name.
pub type Users = BTreeMap<String, Vec<CredentialInfo>>;

pub fn mechanism_name(credential: &CredentialInfo) -> &'static str {
    let known = MECHANISMS.iter().find(|it| it.0 == credential.mechanism);
    known.map_or("unknown", |it| it.2)
}

/// Returns those of the distinct `names` that exist, or all users if there are none.
pub async fn describe(admin: &Admin, names: &[&str]) -> Result<Users, ClientError> {
    let names = names.iter().map(|name| UserName {
        name: (*name).to_owned(),
    });
    let users = Some(names.collect());
    let response = admin
        .ask(&DescribeUserScramCredentialsRequest { users })
        .await?;
    let refused = |code, message| ClientError::refused("cannot read the users", code, message);
    if !response.error_code.is_none() {
        return Err(refused(response.error_code, response.error_message));
    }
    let mut users = Users::new();
    for result in response.results {
        match result.error_code {
            ErrorCode::NONE => drop(users.insert(result.user, result.credential_infos)),
            ErrorCode::RESOURCE_NOT_FOUND => {}
            code => return Err(refused(code, result.error_message)),
        }
    }
    Ok(users)
}

/// Those of `names` that could have a password and have none. It is empty if the cluster does not tell.
pub async fn without_password(admin: &Admin, names: &[String]) -> Vec<String> {
    let mut named = BTreeSet::from_iter(names.iter().map(String::as_str));
    named.retain(|name| ![WILDCARD, "ANONYMOUS"].contains(name));
    let named = Vec::from_iter(named);
    if named.is_empty() {
        return Vec::new();
    }
    let Ok(users) = describe(admin, &named).await else {
        return Vec::new();
    };
    let unknown = named.into_iter().filter(|name| !users.contains_key(*name));
    unknown.map(str::to_owned).collect()
}

/// Sets the credentials of all mechanisms, so that none keeps an old password. The password itself is not sent.
pub async fn set(admin: &Admin, name: &str, password: &Secret) -> Result<(), ClientError> {
    let user = name.to_owned();
    let password = password.clone();
    let upsertions = match spawn_blocking(move || upsertions(&user, &password)).await {
        Ok(upsertions) => upsertions,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        // The runtime is shutting down, and drops this task too.
        Err(_) => std::future::pending().await,
    };
    let request = |upsertions: &[ScramCredentialUpsertion]| AlterUserScramCredentialsRequest {
        deletions: Vec::new(),
        upsertions: upsertions.to_vec(),
    };
    let what = format!("cannot set the password of `{name}`");
    alter(admin, &what, &upsertions, request).await
}

/// It keeps a thread busy for some milliseconds.
fn upsertions(name: &str, password: &Secret) -> [ScramCredentialUpsertion; 2] {
    MECHANISMS.map(|(mechanism, hash, _)| {
        let salt = scram::generate_salt();
        let iterations = scram::ITERATIONS_DEFAULT;
        let salted = scram::salted_password(hash, password.expose(), &salt, iterations);
        ScramCredentialUpsertion {
            name: name.to_owned(),
            mechanism,
            iterations: iterations.cast_signed(),
            salt: salt.into(),
            salted_password: salted.to_vec().into(),
        }
    })
}

/// The deletion of one user.
#[derive(Debug)]
pub struct DeletePlan {
    pub name: String,
    credentials: Vec<CredentialInfo>,
    /// They stay, and apply to a later user, a certificate or a token with this name.
    pub remaining_acls: Vec<Acl>,
}

/// Returns a plan for each of the distinct `names` that exists, sorted by name.
pub async fn plan_delete(admin: &Admin, names: &[&str]) -> Result<Vec<DeletePlan>, ClientError> {
    assert!(!names.is_empty(), "an empty list would select all users");
    let users = describe(admin, names).await?;
    // A node without logins lists no ACLs.
    let acls = acls::list(admin).await.unwrap_or_default();
    Ok(DeletePlan::of(users, &acls))
}

impl DeletePlan {
    pub fn of(users: Users, acls: &[Acl]) -> Vec<Self> {
        let plans = users.into_iter().map(|(name, credentials)| {
            let own = acls.iter().filter(|acl| acl.user() == Some(name.as_str()));
            Self {
                remaining_acls: own.cloned().collect(),
                name,
                credentials,
            }
        });
        plans.collect()
    }

    pub async fn apply(&self, admin: &Admin) -> Result<(), ClientError> {
        delete(admin, &self.name, &self.credentials).await
    }
}

async fn delete(
    admin: &Admin,
    name: &str,
    credentials: &[CredentialInfo],
) -> Result<(), ClientError> {
    let deletion = |credential: &CredentialInfo| ScramCredentialDeletion {
        name: name.to_owned(),
        mechanism: credential.mechanism,
    };
    let request = |credentials: &[CredentialInfo]| AlterUserScramCredentialsRequest {
        deletions: credentials.iter().map(deletion).collect(),
        upsertions: Vec::new(),
    };
    let what = format!("cannot delete user `{name}`");
    match alter(admin, &what, credentials, request).await {
        // The response to an earlier attempt may have been lost.
        Err(error) if error.code() == Some(ErrorCode::RESOURCE_NOT_FOUND) => {
            let is_gone = describe(admin, &[name]).await?.is_empty();
            if is_gone { Ok(()) } else { Err(error) }
        }
        result => result,
    }
}

/// Kafka changes only one credential of a user per request, so it gets one after the other.
async fn alter<T>(
    admin: &Admin,
    what: &str,
    changes: &[T],
    request: impl Fn(&[T]) -> AlterUserScramCredentialsRequest,
) -> Result<(), ClientError> {
    match send(admin, what, &request(changes)).await {
        Err(error) if error.code() == Some(ErrorCode::DUPLICATE_RESOURCE) => {}
        result => return result,
    }
    for change in changes.chunks(1) {
        send(admin, what, &request(change)).await?;
    }
    Ok(())
}

async fn send(
    admin: &Admin,
    what: &str,
    request: &AlterUserScramCredentialsRequest,
) -> Result<(), ClientError> {
    let (code, message) = match admin.ask(request).await?.results.pop() {
        Some(result) => (result.error_code, result.error_message),
        None => (ErrorCode::UNKNOWN_SERVER_ERROR, None),
    };
    code.ok()
        .map_err(|code| ClientError::refused(what, code, message))
}
