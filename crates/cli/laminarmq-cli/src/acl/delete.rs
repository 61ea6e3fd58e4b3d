//! `laminarmq acl delete`.

use clap::Args;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::{self, Out, human};
use serde_json::{Value, json};

use super::requests;
use super::rule::{self, Acl};
use super::selection::{Permissions, Reach, Selection};
use super::spread::Nodes;
use crate::confirm::ConfirmArgs;
use crate::{BrokerArgs, JsonArgs};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq acl delete --principal shop                   list what allows shop something, and ask
  laminarmq acl delete --principal shop --produce --topic-prefix orders --yes
  laminarmq acl delete --topic orders --allow --deny

Names are compared exactly: --topic orders does not select the ACLs of a prefix. Deleting a denial can
grant rights, so only --deny and --all select denials.";

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    #[command(flatten)]
    selection: Selection,
    #[command(flatten)]
    permissions: Permissions,
    /// All ACLs of the cluster
    #[arg(long, conflicts_with_all = ["allow", "deny"])]
    all: bool,
    /// Succeed if no ACL matches
    #[arg(long)]
    if_exists: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

pub(super) async fn run(args: &DeleteArgs) -> Result<(), Failure> {
    let has_filter = args.selection != Selection::default() || args.permissions.is_given();
    if has_filter == args.all {
        let hint = "give either flags such as --principal NAME and --topic NAME, or --all";
        return Err(Failure::usage("it is unclear which ACLs to delete").hint(hint));
    }
    let client = args.brokers.connect().await?;
    let acls = select(args, requests::list(&client).await?)?;
    let count = human::plural(acls.len() as u64, "ACL");
    let mut out = Out::stdout();
    if acls.is_empty() {
        report(args, &acls, false, "no ACL matches", &mut out)?;
        return out.flush();
    }
    let mut plan = Page::default();
    plan.line(format_args!("{count} to delete"));
    plan.table(rule::table(&acls));
    let decision = args
        .confirm
        .decide(&plan, &format!("Delete {count}?"), args.json, &mut out)?;
    if decision.applies() {
        let nodes = Nodes::connect(&client).await;
        requests::delete(&client, &acls).await?;
        nodes.wait().await;
    }
    if decision.applies() || args.json.json {
        report(
            args,
            &acls,
            decision.applies(),
            &format!("deleted {count}"),
            &mut out,
        )?;
    }
    decision.finish("delete the listed ACLs", &mut out)
}

/// Also says what stays although it might be expected to go.
fn select(args: &DeleteArgs, mut acls: Vec<Acl>) -> Result<Vec<Acl>, Failure> {
    args.selection.retain(&mut acls, Reach::Applying);
    let granting = acls.iter().filter(|it| !it.denies()).count();
    args.selection.retain(&mut acls, Reach::Exact);
    let wider = granting - acls.iter().filter(|it| !it.denies()).count();
    if wider > 0 && (args.permissions.allow || !args.permissions.deny) {
        let count = human::plural(wider as u64, "ACL");
        output::warn(format_args!(
            "this keeps {count} with another prefix, a wildcard or the operation `all`, which may still allow it; `laminarmq acl list` with these flags shows them"
        ));
    }
    if args.permissions.is_given() {
        acls.retain(|it| args.permissions.include(it));
    } else if !args.all && acls.iter().any(Acl::denies) {
        output::note("note: ACLs that deny are kept; --deny selects them");
        acls.retain(|it| !it.denies());
    }
    if acls.is_empty() && !args.if_exists {
        return Err(Failure::failed("no ACL matches").hint("`laminarmq acl list` lists all"));
    }
    Ok(acls)
}

fn report(
    args: &DeleteArgs,
    acls: &[Acl],
    is_deleted: bool,
    text: &str,
    out: &mut Out,
) -> Result<(), Failure> {
    if !args.json.json {
        return out.line(text);
    }
    let acls: Value = acls.iter().map(Acl::json).collect();
    out.json(&json!({ "deleted": is_deleted, "acls": acls }))
}
