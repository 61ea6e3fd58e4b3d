//! The flags that name users, operations and resources. They say what `acl create` creates, and select for the other commands.

use clap::Args;
use laminarmq_admin::acls::{
    ALLOW, CLUSTER, CLUSTER_NAME, DENY, GROUP, Incomplete, LITERAL, Operation, PREFIXED, Pattern,
    Selection, TOPIC, TRANSACTIONAL_ID, operation_word,
};
use laminarmq_text::failure::Failure;

use super::rule;
use crate::values::typed;

const RESOURCE_FLAGS: &str =
    "--topic, --topic-prefix, --group, --group-prefix, --transactional-id or --cluster";

#[derive(Debug, Args)]
pub(crate) struct SelectionArgs {
    /// A user, with or without `User:`, or '*' for all users; may be repeated
    #[arg(long = "principal", value_name = "NAME", value_parser = rule::parse_user)]
    users: Vec<String>,
    /// What a producer needs: write, describe and create on topics
    #[arg(long, alias = "producer")]
    produce: bool,
    /// What a consumer needs: read and describe on topics, read on groups
    #[arg(long, alias = "consumer")]
    consume: bool,
    /// To look at queues and their jobs, and change nothing: read and describe on topics, describe on the groups of their names
    #[arg(long)]
    inspect: bool,
    /// Single operations instead, separated by commas
    #[arg(long = "operation", value_name = "NAME", value_delimiter = ',', ignore_case = true, conflicts_with_all = ["produce", "consume", "inspect"])]
    operations: Vec<Operation>,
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
    hosts: Vec<String>,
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

impl SelectionArgs {
    pub(crate) fn selection(&self) -> Selection {
        Selection {
            users: self.users.clone(),
            produce: self.produce,
            consume: self.consume,
            inspect: self.inspect,
            operations: self.operations.clone(),
            patterns: self.patterns(),
            hosts: self.hosts.clone(),
        }
    }

    fn patterns(&self) -> Vec<Pattern> {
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
}

pub(super) fn usage(incomplete: &Incomplete) -> Failure {
    let failure = Failure::usage(incomplete);
    match incomplete {
        Incomplete::NoOperation => {
            failure.hint("add --produce, --consume, --inspect or --operation NAME")
        }
        Incomplete::NoResource => failure.hint(format_args!("add {RESOURCE_FLAGS}")),
        Incomplete::Operation(_, pattern) | Incomplete::Resource(pattern) => {
            let fitting =
                Operation::all().filter(|operation| operation.exists_on(pattern.resource_type));
            let fitting = Vec::from_iter(fitting.map(|operation| operation_word(operation as i8)));
            failure.hint(format_args!("its operations are {}", fitting.join(", ")))
        }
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
    /// `None`: neither flag is given.
    pub(super) fn codes(self) -> Option<Vec<i8>> {
        let codes = [self.allow.then_some(ALLOW), self.deny.then_some(DENY)];
        (self.allow || self.deny).then(|| codes.into_iter().flatten().collect())
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use laminarmq_admin::acls::{Acl, Reach};

    use super::*;

    #[derive(Parser)]
    struct Flags {
        #[command(flatten)]
        selection: SelectionArgs,
    }

    fn selection(flags: &str) -> Selection {
        Flags::parse_from(["acl"].into_iter().chain(flags.split(' ')))
            .selection
            .selection()
    }

    fn words<'a>(acls: impl IntoIterator<Item = &'a Acl>) -> String {
        let words = acls
            .into_iter()
            .map(|it| format!("{}:{}", it.pattern.name, operation_word(it.operation)));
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
