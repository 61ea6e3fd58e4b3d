//! `laminarmq user delete`.

use std::collections::BTreeSet;

use clap::Args;
use laminarmq_admin::acls::{self, Acl};
use laminarmq_admin::spread::Nodes;
use laminarmq_admin::users::{self, DeleteError, DeletePlan, Rights};
use laminarmq_client::Client;
use laminarmq_kafka::ErrorCode;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::{self, Out, human};
use serde_json::{Value, json};

use crate::acl::{await_change, rule};
use crate::confirm::ConfirmArgs;
use crate::{BrokerArgs, JsonArgs, login, spellings};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq user delete shop            list the user and its ACLs, and ask
  laminarmq user delete shop billing --delete-acls --yes

If a user has rights, a flag must say whether they go, because they also apply to a new user, a
certificate or a token with the same name. Its denials always remain.";

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Names of the users
    #[arg(required = true, value_name = "NAME", value_parser = rule::parse_user)]
    names: Vec<String>,
    /// Succeed if a user does not exist
    #[arg(long)]
    if_exists: bool,
    /// Also delete the ACLs that allow something to the users
    #[arg(long)]
    delete_acls: bool,
    /// Keep them, for a later user, a certificate or a token with the same name
    #[arg(long, conflicts_with = "delete_acls")]
    keep_acls: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

pub(super) async fn run(args: &DeleteArgs) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    let names = Vec::from_iter(
        args.names
            .iter()
            .map(String::as_str)
            .collect::<BTreeSet<_>>(),
    );
    let rights =
        (args.delete_acls.then_some(Rights::Delete)).or(args.keep_acls.then_some(Rights::Keep));
    let own = login::effective(&client).user;
    let own = own.as_deref();
    let plans = users::plan_delete(&client, &names, rights, own).await;
    let plans = plans.map_err(|error| match error {
        DeleteError::Undecided(doubt) => Failure::from(doubt),
        DeleteError::OwnRights(_) => Failure::failed(error),
        DeleteError::Client(error) => error.into(),
    })?;
    let mut out = Out::stdout();
    for name in names
        .iter()
        .filter(|name| plans.iter().all(|plan| plan.name != **name))
    {
        match (args.if_exists, args.json.json) {
            (false, _) => {
                let what = format_args!("there is no user `{name}`");
                return Err(Failure::failed(what).hint("`laminarmq user list` lists the users"));
            }
            (true, true) => out.json(&json!({ "user": name, "deleted": false }))?,
            (true, false) => out.line(format_args!("there is no user `{name}`"))?,
        }
    }
    if plans.is_empty() {
        return out.flush();
    }
    let question = format!("Delete {}?", human::plural(plans.len() as u64, "user"));
    let mut page = page(&plans, own);
    let removed = Vec::from_iter(plans.iter().flat_map(|plan| plan.deleted_acls.clone()));
    if acls::may_open(&client, &removed).await? {
        page.line(acls::OPENING_RISK);
    }
    let decision = args.confirm.decide(&page, &question, args.json, &mut out)?;
    if decision.applies() {
        let deleted = delete(&client, plans, own, args.json, &mut out).await;
        return deleted.and(out.flush());
    }
    for plan in plans.iter().filter(|_| args.json.json) {
        out.json(&result(plan, false))?;
    }
    decision.finish("delete the listed users", &mut out)
}

fn page(plans: &[DeletePlan], own: Option<&str>) -> Page {
    let mut page = Page::default();
    for plan in plans {
        let name = plan.name.as_str();
        page.paragraph();
        page.line(if own == Some(name) {
            format!("user `{name}` to delete; this command has logged in as that user")
        } else {
            format!("user `{name}` to delete")
        });
        for (title, acls) in [
            ("these ACLs go:", &plan.deleted_acls),
            ("these ACLs remain:", &plan.remaining_acls),
        ] {
            if !acls.is_empty() {
                page.line(title);
                page.table(rule::table(acls));
            }
        }
    }
    page
}

async fn delete(
    client: &Client,
    mut plans: Vec<DeletePlan>,
    own: Option<&str>,
    json: JsonArgs,
    out: &mut Out,
) -> Result<(), Failure> {
    let nodes = Nodes::connect(client).await;
    let is_own = |plan: &DeletePlan| own == Some(plan.name.as_str());
    // The deletion of its own user ends the connections of this command, so that comes last.
    plans.sort_by_key(is_own);
    for plan in &plans {
        plan.apply(client).await.map_err(|error| {
            if is_own(plan) && error.code() != Some(ErrorCode::POLICY_VIOLATION) {
                Failure::from(error)
                    .also("the deletion of its own user may have logged this command out")
            } else {
                error.into()
            }
        })?;
        if json.json {
            out.json(&result(plan, true))?;
        } else {
            out.line(format_args!("deleted user `{}`", plan.name))?;
        }
    }
    if !plans.iter().any(is_own) {
        await_change(&nodes).await;
    }
    out.flush()?;
    plans.iter().for_each(note_remaining);
    Ok(())
}

fn result(plan: &DeletePlan, is_deleted: bool) -> Value {
    let remaining: Value = plan.remaining_acls.iter().map(rule::json).collect();
    let deleted: Value = plan.deleted_acls.iter().map(rule::json).collect();
    json!({ "user": plan.name, "deleted": is_deleted, "deleted_acls": deleted, "remaining_acls": remaining })
}

fn note_remaining(plan: &DeletePlan) {
    let name = &plan.name;
    let acls = &plan.remaining_acls;
    if acls.is_empty() {
        return;
    }
    let principal = rule::principal_argument(name);
    let mut words = vec!["acl", "delete", "--principal", &principal];
    if acls.iter().any(Acl::denies) {
        words.extend(["--allow", "--deny"]);
    }
    let command = spellings::command_line(&Vec::from_iter(words.into_iter().map(Into::into)));
    let count = human::plural(acls.len() as u64, "ACL");
    output::note(format_args!(
        "note: a new user `{name}` would get the remaining {count}; `{command}` prevents that"
    ));
}
