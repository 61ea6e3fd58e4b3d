//! Finds the rule that decides a request. Unlike a decision, this visits all ACLs.

use super::authorizer::{CLUSTER, Standing, changes_grants, may_candidate};
use super::index::{WILDCARD, user_of};
use super::rights::Rights;
use super::{Authorizer, Enforcement, Subject, parse_host};
use crate::{Acl, Image, ResourcePattern};
use core::net::IpAddr;
use laminarmq_types::access::{Operation, PatternType, Permission, ResourceType};

/// Why the authorizer allows or denies, apart from whether it enforces that.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reason {
    /// The node has no logins.
    Off,
    SuperUser,
    /// It may be for another operation or resource, which implies the one in question.
    Rule(Acl),
    NoRule,
    /// The resource, or one that implies the operation, is open because it has no ACL.
    Unprotected,
}

impl Reason {
    pub fn allows(&self) -> bool {
        match self {
            Self::Off | Self::SuperUser | Self::Unprotected => true,
            Self::Rule(acl) => acl.entry.permission == Permission::Allow,
            Self::NoRule => false,
        }
    }
}

impl Authorizer {
    pub fn explain(
        &self,
        image: &Image,
        subject: Subject<'_>,
        operation: Operation,
        resource: (ResourceType, &str),
    ) -> Reason {
        let asker = match self.standing(subject.principal) {
            Standing::Candidate if !may_candidate(operation, resource.0) => return Reason::NoRule,
            Standing::User(user) => (user, subject.address),
            _ if self.enforcement() == Enforcement::Off => return Reason::Off,
            _ => return Reason::SuperUser,
        };
        if changes_grants(operation, resource) {
            let on_cluster = self.explain(image, subject, Operation::Alter, CLUSTER);
            if !on_cluster.allows() {
                return on_cluster;
            }
        }
        if self.is_open_for(image.acl_index(), operation, resource) {
            return Reason::Unprotected;
        }
        let direct = deciding(image, asker, operation, |it| covers(it, resource));
        if direct.allows() {
            return direct;
        }
        let indirect = match (resource.0, operation) {
            (ResourceType::Topic, Operation::Create | Operation::Delete) => {
                deciding(image, asker, operation, |it| covers(it, CLUSTER))
            }
            (ResourceType::Cluster, Operation::IdempotentWrite) => {
                let writable = image.acl_index().writable_pattern(asker.0, asker.1);
                deciding(image, asker, Operation::Write, |pattern| {
                    pattern.resource_type == ResourceType::Topic
                        && writable == Some((pattern.pattern_type, &pattern.name))
                })
            }
            _ => Reason::NoRule,
        };
        if indirect.allows() { indirect } else { direct }
    }
}

fn covers(pattern: &ResourcePattern, (resource_type, name): (ResourceType, &str)) -> bool {
    pattern.resource_type == resource_type
        && match pattern.pattern_type {
            PatternType::Literal => pattern.name == WILDCARD || pattern.name == name,
            PatternType::Prefixed => name.starts_with(&pattern.name),
        }
}

/// The first ACL that denies, or else the first that allows.
fn deciding(
    image: &Image,
    (user, address): (&str, Option<IpAddr>),
    operation: Operation,
    is_relevant: impl Fn(&ResourcePattern) -> bool,
) -> Reason {
    let matching = image.security().acls.iter().filter(|(pattern, entry)| {
        let rights = Rights::of(entry);
        is_relevant(pattern)
            && user_of(entry).is_some_and(|name| name == WILDCARD || name == user)
            && (rights.allowed.contains(operation) || rights.denied.contains(operation))
            && parse_host(&entry.host).is_some_and(|host| host.contains(address))
    });
    let first = matching.min_by_key(|(_, entry)| entry.permission == Permission::Allow);
    first.map_or(Reason::NoRule, |(pattern, entry)| {
        let pattern = pattern.clone();
        let entry = entry.clone();
        Reason::Rule(Acl { pattern, entry })
    })
}
