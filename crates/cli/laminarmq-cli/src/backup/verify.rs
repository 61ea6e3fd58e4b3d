//! `laminarmq backup verify`.

use std::time::Instant;

use clap::Args;
use laminarmq_backup::{
    BackupError, Download, Extent, History, Listing, Point, TierReader, TierSuspect,
};
use laminarmq_client::clock;
use laminarmq_control::messages::is_internal;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::progress::{Progress, Unit};
use laminarmq_text::output::{self, Out, human};
use serde_json::{Value, json};

use super::point::{self, PointArgs};
use super::store::StoreArgs;
use crate::JsonArgs;
use crate::moves::LINE_INTERVAL;

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq backup verify
  laminarmq backup verify --from s3://bucket/prefix --backup-key-file backup.key --at @-1d

It downloads the whole point with its tiers, checks each object, and checks that no entry is missing.
It writes nothing without --repair. With --from on another machine, it also tests your copies of the key and
the credentials.";

/// The memory for objects that are read ahead, in bytes.
const DOWNLOAD_BYTES: usize = 64 << 20;

/// The memory for the pages of tiers, in bytes.
const PAGE_CACHE_BYTES: usize = 4 << 20;

#[derive(Debug, Args)]
pub(crate) struct VerifyArgs {
    #[command(flatten)]
    pub(super) point: PointArgs,
    /// Mark the damaged objects of tiers in the store, so that the brokers report them, and upload their records again if they still have them
    #[arg(long)]
    pub(super) repair: bool,
    #[command(flatten)]
    pub(super) store: StoreArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

pub(super) async fn run(args: &VerifyArgs) -> Result<(), Failure> {
    let (history, listing) = args.store.open_history(args.point.history).await?;
    let verified = verify(args, &history, &listing).await?;
    let mut out = Out::stdout();
    if args.json.json {
        out.json(&verified.json)?;
    } else {
        out.line(verified.text)?;
    }
    out.flush()
}

/// The two forms of the result.
pub(super) struct Verified {
    pub(super) json: Value,
    pub(super) text: String,
}

pub(super) async fn verify(
    args: &VerifyArgs,
    history: &History,
    listing: &Listing,
) -> Result<Verified, Failure> {
    let point = args.point.load(history, listing).await?;
    let view = point::view(&point.summary);
    let tier_sizes = point.catalog.tiers().map(|tier| tier.bytes());
    let tier_bytes = tier_sizes.fold(0, u64::saturating_add);
    let mut meter = Meter::new(view.bytes.saturating_add(tier_bytes));
    let read = read_all(history, &point, &mut meter, args.repair).await;
    meter.bar.finish();
    let entries = match read {
        Ok(entries) => entries,
        Err(error) => return Err(failure(&point, &error, args).await),
    };
    let topics = point
        .catalog
        .topics
        .keys()
        .filter(|name| !is_internal(name))
        .count();
    let fields = [
        ("history", json!(history.id.to_string())),
        ("topics", json!(topics)),
        ("entries", json!(entries)),
        ("tier_bytes", json!(tier_bytes)),
    ];
    let topics = human::plural(topics as u64, "topic");
    let size = match tier_bytes {
        0 => human::bytes(view.bytes),
        bytes => format!(
            "{}, and {} in tiers",
            human::bytes(view.bytes),
            human::bytes(bytes)
        ),
    };
    Ok(Verified {
        json: point::json_with(view, fields),
        text: format!("verified {}: {topics}, {size}", point::title(view)),
    })
}

async fn failure(point: &Point, error: &BackupError, args: &VerifyArgs) -> Failure {
    let number = point.summary.number;
    let failure = Failure::failed(format_args!("cannot verify point {number}: {error}"));
    match (error, point.damage(error)) {
        (BackupError::TierDamaged { .. }, _) if args.repair && args.store.request_point().await => failure.hint(
            "each damaged object is marked, and the brokers upload its records again if they still have them; `laminarmq backup now` \
             waits for that; verify again when `laminarmq backup status` is healthy",
        ),
        (BackupError::TierDamaged { .. }, _) if args.repair => failure.hint(
            "each damaged object is marked; first run `laminarmq backup now`, so that the brokers upload its records again if they \
             still have them, and verify again when `laminarmq backup status` is healthy",
        ),
        (BackupError::TierDamaged { .. }, _) => failure.hint(
            "the disks may still have these records: first run `laminarmq backup verify --repair`, before they are evicted",
        ),
        (_, Some(damage)) => failure.hint(format!(
            "{damage}; if the newest point needs it, run `laminarmq backup restart`"
        )),
        (_, None) => failure,
    }
}

/// Returns the number of entries.
async fn read_all(
    history: &History,
    point: &Point,
    meter: &mut Meter,
    repairs: bool,
) -> Result<u64, BackupError> {
    let starts = point
        .catalog
        .logs
        .iter()
        .map(|(group, log)| (*group, log.head.start.index))
        .collect();
    let mut download = Download::new(history, point, &starts, DOWNLOAD_BYTES);
    let mut count = 0;
    while let Some((_, entries)) = download.next().await? {
        let mut bytes = 0;
        for entry in entries {
            count += u64::from(entry.count);
            bytes += entry.record.value.len() as u64;
        }
        meter.add(bytes);
    }
    read_tiers(history, point, meter, repairs).await?;
    Ok(count)
}

/// Returns the first error. A repair marks a damaged object and goes on, because the disks may have the records of later ones only.
async fn read_tiers(
    history: &History,
    point: &Point,
    meter: &mut Meter,
    repairs: bool,
) -> Result<(), BackupError> {
    let reader = TierReader::new(history.bucket().clone(), PAGE_CACHE_BYTES);
    let logs = point.catalog.logs.iter();
    let mut first_damage = None;
    for (group, tier) in logs.filter_map(|(group, log)| Some((*group, log.tier.as_ref()?))) {
        let mut offset = tier.start;
        while offset < tier.end {
            let rest = offset..tier.end;
            let on_run = |run: &Extent| {
                meter.add(run.bytes());
                offset = run.offsets().end;
            };
            match reader.verify(tier, rest, u64::MAX, on_run).await {
                Err(error @ BackupError::TierDamaged { end, .. }) if repairs && end > offset => {
                    history
                        .mark_tier_suspect(TierSuspect { group, offset })
                        .await?;
                    first_damage.get_or_insert(error);
                    offset = end;
                }
                read => read?,
            }
        }
    }
    first_damage.map_or(Ok(()), Err)
}

/// Shows the progress as a bar, or else in occasional lines. Sizes are in bytes.
struct Meter {
    bar: Progress,
    done: u64,
    total: u64,
    last_line: Instant,
}

impl Meter {
    fn new(total: u64) -> Self {
        Self {
            bar: Progress::new("verifying", Unit::Bytes, total),
            done: 0,
            total,
            last_line: clock::now(),
        }
    }

    fn add(&mut self, bytes: u64) {
        self.done += bytes;
        self.bar.set(self.done);
        if self.bar.is_hidden() && clock::now() - self.last_line >= LINE_INTERVAL {
            output::note(format_args!(
                "verified {} of {}",
                human::bytes(self.done),
                human::bytes(self.total)
            ));
            self.last_line = clock::now();
        }
    }
}
