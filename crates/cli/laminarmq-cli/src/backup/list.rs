//! `laminarmq backup list`.

use clap::Args;
use laminarmq_backup::{BackupError, Bucket, HistoryId, Listing, Summary};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{self, Out, human};
use serde_json::{Value, json};

use super::point::{self, parse_time, time_text};
use super::store::{self, StoreArgs};
use crate::JsonArgs;

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq backup list                              the history of the running cluster
  laminarmq backup list --from s3://bucket/prefix    all histories, without a broker
  laminarmq backup list --at @-2h                    the points up to two hours ago

It shows the oldest point, kept ones, the last ten that lack a deleted topic, and the newest ten.
--all and --json show all. SIZE is that of a restore, without tiers; points share most of their objects.";

/// The number of the newest points that are shown, and of those after a deletion.
const NEWEST_SHOWN: usize = 10;

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Only this history
    #[arg(long, value_name = "ID")]
    history: Option<HistoryId>,
    /// Only the points up to this time, such as @-2h or 2026-11-26T15:00Z
    #[arg(long, value_name = "TIME", value_parser = parse_time, allow_hyphen_values = true)]
    at: Option<i64>,
    /// Show every point
    #[arg(short, long)]
    all: bool,
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

pub(super) async fn run(args: &ListArgs) -> Result<(), Failure> {
    let source = args.store.open(args.history).await?;
    let leftovers = match source.history {
        None => without_points(&source.bucket)
            .await
            .map_err(Failure::failed)?,
        Some(_) => Vec::new(),
    };
    let remarks = leftovers.iter().map(|id| {
        format!("history {id} has no point, but keeps tiered records; see `laminarmq backup delete --help`")
    });
    let found = store::histories(&source.bucket, source.history).await;
    let mut histories = found.inspect_err(|_| remarks.clone().for_each(output::note))?;
    histories.sort_by_key(|(_, listing)| {
        Some(listing.as_ref().ok()?.points.last_key_value()?.1.time_ms)
    });
    for listing in histories.iter_mut().flat_map(|(_, listing)| listing) {
        listing
            .points
            .retain(|_, point| args.at.is_none_or(|at| point.time_ms <= at));
    }
    let mut out = Out::stdout();
    if args.json.json {
        let all = Vec::from_iter(
            histories
                .iter()
                .map(|(history, listing)| history_json(history.id, listing.as_ref())),
        );
        out.json(&json!({
            "location": source.location.to_string(),
            "histories": all,
            "histories_without_points": Vec::from_iter(leftovers.iter().map(HistoryId::to_string)),
        }))?;
    } else {
        let mut page = Page::default();
        for (history, listing) in &histories {
            page.paragraph();
            match listing {
                Ok(listing) => describe(history.id, listing, args, &mut page),
                Err(error) => page.line(format_args!("history {}: {error}", history.id)),
            }
        }
        for remark in remarks {
            page.paragraph();
            page.line(remark);
        }
        page.print(&mut out)?;
    }
    out.flush()?;
    let listings = histories.iter().flat_map(|(_, listing)| listing);
    let damage = Vec::from_iter(listings.flat_map(|it| it.unreadable.values()));
    damage.last().map_or(Ok(()), |error| {
        let count = human::plural(damage.len() as u64, "point");
        Err(Failure::failed(format_args!(
            "{count} cannot be read: {error}"
        )))
    })
}

/// The histories of restored clusters that have not run yet, and what `backup delete` has kept for borrowers.
async fn without_points(bucket: &Bucket) -> Result<Vec<HistoryId>, BackupError> {
    let mut found = Vec::new();
    for history in bucket.histories().await? {
        if history.keeps_only_tiers().await? {
            found.push(history.id);
        }
    }
    Ok(found)
}

fn describe(id: HistoryId, listing: &Listing, args: &ListArgs, page: &mut Page) {
    let shown = if args.all {
        listing.points.values().collect()
    } else {
        notable(listing)
    };
    let count = human::plural(listing.points.len() as u64, "point");
    let cluster = human::or_dash(listing.cluster_id.as_ref());
    let omitted = match listing.points.len() - shown.len() {
        0 => String::new(),
        more => format!("; --all shows {} more", human::count(more as u64)),
    };
    page.line(format_args!(
        "history {id} of cluster {cluster}: {count}{omitted}"
    ));
    let mut table = Table::new(&[
        ("POINT", Align::Right),
        ("TIME", Align::Left),
        ("STATE", Align::Left),
        ("KEPT", Align::Left),
        ("SIZE", Align::Right),
        ("DELETED-TOPICS", Align::Left),
    ]);
    for point in shown {
        let state = if point.is_complete() {
            "complete"
        } else {
            "partial"
        };
        table.row([
            point.number.to_string(),
            time_text(point.time_ms),
            state.to_owned(),
            human::or_dash(listing.kept.contains(&point.number).then_some("yes")),
            human::bytes(point.bytes),
            point.deleted_topics.join(","),
        ]);
    }
    page.table(table);
}

/// The points that an operator most likely looks for, the oldest first.
fn notable(listing: &Listing) -> Vec<&Summary> {
    let newest_first = || listing.points.values().rev();
    let mut points = Vec::from_iter(newest_first().take(NEWEST_SHOWN));
    points.extend(newest_first().find(|it| it.is_complete()));
    points.extend(
        newest_first()
            .filter(|it| !it.deleted_topics.is_empty())
            .take(NEWEST_SHOWN),
    );
    points.extend(newest_first().filter(|it| listing.kept.contains(&it.number)));
    points.extend(listing.points.values().next());
    points.sort_by_key(|it| it.number);
    points.dedup_by_key(|it| it.number);
    points
}

fn history_json(id: HistoryId, listing: Result<&Listing, &BackupError>) -> Value {
    let empty = Listing::default();
    let known = listing.unwrap_or(&empty);
    let points = known.points.values().map(|summary| {
        let fields = [
            ("kept", json!(known.kept.contains(&summary.number))),
            ("deleted_topics", json!(summary.deleted_topics)),
        ];
        point::json_with(point::view(summary), fields)
    });
    json!({
        "history": id.to_string(),
        "cluster_id": known.cluster_id,
        "points": Vec::from_iter(points),
        "unreadable_points": Vec::from_iter(known.unreadable.keys()),
        "error": listing.err().map(ToString::to_string),
    })
}
