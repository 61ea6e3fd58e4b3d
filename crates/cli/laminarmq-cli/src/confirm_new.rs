//! `laminarmq cluster confirm-new`.

use clap::Args;
use laminarmq_control::messages::Request;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::Out;
use serde_json::json;

use super::{BrokerArgs, JsonArgs};
use crate::gaps::Gaps;

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq cluster confirm-new

A node whose disk is not mounted begins a new cluster in an empty directory. So a new cluster fails
its health check if its backup has the points of another cluster, and rejects records while the
nodes of another cluster call it. This command says that the new cluster is meant.";

#[derive(Debug, Args)]
pub(super) struct ConfirmNewArgs {
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

pub(super) async fn run(args: &ConfirmNewArgs) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    let mut gaps = Gaps::default();
    let mut is_changed = false;
    for (node, response) in client.control_all::<bool>(&Request::ConfirmNew).await? {
        match response {
            Ok(was_new) => is_changed |= was_new,
            Err(error) if error.retriable() => gaps.node(node, &error),
            Err(error) => return Err(error.into()),
        }
    }
    gaps.report("the confirmation is incomplete")?;
    let mut out = Out::stdout();
    if args.json.json {
        out.json(&json!({ "confirmed": is_changed }))?;
    } else if is_changed {
        out.line("confirmed the new cluster")?;
    } else {
        out.line("the cluster needs no confirmation")?;
    }
    out.flush()
}
