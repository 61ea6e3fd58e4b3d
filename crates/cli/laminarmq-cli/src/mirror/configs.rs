//! Follows the configs of mirrored topics.

use std::collections::BTreeSet;

use futures_util::{StreamExt, stream};
use laminarmq_client::{Missing, SettingChange, SettingSource};
use laminarmq_control::mirrors::{Remark, Severity};

use super::context::Mirror;
use super::hold::Hold;
use super::limits::QUERIES_AT_ONCE;
use super::partition::MirroredTopic;
use crate::topic_config::{
    BATCH_BYTES_MAX, Cleanup, Configs, RETAINING, TopicConfig, is_of_cluster, limit,
};

/// Each cluster has its own values of these.
const OF_TARGET: [&str; 3] = ["backup.enable", "expiry.suspended", "flush"];

/// What happens to a change of the source with which the target would delete records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Retention {
    Follow,
    Keep,
}

pub(super) async fn follow(mirror: &Mirror) -> Result<Vec<Remark>, Hold> {
    let passes = stream::iter(mirror.live_topics()).map(|topic| async move {
        let wanted = read_source(mirror, &topic).await?;
        let retention = if topic.follows_deletions {
            Retention::Follow
        } else {
            Retention::Keep
        };
        apply(mirror, &topic.name, &wanted, retention).await
    });
    let results: Vec<_> = passes.buffered(QUERIES_AT_ONCE).collect().await;
    Ok(results.into_iter().collect::<Result<Vec<_>, _>>()?.concat())
}

/// Also notes for how long the source keeps tombstones.
pub(super) async fn read_source(
    mirror: &Mirror,
    topic: &MirroredTopic,
) -> Result<TopicConfig, Hold> {
    let client = &mirror.source.client;
    let found = client.topic(&topic.name, Missing::Refuse).await?;
    if let Some(loss) = Hold::of_identity(&topic.source, &topic.source.cluster_id, Some(found.id.0))
    {
        // The next scan reports it.
        return Err(Hold::Unavailable(loss.to_string()));
    }
    let config = TopicConfig::of(client, &found).await?;
    let cleanup = config.cleanup();
    topic
        .tombstone_ms
        .set(cleanup.compacts.then_some(cleanup.tombstone_ms));
    Ok(config)
}

pub(super) async fn apply(
    mirror: &Mirror,
    topic: &str,
    source: &TopicConfig,
    retention: Retention,
) -> Result<Vec<Remark>, Hold> {
    let client = &mirror.target.client;
    let settings = client.topic_settings(topic).await?.unwrap_or_default();
    let present: Configs = settings
        .iter()
        .filter_map(|setting| Some((setting.name.clone(), setting.value.clone()?)))
        .collect();
    let mut wanted = source.configs.clone();
    if let Some(bytes) = wanted.get_mut("max.message.bytes") {
        *bytes = limit(&source.configs, "max.message.bytes")
            .unsigned_abs()
            .min(BATCH_BYTES_MAX as u64)
            .to_string();
    }
    let mut remarks = Vec::new();
    if retention == Retention::Keep {
        for name in keep_records(&present, &mut wanted) {
            remarks.push(Remark::note(format!("`{topic}` keeps its {name}, because that of the source would delete records; set it in the target, \
                 or add --follow-deletions TOPIC")));
        }
    }
    // The creation has warned of the configs that the target does not know.
    let differing = wanted
        .iter()
        .filter(|(name, value)| present.get(*name).is_some_and(|old| !is_same(old, value)));
    let removed = settings.iter().filter(|setting| {
        setting.source == SettingSource::Topic
            && !wanted.contains_key(&setting.name)
            && !RETAINING.contains(&setting.name.as_str())
    });
    let mut changes = Vec::from_iter(differing.map(|(name, value)| SettingChange::Set {
        name: name.clone(),
        value: value.clone(),
    }));
    changes.extend(removed.map(|setting| SettingChange::Unset {
        name: setting.name.clone(),
    }));
    changes.retain(|change| !is_of_cluster(change.name()) && !OF_TARGET.contains(&change.name()));
    remarks.extend(alter(mirror, topic, changes).await?);
    Ok(remarks)
}

/// Brokers differ in how they write numbers and lists.
fn is_same(one: &str, other: &str) -> bool {
    let items = |text: &str| {
        BTreeSet::from_iter(
            text.split(',')
                .map(|item| item.trim().trim_end_matches(".0").to_ascii_lowercase()),
        )
    };
    items(one) == items(other)
}

/// Takes back the changes that would delete records, and returns their names.
fn keep_records(present: &Configs, wanted: &mut Configs) -> Vec<&'static str> {
    let (before, of_source) = (Cleanup::of(present), Cleanup::of(wanted));
    let (mut applied, mut kept) = (present.clone(), Vec::new());
    // The policy is the last, so that it is judged with the new limits.
    for name in ["retention.bytes", "retention.ms", "cleanup.policy"] {
        let (Some(old), Some(new)) = (present.get(name), wanted.get_mut(name)) else {
            continue;
        };
        applied.insert(name.to_owned(), new.clone());
        if Cleanup::of(&applied).removes_more_than(&before) {
            applied.insert(name.to_owned(), old.clone());
            new.clone_from(old);
            kept.push(name);
        }
    }
    // With its old policy, the target would let records expire that the source keeps.
    if kept.contains(&"cleanup.policy")
        && !before.compacts
        && Cleanup::of(wanted).removes_more_than(&of_source)
    {
        wanted.extend(
            ["retention.bytes", "retention.ms"].map(|name| (name.to_owned(), "-1".to_owned())),
        );
    }
    kept
}

/// If the target rejects the changes, this makes those that it accepts. The configs of retention change only together.
async fn alter(
    mirror: &Mirror,
    topic: &str,
    changes: Vec<SettingChange>,
) -> Result<Vec<Remark>, Hold> {
    let client = &mirror.target.client;
    if changes.is_empty() || client.alter_topic(topic, &changes, false).await.is_ok() {
        return Ok(Vec::new());
    }
    let (retaining, others): (Vec<_>, Vec<_>) = changes
        .into_iter()
        .partition(|change| RETAINING.contains(&change.name()));
    let attempts = others
        .chunks(1)
        .map(|change| (change, Severity::Note))
        .chain([(&retaining[..], Severity::Problem)]);
    let mut remarks = Vec::new();
    for (changes, severity) in attempts.filter(|(changes, _)| !changes.is_empty()) {
        match client.alter_topic(topic, changes, false).await {
            Ok(()) => {}
            Err(error) if error.retriable() || error.is_denied() => return Err(error.into()),
            Err(error) => remarks.push(Remark {
                severity,
                text: format!("a config of `{topic}` is not mirrored: {error}"),
            }),
        }
    }
    Ok(remarks)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topic_config::configs;

    #[test]
    fn records_do_not_expire_once_the_source_only_compacts() {
        let mut wanted = configs("cleanup.policy=compact retention.ms=5");
        keep_records(
            &configs("cleanup.policy=delete retention.ms=5"),
            &mut wanted,
        );
        assert_eq!(
            wanted,
            configs("cleanup.policy=delete retention.bytes=-1 retention.ms=-1")
        );
    }

    #[test]
    fn only_changes_that_delete_records_are_taken_back() {
        for (present, wanted, kept) in [
            (
                "cleanup.policy=delete retention.ms=5",
                "cleanup.policy=delete retention.ms=-1",
                &[][..],
            ),
            (
                "cleanup.policy=delete retention.ms=5",
                "cleanup.policy=compact retention.ms=4",
                &["retention.ms", "cleanup.policy"],
            ),
            (
                "cleanup.policy=compact retention.ms=-1",
                "cleanup.policy=compact,delete retention.ms=4",
                &["cleanup.policy"],
            ),
            (
                "cleanup.policy=compact retention.ms=5",
                "cleanup.policy=delete retention.ms=-1",
                &[],
            ),
        ] {
            assert_eq!(
                keep_records(&configs(present), &mut configs(wanted)),
                kept,
                "{wanted}"
            );
        }
    }
}
