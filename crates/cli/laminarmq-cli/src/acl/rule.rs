//! An ACL with the codes of Kafka's protocol, and its words on the command line. A code without a word is shown as a number.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

use clap::ValueEnum;
use laminarmq_control::explain::Rule;
use laminarmq_text::output::shown;
use laminarmq_text::output::table::{Align, Table};
use serde_json::{Value, json};

pub(crate) const TOPIC: i8 = 2;
pub(crate) const GROUP: i8 = 3;
pub(crate) const CLUSTER: i8 = 4;
pub(crate) const TRANSACTIONAL_ID: i8 = 5;
const RESOURCE_TYPES: [(i8, &str); 6] = [
    (TOPIC, "topic"),
    (GROUP, "group"),
    (CLUSTER, "cluster"),
    (TRANSACTIONAL_ID, "transactional-id"),
    (6, "delegation-token"),
    (7, "user"),
];

pub(crate) const LITERAL: i8 = 3;
pub(crate) const PREFIXED: i8 = 4;
pub(crate) const DENY: i8 = 2;
pub(crate) const ALLOW: i8 = 3;

/// As a user, a host or a literal name, it stands for all.
pub(super) const WILDCARD: &str = "*";
pub(super) const CLUSTER_NAME: &str = "kafka-cluster";
const USER_PREFIX: &str = "User:";

/// The aliases are the spellings of Kafka's script and of `rpk`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Operation {
    All = 2,
    Read = 3,
    Write = 4,
    Create = 5,
    Delete = 6,
    Alter = 7,
    Describe = 8,
    #[value(aliases = ["ClusterAction", "cluster_action"])]
    ClusterAction = 9,
    #[value(aliases = ["DescribeConfigs", "describe_configs"])]
    DescribeConfigs = 10,
    #[value(aliases = ["AlterConfigs", "alter_configs"])]
    AlterConfigs = 11,
    #[value(aliases = ["IdempotentWrite", "idempotent_write"])]
    IdempotentWrite = 12,
}

impl Operation {
    /// Whether any request asks for it on a resource of this type.
    pub(super) fn exists_on(self, resource_type: i8) -> bool {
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

pub(super) fn operation_word(code: i8) -> String {
    let known = Operation::value_variants()
        .iter()
        .find(|it| **it as i8 == code);
    let known = known.and_then(ValueEnum::to_possible_value);
    known.map_or_else(|| code.to_string(), |it| it.get_name().to_owned())
}

fn word(code: i8, words: &[(i8, &str)]) -> String {
    let known = words.iter().find(|it| it.0 == code);
    known.map_or_else(|| code.to_string(), |it| it.1.to_owned())
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Pattern {
    pub(crate) resource_type: i8,
    pub(crate) name: String,
    pub(crate) pattern_type: i8,
}

impl Pattern {
    pub(crate) fn literal(resource_type: i8, name: &str) -> Self {
        Self {
            resource_type,
            name: name.to_owned(),
            pattern_type: LITERAL,
        }
    }

    pub(crate) fn is_one_name(&self) -> bool {
        self.pattern_type == LITERAL && self.name != WILDCARD
    }

    /// The names to which it applies. It leaves out `*`, because no pattern stands for that name alone.
    pub(crate) fn select<'a>(
        &'a self,
        names: &'a BTreeSet<String>,
    ) -> impl Iterator<Item = &'a String> {
        names.iter().filter(|name| {
            *name != WILDCARD
                && match self.pattern_type {
                    PREFIXED => name.starts_with(&self.name),
                    _ => self.name == WILDCARD || self.name == **name,
                }
        })
    }

    /// Also the name of the flag for such resources.
    pub(super) fn type_word(&self) -> String {
        word(self.resource_type, &RESOURCE_TYPES)
    }

    /// Such as "topic `orders`".
    pub(super) fn text(&self) -> String {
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
    pub(super) fn covers(&self, other: &Self) -> bool {
        self.resource_type == other.resource_type
            && match self.pattern_type {
                PREFIXED => other.name.starts_with(&self.name),
                _ => self.name == WILDCARD || self == other,
            }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Acl {
    pub(crate) principal: String,
    pub(crate) pattern: Pattern,
    pub(crate) permission: i8,
    pub(crate) operation: i8,
    pub(crate) host: String,
}

impl Acl {
    /// `None`: another type of principal, which only other brokers store.
    pub(crate) fn user(&self) -> Option<&str> {
        self.principal.strip_prefix(USER_PREFIX)
    }

    /// Its fields as in the protocol. Mirrors store this, so it never changes.
    pub(crate) fn identity(&self) -> Value {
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

    pub(crate) fn includes(&self, operation: i8) -> bool {
        self.operation == operation || self.operation == Operation::All as i8
    }

    fn is_for_user_of(&self, other: &Self) -> bool {
        self.principal == other.principal || self.user() == Some(WILDCARD)
    }

    pub(crate) fn shares_user_with(&self, other: &Self) -> bool {
        self.is_for_user_of(other) || other.is_for_user_of(self)
    }

    /// Whether it matches every request that `other` names.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        self.is_for_user_of(other)
            && self.pattern.covers(&other.pattern)
            && self.includes(other.operation)
            && (self.host == WILDCARD || self.host == other.host)
    }

    /// False only if this denial matches no request that `right` allows. Hosts are not compared.
    pub(crate) fn may_limit(&self, right: &Self) -> bool {
        // Other operations imply these.
        let implied = [Operation::Describe as i8, Operation::DescribeConfigs as i8];
        self.shares_user_with(right)
            && (self.pattern.covers(&right.pattern) || right.pattern.covers(&self.pattern))
            && (self.includes(right.operation)
                || right.includes(self.operation)
                || implied.contains(&self.operation))
    }

    pub(crate) fn denies(&self) -> bool {
        self.permission == DENY
    }

    /// Such as "allow User:ann read on topic `orders`".
    pub(crate) fn text(&self) -> String {
        let [principal, permission, operation, .., host] = self.cells();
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

    fn cells(&self) -> [String; 7] {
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

    pub(crate) fn json(&self) -> Value {
        let [
            principal,
            permission,
            operation,
            resource,
            pattern,
            name,
            host,
        ] = self.cells();
        json!({
            "principal": principal,
            "permission": permission,
            "operation": operation,
            "resource": resource,
            "pattern": pattern,
            "name": name,
            "host": host,
        })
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

pub(crate) fn table<'a>(acls: impl IntoIterator<Item = &'a Acl>) -> Table {
    let headings = [
        "PRINCIPAL",
        "PERMISSION",
        "OPERATION",
        "RESOURCE",
        "PATTERN",
        "NAME",
        "HOST",
    ];
    let mut table = Table::new(&headings.map(|it| (it, Align::Left)));
    acls.into_iter().for_each(|it| table.row(it.cells()));
    table
}

pub(super) fn principal(user: &str) -> String {
    format!("{USER_PREFIX}{user}")
}

/// The shortest argument that [`parse_user`] and the parser of flags read as this user.
pub(crate) fn principal_argument(user: &str) -> String {
    if parse_user(user).as_deref() == Ok(user) && !user.starts_with('-') {
        user.to_owned()
    } else {
        principal(user)
    }
}

/// Reads `NAME` or `User:NAME`, and returns the name. Only after `User:` can it have padding or invisible characters.
pub(crate) fn parse_user(text: &str) -> Result<String, String> {
    let name = match text.split_at_checked(USER_PREFIX.len()) {
        Some((prefix, name)) if prefix.eq_ignore_ascii_case(USER_PREFIX) => name,
        _ if text.trim().contains(shown::acts) => {
            return Err("the name has an invisible character".to_owned());
        }
        _ => text.trim(),
    };
    match name {
        "" => Err("the name of the user is empty (is a shell variable unset?)".to_owned()),
        _ => Ok(name.to_owned()),
    }
}

/// Reads `*`, an address or a range, and returns it as a broker stores it.
pub(super) fn parse_host(text: &str) -> Result<String, String> {
    let invalid = || {
        "expected an IP address, a range such as 10.0.0.0/8, or *; names are not resolved"
            .to_owned()
    };
    let text = text.trim();
    if text == WILDCARD {
        return Ok(text.to_owned());
    }
    let (address, length) = text
        .split_once('/')
        .map_or((text, None), |it| (it.0, Some(it.1)));
    let address: IpAddr = address.parse().map_err(|_| invalid())?;
    let (bits, width) = match address {
        IpAddr::V4(it) => (u128::from(it.to_bits()), Ipv4Addr::BITS),
        IpAddr::V6(it) => (it.to_bits(), u128::BITS),
    };
    let length = length
        .map_or(Ok(width), str::parse)
        .map_err(|_| invalid())?;
    match width.checked_sub(length).ok_or_else(invalid)? {
        0 => Ok(address.to_canonical().to_string()),
        free if bits.trailing_zeros() >= free => Ok(format!("{address}/{length}")),
        _ => Err(format!(
            "the range /{length} does not start at {address}; give its first address, or one address without /{length}"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_addresses_or_whole_ranges() {
        for (typed, read) in [
            ("10.0.0.1/32", "10.0.0.1"),
            ("10.0.0.0/8", "10.0.0.0/8"),
            ("0.0.0.0/0", "0.0.0.0/0"),
            ("0:0:0:0:0:0:0:1", "::1"),
        ] {
            assert_eq!(parse_host(typed).as_deref(), Ok(read));
        }
        for typed in ["", "localhost", "10.0.0.1/8", "10.0.0.0/33", "10.0.0.0/"] {
            assert!(parse_host(typed).is_err(), "{typed}");
        }
    }

    #[test]
    fn a_printed_principal_is_read_as_the_same_user() {
        for user in [
            "shop",
            "User:shop",
            "user:x",
            " padded ",
            "-x",
            "CN=a,O=b",
            "äöü",
        ] {
            let argument = principal_argument(user);
            assert_eq!(parse_user(&argument).as_deref(), Ok(user));
            assert!(!argument.starts_with('-'));
        }
        assert_eq!(principal_argument("shop"), "shop");
    }
}
