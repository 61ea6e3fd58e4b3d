//! Lists and changes the SCRAM credentials of users. This works without logins too, so that users can be prepared.

use super::access::{Cluster, Permit, op};
use super::administration::{AdminError, Entry, catch_up, commit_all};
use super::logins::{configured, credential_of_salted, hash_of};
use crate::RequestContext;
use laminarmq_metadata::access::{Subject, Verdict};
use laminarmq_metadata::{
    CredentialChanges, SALT_BYTES_MAX, ScramCredential, ScramMechanism, SecurityCommand,
    USER_BYTES_MAX, UserCommand, Users,
};
use laminarmq_security::sasl::scram::{ITERATIONS_MAX, ITERATIONS_MIN};
use laminarmq_types::access::{Principal, user_name_flaw};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A result for each distinct user, by name.
pub type ByUser<T> = BTreeMap<String, Result<T, AdminError>>;

/// The mechanisms of a user, with their iterations.
pub type Described = Vec<(ScramMechanism, u32)>;

/// A change of one credential, as a client has sent it.
pub struct Alteration<'a> {
    pub user: &'a str,
    /// Kafka's number.
    pub mechanism: i8,
    /// `None` deletes the credential.
    pub password: Option<Salted<'a>>,
}

/// It is enough to log in, so it has no `Debug`, and only keys that are derived from it are stored.
pub struct Salted<'a> {
    pub iterations: i32,
    pub salt: &'a [u8],
    pub password: &'a [u8],
}

/// Without names, it describes all users. It omits those who come only from the settings of other nodes.
pub fn describe(
    context: RequestContext<'_>,
    _: Permit<op::Describe, Cluster>,
    names: Vec<String>,
) -> ByUser<Described> {
    let image = context.node.image();
    let users = &image.security().users;
    let find = |name: &str| {
        let credentials = configured::effective(context.node, name, users.get(name)?);
        (!credentials.is_empty()).then_some(credentials)
    };
    let names = if names.is_empty() {
        let all = users.iter().map(|(name, _)| name.to_string());
        all.filter(|name| find(name).is_some()).collect()
    } else {
        names
    };
    let mut results = ByUser::new();
    for name in names {
        let result = match find(&name) {
            _ if results.contains_key(&name) => Err(AdminError::Twice),
            Some(user) => Ok(user.iter().map(|(of, it)| (*of, it.iterations)).collect()),
            None => Err(AdminError::NoUser),
        };
        results.insert(name, result);
    }
    results
}

/// All changes of a user take effect together, or none does.
///
/// Without alterations it returns once this node has all earlier changes of users and ACLs. Commands wait for the nodes so.
pub async fn alter(
    context: RequestContext<'_>,
    _: Permit<op::Alter, Cluster>,
    alterations: &[Alteration<'_>],
) -> Result<ByUser<()>, AdminError> {
    if alterations.is_empty() || alterations.iter().any(|it| it.password.is_none()) {
        catch_up(context).await?;
    }
    let mut results = ByUser::new();
    let mut changes = Vec::new();
    let mut planned = plan(&context.node.image().security().users, alterations);
    keep_last_administrator(context, &mut planned);
    for (name, planned) in planned {
        match planned {
            Ok(credentials) => changes.push(Change { name, credentials }),
            Err(error) => drop(results.insert(name, Err(error))),
        }
    }
    let committed = commit_all(context, &changes, command).await;
    results.extend(changes.into_iter().map(|it| it.name).zip(committed));
    Ok(results)
}

fn plan(users: &Users, alterations: &[Alteration<'_>]) -> ByUser<CredentialChanges> {
    let mut planned = ByUser::new();
    for alteration in alterations {
        let entry = planned.entry(alteration.user.to_owned());
        let result = entry.or_insert_with(|| Ok(CredentialChanges::new()));
        if let Ok(changes) = result
            && let Err(error) = add(users, alteration, changes)
        {
            *result = Err(error);
        }
    }
    planned
}

/// Rejects the deletion of the caller, unless a user with a password remains who may create users. The broker cannot know whether
/// a certificate or a token exists for any other name.
fn keep_last_administrator(context: RequestContext<'_>, planned: &mut ByUser<CredentialChanges>) {
    let Principal::User(caller) = &context.caller.principal else {
        return;
    };
    let image = context.node.image();
    let users = &image.security().users;
    let is_deleted = |name: &str| match (users.get(name), planned.get(name)) {
        (Some(credentials), Some(Ok(changes))) => credentials
            .keys()
            .all(|mechanism| matches!(changes.get(mechanism), Some(None))),
        _ => false,
    };
    let is_administrator = |name: &Arc<str>| {
        let subject = Subject {
            principal: &Principal::User(Arc::clone(name)),
            address: context.caller.address().map(|address| address.ip()),
        };
        let authorizer = &context.node.security.authorizer;
        let verdict = authorizer.authorize(image.acl_index(), subject, op::Alter, Cluster);
        matches!(verdict, Verdict::Allowed(_))
    };
    let mut remaining = users.iter().filter(|(name, _)| !is_deleted(name));
    if is_deleted(caller)
        && is_administrator(caller)
        && !remaining.any(|(name, _)| is_administrator(name))
    {
        planned.insert(caller.to_string(), Err(AdminError::LastAdministrator));
    }
}

fn add(
    users: &Users,
    alteration: &Alteration<'_>,
    changes: &mut CredentialChanges,
) -> Result<(), AdminError> {
    // Settings can define users with names that are rejected here, and those must be deletable.
    if alteration.password.is_some() || users.get(alteration.user).is_none() {
        check_name(alteration.user)?;
    }
    let mechanism = ScramMechanism::from_code(alteration.mechanism);
    let mechanism = mechanism.ok_or(AdminError::Mechanism(alteration.mechanism))?;
    // Kafka's protocol does not let one request both set and delete credentials of a user.
    let is_mixed = |it: &Option<_>| it.is_some() != alteration.password.is_some();
    if changes.contains_key(&mechanism) || changes.values().any(is_mixed) {
        return Err(AdminError::Twice);
    }
    let present = users.get(alteration.user).and_then(|it| it.get(&mechanism));
    let change = match (&alteration.password, present) {
        (Some(salted), _) => Some(credential(mechanism, salted)?),
        (None, Some(_)) => None,
        (None, None) => return Err(AdminError::NoCredential),
    };
    changes.insert(mechanism, change);
    Ok(())
}

fn check_name(name: &str) -> Result<(), AdminError> {
    user_name_flaw(name).map_or(Ok(()), |why| Err(AdminError::Credential(why.into())))
}

fn credential(
    mechanism: ScramMechanism,
    salted: &Salted<'_>,
) -> Result<ScramCredential, AdminError> {
    let unacceptable = |why: String| Err(AdminError::Credential(why.into()));
    let iterations = u32::try_from(salted.iterations).unwrap_or(0);
    if !(ITERATIONS_MIN..=ITERATIONS_MAX).contains(&iterations) {
        return unacceptable(format!(
            "the number of iterations must be from {ITERATIONS_MIN} to {ITERATIONS_MAX}"
        ));
    }
    if !(1..=SALT_BYTES_MAX).contains(&salted.salt.len()) {
        return unacceptable(format!("the salt must have 1 to {SALT_BYTES_MAX} bytes"));
    }
    // No password could match one of another length, but anybody could log in with an empty one.
    let bytes = hash_of(mechanism).output_bytes();
    if salted.password.len() != bytes {
        return unacceptable(format!(
            "the salted password of {} must have {bytes} bytes",
            name_of(mechanism)
        ));
    }
    Ok(credential_of_salted(
        mechanism,
        salted.password,
        salted.salt,
        iterations,
    ))
}

fn name_of(mechanism: ScramMechanism) -> &'static str {
    match mechanism {
        ScramMechanism::Sha256 => "SCRAM-SHA-256",
        ScramMechanism::Sha512 => "SCRAM-SHA-512",
    }
}

#[derive(Debug)]
struct Change {
    name: String,
    credentials: CredentialChanges,
}

impl Entry for Change {
    fn bytes(&self) -> usize {
        USER_BYTES_MAX
    }

    fn describe(&self) -> (String, String) {
        let changes = self.credentials.iter().map(|(of, change)| match change {
            Some(it) => format!("set {} with {} iterations", name_of(*of), it.iterations),
            None => format!("delete {}", name_of(*of)),
        });
        let changes: Vec<_> = changes.collect();
        (format!("User:{}", self.name), changes.join(", "))
    }
}

fn command(changes: &[Change]) -> SecurityCommand {
    let users = changes
        .iter()
        .map(|it| (it.name.clone(), it.credentials.clone()));
    SecurityCommand::Users(UserCommand::AlterAll(users.collect()))
}
