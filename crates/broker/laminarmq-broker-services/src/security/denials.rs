//! Finds ACLs that can never match. Commands and routes reject all of them. Kafka's clients get an error only for a denial, because
//! Kafka accepts both kinds, and only one that denies nothing goes unnoticed.
//!
//! Subjects of the registry and users with a password may have nearly any name, so a name that one of them has is never a flaw.

use super::access::{Cluster, Group, Topic, TransactionalId};
use crate::security::limits::administration::FLAWED_DENIALS_SHOWN_MAX;
use crate::{NodeContext, RequestContext, schemas};
use laminarmq_broker_node::limits::api::LEADER_WAIT_MAX;
use laminarmq_metadata::{Acl, AclEntry, ResourcePattern};
use laminarmq_schema::registry::Deleted;
use laminarmq_security::tls::{SubjectFlaw, subject_flaw};
use laminarmq_types::access::{Operation, PatternType, Permission, ResourceType};
use laminarmq_types::topic_names::{NameError, SCHEMAS_TOPIC, check_name};
use std::sync::Arc;

/// Why an ACL can never match. It repeats no text of the ACL.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Flaw {
    #[error(
        "`*` is a wildcard only as a whole literal name; for the topics that start with a text, use a prefix without `*`"
    )]
    StarInTopic,
    #[error("no topic can have this name ({0})")]
    Topic(NameError),
    #[error("a subject of the registry has the rights of its topic; leave out `-key` or `-value`")]
    Suffix,
    #[error("no request needs this operation on this type of resource")]
    Operation,
    #[error("`*` is a wildcard only as `User:*`; name each user")]
    StarInUser,
    #[error("the name of the user has a control character, or a space at its start or its end")]
    Padding,
    #[error("{0}; write it as the audit log shows it, such as User:CN=shop,O=Example")]
    Subject(SubjectFlaw),
}

/// `None` for an ACL that allows something.
pub fn flaw(node: &NodeContext, pattern: &ResourcePattern, entry: &AclEntry) -> Option<Flaw> {
    if entry.permission != Permission::Deny {
        return None;
    }
    flaw_of_any(node, pattern, entry)
}

pub fn flaw_of_any(
    node: &NodeContext,
    pattern: &ResourcePattern,
    entry: &AclEntry,
) -> Option<Flaw> {
    topic_flaw(node, pattern)
        .or_else(|| user_flaw(node, entry.principal.strip_prefix("User:")?))
        .or_else(|| {
            (!exists_on(node, entry.operation, pattern.resource_type)).then_some(Flaw::Operation)
        })
}

fn topic_flaw(node: &NodeContext, pattern: &ResourcePattern) -> Option<Flaw> {
    let name = pattern.name.as_str();
    let is_prefix = pattern.pattern_type == PatternType::Prefixed;
    if pattern.resource_type != ResourceType::Topic || (name == "*" && !is_prefix) {
        return None;
    }
    // The subjects of Protobuf's imports are paths.
    let flaw = match check_name(&name.replace('/', "_")).err()? {
        NameError::Reserved => return None,
        NameError::Dots if is_prefix => return None,
        NameError::Character('*') => Flaw::StarInTopic,
        other => Flaw::Topic(other),
    };
    let registry = node.schemas.catalog.read();
    let subjects = || registry.subjects(name, Deleted::Include);
    if subjects().any(|it| is_prefix || schemas::resource(it).0 == name) {
        return None;
    }
    if subjects().any(|it| it == name) {
        return Some(Flaw::Suffix);
    }
    Some(flaw)
}

fn user_flaw(node: &NodeContext, user: &str) -> Option<Flaw> {
    if user == "*" || node.image().security().users.get(user).is_some() {
        return None;
    }
    if user.ends_with('*') {
        return Some(Flaw::StarInUser);
    }
    if user.contains(char::is_control) || (user.trim() != user && !user.ends_with("\\ ")) {
        return Some(Flaw::Padding);
    }
    let security = &node.config.security;
    let has_only_plain_subjects = security.principal_rules == "DEFAULT" && security.oauth.is_none();
    match subject_flaw(user)? {
        // A rule can change the case, and the tokens of a provider with LDAP can have such names.
        SubjectFlaw::Keyword if !has_only_plain_subjects => None,
        flaw => Some(Flaw::Subject(flaw)),
    }
}

/// What only Kafka supports counts too, so that its ACLs can be copied.
fn exists_on(node: &NodeContext, operation: Operation, resource_type: ResourceType) -> bool {
    let broker = RequestContext::internal(node);
    let existing = match (resource_type, operation) {
        (_, Operation::All)
        | (ResourceType::Cluster, Operation::Delete)
        | (ResourceType::TransactionalId, Operation::TwoPhaseCommit)
        | (ResourceType::DelegationToken | ResourceType::User, _) => return true,
        (ResourceType::Topic, _) => broker.operations(&Topic("")),
        (ResourceType::Group, _) => broker.operations(&Group("")),
        (ResourceType::TransactionalId, _) => broker.operations(&TransactionalId("")),
        (ResourceType::Cluster, _) => broker.operations(&Cluster),
    };
    existing & (1 << operation as i32) != 0
}

/// The first of those that an earlier version has stored.
pub(crate) fn stored(node: &NodeContext) -> Vec<(Acl, Flaw)> {
    let image = node.image();
    let flawed = image.security().acls.iter().filter_map(|(pattern, entry)| {
        let flaw = flaw(node, pattern, entry)?;
        Some((
            Acl {
                pattern: pattern.clone(),
                entry: entry.clone(),
            },
            flaw,
        ))
    });
    flawed.take(FLAWED_DENIALS_SHOWN_MAX).collect()
}

pub async fn warn_about_stored(node: Arc<NodeContext>) {
    if !stored(&node).is_empty() && node.image().topic(SCHEMAS_TOPIC).is_some() {
        // The subjects may not be loaded yet.
        let _ = schemas::catch_up(&node, LEADER_WAIT_MAX).await;
    }
    for (Acl { pattern, entry }, flaw) in stored(&node) {
        tracing::warn!(
            principal = entry.principal,
            resource = format!("{:?}:{}", pattern.resource_type, pattern.name),
            reason = %flaw,
            "a denial can never match; create a correct one, and remove this one with `laminarmq acl delete --deny`"
        );
    }
}
