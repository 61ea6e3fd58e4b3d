//! An ACL with the codes of Kafka's protocol, and its words. A code without a word is shown as a number.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr};

use laminarmq_control::explain::Rule;
use serde_json::{Value, json};

pub const TOPIC: i8 = 2;
pub const GROUP: i8 = 3;
pub const CLUSTER: i8 = 4;
pub const TRANSACTIONAL_ID: i8 = 5;
const RESOURCE_TYPES: [(i8, &str); 6] = [
    (TOPIC, "topic"),
    (GROUP, "group"),
    (CLUSTER, "cluster"),
    (TRANSACTIONAL_ID, "transactional-id"),
    (6, "delegation-token"),
    (7, "user"),
];

pub const LITERAL: i8 = 3;
pub const PREFIXED: i8 = 4;
pub const DENY: i8 = 2;
pub const ALLOW: i8 = 3;

/// As a user, a host or a literal name, it stands for all.
pub const WILDCARD: &str = "*";
pub const CLUSTER_NAME: &str = "kafka-cluster";
pub const USER_PREFIX: &str = "User:";

/// The aliases are the spellings of Kafka's script and of `rpk`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[cfg_attr(feature = "clap", derive(clap::ValueEnum))]
pub enum Operation {
    All = 2,
    Read = 3,
    Write = 4,
    Create = 5,
    Delete = 6,
    Alter = 7,
    Describe = 8,
    #[cfg_attr(feature = "clap", value(aliases = ["ClusterAction", "cluster_action"]))]
    ClusterAction = 9,
    #[cfg_attr(feature = "clap", value(aliases = ["DescribeConfigs", "describe_configs"]))]
    DescribeConfigs = 10,
    #[cfg_attr(feature = "clap", value(aliases = ["AlterConfigs", "alter_configs"]))]
    AlterConfigs = 11,
    #[cfg_attr(feature = "clap", value(aliases = ["IdempotentWrite", "idempotent_write"]))]
    IdempotentWrite = 12,
}

const OPERATIONS: [(Operation, &str); 11] = [
    (Operation::All, "all"),
    (Operation::Read, "read"),
    (Operation::Write, "write"),
    (Operation::Create, "create"),
    (Operation::Delete, "delete"),
    (Operation::Alter, "alter"),
    (Operation::Describe, "describe"),
    (Operation::ClusterAction, "cluster-action"),
    (Operation::DescribeConfigs, "describe-configs"),
    (Operation::AlterConfigs, "alter-configs"),
    (Operation::IdempotentWrite, "idempotent-write"),
];

impl Operation {
    pub fn all() -> impl Iterator<Item = Self> {
        OPERATIONS.into_iter().map(|(operation, _)| operation)
    }

    /// Whether any request asks for it on a resource of this type.
    pub fn exists_on(self, resource_type: i8) -> bool {
        match self {
            Self::All | Self::Describe => true,
            Self::Read => matches!(resource_type, TOPIC | GROUP),
            Self::Write => matches!(resource_type, TOPIC | TRANSACTIONAL_ID),
            Self::Create | Self::Alter => matches!(resource_type, TOPIC | CLUSTER),
            Self::Delete | Self::DescribeConfigs | Self::AlterConfigs => {
                matches!(resource_type, TOPIC | GROUP | CLUSTER)
            }
            Self::ClusterAction | Self::IdempotentWrite => resource_type == CLUSTER,
        }
    }
}

pub fn operation_word(code: i8) -> String {
    word(
        code,
        &OPERATIONS.map(|(operation, word)| (operation as i8, word)),
    )
}

fn word(code: i8, words: &[(i8, &str)]) -> String {
    let known = words.iter().find(|it| it.0 == code);
    known.map_or_else(|| code.to_string(), |it| it.1.to_owned())
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Pattern {
    pub resource_type: i8,
    pub name: String,
    pub pattern_type: i8,
}

impl Pattern {
    pub fn literal(resource_type: i8, name: &str) -> Self {
        Self {
            resource_type,
            name: name.to_owned(),
            pattern_type: LITERAL,
        }
    }

    pub fn is_one_name(&self) -> bool {
        self.pattern_type == LITERAL && self.name != WILDCARD
    }

    /// Whether it has a `*` that is no wildcard.
    pub fn has_star(&self) -> bool {
        self.name.contains(WILDCARD) && (self.pattern_type == PREFIXED || self.name != WILDCARD)
    }

    /// The names to which it applies. It leaves out `*`, because no pattern stands for that name alone.
    pub fn select<'a>(&'a self, names: &'a BTreeSet<String>) -> impl Iterator<Item = &'a String> {
        names.iter().filter(|name| {
            *name != WILDCARD
                && match self.pattern_type {
                    PREFIXED => name.starts_with(&self.name),
                    _ => self.name == WILDCARD || self.name == **name,
                }
        })
    }

    /// Also the name of the flag for such resources.
    pub fn type_word(&self) -> String {
        word(self.resource_type, &RESOURCE_TYPES)
    }

    /// Such as "topic `orders`".
    pub fn text(&self) -> String {
        let of = self.type_word();
        let name = &self.name;
        match self.pattern_type {
            _ if self.resource_type == CLUSTER => "the cluster".to_owned(),
            PREFIXED => format!("every {of} that starts with `{name}`"),
            _ if name == WILDCARD => format!("every {of}"),
            _ => format!("{of} `{name}`"),
        }
    }

    /// Whether it applies to every resource to which `other` applies.
    pub fn covers(&self, other: &Self) -> bool {
        self.resource_type == other.resource_type
            && match self.pattern_type {
                PREFIXED => other.name.starts_with(&self.name),
                _ => self.name == WILDCARD || self == other,
            }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Acl {
    pub principal: String,
    pub pattern: Pattern,
    pub permission: i8,
    pub operation: i8,
    pub host: String,
}

impl Acl {
    /// `None`: another type of principal, which only other brokers store.
    pub fn user(&self) -> Option<&str> {
        self.principal.strip_prefix(USER_PREFIX)
    }

    /// Its fields as in the protocol. Mirrors store this, so it never changes.
    pub fn identity(&self) -> Value {
        let Pattern {
            resource_type,
            name,
            pattern_type,
        } = &self.pattern;
        json!([
            resource_type,
            name,
            pattern_type,
            self.principal,
            self.host,
            self.operation,
            self.permission
        ])
    }

    /// With its host as Java prints it. Kafka compares hosts as text, so `::1` would never match there.
    pub fn for_kafka(mut self) -> Self {
        if let Ok(address) = self.host.parse::<Ipv6Addr>() {
            let groups = address.segments().map(|group| format!("{group:x}"));
            self.host = groups.join(":");
        }
        self
    }

    /// Whether it has this host, in any spelling.
    pub fn has_host(&self, host: &str) -> bool {
        let address = |text: &str| text.parse::<IpAddr>().ok();
        self.host == host || address(host).is_some_and(|host| address(&self.host) == Some(host))
    }

    pub fn includes(&self, operation: i8) -> bool {
        self.operation == operation || self.operation == Operation::All as i8
    }

    fn is_for_user_of(&self, other: &Self) -> bool {
        self.principal == other.principal || self.user() == Some(WILDCARD)
    }

    pub fn shares_user_with(&self, other: &Self) -> bool {
        self.is_for_user_of(other) || other.is_for_user_of(self)
    }

    /// Whether it matches every request that `other` names.
    pub fn covers(&self, other: &Self) -> bool {
        self.is_for_user_of(other)
            && self.pattern.covers(&other.pattern)
            && self.includes(other.operation)
            && (self.host == WILDCARD || self.host == other.host)
    }

    /// False only if this denial matches no request that `right` allows. Hosts are not compared.
    pub fn may_limit(&self, right: &Self) -> bool {
        // Other operations imply these.
        let implied = [Operation::Describe as i8, Operation::DescribeConfigs as i8];
        self.shares_user_with(right)
            && (self.pattern.covers(&right.pattern) || right.pattern.covers(&self.pattern))
            && (self.includes(right.operation)
                || right.includes(self.operation)
                || implied.contains(&self.operation))
    }

    pub fn denies(&self) -> bool {
        self.permission == DENY
    }

    /// Such as "allow User:ann read on topic `orders`".
    pub fn text(&self) -> String {
        let [principal, permission, operation, .., host] = self.words();
        let from = if host == "*" {
            String::new()
        } else {
            format!(" from {host}")
        };
        format!(
            "{permission} {principal} {operation} on {}{from}",
            self.pattern.text()
        )
    }

    /// Principal, permission, operation, type of resource, type of pattern, name and host.
    pub fn words(&self) -> [String; 7] {
        [
            self.principal.clone(),
            word(self.permission, &[(DENY, "deny"), (ALLOW, "allow")]),
            operation_word(self.operation),
            self.pattern.type_word(),
            word(
                self.pattern.pattern_type,
                &[(LITERAL, "literal"), (PREFIXED, "prefixed")],
            ),
            self.pattern.name.clone(),
            self.host.clone(),
        ]
    }
}

impl From<Rule> for Acl {
    fn from(rule: Rule) -> Self {
        Self {
            principal: rule.principal,
            pattern: Pattern {
                resource_type: rule.resource_type,
                name: rule.name,
                pattern_type: rule.pattern_type,
            },
            permission: rule.permission,
            operation: rule.operation,
            host: rule.host,
        }
    }
}

impl From<&Acl> for Rule {
    fn from(acl: &Acl) -> Self {
        Self {
            resource_type: acl.pattern.resource_type,
            pattern_type: acl.pattern.pattern_type,
            name: acl.pattern.name.clone(),
            principal: acl.principal.clone(),
            host: acl.host.clone(),
            operation: acl.operation,
            permission: acl.permission,
        }
    }
}

pub fn principal(user: &str) -> String {
    format!("{USER_PREFIX}{user}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_spelled_as_kafka_compares_them() {
        for (typed, sent) in [
            ("::1", "0:0:0:0:0:0:0:1"),
            ("2001:DB8::0a", "2001:db8:0:0:0:0:0:a"),
            ("192.0.2.7", "192.0.2.7"),
            ("*", "*"),
        ] {
            let acl = Acl {
                pattern: Pattern::literal(TOPIC, "orders"),
                principal: "User:shop".to_owned(),
                host: typed.to_owned(),
                operation: Operation::Read as i8,
                permission: ALLOW,
            };
            let acl = acl.for_kafka();
            assert_eq!(acl.host, sent);
            assert!(acl.has_host(typed));
        }
    }
}
