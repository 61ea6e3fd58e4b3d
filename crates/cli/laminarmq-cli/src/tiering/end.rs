//! Asks before `topic alter-config` turns tiered storage off, because that deletes the records that are not on the disks.

use std::collections::BTreeMap;
use std::time::Duration;

use laminarmq_admin::DiskUsage;
use laminarmq_admin::topics::{usage_of_partitions, usage_of_topics};
use laminarmq_client::{Client, ClientError, Missing, Setting, SettingChange, clock};
use laminarmq_control::usage::LogUsage;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::{self, Harmless, Out, human};
use tokio::time::timeout;

use crate::JsonArgs;
use crate::confirm::{ConfirmArgs, Decision};
use crate::topic::typed_setting;

pub(crate) const ENABLE: &str = "remote.storage.enable";
pub(crate) const DELETE_ON_DISABLE: &str = "remote.log.delete.on.disable";

/// The leaders delete their tiers within seconds, unless a disk is full or a majority is missing.
const DELETION_WAIT_MAX: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) fn is_enabled(settings: &[Setting]) -> bool {
    let mut settings = settings.iter();
    settings.any(|setting| setting.name == ENABLE && setting.value.as_deref() == Some("true"))
}

/// Whether these changes turn off the tiered storage of a topic with these configs.
pub(crate) fn is_requested(before: &[Setting], changes: &[SettingChange]) -> bool {
    let turns_off = |change: &SettingChange| match change {
        SettingChange::Set { name, value } => name == ENABLE && value.eq_ignore_ascii_case("false"),
        SettingChange::Unset { name } => name == ENABLE,
    };
    is_enabled(before) && changes.iter().any(turns_off)
}

/// Adds the consent that brokers want to `changes`, and fails unless the user gives it.
pub(crate) async fn confirm(
    client: &Client,
    topic: &str,
    changes: &mut Vec<SettingChange>,
    mut confirm: ConfirmArgs,
    json: JsonArgs,
    out: &mut Out,
) -> Result<(), Failure> {
    if changes
        .iter()
        .any(|change| change.name() == DELETE_ON_DISABLE)
    {
        // Scripts for Kafka consent in this way. The broker rejects any value but true.
        confirm.yes = true;
    } else {
        changes.push(set(DELETE_ON_DISABLE, true));
    }
    let validated = client.alter_topic(topic, changes, true).await;
    validated.map_err(|error| typed_setting::refused_change(error, changes))?;
    let mut plan = Page::default();
    plan.line(format_args!(
        "turning off tiered storage for `{topic}` deletes {}",
        losses(client, topic).await?
    ));
    if !confirm.yes
        && let Some(offer) = offer_of_copy(client, topic).await
    {
        plan.line(offer);
    }
    let question = format!("Delete the remote records of `{topic}`?");
    match confirm.decide(&plan, &question, json, out)? {
        Decision::Apply | Decision::DryRun => Ok(()),
        Decision::Declined => Err(Failure::failed(format_args!("topic `{topic}` was not changed"))
            .hint(
                "to delete its remote records, repeat the command with --yes; to keep them and only stop the uploads, set \
                 remote.log.copy.disable=true instead",
            )),
    }
}

/// Removes the config that [`confirm`] has added. It would allow any tool to delete a later tier of the topic.
pub(crate) async fn withdraw_consent(
    client: &Client,
    topic: &str,
    dry_run: bool,
) -> Result<(), Failure> {
    let changes = [withdrawal()];
    let altered = client.alter_topic(topic, &changes, dry_run).await;
    altered.map_err(|error| typed_setting::refused_change(error, &changes))
}

pub(crate) fn withdrawal() -> SettingChange {
    SettingChange::Unset {
        name: DELETE_ON_DISABLE.to_owned(),
    }
}

/// For a caller that has asked already.
pub(crate) async fn turn_off(client: &Client, topic: &str) -> Result<(), Failure> {
    let changes = [set(ENABLE, false), set(DELETE_ON_DISABLE, true)];
    client.alter_topic(topic, &changes, false).await?;
    withdraw_consent(client, topic, false).await
}

pub(crate) async fn turn_on(client: &Client, topic: &str) -> Result<(), ClientError> {
    client.alter_topic(topic, &[set(ENABLE, true)], false).await
}

fn set(name: &str, value: bool) -> SettingChange {
    SettingChange::Set {
        name: name.to_owned(),
        value: value.to_string(),
    }
}

/// Waits until the remote records are deleted. Tiering that is turned on again before that would keep them, and so would a point.
pub(crate) async fn await_deletion(client: &Client, topic: &str) {
    // Kafka has no levels, and reports no tiers.
    let is_kafka = matches!(client.feature_levels().await, Ok(None));
    if !is_kafka && !is_deleted_in_time(client, topic).await {
        output::warn(
            Harmless::Retried,
            format_args!(
                "the remote records of `{topic}` are not deleted yet; see `laminarmq cluster health`, and leave tiering off until they are"
            ),
        );
    }
}

pub(crate) async fn is_deleted_in_time(client: &Client, topic: &str) -> bool {
    let deletion = async {
        while !is_deleted(client, topic).await {
            clock::pause(POLL_INTERVAL).await;
        }
    };
    timeout(DELETION_WAIT_MAX, deletion).await.is_ok()
}

async fn is_deleted(client: &Client, topic: &str) -> bool {
    let partitions = match client.topic(topic, Missing::Refuse).await {
        Ok(topic) => topic.partitions.len(),
        Err(error) => return matches!(error, ClientError::NoSuchTopic(_)),
    };
    are_all_local(partitions, &usage_of_partitions(client, topic).await.found)
}

/// Whether the leader of each partition reports that it has no tier. A partition without a report may still have one.
fn are_all_local(partitions: usize, reports: &BTreeMap<i32, LogUsage>) -> bool {
    let is_local = |usage: &LogUsage| usage.evicted_records == 0 && usage.remote_bytes == 0;
    reports.len() == partitions && reports.values().all(is_local)
}

/// Says how to download the evicted records first, if there are any, and if all nodes have room for a copy of the topic.
async fn offer_of_copy(client: &Client, topic: &str) -> Option<String> {
    let sum = usage_of_topics(client, &[topic]).await.remove(topic)?;
    let bytes = sum.remote_bytes.saturating_add(sum.bytes);
    let nodes = client.cluster().await.ok()?.nodes;
    let has_room = |usage: Result<DiskUsage, ClientError>| {
        usage.is_ok_and(|usage| usage.space.is_some_and(|space| space.free > bytes))
    };
    let fits =
        sum.evicted_records > 0 && client.disk_usage(&nodes).await.into_values().all(has_room);
    fits.then(|| {
        format!("the disks have room for them: to download them first, run `laminarmq topic copy {topic} NEW`")
    })
}

pub(crate) async fn losses(client: &Client, topic: &str) -> Result<String, Failure> {
    let partitions = client.topic(topic, Missing::Refuse).await?.partitions.len();
    let sum = usage_of_topics(client, &[topic]).await.remove(topic);
    Ok(match sum.filter(|sum| sum.partitions == partitions) {
        Some(sum) => format!(
            "{} of remote data, with {} that the disks no longer have",
            human::bytes(sum.remote_bytes),
            evicted_records(&sum)
        ),
        None => String::from("all records that the disks no longer have; their number is unknown"),
    })
}

/// Brokers count offsets. A loss or a restore skips so many that their number is no estimate of the records.
fn evicted_records(sum: &LogUsage) -> String {
    match sum.evicted_records {
        0 => String::from("no records"),
        offsets if offsets > sum.remote_bytes => String::from("an unknown number of records"),
        offsets => format!("up to {}", human::plural(offsets, "record")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partition_without_a_report_may_have_a_tier() {
        let reports = BTreeMap::from([(0, LogUsage::default())]);
        assert!(are_all_local(1, &reports));
        assert!(!are_all_local(2, &reports));
        assert!(!are_all_local(1, &BTreeMap::new()));
    }
}
