//! `laminarmq acl create`.

use std::collections::BTreeSet;

use clap::Args;
use laminarmq_client::Client;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::DescribeUserScramCredentialsRequest;
use laminarmq_kafka::messages::describe_user_scram_credentials::UserName;
use laminarmq_query::quoting::shell_flag;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Out, human};
use serde_json::{Value, json};

use super::rule::{self, ALLOW, Acl, DENY, GROUP, LITERAL, Pattern, TOPIC, WILDCARD};
use super::selection::Selection;
use super::spread::Nodes;
use super::{flaws, requests};
use crate::{BrokerArgs, JsonArgs};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq acl create --principal shop --produce --topic-prefix orders
  laminarmq acl create --principal billing --consume --topic orders --group billing
  laminarmq acl create --principal monitor --operation describe --topic '*' --group '*' --cluster
  laminarmq acl create --principal shop --operation all --topic '*' --host 10.9.0.0/16 --deny

What no ACL allows is denied, and a denial wins. Without --host, an ACL applies to all hosts.";

#[derive(Debug, Args)]
pub(crate) struct CreateArgs {
    #[command(flatten)]
    selection: Selection,
    /// Deny instead of allow
    #[arg(long)]
    deny: bool,
    /// Only show what would be created
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

pub(super) async fn run(args: &CreateArgs) -> Result<(), Failure> {
    let selection = &args.selection;
    if selection.users.is_empty() {
        let hint = "add --principal NAME; --user is the login of this command";
        return Err(Failure::usage("no user is named").hint(hint));
    }
    selection.check_complete()?;
    let acls = Vec::from_iter(selection.expand(if args.deny { DENY } else { ALLOW }));
    let client = args.brokers.connect().await?;
    flaws::reject(&client, &acls).await?;
    if !args.dry_run {
        let nodes = Nodes::connect(&client).await;
        requests::create(&client, &acls).await?;
        nodes.wait().await;
    }
    let printed = print(args, &acls);
    warnings(args).into_iter().for_each(output::warn);
    for user in unknown_users(&client, &selection.users).await {
        output::warn(format_args!(
            "there is no user `{user}` with a password; the ACLs apply to a later one, and to a certificate or token with that name"
        ));
    }
    printed
}

fn print(args: &CreateArgs, acls: &[Acl]) -> Result<(), Failure> {
    let mut out = Out::stdout();
    if args.json.json {
        let acls: Value = acls.iter().map(Acl::json).collect();
        out.json(&json!({ "created": !args.dry_run, "acls": acls }))?;
    } else {
        let verb = if args.dry_run {
            "would create"
        } else {
            "created"
        };
        out.line(format_args!(
            "{verb} {}",
            human::plural(acls.len() as u64, "ACL")
        ))?;
        out.table(&rule::table(acls))?;
    }
    out.flush()
}

/// What is valid, and probably not what was meant.
fn warnings(args: &CreateArgs) -> Vec<String> {
    let selection = &args.selection;
    let mut warnings: Vec<_> = selection
        .patterns()
        .iter()
        .filter_map(star_warning)
        .collect();
    if args.deny {
        warnings.extend(selection.patterns().iter().filter_map(subject_warning));
    }
    let is_allowing_consumer = selection.consume && !args.deny;
    let others = [
        (
            is_allowing_consumer && !selection.names(GROUP),
            "without --group or --group-prefix, these ACLs let a consumer read, but neither join a group nor commit offsets",
        ),
        (
            is_allowing_consumer && !selection.names(TOPIC),
            "without --topic or --topic-prefix, these ACLs let a consumer join the group, but read nothing",
        ),
        (
            args.deny && selection.produce != selection.consume && selection.names(TOPIC),
            "this also denies describe, which producers and consumers both need; --operation write or read denies only one of them",
        ),
    ];
    warnings.extend(others.iter().filter(|it| it.0).map(|it| it.1.to_owned()));
    warnings
}

fn star_warning(pattern: &Pattern) -> Option<String> {
    let name = &pattern.name;
    let flag = pattern.type_word();
    let (start, _) = name.split_once('*')?;
    let meant = match start.trim_end_matches('.') {
        _ if name == WILDCARD && pattern.pattern_type == LITERAL => return None,
        "" => format!("--{flag} '*' stands for all names"),
        _ => format!(
            "{} stands for all names that start so",
            shell_flag(&format!("--{flag}-prefix"), start)
        ),
    };
    Some(format!(
        "the `*` in `{name}` is no wildcard, and matches only itself; {meant}"
    ))
}

/// A topic may have such a name, so the denial is valid.
fn subject_warning(pattern: &Pattern) -> Option<String> {
    let name = &pattern.name;
    let topic = name
        .strip_suffix("-value")
        .or_else(|| name.strip_suffix("-key"))?;
    (pattern.resource_type == TOPIC).then(|| {
        format!("this does not apply to the subject `{name}` of the schema registry, which has the rights of the topic `{topic}`")
    })
}

async fn unknown_users(client: &Client, users: &[String]) -> Vec<String> {
    let named = users
        .iter()
        .filter(|it| ![WILDCARD, "ANONYMOUS"].contains(&it.as_str()));
    let named = BTreeSet::from_iter(named.cloned());
    if named.is_empty() {
        return Vec::new();
    }
    let users = Some(named.into_iter().map(|name| UserName { name }).collect());
    let response = client
        .ask(&DescribeUserScramCredentialsRequest { users })
        .await;
    let results = response.into_iter().flat_map(|it| it.results);
    let unknown = results.filter(|it| it.error_code == ErrorCode::RESOURCE_NOT_FOUND);
    unknown.map(|it| it.user).collect()
}
