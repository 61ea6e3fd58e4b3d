//! `laminarmq backup end`.

use clap::Args;
use laminarmq_control::backup::BackupRequest;
use laminarmq_control::messages::Request;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::Out;
use serde_json::json;

use super::survey;
use crate::moves::Control;
use crate::{BrokerArgs, JsonArgs};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq backup end

Restart all nodes without --backup first. Until this command, `laminarmq cluster health` takes that
for a mistake. The points stay in the store, and a later backup begins a new history.";

#[derive(Debug, Args)]
pub(crate) struct EndArgs {
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

pub(super) async fn run(args: &EndArgs) -> Result<(), Failure> {
    let client = survey::connect(&args.brokers).await?;
    if let Some((node, _)) = survey::health(&client).await?.seen.backup() {
        let failure = Failure::failed(format_args!("node {node} still has the setting `backup`"));
        return Err(failure.hint("restart all nodes without it first"));
    }
    let request = Request::Backup(BackupRequest::End);
    let location: Option<String> = Control::open(&client).await?.call(request).await?;
    let mut out = Out::stdout();
    match location {
        _ if args.json.json => out.json(&json!({ "ended": location }))?,
        Some(location) => out.line(format_args!(
            "ended the backup; its points stay in {location} until you run `laminarmq backup delete`"
        ))?,
        None => out.line("the cluster has no backup")?,
    }
    out.flush()
}
