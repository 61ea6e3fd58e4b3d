//! `laminarmq acl create`.

use clap::Args;
use laminarmq_admin::acls::{
    self, ALLOW, Acl, CreateError, CreatePlan, DENY, GROUP, LITERAL, Pattern, Selection, TOPIC,
    WILDCARD,
};
use laminarmq_admin::spread::Nodes;
use laminarmq_admin::users;
use laminarmq_query::quoting::shell_flag;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless, Out, human};
use serde_json::{Value, json};

use super::selection::{SelectionArgs, usage};
use super::{await_change, rule};
use crate::{BrokerArgs, JsonArgs};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq acl create --principal shop --produce --topic-prefix orders
  laminarmq acl create --principal billing --consume --topic orders --group billing
  laminarmq acl create --principal support --inspect --topic mails,dlq.mails
  laminarmq acl create --principal monitor --operation describe --topic '*' --group '*' --cluster
  laminarmq acl create --principal shop --operation all --topic '*' --host 10.9.0.0/16 --deny

What no ACL allows is denied, and a denial wins. Without --host, an ACL applies to all hosts.";

#[derive(Debug, Args)]
pub(crate) struct CreateArgs {
    #[command(flatten)]
    selection: SelectionArgs,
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
    let selection = &args.selection.selection();
    if selection.users.is_empty() {
        let hint = "add --principal NAME; --user is the login of this command";
        return Err(Failure::usage("no user is named").hint(hint));
    }
    selection
        .check_complete()
        .map_err(|incomplete| usage(&incomplete))?;
    let client = args.brokers.connect().await?;
    let planned = acls::plan_create(&client, selection, if args.deny { DENY } else { ALLOW }).await;
    let plan = planned.map_err(|error| match error {
        CreateError::Incomplete(incomplete) => usage(&incomplete),
        CreateError::Flaw(flaw) => {
            let star = star_warning(&flaw.acl.pattern);
            Failure::failed(&flaw).hint(star.as_ref().unwrap_or(&flaw.reason))
        }
        CreateError::Client(error) => error.into(),
    })?;
    if !args.dry_run {
        let nodes = Nodes::connect(&client).await;
        plan.apply(&client).await?;
        await_change(&nodes).await;
    }
    let printed = print(args, &plan);
    for warning in warnings(args, selection) {
        output::warn(Harmless::Advice, warning);
    }
    for user in users::without_password(&client, &selection.users).await {
        output::warn(
            Harmless::Advice,
            format_args!(
                "there is no user `{user}` with a password; the ACLs apply to a later one, and to a certificate or token with that name"
            ),
        );
    }
    printed
}

fn print(args: &CreateArgs, plan: &CreatePlan) -> Result<(), Failure> {
    let mut out = Out::stdout();
    if args.json.json {
        let list = |acls: &[Acl]| Value::from_iter(acls.iter().map(rule::json));
        out.json(&json!({
            "created": !args.dry_run && !plan.new.is_empty(),
            "acls": list(&plan.all()),
            "existing": list(&plan.existing),
        }))?;
        return out.flush();
    }
    let verb = if args.dry_run {
        "would create"
    } else {
        "created"
    };
    for (title, acls) in [(verb, &plan.new), ("already there:", &plan.existing)] {
        if !acls.is_empty() {
            let count = human::plural(acls.len() as u64, "ACL");
            out.line(format_args!("{title} {count}"))?;
            out.table(&rule::table(acls))?;
        }
    }
    out.flush()
}

/// What is valid, and probably not what was meant.
fn warnings(args: &CreateArgs, selection: &Selection) -> Vec<String> {
    let mut warnings: Vec<_> = selection.patterns.iter().filter_map(star_warning).collect();
    if args.deny {
        warnings.extend(selection.patterns.iter().filter_map(subject_warning));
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
