//! Follows the configs of share groups, which include the lease, the deliveries and the backoff of a queue.

use std::collections::BTreeSet;

use futures_util::{StreamExt, stream};
use laminarmq_client::{Missing, Resource, SettingChange};
use laminarmq_control::mirrors::Remark;
use laminarmq_control::queues::DEAD_LETTER_PREFIX;
use laminarmq_control::queues::configs::DEAD_LETTER_TOPIC;

use super::Scope;
use crate::mirrors::configs::{alter_each, rejection};
use crate::mirrors::context::Mirror;
use crate::mirrors::hold::Hold;
use crate::mirrors::limits::QUERIES_AT_ONCE;
use crate::transfer::queue_parts::group_configs;

pub(in crate::mirrors) async fn follow_configs(mirror: &Mirror) -> Result<Vec<Remark>, Hold> {
    let scope = Scope::of(mirror);
    if scope.topics.is_empty() {
        return Ok(Vec::new());
    }
    let listed = scope.listed_starts(&mirror.source.client).await?;
    let groups = BTreeSet::from_iter(listed.keys().chain(&scope.queues));
    let passes = stream::iter(groups).map(|group| follow_group(mirror, group));
    let results: Vec<_> = passes.buffered(QUERIES_AT_ONCE).collect().await;
    Ok(results.into_iter().collect::<Result<Vec<_>, _>>()?.concat())
}

async fn follow_group(mirror: &Mirror, group: &str) -> Result<Vec<Remark>, Hold> {
    let target = &mirror.target.client;
    let wanted = group_configs(&mirror.source.client, group).await?;
    let present = group_configs(target, group).await?;
    let differing = wanted
        .iter()
        .filter(|(name, value)| present.get(*name) != Some(value));
    let mut changes = Vec::from_iter(differing.map(|(name, value)| SettingChange::Set {
        name: name.clone(),
        value: value.clone(),
    }));
    let removed = present
        .into_keys()
        .filter(|name| !wanted.contains_key(name));
    changes.extend(removed.map(|name| SettingChange::Unset { name }));
    let mut remarks = match rejection(target, Resource::Group(group), &changes).await? {
        Some(_) => alter_each(target, Resource::Group(group), &changes).await?,
        None => Vec::new(),
    };
    let default = || format!("{DEAD_LETTER_PREFIX}{group}");
    let dead_letters = wanted
        .get(DEAD_LETTER_TOPIC)
        .cloned()
        .unwrap_or_else(default);
    if !mirror.topics.has(&dead_letters)
        && mirror
            .source
            .client
            .topic(&dead_letters, Missing::Refuse)
            .await
            .is_ok()
    {
        remarks.push(Remark::note(format!(
            "the dead letters of `{group}` are left out, and its failed jobs need their topic; select `{dead_letters}` too"
        )));
    }
    Ok(remarks)
}
