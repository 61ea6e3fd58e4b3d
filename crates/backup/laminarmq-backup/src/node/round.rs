//! Has the logs of a cut uploaded, and collects the changes for their point.

use super::agent::{Agent, wait_for};
use super::cut::Cut;
use super::error::{RoundError, Shortfall};
use super::host::until;
use super::messages::{Request, Upload, Uploaded};
use super::plan::{self, Scope};
use super::slices::{self, Stage};
use super::writer::Writer;
use crate::format::catalog::{Catalog, Changes, TopicLogs};
use crate::store::StoreError;
use crate::tiering::node::round::Postponed;
use futures_util::future::join_all;
use laminarmq_replica::GroupId;
use laminarmq_types::ids::{METADATA_GROUP, NodeId};
use std::collections::BTreeMap;

pub(super) enum Completeness {
    Complete,
    /// The time for uploads was over, and this number of entries is left.
    CatchingUp(u64),
    /// With the first reason.
    Partial(Shortfall),
}

/// What the nodes have uploaded for a point.
pub(super) struct Uploads {
    pub(super) changes: Changes,
    /// The first of each node.
    shortfalls: BTreeMap<NodeId, Shortfall>,
    /// The number of entries of the cut that are not uploaded.
    backlog: u64,
}

impl Uploads {
    /// Fails if they lack the metadata, which the node of this agent uploads.
    pub(super) fn completeness(
        &self,
        agent: &Agent,
        cut: &Cut,
    ) -> Result<Completeness, RoundError> {
        if self.changes.incomplete.contains(&METADATA_GROUP) {
            let own = self.shortfalls.get(&agent.host.id()).cloned();
            return Err(own.map_or(RoundError::Replaced, RoundError::MetadataUpload));
        }
        let no_leader = || {
            Some(Shortfall::NoLeader(
                cut.layout.name_of(*cut.offline.first()?),
            ))
        };
        Ok(
            match self.shortfalls.values().next().cloned().or_else(no_leader) {
                _ if self.changes.incomplete.is_empty() => Completeness::Complete,
                Some(shortfall) => Completeness::Partial(shortfall),
                None => Completeness::CatchingUp(self.backlog),
            },
        )
    }
}

pub(super) async fn upload(
    agent: &Agent,
    writer: &Writer<'_>,
    cut: &Cut,
    scope: Scope,
    postponed: Postponed,
) -> Result<Uploads, RoundError> {
    let attachments = agent.host.attachments().await?;
    let mut changes = Changes {
        topics: changed_topics(&writer.catalog, cut),
        attachments: (attachments != writer.catalog.attachments).then_some(attachments),
        growing_tiers: postponed.tiers,
        ..Changes::default()
    };
    let point = writer.next_number();
    let is_demanded = agent.demands.borrow().is_pending();
    let mut nodes = Vec::new();
    let mut uploads = Vec::new();
    for (node, mut orders) in plan::orders(&writer.catalog, cut, point, scope, &agent.config) {
        orders.retain(|order| !postponed.groups.contains(&order.group));
        let upload = Upload {
            round: cut.round,
            history: writer.history.id,
            point,
            time_ms: cut.time_ms,
            orders,
            is_demanded,
            tiers: None,
        };
        nodes.push(node);
        uploads.push(async move {
            await_upload(agent, node, &Request::Upload(upload), cut.round).await
        });
    }
    let mut shortfalls = postponed.shortfalls;
    let results = slices::limit(agent, Stage::Logs, &nodes, cut.round, join_all(uploads)).await;
    for (node, result) in nodes.into_iter().zip(results) {
        let shortfall = result.map_or_else(Some, |uploaded| add(&mut changes, node, uploaded, cut));
        shortfalls.extend(shortfall.map(|shortfall| (node, shortfall)));
    }
    let behind = missing_entries(&writer.catalog, &changes, cut);
    changes.incomplete = behind.keys().chain(&cut.offline).copied().collect();
    Ok(Uploads {
        changes,
        shortfalls,
        backlog: behind.values().sum(),
    })
}

/// Sends the request that begins the upload of this round, and waits for its end.
pub(crate) async fn await_upload(
    agent: &Agent,
    node: NodeId,
    request: &Request,
    round: u64,
) -> Result<Uploaded, Shortfall> {
    let upload = async {
        // The next response says whether it has arrived.
        agent.ask::<()>(node, request).await;
        agent.poll(node, &Request::AwaitUpload { round }).await
    };
    let cut_off = wait_for(&agent.heard, |heard| heard.cut_off.contains_key(&node));
    until(cut_off, upload)
        .await
        .ok_or(Shortfall::CutOff(node))?
        .ok_or(Shortfall::NodeLost(node))?
        .map_err(|reason| Shortfall::Store {
            node,
            error: StoreError::Permanent(reason),
        })
}

/// Adds the upload of a node to the changes, and returns why that is incomplete.
fn add(changes: &mut Changes, node: NodeId, uploaded: Uploaded, cut: &Cut) -> Option<Shortfall> {
    for (group, mut change) in uploaded.logs {
        change.tier = cut
            .reports
            .get(&group)
            .and_then(|(_, report)| report.tier.clone());
        changes.logs.insert(group, change);
    }
    changes.packs.extend(uploaded.packs);
    if let Some(error) = uploaded.store_error {
        return Some(Shortfall::Store { node, error });
    }
    let (group, reason) = uploaded.failure?;
    let log = cut.layout.name_of(group);
    Some(Shortfall::Unreadable { log, reason })
}

fn changed_topics(catalog: &Catalog, cut: &Cut) -> BTreeMap<String, Option<TopicLogs>> {
    let (old, new) = (&catalog.topics, &cut.layout.topics);
    let changed = old
        .keys()
        .chain(new.keys())
        .filter(|name| old.get(*name) != new.get(*name));
    changed
        .map(|name| (name.clone(), new.get(name).cloned()))
        .collect()
}

/// The logs that end elsewhere than in the cut, each with the number of entries that it lacks.
fn missing_entries(catalog: &Catalog, changes: &Changes, cut: &Cut) -> BTreeMap<GroupId, u64> {
    let behind = cut.reports.iter().filter_map(|(group, (_, report))| {
        let changed = changes.logs.get(group).map(|change| change.head.end);
        let end = changed.or_else(|| Some(catalog.logs.get(group)?.head.end));
        let start = report.bounds.start.index;
        let uploaded = end.map_or(start, |end| end.index.max(start));
        let missing = report.bounds.end.index.get().saturating_sub(uploaded.get());
        (end != Some(report.bounds.end)).then_some((*group, missing))
    });
    behind.collect()
}
