//! The flags that name users, operations and resources. They say what `acl create` creates, and select for the other commands.

use std::collections::BTreeSet;

use clap::Args;
use laminarmq_text::failure::Failure;

use super::rule::{
    self, ALLOW, Acl, CLUSTER, CLUSTER_NAME, DENY, GROUP, LITERAL, Operation, PREFIXED, Pattern,
    TOPIC, TRANSACTIONAL_ID, WILDCARD,
};
use crate::values::typed;

const RESOURCE_FLAGS: &str =
    "--topic, --topic-prefix, --group, --group-prefix, --transactional-id or --cluster";

#[derive(Debug, Default, PartialEq, Args)]
pub(super) struct Selection {
    /// A user, with or without `User:`, or '*' for all users; may be repeated
    #[arg(long = "principal", value_name = "NAME", value_parser = rule::parse_user)]
    pub(super) users: Vec<String>,
    /// What a producer needs: write, describe and create on topics
    #[arg(long, alias = "producer")]
    pub(super) produce: bool,
    /// What a consumer needs: read and describe on topics, read on groups
    #[arg(long, alias = "consumer")]
    pub(super) consume: bool,
    /// Single operations instead, separated by commas
    #[arg(long = "operation", value_name = "NAME", value_delimiter = ',', ignore_case = true, conflicts_with_all = ["produce", "consume"])]
    pub(super) operations: Vec<Operation>,
    /// A topic, or '*' for all topics; may be repeated, like the following flags
    #[arg(long, value_name = "NAME", value_delimiter = ',', value_parser = parse_topic)]
    topic: Vec<String>,
    /// All topics whose names start with this text
    #[arg(long, value_name = "TEXT", value_delimiter = ',', value_parser = parse_topic)]
    topic_prefix: Vec<String>,
    /// A consumer group, or '*' for all groups
    #[arg(long, value_name = "NAME", value_parser = parse_name)]
    group: Vec<String>,
    /// All groups whose names start with this text
    #[arg(long, value_name = "TEXT", value_parser = parse_name)]
    group_prefix: Vec<String>,
    /// A transactional id, or '*' for all
    #[arg(long, value_name = "NAME", value_parser = parse_name)]
    transactional_id: Vec<String>,
    /// All transactional ids that start with this text
    #[arg(long, value_name = "TEXT", value_parser = parse_name)]
    transactional_id_prefix: Vec<String>,
    /// The cluster: its nodes, configs, users and ACLs
    #[arg(long)]
    cluster: bool,
    /// The IP address of clients, or a range such as 10.0.0.0/8
    #[arg(long = "host", value_name = "ADDRESS", value_delimiter = ',', value_parser = rule::parse_host)]
    pub(super) hosts: Vec<String>,
}

fn parse_topic(text: &str) -> Result<String, String> {
    parse_name(typed::clean(text))
}

fn parse_name(text: &str) -> Result<String, String> {
    if text.trim().is_empty() {
        Err("the name is empty (is a shell variable unset?)".to_owned())
    } else {
        Ok(text.to_owned())
    }
}

/// How flags select ACLs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    /// Those that the same flags would create.
    Exact,
    /// Also those that apply by a prefix, a wildcard or the operation `all`.
    Applying,
}

impl Selection {
    pub(super) fn patterns(&self) -> Vec<Pattern> {
        let cluster = Vec::from_iter(self.cluster.then(|| CLUSTER_NAME.to_owned()));
        let flags = [
            (TOPIC, LITERAL, &self.topic),
            (TOPIC, PREFIXED, &self.topic_prefix),
            (GROUP, LITERAL, &self.group),
            (GROUP, PREFIXED, &self.group_prefix),
            (TRANSACTIONAL_ID, LITERAL, &self.transactional_id),
            (TRANSACTIONAL_ID, PREFIXED, &self.transactional_id_prefix),
            (CLUSTER, LITERAL, &cluster),
        ];
        let patterns = flags
            .into_iter()
            .flat_map(|(resource_type, pattern_type, names)| {
                names.iter().map(move |name| Pattern {
                    resource_type,
                    name: name.clone(),
                    pattern_type,
                })
            });
        patterns.collect()
    }

    pub(super) fn names(&self, resource_type: i8) -> bool {
        self.patterns()
            .iter()
            .any(|it| it.resource_type == resource_type)
    }

    fn has_operations(&self) -> bool {
        self.produce || self.consume || !self.operations.is_empty()
    }

    /// The roles have the operations of `kafka-acls`.
    pub(super) fn operations_on(&self, resource_type: i8) -> Vec<Operation> {
        use Operation::{Create, Describe, Read, Write};
        let roles: [(bool, i8, &[Operation]); 4] = [
            (self.produce, TOPIC, &[Write, Describe, Create]),
            (self.produce, TRANSACTIONAL_ID, &[Write, Describe]),
            (self.consume, TOPIC, &[Read, Describe]),
            (self.consume, GROUP, &[Read]),
        ];
        let roles = roles.into_iter().filter(|it| it.0 && it.1 == resource_type);
        let single = self
            .operations
            .iter()
            .filter(|it| it.exists_on(resource_type));
        roles.flat_map(|it| it.2).chain(single).copied().collect()
    }

    /// Fails unless there are operations and resources, and each of them has a counterpart.
    pub(super) fn check_complete(&self) -> Result<(), Failure> {
        let patterns = self.patterns();
        if !self.has_operations() {
            let hint = "add --produce, --consume or --operation NAME";
            return Err(Failure::usage("no operation is named").hint(hint));
        }
        if patterns.is_empty() {
            let hint = format_args!("add {RESOURCE_FLAGS}");
            return Err(Failure::usage("no resource is named").hint(hint));
        }
        let fits = |operation: &&Operation| {
            patterns
                .iter()
                .any(|on| operation.exists_on(on.resource_type))
        };
        let idle_operation = self.operations.iter().find(|it| !fits(it));
        let idle_pattern = patterns
            .iter()
            .find(|it| self.operations_on(it.resource_type).is_empty());
        let (what, pattern) = match (idle_operation, idle_pattern) {
            (Some(it), _) => (
                format!("`{}` does not apply", rule::operation_word(*it as i8)),
                &patterns[0],
            ),
            (None, Some(pattern)) => ("none of the operations applies".to_owned(), pattern),
            (None, None) => return Ok(()),
        };
        let all = <Operation as clap::ValueEnum>::value_variants().iter();
        let fitting = all.filter(|it| it.exists_on(pattern.resource_type));
        let fitting: Vec<_> = fitting.map(|it| rule::operation_word(*it as i8)).collect();
        let hint = format_args!("its operations are {}", fitting.join(", "));
        Err(Failure::usage(format_args!("{what} to {}", pattern.text())).hint(hint))
    }

    /// Each user with each resource, its operations and each host.
    pub(super) fn expand(&self, permission: i8) -> BTreeSet<Acl> {
        let any = [WILDCARD.to_owned()];
        let hosts = if self.hosts.is_empty() {
            &any[..]
        } else {
            &self.hosts
        };
        let mut acls = BTreeSet::new();
        for pattern in self.patterns() {
            for operation in self.operations_on(pattern.resource_type) {
                for user in &self.users {
                    acls.extend(hosts.iter().map(|host| Acl {
                        principal: rule::principal(user),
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

    /// Keeps the ACLs that match one value of each kind of flag that was given. Hosts are always compared exactly.
    pub(super) fn retain(&self, acls: &mut Vec<Acl>, reach: Reach) {
        let patterns = self.patterns();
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
                && (self.hosts.is_empty() || self.hosts.contains(&acl.host))
        });
    }
}

/// The flags that select ACLs by their permission.
#[derive(Debug, Clone, Copy, Args)]
pub(super) struct Permissions {
    /// ACLs that allow
    #[arg(long)]
    pub(super) allow: bool,
    /// ACLs that deny
    #[arg(long)]
    pub(super) deny: bool,
}

impl Permissions {
    pub(super) fn is_given(self) -> bool {
        self.allow || self.deny
    }

    pub(super) fn include(self, acl: &Acl) -> bool {
        (self.allow && acl.permission == ALLOW) || (self.deny && acl.permission == DENY)
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Flags {
        #[command(flatten)]
        selection: Selection,
    }

    fn selection(flags: &str) -> Selection {
        Flags::parse_from(["acl"].into_iter().chain(flags.split(' '))).selection
    }

    fn words<'a>(acls: impl IntoIterator<Item = &'a Acl>) -> String {
        let words = acls
            .into_iter()
            .map(|it| format!("{}:{}", it.pattern.name, rule::operation_word(it.operation)));
        words.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn roles_have_the_operations_of_kafka() {
        for (flags, expected) in [
            (
                "--produce --topic t --transactional-id x",
                "t:write t:create t:describe x:write x:describe",
            ),
            (
                "--consume --topic-prefix t --group g",
                "t:read t:describe g:read",
            ),
            (
                "--operation Read,DescribeConfigs --topic t --cluster",
                "t:read t:describe-configs kafka-cluster:describe-configs",
            ),
        ] {
            let selection = selection(&format!("--principal u {flags}"));
            selection.check_complete().unwrap();
            assert_eq!(words(&selection.expand(ALLOW)), expected);
        }
        for flags in [
            "--topic t",
            "--produce",
            "--produce --topic t --group g",
            "--operation read,write --group g",
        ] {
            assert!(selection(flags).check_complete().is_err(), "{flags}");
        }
    }

    #[test]
    fn an_exact_selection_spares_wider_acls() {
        let created = [
            "--principal u --operation read --topic ab",
            "--principal u --operation write --topic-prefix a",
            "--principal * --operation all --topic *",
            "--principal u --operation read --group ab",
            "--principal v --operation delete --topic ab",
        ];
        let all: Vec<_> = created
            .iter()
            .flat_map(|it| selection(it).expand(ALLOW))
            .collect();
        for (flags, exact, applying) in [
            (
                "--principal u --topic ab",
                "ab:read",
                "ab:read a:write *:all",
            ),
            (
                "--principal u --topic-prefix a",
                "a:write",
                "ab:read a:write *:all",
            ),
            ("--produce", "a:write", "a:write *:all"),
            ("--principal v --host ::1", "", ""),
        ] {
            for (reach, expected) in [(Reach::Exact, exact), (Reach::Applying, applying)] {
                let mut acls = all.clone();
                selection(flags).retain(&mut acls, reach);
                assert_eq!(words(&acls), expected, "{flags} {reach:?}");
            }
        }
    }
}
