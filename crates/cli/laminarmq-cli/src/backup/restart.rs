//! `laminarmq backup restart`.

use clap::Args;
use laminarmq_control::backup::BackupRequest;
use laminarmq_control::messages::Request;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::Out;
use laminarmq_text::output::page::Page;
use serde_json::json;

use super::{store_lost, survey};
use crate::confirm::ConfirmArgs;
use crate::moves::Control;
use crate::{BrokerArgs, JsonArgs};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq backup restart
  laminarmq backup restart --yes && laminarmq backup now
  laminarmq backup restart --store-lost      with tiered topics, at the same location or at a new one

Use it after a change of the key, or if the cluster cannot continue its history. The old points can
still be restored with --history and the old key file. They no longer expire: when you are done,
run `laminarmq backup delete`. Tiers are not uploaded again, so also keep an old key in a later line
of the new key file.";

#[derive(Debug, Args)]
pub(crate) struct RestartArgs {
    /// The contents of the store are permanently lost: delete the tiered records that the disks no longer have, and upload the others again
    #[arg(long)]
    store_lost: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

pub(super) async fn run(args: &RestartArgs) -> Result<(), Failure> {
    let client = survey::connect(&args.brokers).await?;
    let (report, _) = survey::take(&client).await?;
    let mut plan = Page::default();
    let mut lost_tiers = Vec::new();
    if args.store_lost {
        lost_tiers = store_lost::plan(&client, &report, &mut plan).await?;
    }
    plan.line(format_args!(
        "a new history uploads everything to {} again{}",
        report.settings.location,
        if args.store_lost {
            ""
        } else {
            ", except for tiers"
        }
    ));
    if let Some(previous) = &report.history {
        plan.line(format_args!(
            "history {previous} stays there until you run `laminarmq backup delete --history {previous}`"
        ));
    }
    let mut out = Out::stdout();
    let decision = args
        .confirm
        .decide(&plan, "Begin a new history?", args.json, &mut out)?;
    let mut history: Option<String> = None;
    if decision.applies() {
        let request = Request::Backup(BackupRequest::Restart {
            previous: report.history.clone(),
            without_tiers: args.store_lost,
        });
        let restart = async { Control::open(&client).await?.call(request).await };
        history = Some(store_lost::without_tiers(&client, &lost_tiers, restart).await?);
    }
    if args.json.json {
        out.json(&json!({ "restarted": decision.applies(), "previous": report.history, "history": history }))?;
    } else if let Some(history) = history {
        out.line(format_args!(
            "began history {history}; `laminarmq backup now` waits for a point of it"
        ))?;
    }
    decision.finish("begin a new history", &mut out)
}
