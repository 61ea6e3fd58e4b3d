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
pub(super) const OF_TARGET: [&str; 2] = ["backup.enable", "flush"];
const EXPIRY_SUSPENDED: &str = "expiry.suspended";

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
            remarks.push(Remark::note(format!(
                "`{topic}` has another {name} than its source, whose change would delete records; set it in the target, \
                 or add --follow-deletions TOPIC"
            )));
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

/// Changes `wanted` so that the topic keeps every record that it keeps now, or that the source keeps. Returns the names of the
/// configs that then differ from those of the source.
fn keep_records(present: &Configs, wanted: &mut Configs) -> Vec<&'static str> {
    let before = Cleanup::of(present);
    let of_source = Cleanup::of(wanted);
    let mut kept = Vec::new();
    if of_source.removes_more_than(&before) {
        let text = |limit: i64| if limit == i64::MAX { -1 } else { limit }.to_string();
        kept.push((
            "retention.bytes",
            text(before.retention_bytes.max(of_source.retention_bytes)),
        ));
        kept.push((
            "retention.ms",
            text(before.retention_ms.max(of_source.retention_ms)),
        ));
        kept.extend((!before.compacts).then(|| ("cleanup.policy", "delete".to_owned())));
    }
    if present
        .get(EXPIRY_SUSPENDED)
        .is_some_and(|value| value == "true")
    {
        kept.push((EXPIRY_SUSPENDED, "true".to_owned()));
    }
    kept.retain(|(name, value)| {
        wanted.insert((*name).to_owned(), value.clone()).as_ref() != Some(value)
    });
    kept.into_iter().map(|(name, _)| name).collect()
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
    fn changed_cleanup_of_the_source_deletes_no_record() {
        let of = |(policy, ms): (&str, i64)| {
            configs(&format!(
                "cleanup.policy={policy} retention.bytes=-1 retention.ms={ms}"
            ))
        };
        for (present, source, expected) in [
            (("delete", 5), ("delete", -1), ("delete", -1)),
            (("delete", 5), ("delete", 4), ("delete", 5)),
            (("delete", 5), ("compact", 5), ("delete", -1)),
            (("compact", 5), ("delete", 5), ("delete", -1)),
            (("compact", 5), ("compact", 4), ("compact", 4)),
            (
                ("compact", 5),
                ("compact,delete", 5),
                ("compact,delete", -1),
            ),
        ] {
            let mut wanted = of(source);
            let kept = keep_records(&of(present), &mut wanted);
            assert_eq!(
                (wanted, kept.is_empty()),
                (of(expected), source == expected)
            );
        }
    }
}
