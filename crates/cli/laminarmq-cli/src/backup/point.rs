//! The flags that select a restore point, and its form in the output.

use clap::Args;
use jiff::Timestamp;
use laminarmq_backup::{
    BackupError, Bucket, History, HistoryId, Listing, Partial, Point, Selection, Summary,
};
use laminarmq_client::clock;
use laminarmq_control::backup::PointView;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless};
use serde_json::{Value, json};

use super::store::choose_history;
use crate::time;
use crate::values::typed;

#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
pub struct PointArgs {
    /// The history, if the backup has several; `laminarmq backup list` shows them
    #[arg(long, value_name = "ID")]
    pub history: Option<HistoryId>,
    /// Use the last restore point up to this time, such as @-2h or 2026-11-26T15:00Z [default: the newest complete one]
    #[arg(long, value_name = "TIME", value_parser = parse_time, allow_hyphen_values = true)]
    pub at: Option<i64>,
    /// Use the restore point with this number
    #[arg(long, value_name = "N", conflicts_with = "at")]
    pub point: Option<u64>,
    /// Also use a partial point, in which some partitions are older or missing
    #[arg(long)]
    pub allow_partial: bool,
}

impl PointArgs {
    pub fn selection(&self) -> Selection<'static> {
        Selection {
            number: self.point,
            at_ms: self.at,
            topic: None,
            partial: if self.allow_partial {
                Partial::Allow
            } else {
                Partial::Skip
            },
        }
    }

    /// Fails if several histories have points, and none is named.
    pub async fn choose(&self, bucket: &Bucket) -> Result<(History, Listing, Point), Failure> {
        let (history, listing) = choose_history(bucket, self.history).await?;
        let point = self.load(&history, &listing).await?;
        Ok((history, listing, point))
    }

    pub(super) async fn load(
        &self,
        history: &History,
        listing: &Listing,
    ) -> Result<Point, Failure> {
        let matches = |summary: &Summary| {
            self.point.is_none_or(|number| summary.number == number)
                && self.at.is_none_or(|at| summary.time_ms <= at)
        };
        let point =
            history
                .select(listing, self.selection())
                .await
                .map_err(|error| match error {
                    BackupError::NoPoint(_) if listing.points.values().any(matches) => {
                        Failure::failed(error)
                            .hint("there is a partial one, which --allow-partial accepts")
                    }
                    _ => Failure::failed(error),
                })?;
        let newest = listing.points.values().rfind(|it| matches(it));
        if let Some(newer) = newest.filter(|it| it.number > point.summary.number) {
            output::warn(
                Harmless::Cautious,
                format_args!(
                    "using {}, the last complete one; --allow-partial uses the newer {}",
                    title(view(&point.summary)),
                    title(view(newer))
                ),
            );
        }
        Ok(point)
    }
}

/// Returns milliseconds since 1970. The `@` of positions is optional.
pub(super) fn parse_time(text: &str) -> Result<i64, String> {
    let text = typed::clean(text);
    time::parse(text.strip_prefix('@').unwrap_or(text), clock::wall_ms())
}

/// With its milliseconds, so that `--at` selects the same point with it.
pub fn time_text(time_ms: i64) -> String {
    Timestamp::from_millisecond(time_ms)
        .map_or_else(|_| time_ms.to_string(), |time| format!("{time:.3}"))
}

pub(super) fn view(point: &Summary) -> PointView {
    PointView {
        number: point.number,
        time_ms: point.time_ms,
        bytes: point.bytes,
        is_complete: point.is_complete(),
    }
}

pub(super) fn title(point: PointView) -> String {
    let kind = if point.is_complete { "" } else { "partial " };
    format!(
        "{kind}point {} of {}",
        point.number,
        time_text(point.time_ms)
    )
}

/// The fields of a point, and further ones.
pub(super) fn json_with<const N: usize>(point: PointView, fields: [(&str, Value); N]) -> Value {
    let mut object = json!(point);
    for (name, value) in fields {
        object[name] = value;
    }
    object
}
