//! Reports why this node cannot serve records that are only in a tier.

use crate::disks::logs::all_logs;
use crate::security::access::{Topic, op};
use crate::{NodeContext, RequestContext, backup};
use laminarmq_broker_node::limits::TIER_FAILURES_NAMED;
use laminarmq_control::health::{Finding, Kind, Subject};
use laminarmq_metadata::Image;
use std::collections::BTreeMap;

pub(crate) fn findings(context: RequestContext<'_>, image: &Image) -> Vec<Finding> {
    if context.node.backup.is_some() {
        let mut found = unreadable_partitions(context, image);
        found.extend(awaited_tiers(context.node, image));
        return found;
    }
    let topics = backup::tiered_topics(context.node);
    let id = context.node.node_id;
    let summary = format!(
        "node {id} has no backup, so it can neither upload nor read the remote records of tiered topics ({topics} in the cluster)"
    );
    let step = "restart it with the --backup that the cluster had when they were uploaded";
    Vec::from_iter((topics > 0).then(|| Finding::new(Kind::TieredStorage, summary, step)))
}

fn awaited_tiers(node: &NodeContext, image: &Image) -> Option<Finding> {
    let tiered = image
        .topics()
        .filter(|topic| topic.settings.tiering.is_enabled);
    let placed = tiered.flat_map(|topic| &topic.topic.partitions);
    let statuses =
        placed.filter_map(|placed| Some(node.router.route(placed.group)?.watch.status()));
    let partitions = statuses
        .filter(|status| status.leads && status.awaits_tier)
        .count();
    let id = node.node_id;
    let summary = format!(
        "node {id} leads tiered partitions that have lost records, and wait for those of the last restore point ({partitions} in all)"
    );
    let step = "consumers and trims of their earlier offsets wait too; run `laminarmq backup now`, and resolve its error if it fails";
    (partitions > 0).then(|| Finding::new(Kind::TieredStorage, summary, step))
}

fn unreadable_partitions(context: RequestContext<'_>, image: &Image) -> Vec<Finding> {
    let id = context.node.node_id;
    let failures = context.node.tiering.failures().into_iter();
    let mut failures = BTreeMap::from_iter(failures.map(|failure| (failure.group, failure)));
    let mut found = Vec::new();
    for (topic, number, group) in all_logs(image) {
        let Some(failure) = failures.remove(&group) else {
            continue;
        };
        let is_visible = context.may_in(image, op::Describe, Topic(topic)).is_some();
        // The reason may name the topic too.
        let (topic, reason) = if is_visible {
            (topic, failure.reason)
        } else {
            ("<hidden>", "an administrator can see why".to_owned())
        };
        let partition = format!("{topic}/{number}");
        let offset = failure.offset.get();
        let finding = Finding::new(
            Kind::TieredStorage,
            format!(
                "node {id} cannot read {partition} from tiered storage at offset {offset}: {reason}"
            ),
            "consumers wait there; check the store; only if an object is missing or altered, put it back, or delete its records with `laminarmq topic trim`",
        );
        found.push(finding.about(Subject::Partitions(vec![partition])));
    }
    if let Some(partitions @ 1..) = found.len().checked_sub(TIER_FAILURES_NAMED) {
        found.truncate(TIER_FAILURES_NAMED);
        found.push(Finding::new(
            Kind::TieredStorage,
            format!("node {id} cannot read {partitions} more partitions from tiered storage"),
            "check the store and the log of the node",
        ));
    }
    found
}
