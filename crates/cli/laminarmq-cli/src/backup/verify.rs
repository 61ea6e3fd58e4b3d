//! `laminarmq backup verify`.

use clap::Args;
use laminarmq_backup::{BackupError, Download, History, Point};
use laminarmq_client::clock;
use laminarmq_control::messages::is_internal;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::progress::{Progress, Unit};
use laminarmq_text::output::{self, Out, human};
use serde_json::json;

use super::point::{self, PointArgs};
use super::store::StoreArgs;
use crate::JsonArgs;
use crate::moves::LINE_INTERVAL;

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq backup verify
  laminarmq backup verify --from s3://bucket/prefix --backup-key-file backup.key --at @-1d

It downloads the whole point, checks each object, and checks that no entry is missing. It writes
nothing. With --from on another machine, it also tests your copies of the key and the credentials.";

/// The memory for objects that are read ahead, in bytes.
const DOWNLOAD_BYTES: usize = 64 << 20;

#[derive(Debug, Args)]
pub(crate) struct VerifyArgs {
    #[command(flatten)]
    pub(super) point: PointArgs,
    #[command(flatten)]
    pub(super) store: StoreArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

pub(super) async fn run(args: &VerifyArgs) -> Result<(), Failure> {
    let (history, listing) = args.store.open_history(args.point.history).await?;
    let point = args.point.load(&history, &listing).await?;
    let view = point::view(&point.summary);
    let bar = Progress::new("verifying", Unit::Bytes, view.bytes);
    let read = read_all(&history, &point, &bar).await;
    bar.finish();
    let entries = read.map_err(|error| {
        let failure = Failure::failed(format_args!("cannot verify point {}: {error}", view.number));
        match point.damage(&error) {
            Some(damage) => failure.hint(format!(
                "{damage}; if the newest point needs it, run `laminarmq backup restart`"
            )),
            None => failure,
        }
    })?;
    let topics = point
        .catalog
        .topics
        .keys()
        .filter(|name| !is_internal(name))
        .count();
    let mut out = Out::stdout();
    if args.json.json {
        let fields = [
            ("history", json!(history.id.to_string())),
            ("topics", json!(topics)),
            ("entries", json!(entries)),
        ];
        out.json(&point::json_with(view, fields))?;
    } else {
        let topics = human::plural(topics as u64, "topic");
        let size = human::bytes(view.bytes);
        out.line(format_args!(
            "verified {}: {topics}, {size}",
            point::title(view)
        ))?;
    }
    out.flush()
}

/// Returns the number of entries.
async fn read_all(history: &History, point: &Point, bar: &Progress) -> Result<u64, BackupError> {
    let starts = point
        .catalog
        .logs
        .iter()
        .map(|(group, log)| (*group, log.head.start.index))
        .collect();
    let mut download = Download::new(history, point, &starts, DOWNLOAD_BYTES);
    let mut count = 0;
    let mut bytes = 0;
    let mut last_line = clock::now();
    while let Some((_, entries)) = download.next().await? {
        for entry in entries {
            count += u64::from(entry.count);
            bytes += entry.record.value.len() as u64;
        }
        bar.set(bytes);
        if bar.is_hidden() && clock::now() - last_line >= LINE_INTERVAL {
            output::note(format_args!(
                "verified {} of {}",
                human::bytes(bytes),
                human::bytes(point.summary.bytes)
            ));
            last_line = clock::now();
        }
    }
    Ok(count)
}
