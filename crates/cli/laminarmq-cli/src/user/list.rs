//! `laminarmq user list`.

use clap::Args;
use laminarmq_admin::users::{self, mechanism_name};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{self, Out};
use serde_json::{Value, json};

use crate::{BrokerArgs, JsonArgs};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq user list
  laminarmq user list --json | jq -r '.[].user'

Users of certificates and of OAuth tokens are not stored, and so not listed.";

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

pub(super) async fn run(args: &ListArgs) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    let users = users::describe(&client, &[]).await?;
    let mut out = Out::stdout();
    if args.json.json {
        let users = users.iter().map(|(name, credentials)| {
            let credentials = credentials.iter();
            let credentials = credentials
                .map(|credential| json!({ "mechanism": mechanism_name(credential), "iterations": credential.iterations }));
            json!({ "user": name, "credentials": credentials.collect::<Value>() })
        });
        out.json(&users.collect())?;
    } else if users.is_empty() && out.is_terminal() {
        output::note("no users yet: `laminarmq user create NAME` creates one");
    } else {
        let mut table = Table::new(&[("USER", Align::Left), ("MECHANISMS", Align::Left)]);
        for (name, credentials) in users {
            let mechanisms: Vec<_> = credentials.iter().map(mechanism_name).collect();
            table.row([name, mechanisms.join(",")]);
        }
        out.table(&table)?;
    }
    out.flush()
}
