//! The users who log in with passwords, that is their SCRAM credentials.

use std::collections::{BTreeMap, BTreeSet};

use laminarmq_control::messages::Request;
use laminarmq_control::passwords::{self, Candidate, PasswordRequest, Salt};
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
use crate::{Admin, ClientError, Consent, Doubt, Feature};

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
///
/// A credential that has this password keeps its salt, so that it does not change, and its connections stay.
pub async fn set(admin: &Admin, name: &str, password: &Secret) -> Result<(), ClientError> {
    let kept = match compare(admin, &[(name, password)]).await {
        Err(error) if error.retriable() => return Err(error),
        // The change fails for the same reason, and says so better.
        compared => compared.ok().flatten().into_iter().flatten(),
    };
    let kept = Vec::from_iter(kept.filter(|(_, is_same)| *is_same).map(|(salt, _)| salt));
    let user = name.to_owned();
    let password = password.clone();
    let upsertions = hashing(move || upsertions(&user, &password, &kept)).await;
    let request = |upsertions: &[ScramCredentialUpsertion]| AlterUserScramCredentialsRequest {
        deletions: Vec::new(),
        upsertions: upsertions.to_vec(),
    };
    let what = format!("cannot set the password of `{name}`");
    alter(admin, &what, &upsertions, request).await
}

/// Each hash of a password keeps a thread busy for some milliseconds.
async fn hashing<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match spawn_blocking(work).await {
        Ok(result) => result,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        // The runtime is shutting down, and drops this task too.
        Err(_) => std::future::pending().await,
    }
}

fn upsertions(name: &str, password: &Secret, kept: &[Salt]) -> [ScramCredentialUpsertion; 2] {
    MECHANISMS.map(|(mechanism, hash, _)| {
        let (salt, iterations) = match kept.iter().find(|salt| salt.mechanism == mechanism) {
            Some(kept) => (kept.salt.clone(), kept.iterations),
            None => (scram::generate_salt(), scram::ITERATIONS_DEFAULT),
        };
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

/// The users that have a credential with another password than the given one. `None`: the cluster cannot compare passwords.
pub async fn with_other_passwords(
    admin: &Admin,
    passwords: &[(&str, &Secret)],
) -> Result<Option<BTreeSet<String>>, ClientError> {
    let mut users = BTreeSet::new();
    for some in passwords.chunks(passwords::USERS_MAX) {
        let Some(compared) = compare(admin, some).await? else {
            return Ok(None);
        };
        let differing = compared.into_iter().filter(|(_, is_same)| !is_same);
        users.extend(differing.map(|(salt, _)| salt.user));
    }
    Ok(Some(users))
}

/// For each credential of these users, whether it has the given password.
async fn compare(
    admin: &Admin,
    passwords: &[(&str, &Secret)],
) -> Result<Option<Vec<(Salt, bool)>>, ClientError> {
    if !admin.has_feature(Feature::PasswordComparison).await? {
        return Ok(None);
    }
    let passwords = (passwords.iter()).map(|&(user, password)| (user.to_owned(), password.clone()));
    let passwords = BTreeMap::from_iter(passwords);
    let request = Request::Passwords(PasswordRequest::Salts(passwords.keys().cloned().collect()));
    let salts: Vec<Salt> = admin.control_any(&request).await?;
    if salts.is_empty() {
        return Ok(Some(Vec::new()));
    }
    let (salts, candidates): (Vec<_>, _) = hashing(move || {
        let pairs = salts.into_iter().filter_map(|salt| {
            let candidate = candidate(&salt, passwords.get(&salt.user)?)?;
            Some((salt, candidate))
        });
        pairs.unzip()
    })
    .await;
    let request = Request::Passwords(PasswordRequest::Compare(candidates));
    let results: Vec<bool> = admin.control_any(&request).await?;
    Ok(Some(salts.into_iter().zip(results).collect()))
}

/// `None`: the broker has named a mechanism or a cost that no credential has.
fn candidate(of: &Salt, password: &Secret) -> Option<Candidate> {
    let (_, hash, _) = MECHANISMS
        .into_iter()
        .find(|known| known.0 == of.mechanism)?;
    let iterations = Some(of.iterations).filter(|count| *count <= scram::ITERATIONS_MAX)?;
    let salted = scram::salted_password(hash, password.expose(), &of.salt, iterations);
    let credential = scram::Credential::from_salted_password(hash, &salted, &of.salt, iterations);
    Some(Candidate {
        user: of.user.clone(),
        mechanism: of.mechanism,
        stored_key: credential.stored_key,
    })
}

/// What the deletion of a user does to the ACLs that allow something to its name. Denials always stay, because their removal can grant
/// rights.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rights {
    Delete,
    /// They apply to a later user, a certificate or a token with this name.
    Keep,
}

/// The deletion of one user.
#[derive(Debug)]
pub struct DeletePlan {
    pub name: String,
    credentials: Vec<CredentialInfo>,
    pub deleted_acls: Vec<Acl>,
    pub remaining_acls: Vec<Acl>,
}

#[derive(Debug, thiserror::Error)]
pub enum DeleteError {
    /// A user has rights, and the caller has not said whether they go.
    #[error(transparent)]
    Undecided(#[from] Doubt),
    #[error(
        "`{0}` cannot delete itself together with its rights, because either step would prevent the other; let another administrator do that"
    )]
    OwnRights(String),
    #[error(transparent)]
    Client(#[from] ClientError),
}

/// Returns a plan for each of the distinct `names` that exists, sorted by name.
pub async fn plan_delete(
    admin: &Admin,
    names: &[&str],
    rights: Option<Rights>,
    caller: Option<&str>,
) -> Result<Vec<DeletePlan>, DeleteError> {
    assert!(!names.is_empty(), "an empty list would select all users");
    let mut users = describe(admin, names).await?;
    let acls = match acls::list(admin).await {
        Err(error) if error.code() == Some(ErrorCode::SECURITY_DISABLED) => Vec::new(),
        listed => listed?,
    };
    if matches!(rights, Some(Rights::Delete)) {
        // The user of a certificate or a token has nothing but its rights.
        let owners = acls
            .iter()
            .filter(|acl| !acl.denies())
            .filter_map(Acl::user);
        for name in owners.filter(|name| names.contains(name)) {
            users.entry(name.to_owned()).or_default();
        }
    }
    let mut plans = DeletePlan::of(users, &acls);
    for plan in &mut plans {
        plan.decide(rights)?;
        if caller == Some(&plan.name) && !plan.deleted_acls.is_empty() {
            return Err(DeleteError::OwnRights(plan.name.clone()));
        }
    }
    Ok(plans)
}

impl DeletePlan {
    /// All ACLs remain.
    pub fn of(users: Users, acls: &[Acl]) -> Vec<Self> {
        let plans = users.into_iter().map(|(name, credentials)| {
            let own = acls.iter().filter(|acl| acl.user() == Some(name.as_str()));
            Self {
                deleted_acls: Vec::new(),
                remaining_acls: own.cloned().collect(),
                name,
                credentials,
            }
        });
        plans.collect()
    }

    fn decide(&mut self, rights: Option<Rights>) -> Result<(), Doubt> {
        let is_right = |acl: &Acl| !acl.denies();
        match rights {
            Some(Rights::Delete) => {
                self.deleted_acls = (self.remaining_acls)
                    .extract_if(.., |acl| is_right(acl))
                    .collect();
            }
            None if self.remaining_acls.iter().any(is_right) => {
                let what = format_args!(
                    "`{}` has rights, which a later user, a certificate or a token with that name would get",
                    self.name
                );
                return Err(
                    Doubt::new(what, Consent::KeepAcls).remedy("add --delete-acls to delete them")
                );
            }
            None | Some(Rights::Keep) => {}
        }
        Ok(())
    }

    /// The rights go first, so that the same command completes an interrupted deletion.
    pub async fn apply(&self, admin: &Admin) -> Result<(), ClientError> {
        if !self.deleted_acls.is_empty() {
            acls::delete(admin, &self.deleted_acls).await?;
        }
        if self.credentials.is_empty() {
            return Ok(());
        }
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
