//! `laminarmq backup keep`.

use clap::Args;
use laminarmq_backup::{History, Listing};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::Out;
use serde_json::json;

use super::point::{self, PointArgs};
use super::store::StoreArgs;
use crate::JsonArgs;

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq backup keep                       the newest complete point
  laminarmq backup keep --at @-2h
  laminarmq backup keep --point 1440 --undo

Neither the brokers nor `laminarmq backup prune` delete a kept point.";

#[derive(Debug, Args)]
pub(crate) struct KeepArgs {
    #[command(flatten)]
    point: PointArgs,
    /// Let the point of --point expire again
    #[arg(long, requires = "point", conflicts_with = "at")]
    undo: bool,
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

pub(super) async fn run(args: &KeepArgs) -> Result<(), Failure> {
    let (history, listing) = args.store.open_history(args.point.history).await?;
    let (number, text) = if args.undo {
        let number = args.point.point.expect("--undo requires it");
        release(&history, &listing, number).await?;
        (number, format!("point {number} is no longer kept"))
    } else {
        let point = point::view(&args.point.load(&history, &listing).await?.summary);
        history.keep(point.number).await.map_err(Failure::failed)?;
        (point.number, format!("{} is kept", point::title(point)))
    };
    let mut out = Out::stdout();
    if args.json.json {
        out.json(
            &json!({ "history": history.id.to_string(), "point": number, "kept": !args.undo }),
        )?;
    } else {
        out.line(text)?;
    }
    out.flush()
}

/// It does not read the point, which may be damaged.
async fn release(history: &History, listing: &Listing, number: u64) -> Result<(), Failure> {
    if !listing.kept.contains(&number) {
        return Err(Failure::failed(format_args!("point {number} is not kept"))
            .hint("`laminarmq backup list` shows those that are"));
    }
    history.release(number).await.map_err(Failure::failed)
}
