//! The topics that are or were mirrors, as `laminarmq mirror status` shows them.

use super::call::Call;
use super::operation::Json;
use super::parameters::{Listing, OfTopic};
use super::problem::Problem;
use axum::http::StatusCode;
use laminarmq_broker_services::mirrors;
use laminarmq_broker_services::monitoring::search::matches;
use laminarmq_broker_services::security::access::{Cluster, op};
use laminarmq_control::mirrors::{Direction, MirrorView, Remark, Severity, distinct_remarks};
use schemars::JsonSchema;
use serde::Serialize;
use std::collections::BTreeMap;

const LISTED_REMARKS_MAX: usize = 100;

#[derive(Serialize, JsonSchema)]
pub(super) struct MirrorPage {
    /// In the order of their names.
    mirrors: Vec<MirrorSummary>,
    /// The number of mirrors on all pages.
    total: usize,
    next: Option<String>,
    /// The clusters of the mirrors on all pages.
    sources: Vec<SourceCluster>,
    /// The first 100 on the mirrors of all pages, problems first.
    remarks: Vec<MirrorRemark>,
}

#[derive(Serialize, JsonSchema)]
struct SourceCluster {
    cluster_id: String,
    topics: usize,
    unhealthy_topics: usize,
}

#[derive(Serialize, JsonSchema)]
struct MirrorSummary {
    topic: String,
    /// `following`, `failing`, `not-running`, `promoting` or `promoted`.
    state: &'static str,
    /// Whether it has no problem. Those of the whole run count too.
    healthy: bool,
    /// In offsets, at the last report.
    lag_records: Option<u64>,
    /// The mirror has everything that its source had this long ago.
    lag_ms: Option<u64>,
    /// Null if this node has had no report from `laminarmq mirror run` since it started.
    report_age_ms: Option<u64>,
    source_cluster: String,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct Mirror {
    #[serde(flatten)]
    summary: MirrorSummary,
    /// `forward`, or `reverse` if the topic follows its own promoted mirror.
    #[schemars(with = "String")]
    direction: Direction,
    /// Problems first.
    remarks: Vec<MirrorRemark>,
    next_step: &'static str,
}

#[derive(Serialize, JsonSchema)]
struct MirrorRemark {
    /// `problem` or `note`.
    #[schemars(with = "String")]
    severity: Severity,
    text: String,
}

impl From<Remark> for MirrorRemark {
    fn from(Remark { severity, text, .. }: Remark) -> Self {
        Self { severity, text }
    }
}

fn summary(view: &MirrorView) -> MirrorSummary {
    let (lag_records, lag_ms) = view.lag();
    MirrorSummary {
        topic: view.topic.clone(),
        state: view.state().name(),
        healthy: view.is_healthy(),
        lag_records,
        lag_ms,
        report_age_ms: view.report.is_some().then_some(view.silence_ms),
        source_cluster: view.source.cluster_id.clone(),
    }
}

fn visible_views(call: &Call) -> Result<Vec<MirrorView>, Problem> {
    let context = call.checked_context()?;
    let permit = context.permit(op::Describe, Cluster)?;
    Ok(mirrors::list(context, permit))
}

fn sources(views: &[MirrorView]) -> Vec<SourceCluster> {
    let mut by_id = BTreeMap::new();
    for view in views {
        let id = &view.source.cluster_id;
        let source = by_id.entry(id).or_insert_with(|| SourceCluster {
            cluster_id: id.clone(),
            topics: 0,
            unhealthy_topics: 0,
        });
        source.topics += 1;
        source.unhealthy_topics += usize::from(!view.is_healthy());
    }
    by_id.into_values().collect()
}

fn remarks(views: &[MirrorView]) -> Vec<MirrorRemark> {
    let first = distinct_remarks(views).into_iter().take(LISTED_REMARKS_MAX);
    first.map(MirrorRemark::from).collect()
}

pub(super) async fn list(
    call: Call,
    listing: Listing,
    (): (),
) -> Result<Json<MirrorPage>, Problem> {
    let mut views = visible_views(&call)?;
    views.retain(|view| matches(&view.topic, &listing.search));
    views.sort_unstable_by(|a, b| a.topic.cmp(&b.topic));
    let rest = &views[views.partition_point(|view| Some(&view.topic) <= listing.after.as_ref())..];
    let page = &rest[..rest.len().min(listing.limit())];
    let last = page.last().filter(|_| page.len() < rest.len());
    Ok(Json(MirrorPage {
        mirrors: page.iter().map(summary).collect(),
        total: views.len(),
        next: last.map(|view| view.topic.clone()),
        sources: sources(&views),
        remarks: remarks(&views),
    }))
}

pub(super) async fn describe(
    call: Call,
    OfTopic { topic }: OfTopic,
    (): (),
) -> Result<Json<Mirror>, Problem> {
    let mut views = visible_views(&call)?;
    call.topic(&topic)?;
    views.retain(|view| view.topic == topic);
    let view = views.first().ok_or_else(|| {
        Problem::new(
            StatusCode::NOT_FOUND,
            "unknown_mirror",
            "the topic is not a mirror; see /v1/mirrors",
        )
    })?;
    Ok(Json(Mirror {
        summary: summary(view),
        direction: view.source.direction,
        remarks: remarks(&views),
        next_step: view.next_step(),
    }))
}
