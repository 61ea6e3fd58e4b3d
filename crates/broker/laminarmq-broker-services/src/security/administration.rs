//! What changes of users and of ACLs have in common: their errors, and the way to the metadata and the audit log.

use super::access::Denied;
use super::audit::{self, Event, Outcome};
use crate::change::within;
use crate::security::limits::administration::{
    ADMIN_CHANGE_WAIT_MAX, ADMIN_COMMAND_BYTES, ADMIN_ENTRIES_MAX,
};
use crate::{ChangeError, RequestContext};
use laminarmq_metadata::{Applied, Command, SecurityCommand, SecurityRejection, UserCommand};
use std::borrow::Cow;
use std::collections::BTreeMap;

/// No message repeats a text of the request, so a response is at most a constant factor larger than its request.
#[derive(Debug, Clone, thiserror::Error)]
pub enum AdminError {
    #[error(transparent)]
    Denied(#[from] Denied),
    #[error(
        "this broker has no logins, so every client may do everything; `laminarmq serve --secure` turns on logins and ACLs"
    )]
    NoAuthorizer,
    #[error("{0}")]
    Invalid(Cow<'static, str>),
    #[error("more than {ADMIN_ENTRIES_MAX} {0} in one request; send several")]
    TooMany(&'static str),
    #[error("the SCRAM mechanism {0} is unknown; 1 is SCRAM-SHA-256, 2 is SCRAM-SHA-512")]
    Mechanism(i8),
    #[error("{0}")]
    Credential(Cow<'static, str>),
    #[error("the user occurs more than once in the request")]
    Twice,
    #[error("there is no such user")]
    NoUser,
    #[error("the user has no credential of this mechanism")]
    NoCredential,
    #[error(
        "the last administrator cannot delete itself; first allow another user Alter on the cluster, or run \
         `laminarmq user delete` on the machine of a node"
    )]
    LastAdministrator,
    #[error(transparent)]
    Rejected(#[from] SecurityRejection),
    #[error(transparent)]
    Change(#[from] ChangeError),
}

impl AdminError {
    /// `what` is the plural of what is counted.
    pub fn check_count(count: usize, what: &'static str) -> Result<(), Self> {
        if count > ADMIN_ENTRIES_MAX {
            Err(Self::TooMany(what))
        } else {
            Ok(())
        }
    }
}

/// An entry of a command.
pub(super) trait Entry {
    /// At least its encoded size.
    fn bytes(&self) -> usize;

    /// Its resource and what happens to it, for the audit log.
    fn describe(&self) -> (String, String);
}

/// Commits the entries in order, in as few commands as their size allows, and returns the result of each. After a command
/// has failed, no further one is proposed.
pub(super) async fn commit_all<E: Entry>(
    context: RequestContext<'_>,
    entries: &[E],
    command: impl Fn(&[E]) -> SecurityCommand,
) -> Vec<Result<(), AdminError>> {
    let mut results = Vec::with_capacity(entries.len());
    let mut result = Ok(());
    for part in split(entries) {
        if result.is_ok() {
            result = commit(context, command(part)).await;
            part.iter().for_each(|it| record(context, it, &result));
        }
        results.resize(results.len() + part.len(), result.clone());
    }
    results
}

/// Returns once this node has every change that any node has acknowledged. Otherwise a deletion could miss what it is to delete.
pub(super) async fn catch_up(context: RequestContext<'_>) -> Result<(), AdminError> {
    if context.node.cluster.is_alone() {
        return Ok(());
    }
    let nothing = UserCommand::AlterAll(BTreeMap::new());
    commit(context, SecurityCommand::Users(nothing)).await
}

pub(super) async fn commit(
    context: RequestContext<'_>,
    command: SecurityCommand,
) -> Result<(), AdminError> {
    let proposal = context.node.controller.propose(Command::Security(command));
    let ongoing = "the change may still take effect";
    let applied = within(ADMIN_CHANGE_WAIT_MAX, ongoing, proposal).await?;
    match applied.map_err(ChangeError::from)? {
        Applied::Security(result) => Ok(result?),
        other => unreachable!("the result of a security command is {other:?}"),
    }
}

fn split<E: Entry>(mut rest: &[E]) -> impl Iterator<Item = &[E]> {
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let fitting = rest.iter().take_while(|acl| {
            bytes += acl.bytes();
            bytes <= ADMIN_COMMAND_BYTES
        });
        let count = fitting.count();
        assert!(
            count > 0 || rest.is_empty(),
            "entries are validated to be short"
        );
        rest.split_off(..count).filter(|part| !part.is_empty())
    })
}

/// A failure is recorded too, because its outcome may be unknown.
fn record(context: RequestContext<'_>, entry: &impl Entry, result: &Result<(), AdminError>) {
    let (resource, change) = entry.describe();
    let detail = match result {
        Ok(()) => change,
        Err(error) => format!("failed ({error}): {change}"),
    };
    let event = Event {
        request: context.request,
        operation: "Alter",
        resource: &resource,
        outcome: Outcome::Allowed,
        detail: &detail,
    };
    audit::record(context, event);
}
