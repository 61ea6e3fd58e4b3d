//! Follows the configs of mirrored topics.

use std::collections::BTreeSet;

use futures_util::{StreamExt, stream};
use laminarmq_client::{Client, ClientError, Missing, Resource, SettingChange, SettingSource};
use laminarmq_control::mirrors::Remark;

use super::context::Mirror;
use super::hold::Hold;
use super::limits::QUERIES_AT_ONCE;
use super::nearest::{self, KEEPING_ALL, Nearest};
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
        let remarks = apply(mirror, &topic.name, &wanted.config, retention).await?;
        Ok::<_, Hold>([wanted.remarks, remarks].concat())
    });
    let results: Vec<_> = passes.buffered(QUERIES_AT_ONCE).collect().await;
    let remarks = results.into_iter().collect::<Result<Vec<_>, _>>()?;
    Ok(Vec::from_iter(BTreeSet::from_iter(remarks.concat())))
}

/// Also notes for how long the source keeps tombstones.
pub(super) async fn read_source(mirror: &Mirror, topic: &MirroredTopic) -> Result<Nearest, Hold> {
    let client = &mirror.source.client;
    let found = client.topic(&topic.name, Missing::Refuse).await?;
    if let Some(loss) = Hold::of_identity(&topic.source, &topic.source.cluster_id, Some(found.id.0))
    {
        // The next scan reports it.
        return Err(Hold::Unavailable(loss.to_string()));
    }
    let wanted = nearest::read(client, &found).await?;
    let cleanup = wanted.config.cleanup();
    topic
        .tombstone_ms
        .set(cleanup.compacts.then_some(cleanup.tombstone_ms));
    Ok(wanted)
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
    for (name, value) in KEEPING_ALL {
        let is_set = settings
            .iter()
            .any(|it| it.name == name && it.source == SettingSource::Topic);
        if !is_set {
            wanted
                .entry(name.to_owned())
                .or_insert_with(|| value.to_owned());
        }
    }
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
    let removes_more = Cleanup::of(&present).removes_more_than(&source.cleanup());
    remarks.extend(alter(client, topic, changes, removes_more).await?);
    Ok(remarks)
}

/// Brokers differ in how they write numbers and lists.
pub(super) fn is_same(one: &str, other: &str) -> bool {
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

/// If the target rejects the changes, this makes those that it accepts. The configs of retention change only together. Without them,
/// a topic that `removes_more` than its source keeps all records.
async fn alter(
    client: &Client,
    topic: &str,
    changes: Vec<SettingChange>,
    removes_more: bool,
) -> Result<Vec<Remark>, Hold> {
    let resource = Resource::Topic(topic);
    if rejection(client, resource, &changes).await?.is_none() {
        return Ok(Vec::new());
    }
    let (retaining, others): (Vec<_>, Vec<_>) = changes
        .into_iter()
        .partition(|change| RETAINING.contains(&change.name()));
    let mut remarks = alter_each(client, resource, &others).await?;
    if let Some(error) = rejection(client, resource, &retaining).await? {
        let keeping = KEEPING_ALL.map(|(name, value)| SettingChange::Set {
            name: name.to_owned(),
            value: value.to_owned(),
        });
        let text = not_mirrored(resource, &error);
        let loses_records = removes_more && rejection(client, resource, &keeping).await?.is_some();
        remarks.push(if loses_records {
            Remark::problem(text)
        } else {
            Remark::note(format!(
                "{text}; the mirror deletes no record that its source keeps"
            ))
        });
    }
    Ok(remarks)
}

/// Makes the changes one at a time, and names those that the target rejects.
pub(super) async fn alter_each(
    client: &Client,
    resource: Resource<'_>,
    changes: &[SettingChange],
) -> Result<Vec<Remark>, Hold> {
    let mut remarks = Vec::new();
    for change in changes.chunks(1) {
        let error = rejection(client, resource, change).await?;
        remarks.extend(error.map(|error| Remark::note(not_mirrored(resource, &error))));
    }
    Ok(remarks)
}

/// Makes the changes, or returns why the target does not accept their values.
pub(super) async fn rejection(
    client: &Client,
    resource: Resource<'_>,
    changes: &[SettingChange],
) -> Result<Option<ClientError>, Hold> {
    if changes.is_empty() {
        return Ok(None);
    }
    match client.alter(resource, changes, false).await {
        Err(error) if error.retriable() || error.is_denied() => Err(error.into()),
        result => Ok(result.err()),
    }
}

fn not_mirrored(resource: Resource<'_>, error: &ClientError) -> String {
    let (Resource::Topic(name) | Resource::Group(name) | Resource::Nodes(name)) = resource;
    format!("a config of `{name}` is not mirrored: {error}")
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
