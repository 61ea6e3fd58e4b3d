//! Decides as Kafka's `StandardAuthorizer` does: what an ACL denies or none allows is denied.

use super::rights::Operations;
use super::{AclIndex, Op, Permit, Resource};
use crate::CLUSTER_RESOURCE;
use core::net::IpAddr;
use laminarmq_types::access::{Denied, Operation, Principal, ResourceType};
use laminarmq_types::topic_names::GRANTS_TOPIC;
use std::collections::BTreeSet;

pub(super) const CLUSTER: (ResourceType, &str) = (ResourceType::Cluster, CLUSTER_RESOURCE);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Enforcement {
    /// There are no logins, and the ACLs are not read.
    Off,
    /// What the ACLs deny is reported, and served.
    Log,
    Enforce,
}

#[derive(Debug)]
pub struct Authorizer {
    enforcement: Enforcement,
    super_users: BTreeSet<String>,
    /// What every user may do with a resource that no ACL matches.
    unprotected: Operations,
}

/// Who asks.
#[derive(Debug, Clone, Copy)]
pub struct Subject<'a> {
    pub principal: &'a Principal,
    /// `None` matches only the ACLs for all hosts.
    pub address: Option<IpAddr>,
}

#[derive(Debug)]
pub enum Verdict<P> {
    Allowed(P),
    /// The ACLs deny it, and are not enforced.
    Tolerated(P, Denied),
    Denied(Denied),
}

/// What decides for a principal.
#[derive(Debug, Clone, Copy)]
pub(super) enum Standing<'a> {
    Unrestricted,
    /// It may only join the cluster, whatever the enforcement is.
    Candidate,
    /// The ACLs of the user with this name.
    User(&'a str),
}

impl Authorizer {
    pub fn new(enforcement: Enforcement, super_users: BTreeSet<String>) -> Self {
        Self {
            enforcement,
            super_users,
            unprotected: Operations::NONE,
        }
    }

    /// As Kafka's `allow.everyone.if.no.acl.found`.
    pub fn allow_resources_without_acls(&mut self) {
        self.unprotected = Operations::ALL;
    }

    /// Whether every user may do everything with the resource itself.
    fn is_open(&self, acls: &AclIndex, resource: (ResourceType, &str)) -> bool {
        self.unprotected == Operations::ALL && !acls.protects(resource)
    }

    /// As [`Self::is_open`], also for the other resources that [`allows`] accepts.
    pub(super) fn is_open_for(
        &self,
        acls: &AclIndex,
        operation: Operation,
        resource: (ResourceType, &str),
    ) -> bool {
        self.is_open(acls, resource)
            || match (resource.0, operation) {
                (ResourceType::Topic, Operation::Create | Operation::Delete) => {
                    self.is_open(acls, CLUSTER)
                }
                // Only a pattern for all topics matches the empty name.
                (ResourceType::Cluster, Operation::IdempotentWrite) => {
                    self.is_open(acls, (ResourceType::Topic, ""))
                }
                _ => false,
            }
    }

    pub fn enforcement(&self) -> Enforcement {
        self.enforcement
    }

    /// How the ACLs apply to this principal.
    pub fn enforcement_for(&self, principal: &Principal) -> Enforcement {
        match self.standing(principal) {
            Standing::Unrestricted => Enforcement::Off,
            Standing::Candidate => Enforcement::Enforce,
            Standing::User(_) => self.enforcement,
        }
    }

    #[inline]
    pub(super) fn standing<'a>(&self, principal: &'a Principal) -> Standing<'a> {
        let user = match principal {
            Principal::Operator(_) | Principal::Node(_) | Principal::Broker => {
                return Standing::Unrestricted;
            }
            Principal::Candidate => return Standing::Candidate,
            Principal::Anonymous => "ANONYMOUS",
            Principal::User(name) => name,
        };
        if self.enforcement == Enforcement::Off || self.super_users.contains(user) {
            Standing::Unrestricted
        } else {
            Standing::User(user)
        }
    }

    #[inline]
    pub fn authorize<O: Op, R: Resource>(
        &self,
        acls: &AclIndex,
        subject: Subject<'_>,
        _: O,
        resource: R,
    ) -> Verdict<Permit<O, R>> {
        let standing = self.standing(subject.principal);
        let target = (R::TYPE, resource.name());
        let is_allowed = match standing {
            Standing::Unrestricted => true,
            Standing::Candidate => may_candidate(O::OPERATION, R::TYPE),
            Standing::User(user)
                if changes_grants(O::OPERATION, target)
                    && !self.may_alter_acls(acls, (user, subject.address)) =>
            {
                false
            }
            Standing::User(user) if O::IS_DIRECT => {
                let rights = acls.rights(user, subject.address, target);
                rights.granted().contains(O::OPERATION) || self.is_open(acls, target)
            }
            Standing::User(user) => {
                allows(acls, (user, subject.address), O::OPERATION, target)
                    || self.is_open_for(acls, O::OPERATION, target)
            }
        };
        if is_allowed {
            return Verdict::Allowed(Permit::new(resource));
        }
        let denied = Denied::new(subject.principal, O::OPERATION, R::TYPE, resource.name());
        match (standing, self.enforcement) {
            (Standing::User(_), Enforcement::Log) => {
                Verdict::Tolerated(Permit::new(resource), denied)
            }
            _ => Verdict::Denied(denied),
        }
    }

    #[cold]
    fn may_alter_acls(&self, acls: &AclIndex, asker: (&str, Option<IpAddr>)) -> bool {
        allows(acls, asker, Operation::Alter, CLUSTER)
            || self.is_open_for(acls, Operation::Alter, CLUSTER)
    }

    /// The authorized operations that some of Kafka's responses list.
    pub fn operations<R: Resource>(
        &self,
        acls: &AclIndex,
        subject: Subject<'_>,
        resource: &R,
    ) -> Operations {
        let target = (R::TYPE, resource.name());
        let granted = match (self.standing(subject.principal), self.enforcement) {
            (Standing::Candidate, _) => Operations::NONE,
            (Standing::User(user), Enforcement::Enforce) if !self.is_open(acls, target) => {
                acls.rights(user, subject.address, target).granted()
            }
            _ => Operations::ALL,
        };
        granted.on(R::TYPE)
    }
}

/// Whether the operation changes what a mirror takes for its own ACLs. That also needs the right to change ACLs.
#[inline]
pub(super) fn changes_grants(operation: Operation, resource: (ResourceType, &str)) -> bool {
    use Operation::{Alter, AlterConfigs, Create, Delete, Write};
    matches!(operation, Write | Create | Delete | Alter | AlterConfigs)
        && resource == (ResourceType::Topic, GRANTS_TOPIC)
}

pub(super) fn may_candidate(operation: Operation, resource_type: ResourceType) -> bool {
    (operation, resource_type) == (Operation::ClusterAction, ResourceType::Cluster)
}

/// Includes the other rights that Kafka's handlers accept in the place of this one. They apply even if an ACL denies this one.
fn allows(
    acls: &AclIndex,
    (user, address): (&str, Option<IpAddr>),
    operation: Operation,
    resource: (ResourceType, &str),
) -> bool {
    let is_granted = |it| acls.rights(user, address, it).granted().contains(operation);
    is_granted(resource)
        || match (resource.0, operation) {
            (ResourceType::Topic, Operation::Create | Operation::Delete) => is_granted(CLUSTER),
            (ResourceType::Cluster, Operation::IdempotentWrite) => {
                acls.writable_pattern(user, address).is_some()
            }
            _ => false,
        }
}
