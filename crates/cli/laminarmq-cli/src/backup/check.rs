//! `laminarmq backup check`.

use clap::Args;
use laminarmq_backup::{BackupError, CheckError, Requirement, StoreError};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless, Out};
use serde_json::{Value, json};

use super::point::PointArgs;
use super::store::{Source, StoreArgs};
use super::verify::{self, Verified, VerifyArgs};
use crate::JsonArgs;

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq backup check --from s3://bucket/prefix     before the first start with --backup
  laminarmq backup check                               the store of the running cluster

It writes, reads, lists and deletes two objects in a folder `check-...`. Run it as the user of the
broker, with its variables. If the store has restore points, it also downloads and checks the newest
one of each history, as `laminarmq backup verify` does. A store that denies writes passes with a
warning if that finds an intact point.";

#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

type Results = [(Requirement, Result<(), CheckError>)];

pub(super) async fn run(CheckArgs { store, json }: CheckArgs) -> Result<(), Failure> {
    let args = VerifyArgs {
        point: PointArgs::default(),
        repair: false,
        store,
        json,
    };
    let source = args.store.open_any().await?;
    let location = &source.location;
    let results = source
        .bucket
        .check(u64::from_le_bytes(laminarmq_security::random()))
        .await;
    let is_usable = results.iter().all(|(_, result)| result.is_ok());
    let is_read_only = is_read_only(&results);
    let mut out = Out::stdout();
    if !json.json {
        // The download may take long.
        print(&results, &mut out)?;
        if is_usable {
            out.line(format_args!("{location} can hold a backup"))?;
        }
        out.flush()?;
    }
    let mut points = Vec::new();
    let verified = verify_newest(&args, &source, &mut points).await;
    // Without a point, a read-only store serves neither a broker nor a restore.
    let is_sufficient = is_usable || (is_read_only && !points.is_empty());
    if json.json {
        out.json(&json!({
            "verified": points.iter().map(|point| &point.json).collect::<Vec<_>>(),
            "location": location.to_string(),
            "ok": is_sufficient && verified.is_ok(),
            "read_only": is_read_only,
            "checks": checks_json(&results),
        }))?;
    } else {
        for point in &points {
            out.line(&point.text)?;
        }
    }
    out.flush()?;
    let lacking = Failure::failed(format_args!(
        "{location} lacks something that a backup needs"
    ));
    match verified.map(|()| points.first()) {
        Ok(Some(_)) if is_usable => Ok(()),
        Ok(Some(_)) if is_read_only => {
            output::warn(Harmless::Found, format_args!("{location} is read-only here, so writes, conditional writes and deletions could not be tried; a broker needs them"));
            Ok(())
        }
        Ok(None) if is_read_only => Err(lacking.hint("it is read-only here, and has no restore point")),
        Ok(None) if is_usable => {
            output::warn(Harmless::Found, format_args!("{location} has no restore point, so none was verified"));
            Ok(())
        }
        Ok(Some(_)) => Err(lacking.hint("its newest point is intact; `laminarmq backup verify` checks only that, and writes nothing")),
        Ok(None) => Err(lacking),
        Err(failure) if is_usable || is_read_only => Err(failure),
        Err(failure) => Err(failure.also(format_args!("{location} also lacks something that a backup needs"))),
    }
}

/// Whether the store denies writes, and nothing else has failed.
fn is_read_only(results: &Results) -> bool {
    let mut errors = results
        .iter()
        .filter_map(|(_, result)| result.as_ref().err());
    matches!(errors.next(), Some(CheckError::ReadOnly(_)))
        && errors.all(|error| *error == CheckError::NotTried)
}

/// Adds the intact newest point of each history to `points`, and returns the first failure.
///
/// A new key begins a new history, so one with another key is only a warning, unless all have one.
async fn verify_newest(
    args: &VerifyArgs,
    source: &Source,
    points: &mut Vec<Verified>,
) -> Result<(), Failure> {
    let histories = args.store.with_points(source).await?;
    let is_one_of_several = histories.len() > 1;
    let has_readable = histories.iter().any(|(_, listing)| listing.is_ok());
    let mut first_failure = None;
    for (history, listing) in histories {
        let id = history.id;
        let verified = match listing {
            Ok(listing) => verify::verify(args, &history, &listing).await,
            Err(error) if has_readable && is_of_another_key(&error) => {
                output::warn(
                    Harmless::Found,
                    format_args!("history {id} was not verified: {error}"),
                );
                continue;
            }
            Err(error) => Err(Failure::failed(error)),
        };
        match verified {
            Ok(mut point) => {
                if is_one_of_several {
                    point.text = format!("history {id}: {}", point.text);
                }
                points.push(point);
            }
            Err(failure) if is_one_of_several => {
                let hint = format_args!(
                    "this is history {id}; `laminarmq backup verify --history ID` checks a single one"
                );
                first_failure = first_failure.or(Some(failure.also(hint)));
            }
            Err(failure) => return Err(failure),
        }
    }
    first_failure.map_or(Ok(()), Err)
}

fn is_of_another_key(error: &BackupError) -> bool {
    matches!(
        error,
        BackupError::NeedsKey | BackupError::WrongKey | BackupError::NotEncrypted
    )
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
            Err(error @ CheckError::ReadOnly(_)) => {
                out.line(format_args!("{name:<18} denied: {error} ({need})"))?;
            }
            // No permission is missing in an outage.
            Err(error @ CheckError::Store(StoreError::Transient(_)))
                if *requirement != Requirement::Delete =>
            {
                out.line(format_args!("{name:<18} FAILED: {error}"))?;
            }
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
