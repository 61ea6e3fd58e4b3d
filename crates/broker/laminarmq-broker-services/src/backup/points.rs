//! Lists the restore points in pages, with the credentials of this node.

use super::limits::{LIST_WAIT_MAX, LISTED_POINTS_MAX};
use super::{backup_of, history, view};
use crate::RequestContext;
use crate::security::access::{Cluster, Permit, Topic, op};
use laminarmq_backup::{HistoryId, ListingPart};
use laminarmq_control::backup::PointView;
use laminarmq_control::messages::ControlError;
use tokio::time::timeout;

const SUSPECT: &str = "a restore has found that an object of this point is missing or altered; `laminarmq backup verify` checks the point";

#[derive(Debug, Clone, Copy)]
pub struct PointQuery {
    /// `None`: that of the cluster.
    pub history: Option<HistoryId>,
    /// Only points with lower numbers.
    pub before: Option<u64>,
    pub limit: usize,
}

#[derive(Debug, Default)]
pub struct PointPage {
    /// `None`: the backup has not begun in this store.
    pub history: Option<HistoryId>,
    /// The newest first.
    pub points: Vec<ListedPoint>,
    /// The value of [`PointQuery::before`] for the next page.
    pub next: Option<u64>,
}

#[derive(Debug)]
pub struct ListedPoint {
    pub number: u64,
    /// `None`: the point cannot be read.
    pub view: Option<PointView>,
    pub is_kept: bool,
    /// Those that the caller may describe.
    pub deleted_topics: Vec<String>,
    pub damage: Option<String>,
}

/// It needs the right of a restore, because it spends requests to the store, and shows what a restore can get.
pub async fn list(
    context: RequestContext<'_>,
    _: Permit<op::Alter, Cluster>,
    query: PointQuery,
) -> Result<PointPage, ControlError> {
    let backup = backup_of(context.node)?;
    let claims = context.node.image().backup().clone();
    let own = history(context.node).map(|_| HistoryId(claims.history));
    let Some(id) = query.history.or(own) else {
        return Ok(PointPage::default());
    };
    let reading = async {
        let _turn = backup.listing.lock().await;
        let end = query.before.unwrap_or(u64::MAX);
        let count = query.limit.min(LISTED_POINTS_MAX);
        let newest = (own == Some(id)).then_some(claims.number);
        backup
            .bucket
            .history(id)
            .list_before(end, count, newest)
            .await
    };
    let part = timeout(LIST_WAIT_MAX, reading)
        .await
        .map_err(|_| {
            ControlError::unavailable(format_args!(
                "the store of the backup has not listed the points within {} seconds; check it with `laminarmq backup check`",
                LIST_WAIT_MAX.as_secs()
            ))
        })?
        .map_err(|error| ControlError::unavailable(format_args!("cannot list the points: {error}")))?;
    let numbers = part.listing.numbers().into_iter().rev();
    Ok(PointPage {
        history: Some(id),
        points: numbers
            .map(|number| describe(context, &part, number))
            .collect(),
        next: part.next,
    })
}

fn describe(context: RequestContext<'_>, part: &ListingPart, number: u64) -> ListedPoint {
    let listing = &part.listing;
    let image = context.node.image();
    let summary = listing.points.get(&number);
    let deleted = summary.iter().flat_map(|summary| &summary.deleted_topics);
    let is_visible = |name: &&String| context.may_in(&image, op::Describe, Topic(name)).is_some();
    let unreadable = listing.unreadable.get(&number).map(ToString::to_string);
    ListedPoint {
        number,
        view: summary.map(view),
        is_kept: listing.kept.contains(&number),
        deleted_topics: deleted.filter(is_visible).cloned().collect(),
        damage: unreadable.or_else(|| part.suspects.contains(&number).then(|| SUSPECT.to_owned())),
    }
}
