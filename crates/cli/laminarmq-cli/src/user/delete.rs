//! `laminarmq user delete`.

use std::collections::BTreeSet;

use clap::Args;
use laminarmq_client::Client;
use laminarmq_kafka::ErrorCode;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::{self, Out, human};
use serde_json::{Value, json};

use super::credentials::{self, Users};
use crate::acl::rule::{self, Acl};
use crate::acl::{requests, spread::Nodes};
use crate::confirm::ConfirmArgs;
use crate::{BrokerArgs, JsonArgs, login, spellings};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq user delete shop            list the user and its ACLs, and ask
  laminarmq user delete shop billing --yes

The ACLs of a user remain, and apply to a new user, a certificate or a token with the same name.";

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Names of the users
    #[arg(required = true, value_name = "NAME", value_parser = rule::parse_user)]
    names: Vec<String>,
    /// Succeed if a user does not exist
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
    let client = args.brokers.connect().await?;
    let names = Vec::from_iter(
        args.names
            .iter()
            .map(String::as_str)
            .collect::<BTreeSet<_>>(),
    );
    let users = credentials::describe(&client, &names).await?;
    let mut out = Out::stdout();
    for name in names.iter().filter(|it| !users.contains_key(**it)) {
        match (args.if_exists, args.json.json) {
            (false, _) => {
                let what = format_args!("there is no user `{name}`");
                return Err(Failure::failed(what).hint("`laminarmq user list` lists the users"));
            }
            (true, true) => out.json(&json!({ "user": name, "deleted": false }))?,
            (true, false) => out.line(format_args!("there is no user `{name}`"))?,
        }
    }
    if users.is_empty() {
        return out.flush();
    }
    // A node without logins lists no ACLs.
    let acls = requests::list(&client).await.unwrap_or_default();
    let question = format!("Delete {}?", human::plural(users.len() as u64, "user"));
    let plan = plan(&client, &users, &acls);
    let decision = args.confirm.decide(&plan, &question, args.json, &mut out)?;
    if decision.applies() {
        let deleted = delete(&client, &users, &acls, args.json, &mut out).await;
        return deleted.and(out.flush());
    }
    for name in users.keys().filter(|_| args.json.json) {
        out.json(&result(name, false, &acls))?;
    }
    decision.finish("delete the listed users", &mut out)
}

fn acls_of<'a>(name: &str, acls: &'a [Acl]) -> Vec<&'a Acl> {
    acls.iter().filter(|it| it.user() == Some(name)).collect()
}

fn plan(client: &Client, users: &Users, acls: &[Acl]) -> Page {
    let mut plan = Page::default();
    let own = login::effective(client).user;
    for name in users.keys() {
        plan.paragraph();
        plan.line(if own.as_ref() == Some(name) {
            format!("user `{name}` to delete; this command has logged in as that user")
        } else {
            format!("user `{name}` to delete")
        });
        let acls = acls_of(name, acls);
        if !acls.is_empty() {
            plan.line("these ACLs remain:");
            plan.table(rule::table(acls));
        }
    }
    plan
}

async fn delete(
    client: &Client,
    users: &Users,
    acls: &[Acl],
    json: JsonArgs,
    out: &mut Out,
) -> Result<(), Failure> {
    let nodes = Nodes::connect(client).await;
    let own = login::effective(client).user;
    // The deletion of its own user ends the connections of this command, so that comes last.
    let mut users = Vec::from_iter(users);
    users.sort_by_key(|(name, _)| own.as_ref() == Some(name));
    for (name, credentials) in &users {
        let deleted = credentials::delete(client, name, credentials).await;
        deleted.map_err(|error| {
            if own.as_ref() == Some(name) && error.code() != Some(ErrorCode::POLICY_VIOLATION) {
                Failure::from(error)
                    .also("the deletion of its own user may have logged this command out")
            } else {
                error.into()
            }
        })?;
        if json.json {
            out.json(&result(name, true, acls))?;
        } else {
            out.line(format_args!("deleted user `{name}`"))?;
        }
    }
    if users.iter().all(|(name, _)| own.as_ref() != Some(name)) {
        nodes.wait().await;
    }
    out.flush()?;
    users
        .iter()
        .for_each(|(name, _)| note_remaining(name, acls));
    Ok(())
}

fn result(name: &str, is_deleted: bool, acls: &[Acl]) -> Value {
    let remaining: Value = acls_of(name, acls).into_iter().map(Acl::json).collect();
    json!({ "user": name, "deleted": is_deleted, "remaining_acls": remaining })
}

fn note_remaining(name: &str, acls: &[Acl]) {
    let acls = acls_of(name, acls);
    if acls.is_empty() {
        return;
    }
    let principal = rule::principal_argument(name);
    let mut words = vec!["acl", "delete", "--principal", &principal];
    if acls.iter().any(|it| it.denies()) {
        words.extend(["--allow", "--deny"]);
    }
    let command = spellings::command_line(&Vec::from_iter(words.into_iter().map(Into::into)));
    let count = human::plural(acls.len() as u64, "ACL");
    output::note(format_args!(
        "note: a new user `{name}` would get the remaining {count}; `{command}` prevents that"
    ));
}
