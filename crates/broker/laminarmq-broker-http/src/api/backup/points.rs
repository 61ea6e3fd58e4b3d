//! Lists restore points, and writes one on demand.

use super::parse_history;
use crate::api::call::Call;
use crate::api::operation::{Budgeted, EmptyBody, Json};
use crate::api::problem::Problem;
use axum::http::StatusCode;
use laminarmq_broker_services::backup::points::{self, ListedPoint, PointQuery};
use laminarmq_broker_services::topic_restore::permit_to_read;
use laminarmq_control::backup::{BackupRequest, PointProgress, PointTicket, PointView};
use laminarmq_control::messages::Request;
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::num::NonZeroU32;

const DEFAULT_LIMIT: usize = 20;

#[derive(Serialize, JsonSchema)]
pub(super) struct RestorePoint {
    point: u64,
    /// A complete point has everything that was acknowledged before this time.
    time_ms: i64,
    /// About the size of a restore of all topics, without their tiers.
    bytes: u64,
    complete: bool,
}

impl From<PointView> for RestorePoint {
    fn from(view: PointView) -> Self {
        Self {
            point: view.number,
            time_ms: view.time_ms,
            bytes: view.bytes,
            complete: view.is_complete,
        }
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct PointListing {
    /// Another history in the same store. By default that of the cluster.
    history: Option<String>,
    /// Only points with lower numbers, such as the field `next` of the previous page.
    before: Option<u64>,
    /// By default 20, and never more than 100.
    limit: Option<NonZeroU32>,
}

#[derive(Serialize, JsonSchema)]
pub(in crate::api) struct StoredPoints {
    /// Null until the backup has begun.
    history: Option<String>,
    points: Vec<StoredPoint>,
    /// The value of `before` for the next page, or null on the last one.
    next: Option<u64>,
}

#[derive(Serialize, JsonSchema)]
struct StoredPoint {
    point: u64,
    state: PointState,
    /// Null if the point cannot be read.
    time_ms: Option<i64>,
    /// About the size of a restore of all topics, without their tiers. Points share most of their objects.
    bytes: Option<u64>,
    /// Whether it is exempt from the expiry.
    kept: bool,
    /// Up to 100 topics that the previous point has and this one lacks, as far as the user may describe them.
    deleted_topics: Vec<String>,
    /// What is known to be damaged. The list checks only some objects; `laminarmq backup verify` checks all.
    damage: Option<String>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum PointState {
    Complete,
    Partial,
    Damaged,
}

impl From<ListedPoint> for StoredPoint {
    fn from(listed: ListedPoint) -> Self {
        let state = match (listed.view, &listed.damage) {
            (Some(view), None) if view.is_complete => PointState::Complete,
            (Some(_), None) => PointState::Partial,
            _ => PointState::Damaged,
        };
        Self {
            point: listed.number,
            state,
            time_ms: listed.view.map(|view| view.time_ms),
            bytes: listed.view.map(|view| view.bytes),
            kept: listed.is_kept,
            deleted_topics: listed.deleted_topics,
            damage: listed.damage,
        }
    }
}

pub(in crate::api) async fn list(
    call: Call,
    listing: PointListing,
    _: Budgeted<()>,
) -> Result<Json<StoredPoints>, Problem> {
    let context = call.checked_context()?;
    let permit = permit_to_read(context)?;
    let query = PointQuery {
        history: parse_history(listing.history.as_deref())?,
        before: listing.before,
        limit: listing
            .limit
            .map_or(DEFAULT_LIMIT, |limit| limit.get() as usize),
    };
    let page = call
        .wait_for(points::list(context, permit, query))
        .await??;
    Ok(Json(StoredPoints {
        history: page.history.map(|id| id.to_string()),
        points: page.points.into_iter().map(StoredPoint::from).collect(),
        next: page.next,
    }))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct OfTicket {
    /// Continues the wait of an earlier request, which has returned it.
    ticket: Option<String>,
}

#[derive(Serialize, JsonSchema)]
pub(in crate::api) struct WrittenPoint {
    /// The complete point, or null while the upload continues.
    point: Option<RestorePoint>,
    history: Option<String>,
    /// While the upload continues: repeat the request with it.
    ticket: Option<String>,
}

pub(in crate::api) async fn create(
    call: Call,
    of: OfTicket,
    _: Budgeted<EmptyBody>,
) -> Result<Json<WrittenPoint>, Problem> {
    let deadline = call.node().deadline(call.leader_wait);
    let mut ticket = match of.ticket {
        Some(text) => parse_ticket(&text)
            .ok_or_else(|| Problem::invalid("the ticket is not one that this API has returned"))?,
        None => ask(&call, BackupRequest::Point).await?,
    };
    loop {
        let outage = match ask(&call, BackupRequest::AwaitPoint(ticket)).await {
            Ok(PointProgress::Complete { history, point }) => {
                return Ok(Json(WrittenPoint {
                    point: Some(point.into()),
                    history,
                    ticket: None,
                }));
            }
            Ok(PointProgress::Failed(cause)) => {
                let detail = format!("no complete restore point was written: {cause}");
                return Err(Problem::new(StatusCode::CONFLICT, "point_failed", detail));
            }
            Ok(PointProgress::CatchingUp(_) | PointProgress::Forgotten) => {
                ticket = ask(&call, BackupRequest::Point).await?;
                None
            }
            Ok(PointProgress::Running) => None,
            // The metadata may be electing a leader.
            Err(problem) if problem.status().is_server_error() => Some(problem),
            Err(problem) => return Err(problem),
        };
        if !deadline.pause().await {
            let running = WrittenPoint {
                point: None,
                history: None,
                ticket: Some(format!("{}-{}", ticket.process, ticket.number)),
            };
            return outage.map_or(Ok(Json(running)), Err);
        }
    }
}

fn parse_ticket(text: &str) -> Option<PointTicket> {
    let (process, number) = text.split_once('-')?;
    Some(PointTicket {
        process: process.parse().ok()?,
        number: number.parse().ok()?,
    })
}

async fn ask<T: DeserializeOwned>(call: &Call, request: BackupRequest) -> Result<T, Problem> {
    Ok(call.admin().control_any(&Request::Backup(request)).await?)
}
