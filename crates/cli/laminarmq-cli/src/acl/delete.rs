//! `laminarmq acl delete`.

use clap::Args;
use laminarmq_admin::acls::{self, ALLOW, Acl, DENY, DeletePlan, Selection};
use laminarmq_admin::spread::Nodes;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::{self, Harmless, Out, human};
use serde_json::{Value, json};

use super::selection::{Permissions, SelectionArgs};
use super::{await_change, rule};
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
    selection: SelectionArgs,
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
    let selection = args.selection.selection();
    let permissions = args.permissions.codes();
    let has_filter = selection != Selection::default() || permissions.is_some();
    if has_filter == args.all {
        let hint = "give either flags such as --principal NAME and --topic NAME, or --all";
        return Err(Failure::usage("it is unclear which ACLs to delete").hint(hint));
    }
    let client = args.brokers.connect().await?;
    let permissions = permissions.or_else(|| args.all.then(|| vec![ALLOW, DENY]));
    let plan = acls::plan_delete(&client, &selection, permissions.as_deref()).await?;
    check(args, &plan)?;
    let acls = &plan.acls;
    let count = human::plural(acls.len() as u64, "ACL");
    let mut out = Out::stdout();
    if acls.is_empty() {
        report(args, acls, false, "no ACL matches", &mut out)?;
        return out.flush();
    }
    let mut page = Page::default();
    page.line(format_args!("{count} to delete"));
    page.table(rule::table(acls));
    if acls::may_open(&client, acls).await? {
        page.line(acls::OPENING_RISK);
    }
    let decision = args
        .confirm
        .decide(&page, &format!("Delete {count}?"), args.json, &mut out)?;
    if decision.applies() {
        let nodes = Nodes::connect(&client).await;
        plan.apply(&client).await?;
        await_change(&nodes).await;
    }
    if decision.applies() || args.json.json {
        report(
            args,
            acls,
            decision.applies(),
            &format!("deleted {count}"),
            &mut out,
        )?;
    }
    decision.finish("delete the listed ACLs", &mut out)
}

/// Says what stays although it might be expected to go.
fn check(args: &DeleteArgs, plan: &DeletePlan) -> Result<(), Failure> {
    if plan.wider > 0 {
        let count = human::plural(plan.wider as u64, "ACL");
        output::warn(
            Harmless::Decided,
            format_args!(
                "this keeps {count} with another prefix, a wildcard or the operation `all`, which may still allow it; `laminarmq acl list` with these flags shows them"
            ),
        );
    }
    if plan.keeps_denials {
        output::note("note: ACLs that deny are kept; --deny selects them");
    }
    if plan.acls.is_empty() && !args.if_exists {
        return Err(Failure::failed("no ACL matches").hint("`laminarmq acl list` lists all"));
    }
    Ok(())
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
    let acls: Value = acls.iter().map(rule::json).collect();
    out.json(&json!({ "deleted": is_deleted, "acls": acls }))
}
