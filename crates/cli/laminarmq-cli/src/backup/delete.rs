//! `laminarmq backup delete`.

use std::time::Duration;

use clap::Args;
use laminarmq_backup::{BackupError, ExpiryMode, History, HistoryId, Removal};
use laminarmq_client::clock;
use laminarmq_control::backup::BackupReport;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::{Out, human};
use serde_json::json;

use super::point::time_text;
use super::prune::parse_age;
use super::store::StoreArgs;
use crate::JsonArgs;
use crate::confirm::ConfirmArgs;

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq backup delete --history 5f0c2a9e41d7b388 --dry-run
  laminarmq backup delete --history 5f0c2a9e41d7b388 --from s3://bucket/prefix --abandoned

`laminarmq backup list --from URL` shows the histories. Never delete their folders in the store: other
clusters may read tiered records from them. Such objects stay; repeat this command once they are released.";

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// The history to delete
    #[arg(long, value_name = "ID")]
    history: HistoryId,
    /// Reject the history if it has a point that is younger than this; 0s also accepts one that cannot be read
    #[arg(long, value_name = "DURATION", value_parser = parse_age, default_value = "1d")]
    idle_for: Duration,
    /// Confirm that no cluster will use this history again; one that does loses its tiered records
    #[arg(long)]
    abandoned: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

pub(super) async fn run(args: &DeleteArgs) -> Result<(), Failure> {
    let id = args.history;
    let source = args.store.open(Some(id)).await?;
    if let Some(report) = args.store.cluster_report().await? {
        check_cluster(id, &report)?;
    }
    let history = source.bucket.history(id);
    let planned = history.remove(ExpiryMode::DryRun).await;
    let mut removal = planned.map_err(Failure::failed)?;
    if removal == Removal::default() {
        let what = format_args!("{} has no history {id}", source.location);
        return Err(
            Failure::failed(what).hint("`laminarmq backup list --from URL` shows its histories")
        );
    }
    let mut plan = Page::default();
    plan.line(format_args!("history {id} in {}", source.location));
    check_idle(&history, args.idle_for, &mut plan).await?;
    match history.tier_use().await.map_err(Failure::failed)? {
        Some(tier_use) if args.abandoned => plan.line(tier_use),
        Some(tier_use) => {
            let what = format_args!("a cluster may still need history {id}: {tier_use}");
            return Err(Failure::failed(what).hint(
                "if its cluster is permanently gone, or has a complete point in a later history, add --abandoned",
            ));
        }
        None => {}
    }
    plan.line(format_args!("{} to delete", counts(removal)));
    if removal.borrowed_objects > 0 {
        plan.line(remainder(removal));
    }
    let mut out = Out::stdout();
    let question = "Delete the history permanently?";
    let decision = args.confirm.decide(&plan, question, args.json, &mut out)?;
    if decision.applies() {
        removal = history.remove(ExpiryMode::Delete).await.map_err(|error| {
            Failure::failed(error).hint("the history may be deleted in part; repeat the command")
        })?;
    }
    if args.json.json {
        out.json(&json!({
            "history": id.to_string(),
            "points": removal.points,
            "objects": removal.objects,
            "borrowed_objects": removal.borrowed_objects,
            "deleted": decision.applies(),
        }))?;
    } else if decision.applies() {
        out.line(format_args!("deleted {}", counts(removal)))?;
    }
    decision.finish("delete it", &mut out)
}

/// Only the first complete point of a new history proves that it has marked all that it borrows.
fn check_cluster(id: HistoryId, report: &BackupReport) -> Result<(), Failure> {
    if report.history == Some(id.to_string()) {
        return Err(Failure::failed(format_args!("the cluster writes this history, {id}"))
            .hint("`laminarmq backup prune` deletes its old points, and `laminarmq backup restart` begins another"));
    }
    if report.age_ms.is_none() {
        return Err(Failure::failed(format_args!(
            "the cluster has no complete point in its present history, so it may need history {id}"
        ))
        .hint("run `laminarmq backup now` first"));
    }
    Ok(())
}

/// Rejects a history that a cluster may still write, and adds its newest point to the plan.
async fn check_idle(history: &History, idle_for: Duration, plan: &mut Page) -> Result<(), Failure> {
    let mut listing = match history.list().await {
        Ok(listing) => listing,
        Err(error @ BackupError::Store(_)) => return Err(Failure::failed(error)),
        Err(error) => return check_unreadable(Some(error), idle_for),
    };
    let Some(time_ms) = listing.points.values().map(|point| point.time_ms).max() else {
        return check_unreadable(
            listing.unreadable.pop_last().map(|(_, error)| error),
            idle_for,
        );
    };
    let time = time_text(time_ms);
    let age_ms = u64::try_from(clock::wall_ms().saturating_sub(time_ms)).unwrap_or(0);
    if Duration::from_millis(age_ms) < idle_for {
        let what = format_args!(
            "history {} has a point of {time}, so a cluster may still write it",
            history.id
        );
        return Err(Failure::failed(what).hint("wait, or set a shorter time with --idle-for"));
    }
    let cluster = human::or_dash(listing.cluster_id.as_ref());
    plan.line(format_args!(
        "cluster {cluster} wrote its last point at {time}"
    ));
    if !listing.kept.is_empty() {
        let kept = human::plural(listing.kept.len() as u64, "kept point");
        plan.line(format_args!("it has {kept}"));
    }
    Ok(())
}

/// Without a readable point, the age of a history is unknown.
fn check_unreadable(error: Option<BackupError>, idle_for: Duration) -> Result<(), Failure> {
    match error {
        Some(error) if !idle_for.is_zero() => Err(Failure::failed(format_args!(
            "cannot tell whether a cluster still writes the history: {error}"
        ))
        .hint("if it cannot be read any more, `--idle-for 0s` skips this check")),
        _ => Ok(()),
    }
}

fn counts(removal: Removal) -> String {
    let points = human::plural(removal.points as u64, "point");
    let objects = human::plural(removal.objects as u64, "object");
    format!("{points} and {objects}")
}

fn remainder(removal: Removal) -> String {
    let objects = human::plural(removal.borrowed_objects as u64, "object");
    format!(
        "keeping {objects} that other histories borrow; repeat this command once they have released them"
    )
}
