//! `laminarmq backup check`.

use clap::Args;
use laminarmq_backup::{CheckError, Requirement};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Out};
use serde_json::{Value, json};

use super::point::PointArgs;
use super::store::{self, Source, StoreArgs};
use super::verify::{self, Verified, VerifyArgs};
use crate::JsonArgs;

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq backup check --from s3://bucket/prefix     before the first start with --backup
  laminarmq backup check                               the store of the running cluster

It writes, reads, lists and deletes two objects in a folder `check-...`. Run it as the user of the
broker, with its variables. If the store has restore points, it also downloads and checks the newest
one, as `laminarmq backup verify` does, which needs only the right to read.";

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

type Results = [(Requirement, Result<(), CheckError>)];

pub(super) async fn run(CheckArgs { point, store, json }: CheckArgs) -> Result<(), Failure> {
    let args = VerifyArgs {
        point,
        repair: false,
        store,
        json,
    };
    if args.point != PointArgs::default() {
        output::warn("`backup check` with a point is deprecated; use `laminarmq backup verify`");
        return verify::run(&args).await;
    }
    let source = args.store.open_any().await?;
    let location = &source.location;
    let results = source
        .bucket
        .check(u64::from_le_bytes(laminarmq_security::random()))
        .await;
    let is_usable = results.iter().all(|(_, result)| result.is_ok());
    let mut out = Out::stdout();
    if !json.json {
        // The download may take long.
        print(&results, &mut out)?;
        if is_usable {
            out.line(format_args!("{location} can hold a backup"))?;
        }
        out.flush()?;
    }
    let verified = verify_newest(&args, &source).await;
    let point = verified.as_ref().ok().and_then(Option::as_ref);
    if json.json {
        // Scripts for version 0.2.0 read the fields of the point.
        let mut report = point.map_or_else(|| json!({}), |point| point.json.clone());
        report["location"] = json!(location.to_string());
        report["ok"] = json!(is_usable && verified.is_ok());
        report["checks"] = checks_json(&results);
        out.json(&report)?;
    } else if let Some(point) = point {
        out.line(&point.text)?;
    }
    out.flush()?;
    let lacking = Failure::failed(format_args!(
        "{location} lacks something that a backup needs"
    ));
    match verified {
        Ok(Some(_)) if is_usable => Ok(()),
        Ok(None) if is_usable => {
            output::warn(format_args!("{location} has no restore point, so none was verified"));
            Ok(())
        }
        Ok(Some(_)) => Err(lacking.hint("its newest point is intact; `laminarmq backup verify` checks only that, and writes nothing")),
        Ok(None) => Err(lacking),
        Err(failure) if is_usable => Err(failure),
        Err(failure) => Err(failure.also(format_args!("{location} also lacks something that a backup needs"))),
    }
}

/// `None`: the store has no point.
async fn verify_newest(args: &VerifyArgs, source: &Source) -> Result<Option<Verified>, Failure> {
    if !args.store.has_points(source).await? {
        return Ok(None);
    }
    let (history, listing) = store::choose_history(&source.bucket, source.history).await?;
    verify::verify(args, &history, &listing).await.map(Some)
}

fn checks_json(results: &Results) -> Value {
    let checks = results.iter().map(|(requirement, result)| {
        let error = result.as_ref().err().map(CheckError::to_string);
        json!({ "name": describe(*requirement).0, "ok": result.is_ok(), "error": error })
    });
    checks.collect()
}

fn print(results: &Results, out: &mut Out) -> Result<(), Failure> {
    for (requirement, result) in results {
        let (name, need) = describe(*requirement);
        match result {
            Ok(()) => out.line(format_args!("{name:<18} ok"))?,
            Err(error @ CheckError::NotTried) => out.line(format_args!("{name:<18} {error}"))?,
            Err(error) => out.line(format_args!("{name:<18} FAILED: {error} ({need})"))?,
        }
    }
    Ok(())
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
