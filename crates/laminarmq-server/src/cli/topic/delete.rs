//! `laminarmq topic delete`.

use clap::Args;
use serde_json::json;

use crate::cli::{BrokerArgs, JsonArgs, names};
use crate::failure::Failure;
use crate::output::Out;
use laminarmq_client::ClientError;

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq topic delete orders
  laminarmq topic delete orders logs";

#[derive(Debug, Args)]
pub(in crate::cli) struct DeleteArgs {
    /// Names of the topics
    #[arg(required = true, value_name = "NAME", value_parser = names::topic)]
    names: Vec<String>,
    /// Succeed if a topic does not exist
    #[arg(long)]
    if_exists: bool,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(in crate::cli) json: JsonArgs,
}

pub(super) async fn run(args: &DeleteArgs) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    let mut out = Out::stdout();
    for name in &args.names {
        match client.delete_topic(name).await {
            Ok(()) => {}
            Err(ClientError::NoSuchTopic(_)) if args.if_exists => {
                if args.json.json {
                    out.json(&json!({ "topic": name, "deleted": false }))?;
                } else {
                    out.line(format_args!("there is no topic `{name}`"))?;
                }
                continue;
            }
            Err(error) => {
                out.flush()?;
                return Err(error.into());
            }
        }
        if args.json.json {
            out.json(&json!({ "topic": name, "deleted": true }))?;
        } else {
            out.line(format_args!("deleted topic `{name}`"))?;
        }
    }
    out.flush()
}
