//! With `--acl-mode allow-if-none`, a resource is open to all users once its last ACL is removed.

use laminarmq_control::explain::{Question, Reason};

use super::requests::{explain, list};
use super::rule::{
    Acl, CLUSTER, CLUSTER_NAME, GROUP, Operation, Pattern, TOPIC, TRANSACTIONAL_ID, principal,
};
use crate::{Admin, ClientError};

pub const OPENING_RISK: &str = "with --acl-mode allow-if-none, the removal of the last ACL of a resource opens it to all users";
/// Any name serves that is not that of a super user.
const ORDINARY_USER: &str = "any ordinary user";

/// Whether the removal of these ACLs may open a resource. Kafka does not tell its mode.
pub async fn may_open(admin: &Admin, removed: &[Acl]) -> Result<bool, ClientError> {
    if removed.is_empty() || !admin.has_control().await? {
        return Ok(false);
    }
    let present = list(admin).await?;
    let remaining = Vec::from_iter(present.iter().filter(|acl| !removed.contains(acl)));
    let is_last = |acl: &Acl| {
        !remaining
            .iter()
            .any(|other| other.pattern.covers(&acl.pattern))
    };
    Ok(removed.iter().any(is_last) && may_allow_if_none(admin, &present).await?)
}

/// Only the decision about a resource without an ACL shows the mode. If every resource has one, the mode is unknown.
pub async fn may_allow_if_none(admin: &Admin, present: &[Acl]) -> Result<bool, ClientError> {
    // Only a pattern for all resources of a type matches the empty name.
    let candidates = [
        Pattern::literal(TRANSACTIONAL_ID, ""),
        Pattern::literal(GROUP, ""),
        Pattern::literal(TOPIC, ""),
        Pattern::literal(CLUSTER, CLUSTER_NAME),
    ];
    let lacks_acl = |resource: &&Pattern| !present.iter().any(|acl| acl.pattern.covers(resource));
    let Some(resource) = candidates.iter().find(lacks_acl) else {
        return Ok(true);
    };
    let question = Question {
        principal: Some(principal(ORDINARY_USER)),
        host: None,
        operation: Operation::Describe as i8,
        resource_type: resource.resource_type,
        name: resource.name.clone(),
    };
    let mut attempts = admin.attempts(admin.options().delivery_timeout);
    loop {
        match explain(admin, question.clone()).await {
            Ok(decision) => return Ok(decision.is_allowed && decision.reason == Reason::NoRule),
            Err(error) => attempts.after(error).await?,
        }
    }
}
