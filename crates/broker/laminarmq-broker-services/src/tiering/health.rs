//! Reports why this node cannot serve records that are only in a tier.

use crate::disks::logs::all_logs;
use crate::security::access::{Topic, op};
use crate::{NodeContext, RequestContext, backup};
use laminarmq_broker_node::limits::TIER_FAILURES_NAMED;
use laminarmq_control::health::TierTrouble;
use laminarmq_metadata::Image;
use std::collections::BTreeMap;

pub(crate) fn troubles(context: RequestContext<'_>, image: &Image) -> Vec<TierTrouble> {
    if context.node.backup.is_some() {
        let mut troubles = unreadable_partitions(context, image);
        troubles.extend(awaited_tiers(context.node, image));
        return troubles;
    }
    let topics = backup::tiered_topics(context.node);
    Vec::from_iter((topics > 0).then_some(TierTrouble::NoBackup { topics }))
}

fn awaited_tiers(node: &NodeContext, image: &Image) -> Option<TierTrouble> {
    let tiered = image
        .topics()
        .filter(|topic| topic.settings.tiering.is_enabled);
    let placed = tiered.flat_map(|topic| &topic.topic.partitions);
    let statuses =
        placed.filter_map(|placed| Some(node.router.route(placed.group)?.watch.status()));
    let partitions = statuses
        .filter(|status| status.leads && status.awaits_tier)
        .count();
    (partitions > 0).then_some(TierTrouble::Awaited { partitions })
}

fn unreadable_partitions(context: RequestContext<'_>, image: &Image) -> Vec<TierTrouble> {
    let failures = context.node.tiering.failures().into_iter();
    let mut failures = BTreeMap::from_iter(failures.map(|failure| (failure.group, failure)));
    let mut troubles = Vec::new();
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
        troubles.push(TierTrouble::Unreadable {
            partition: format!("{topic}/{number}"),
            offset: failure.offset.get(),
            reason,
        });
    }
    if let Some(partitions @ 1..) = troubles.len().checked_sub(TIER_FAILURES_NAMED) {
        troubles.truncate(TIER_FAILURES_NAMED);
        troubles.push(TierTrouble::MoreUnreadable { partitions });
    }
    troubles
}
