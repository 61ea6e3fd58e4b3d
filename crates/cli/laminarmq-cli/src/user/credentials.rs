//! Reads and changes the SCRAM credentials of users, with Kafka's requests.

use std::collections::BTreeMap;

use laminarmq_client::{Client, ClientError};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::alter_user_scram_credentials::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use laminarmq_kafka::messages::describe_user_scram_credentials::{CredentialInfo, UserName};
use laminarmq_kafka::messages::{
    AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest,
};
use laminarmq_query::quoting::shell_operand;
use laminarmq_security::Secret;
use laminarmq_security::sasl::scram::{self, Hash};
use laminarmq_text::failure::Failure;

/// Kafka's numbers and names.
const MECHANISMS: [(i8, Hash, &str); 2] = [
    (1, Hash::Sha256, "SCRAM-SHA-256"),
    (2, Hash::Sha512, "SCRAM-SHA-512"),
];

/// The credentials of users, by name.
pub(super) type Users = BTreeMap<String, Vec<CredentialInfo>>;

pub(super) fn mechanism_name(credential: &CredentialInfo) -> &'static str {
    let known = MECHANISMS.iter().find(|it| it.0 == credential.mechanism);
    known.map_or("unknown", |it| it.2)
}

pub(super) fn no_such_user(name: &str) -> Failure {
    let create = format!("laminarmq user create {}", shell_operand(name));
    let hint = format_args!("`laminarmq user list` lists the users, `{create}` creates this one");
    Failure::failed(format_args!("there is no user `{name}`")).hint(hint)
}

/// Returns those of the distinct `names` that exist, or all users if there are none.
pub(crate) async fn describe(client: &Client, names: &[&str]) -> Result<Users, ClientError> {
    let names = names.iter().map(|name| UserName {
        name: (*name).to_owned(),
    });
    let users = Some(names.collect());
    let response = client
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

/// Sets the credentials of all mechanisms, so that none keeps an old password. The password itself is not sent.
pub(super) async fn set(client: &Client, name: &str, password: &Secret) -> Result<(), ClientError> {
    let upsertions = MECHANISMS.map(|(mechanism, hash, _)| {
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
    });
    let request = |upsertions: &[ScramCredentialUpsertion]| AlterUserScramCredentialsRequest {
        deletions: Vec::new(),
        upsertions: upsertions.to_vec(),
    };
    let what = format!("cannot set the password of `{name}`");
    alter(client, &what, &upsertions, request).await
}

pub(super) async fn delete(
    client: &Client,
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
    match alter(client, &what, credentials, request).await {
        // The response to an earlier attempt may have been lost.
        Err(error) if error.code() == Some(ErrorCode::RESOURCE_NOT_FOUND) => {
            let is_gone = describe(client, &[name]).await?.is_empty();
            if is_gone { Ok(()) } else { Err(error) }
        }
        result => result,
    }
}

/// Kafka changes only one credential of a user per request, so it gets one after the other.
async fn alter<T>(
    client: &Client,
    what: &str,
    changes: &[T],
    request: impl Fn(&[T]) -> AlterUserScramCredentialsRequest,
) -> Result<(), ClientError> {
    match send(client, what, &request(changes)).await {
        Err(error) if error.code() == Some(ErrorCode::DUPLICATE_RESOURCE) => {}
        result => return result,
    }
    for change in changes.chunks(1) {
        send(client, what, &request(change)).await?;
    }
    Ok(())
}

async fn send(
    client: &Client,
    what: &str,
    request: &AlterUserScramCredentialsRequest,
) -> Result<(), ClientError> {
    let (code, message) = match client.ask(request).await?.results.pop() {
        Some(result) => (result.error_code, result.error_message),
        None => (ErrorCode::UNKNOWN_SERVER_ERROR, None),
    };
    code.ok()
        .map_err(|code| ClientError::refused(what, code, message))
}
