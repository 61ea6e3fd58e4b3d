//! Users, operations and resources, which say what to create, or select ACLs.

use std::collections::BTreeSet;

use super::rule::{
    Acl, GROUP, Operation, PREFIXED, Pattern, TOPIC, TRANSACTIONAL_ID, WILDCARD, operation_word,
    principal,
};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Selection {
    /// Without `User:`.
    pub users: Vec<String>,
    /// The role of a producer.
    pub produce: bool,
    /// The role of a consumer.
    pub consume: bool,
    /// The role that looks at queues and their jobs, and changes nothing. Each topic also stands for the group of its name.
    pub inspect: bool,
    pub operations: Vec<Operation>,
    pub patterns: Vec<Pattern>,
    /// If it is empty, new ACLs apply to all hosts.
    pub hosts: Vec<String>,
}

/// Why a selection does not say which ACLs to create.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Incomplete {
    #[error("no operation is named")]
    NoOperation,
    #[error("no resource is named")]
    NoResource,
    /// With the first resource.
    #[error("`{}` does not apply to {}", operation_word(*.0 as i8), .1.text())]
    Operation(Operation, Pattern),
    #[error("none of the operations applies to {}", .0.text())]
    Resource(Pattern),
}

/// Which ACLs a selection keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    /// Those that it would create.
    Exact,
    /// Also those that apply by a prefix, a wildcard or the operation `all`.
    Applying,
}

impl Selection {
    pub fn names(&self, resource_type: i8) -> bool {
        self.patterns
            .iter()
            .any(|it| it.resource_type == resource_type)
    }

    fn has_operations(&self) -> bool {
        self.produce || self.consume || self.inspect || !self.operations.is_empty()
    }

    /// The patterns, and the groups that they imply.
    fn resources(&self) -> Vec<Pattern> {
        let queues =
            (self.patterns.iter()).filter(|pattern| self.inspect && pattern.resource_type == TOPIC);
        let groups = queues.map(|queue| Pattern {
            resource_type: GROUP,
            ..queue.clone()
        });
        self.patterns.iter().cloned().chain(groups).collect()
    }

    /// The roles of producers and consumers have the operations of `kafka-acls`.
    pub fn operations_on(&self, resource_type: i8) -> Vec<Operation> {
        use Operation::{Create, Describe, Read, Write};
        let roles: [(bool, i8, &[Operation]); 6] = [
            (self.produce, TOPIC, &[Write, Describe, Create]),
            (self.produce, TRANSACTIONAL_ID, &[Write, Describe]),
            (self.consume, TOPIC, &[Read, Describe]),
            (self.consume, GROUP, &[Read]),
            (self.inspect, TOPIC, &[Read, Describe]),
            (self.inspect, GROUP, &[Describe]),
        ];
        let roles = roles.into_iter().filter(|it| it.0 && it.1 == resource_type);
        let single = self
            .operations
            .iter()
            .filter(|it| it.exists_on(resource_type));
        roles.flat_map(|it| it.2).chain(single).copied().collect()
    }

    /// Fails unless there are operations and resources, and each of them has a counterpart.
    pub fn check_complete(&self) -> Result<(), Incomplete> {
        if !self.has_operations() {
            return Err(Incomplete::NoOperation);
        }
        let first = self.patterns.first().ok_or(Incomplete::NoResource)?;
        for operation in &self.operations {
            if !self
                .patterns
                .iter()
                .any(|pattern| operation.exists_on(pattern.resource_type))
            {
                return Err(Incomplete::Operation(*operation, first.clone()));
            }
        }
        let mut patterns = self.patterns.iter();
        let idle = patterns.find(|pattern| self.operations_on(pattern.resource_type).is_empty());
        idle.map_or(Ok(()), |pattern| Err(Incomplete::Resource(pattern.clone())))
    }

    /// Each user with each resource, its operations and each host.
    pub fn expand(&self, permission: i8) -> BTreeSet<Acl> {
        let any = [WILDCARD.to_owned()];
        let hosts = if self.hosts.is_empty() {
            &any[..]
        } else {
            &self.hosts
        };
        let mut acls = BTreeSet::new();
        for pattern in &self.resources() {
            for operation in self.operations_on(pattern.resource_type) {
                for user in &self.users {
                    acls.extend(hosts.iter().map(|host| Acl {
                        principal: principal(user),
                        pattern: pattern.clone(),
                        permission,
                        operation: operation as i8,
                        host: host.clone(),
                    }));
                }
            }
        }
        acls
    }

    /// Keeps the ACLs that match one value of each list that is not empty. Hosts are always compared exactly.
    pub fn retain(&self, acls: &mut Vec<Acl>, reach: Reach) {
        let patterns = &self.resources();
        let is_wide = reach == Reach::Applying;
        acls.retain(|acl| {
            let is_user = |name: &String| {
                acl.user()
                    .is_some_and(|user| user == name || (is_wide && user == WILDCARD))
            };
            let is_pattern = |pattern: &Pattern| {
                let is_inside = pattern.pattern_type == PREFIXED && pattern.covers(&acl.pattern);
                *pattern == acl.pattern || (is_wide && (is_inside || acl.pattern.covers(pattern)))
            };
            let is_all = is_wide && acl.operation == Operation::All as i8;
            let operations = self.operations_on(acl.pattern.resource_type);
            let has_operation = operations
                .iter()
                .any(|operation| is_all || *operation as i8 == acl.operation);
            (self.users.is_empty() || self.users.iter().any(is_user))
                && (patterns.is_empty() || patterns.iter().any(is_pattern))
                && (!self.has_operations() || has_operation)
                && (self.hosts.is_empty() || self.hosts.iter().any(|host| acl.has_host(host)))
        });
    }
}
