//! `laminarmq acl list`.

use clap::Args;
use laminarmq_admin::acls::{self, Reach};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless, Out};

use super::rule;
use super::selection::{Permissions, SelectionArgs};
use crate::{BrokerArgs, JsonArgs};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq acl list
  laminarmq acl list --principal shop     also the ACLs for all users
  laminarmq acl list --topic orders       also those for its prefixes, and for all topics
  laminarmq acl list --deny --json";

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    selection: SelectionArgs,
    #[command(flatten)]
    permissions: Permissions,
    /// Leave out ACLs that apply by a prefix, a wildcard or the operation `all`
    #[arg(long)]
    exact: bool,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

pub(super) async fn run(args: &ListArgs) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    let mut acls = acls::list(&client).await?;
    let has_none = acls.is_empty();
    let reach = if args.exact {
        Reach::Exact
    } else {
        Reach::Applying
    };
    args.selection.selection().retain(&mut acls, reach);
    if let Some(codes) = args.permissions.codes() {
        acls.retain(|acl| codes.contains(&acl.permission));
    }
    let mut out = Out::stdout();
    if args.json.json {
        out.json(&acls.iter().map(rule::json).collect())?;
    } else if has_none && out.is_terminal() {
        output::note("no ACLs yet: `laminarmq acl create --help` shows how to allow something");
    } else {
        out.table(&rule::table(&acls))?;
    }
    out.flush()?;
    for flaw in acls::stored_flaws(&client, &acls).await {
        output::warn(Harmless::Found, format_args!("{flaw}: {}", flaw.reason));
    }
    Ok(())
}
