//! `laminarmq backup check`.

use clap::Args;
use laminarmq_backup::{CheckError, Requirement};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Out};
use serde_json::json;

use super::point::PointArgs;
use super::store::StoreArgs;
use super::verify::{self, VerifyArgs};
use crate::JsonArgs;

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq backup check --from s3://bucket/prefix     before the first start with --backup
  laminarmq backup check                               the store of the running cluster

It writes, reads, lists and deletes two objects in a folder `check-...`. Run it as the user of the
broker, with its variables. It reads no restore point: `laminarmq backup verify` does.";

#[derive(Debug, Args)]
#[command(mut_args = |flag| match ["history", "at", "point", "allow_partial"].contains(&flag.get_id().as_str()) {
    true => flag.hide(true),
    false => flag,
})]
pub(crate) struct CheckArgs {
    // In version 0.2.0, this was another name of `verify`.
    #[command(flatten)]
    point: PointArgs,
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

pub(super) async fn run(CheckArgs { point, store, json }: CheckArgs) -> Result<(), Failure> {
    if point != PointArgs::default() {
        output::warn("`backup check` with a point is deprecated; use `laminarmq backup verify`");
        return verify::run(&VerifyArgs {
            point,
            repair: false,
            store,
            json,
        })
        .await;
    }
    let source = store.open_any().await?;
    let results = source
        .bucket
        .check(u64::from_le_bytes(laminarmq_security::random()))
        .await;
    let is_usable = results.iter().all(|(_, result)| result.is_ok());
    let mut out = Out::stdout();
    if json.json {
        let checks = results.iter().map(|(requirement, result)| {
            let error = result.as_ref().err().map(CheckError::to_string);
            json!({ "name": describe(*requirement).0, "ok": result.is_ok(), "error": error })
        });
        out.json(&json!({ "location": source.location.to_string(), "ok": is_usable, "checks": Vec::from_iter(checks) }))?;
    } else {
        for (requirement, result) in &results {
            let (name, need) = describe(*requirement);
            match result {
                Ok(()) => out.line(format_args!("{name:<18} ok"))?,
                Err(error @ CheckError::NotTried) => {
                    out.line(format_args!("{name:<18} {error}"))?;
                }
                Err(error) => out.line(format_args!("{name:<18} FAILED: {error} ({need})"))?,
            }
        }
        if is_usable {
            out.line(format_args!(
                "{} can hold a backup; `laminarmq backup verify` checks its points",
                source.location
            ))?;
        }
    }
    out.flush()?;
    if is_usable {
        Ok(())
    } else {
        Err(Failure::failed(format_args!(
            "{} lacks something that a backup needs",
            source.location
        )))
    }
}

/// Its name, and who needs it.
fn describe(requirement: Requirement) -> (&'static str, &'static str) {
    match requirement {
        Requirement::ListHistories => ("list-histories", "brokers and restores need s3:ListBucket"),
        Requirement::Write => (
            "write",
            "brokers need s3:PutObject, or a directory with hard links",
        ),
        Requirement::ConditionalWrite => ("conditional-write", "brokers need it"),
        Requirement::Read => ("read", "brokers and restores need s3:GetObject"),
        Requirement::List => ("list", "brokers and restores need s3:ListBucket"),
        Requirement::Delete => (
            "delete",
            "the expiry needs s3:DeleteObject; the folder `check-...` has stayed",
        ),
    }
}
