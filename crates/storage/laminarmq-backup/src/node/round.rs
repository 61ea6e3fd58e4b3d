//! Has the logs of a cut uploaded, and writes their point.

use super::agent::Agent;
use super::cut::Cut;
use super::error::RoundError;
use super::messages::{Request, Upload, Uploaded};
use super::plan;
use super::writer::Writer;
use crate::format::catalog::{Catalog, Changes, TopicLogs};
use futures_util::future::join_all;
use laminarmq_core::ids::{METADATA_GROUP, NodeId};
use laminarmq_replica::GroupId;
use std::collections::{BTreeMap, BTreeSet};

pub(super) enum Completeness {
    Complete,
    /// The time for uploads was over.
    CatchingUp,
    /// With the first reason.
    Partial(String),
}

pub(super) async fn write_point(
    agent: &Agent,
    writer: &mut Writer<'_>,
    cut: &Cut,
) -> Result<Completeness, RoundError> {
    let attachments = agent.host.attachments().await.map_err(RoundError::Node)?;
    let mut changes = Changes {
        topics: changed_topics(&writer.catalog, cut),
        attachments: (attachments != writer.catalog.attachments).then_some(attachments),
        ..Changes::default()
    };
    let mut uploads = Vec::new();
    for (node, orders) in plan::orders(&writer.catalog, cut, &agent.config) {
        let upload = Upload {
            round: cut.round,
            history: writer.history.id,
            point: writer.next_number(),
            time_ms: cut.time_ms,
            orders,
        };
        uploads.push(upload_on(agent, node, upload));
    }
    let mut reasons = Vec::new();
    for result in join_all(uploads).await {
        match result {
            Ok(Uploaded {
                logs,
                packs,
                failure,
            }) => {
                changes.logs.extend(logs);
                changes.packs.extend(packs);
                reasons.extend(failure.map(|(group, reason)| {
                    format!("cannot read {}: {reason}", cut.layout.name_of(group))
                }));
            }
            Err(reason) => reasons.push(reason),
        }
    }
    reasons.extend(cut.offline.first().map(|group| {
        format!(
            "{} has no leader, or its nodes lack the setting `backup`",
            cut.layout.name_of(*group)
        )
    }));
    changes.incomplete = incomplete_logs(&writer.catalog, &changes, cut);
    let reason = reasons.into_iter().next();
    if changes.incomplete.contains(&METADATA_GROUP) {
        return Err(reason.map_or(RoundError::Replaced, RoundError::Node));
    }
    let is_complete = changes.incomplete.is_empty();
    writer.publish(changes, cut.time_ms).await?;
    Ok(match reason {
        _ if is_complete => Completeness::Complete,
        Some(reason) => Completeness::Partial(reason),
        None => Completeness::CatchingUp,
    })
}

async fn upload_on(agent: &Agent, node: NodeId, upload: Upload) -> Result<Uploaded, String> {
    let round = upload.round;
    // The next response says whether it has arrived.
    agent.ask::<()>(node, &Request::Upload(upload)).await;
    let result = agent.poll(node, &Request::AwaitUpload { round }).await;
    let result = result
        .ok_or_else(|| format!("node {node} has stopped or was unreachable during its upload"))?;
    result.map_err(|reason| format!("node {node} cannot upload: {reason}"))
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

fn incomplete_logs(catalog: &Catalog, changes: &Changes, cut: &Cut) -> BTreeSet<GroupId> {
    let behind = cut.reports.iter().filter(|(group, (_, report))| {
        let changed = changes.logs.get(group).map(|it| it.head);
        let head = changed.or_else(|| Some(catalog.logs.get(group)?.head));
        head.is_none_or(|it| it.end != report.bounds.end)
    });
    behind
        .map(|(group, _)| group)
        .chain(&cut.offline)
        .copied()
        .collect()
}
