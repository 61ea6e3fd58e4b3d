//! Compares the state other than records. Both clusters may be in use, so what differs gets time to follow.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use laminarmq_admin::acls;
use laminarmq_client::{CLIENT_ID, Client, ClientError, Coordinator, Missing, SHARE, clock};
use laminarmq_control::mirrors::shares::LedgerState;
use laminarmq_control::mirrors::{MirrorView, PartitionId, Phase};
use laminarmq_control::queues::schedules::Schedule;

use super::VerifyArgs;
use crate::mirrors::hold::Hold;
use crate::mirrors::limits::SETTINGS_INTERVAL;
use crate::mirrors::nodes::{Nodes, patiently};
use crate::mirrors::schemas::Schemas;
use crate::mirrors::selection::Selection;
use crate::mirrors::shares::{self, Scope};
use crate::mirrors::{configs, grants, groups, nearest, schedules};
use crate::topic_config::{Configs, is_of_cluster};

/// Longer than the pause of any duty of a mirror.
const FOLLOW_TIME: Duration = SETTINGS_INTERVAL.saturating_add(Duration::from_secs(5));
const SAMPLE_PAUSE: Duration = Duration::from_secs(1);
const QUEUE_CONFIG_PREFIX: &str = "queue.";

#[derive(Default)]
pub(super) struct Findings {
    pub(super) differences: Vec<String>,
    /// What differs by design, or is not compared.
    pub(super) notes: BTreeSet<String>,
}

/// Values by what they are of.
type Facts = BTreeMap<String, String>;

/// The facts of the source and of the target.
type Sample = [Facts; 2];

struct Comparison<'a> {
    args: &'a VerifyArgs,
    /// The source and the target.
    clusters: [&'a Nodes; 2],
    scope: Scope<'a>,
    schemas: Option<Schemas>,
}

pub(super) async fn compare(
    args: &VerifyArgs,
    groups: &Selection,
    source: &Nodes,
    target: &Nodes,
    views: &[MirrorView],
) -> Result<Findings, Hold> {
    let mut findings = Findings::default();
    let scope = scope_of(groups, &source.client, views).await?;
    if scope.topics.is_empty() {
        return Ok(findings);
    }
    let comparison = Comparison {
        args,
        clusters: [source, target],
        scope,
        schemas: schemas_of(args, &source.client, &target.client)
            .await
            .unwrap_or_else(|hold| {
                findings
                    .notes
                    .insert(format!("the schemas are not compared: {hold}"));
                None
            }),
    };
    findings.differences = comparison.lasting_differences().await?;
    // The offsets of the groups that both have are compared above.
    let of_source = groups::list(&source.client).await?;
    let is_mirrored = |topic: &str| comparison.scope.topics.contains(topic);
    let is_in_source = |group: &str, _: &str, _| of_source.contains_key(group);
    findings.notes.extend(groups::about_own_offsets(
        groups::own_offsets(&target.client, groups, is_mirrored, is_in_source)
            .await?
            .keys(),
    ));
    for topic in &comparison.scope.topics {
        findings
            .notes
            .extend(notes_on_configs(&source.client, &target.client, topic).await?);
    }
    findings
        .notes
        .extend(grants::differences(&source.client, &target.client).await);
    Ok(findings)
}

/// After a promotion, or without its source, a topic has its own state.
async fn scope_of<'a>(
    groups: &'a Selection,
    source: &Client,
    views: &[MirrorView],
) -> Result<Scope<'a>, ClientError> {
    let ids = BTreeMap::from_iter(
        source
            .topics()
            .await?
            .into_iter()
            .map(|topic| (topic.name, topic.id.0)),
    );
    let following = views.iter().filter(|MirrorView { topic, source, .. }| {
        source.phase != Phase::Promoted
            && Hold::of_identity(source, &source.cluster_id, ids.get(topic).copied()).is_none()
    });
    Ok(Scope {
        groups,
        queues: following
            .clone()
            .filter(|view| view.is_queue)
            .map(|view| view.topic.clone())
            .collect(),
        topics: following.map(|view| view.topic.clone()).collect(),
    })
}

async fn schemas_of(
    args: &VerifyArgs,
    source: &Client,
    target: &Client,
) -> Result<Option<Schemas>, Hold> {
    if args.schemas.importing_target(target).await?.is_none() {
        return Ok(None);
    }
    Ok(args
        .schemas
        .connect(&args.clusters.source, source, target)
        .await?)
}

async fn configs_of(client: &Client, topic: &str) -> Result<Configs, ClientError> {
    let settings = client.topic_settings(topic).await?.into_iter().flatten();
    Ok(settings
        .filter_map(|setting| Some((setting.name, setting.value?)))
        .collect())
}

/// The target keeps a longer retention, and takes the nearest of the values that it has.
async fn notes_on_configs(
    source: &Client,
    target: &Client,
    topic: &str,
) -> Result<Vec<String>, ClientError> {
    let wanted = nearest::read(source, &source.topic(topic, Missing::Refuse).await?).await?;
    let present = configs_of(target, topic).await?;
    let differing = wanted.config.configs.iter().filter_map(|(name, value)| {
        let is_mirrored = !is_of_cluster(name) && !configs::OF_TARGET.contains(&name.as_str());
        let other = present
            .get(name)
            .filter(|other| is_mirrored && !configs::is_same(other, value))?;
        Some(format!(
            "`{topic}` has {name}={value} in the source, and {other} in the destination"
        ))
    });
    Ok(differing
        .chain(wanted.remarks.iter().map(|remark| remark.text.clone()))
        .collect())
}

impl Comparison<'_> {
    async fn lasting_differences(&self) -> Result<Vec<String>, Hold> {
        let first = patiently(async || self.sample().await).await?;
        let mut open = BTreeSet::from_iter(first.iter().flat_map(Facts::keys));
        let mut last = first.clone();
        let deadline = clock::now() + FOLLOW_TIME;
        loop {
            open.retain(|subject| !has_followed(subject, &first, &last));
            if open.is_empty() || clock::now() > deadline {
                break;
            }
            clock::pause(SAMPLE_PAUSE).await;
            last = patiently(async || self.sample().await).await?;
        }
        let text = |subject: &String| {
            let [source, target] = last
                .each_ref()
                .map(|facts| facts.get(subject).map_or("none", String::as_str));
            format!("{subject}: {source} in the source, but {target} in the destination")
        };
        Ok(open.into_iter().map(text).collect())
    }

    /// Groups and subjects that only the target has are its own.
    async fn sample(&self) -> Result<Sample, Hold> {
        let source = &self.clusters[0].client;
        let mut consumers = groups::list(source).await?;
        consumers.retain(|name, group| group.protocol_type != SHARE && self.scope.groups.has(name));
        let starts = self.scope.all_starts(source).await?;
        let mut sample = Sample::default();
        for (nodes, facts) in self.clusters.into_iter().zip(&mut sample) {
            for group in consumers.keys() {
                self.add_offsets(&nodes.client, group, facts).await?;
            }
            if self.clusters[0].is_laminarmq {
                for topic in self.scope.topics_of(starts.values()) {
                    self.add_jobs(nodes, topic, &starts, facts).await?;
                }
            } else {
                self.add_starts(&nodes.client, &starts, facts).await?;
            }
            self.add_settings(&nodes.client, &starts, facts).await?;
            self.add_grants(&nodes.client, facts).await?;
        }
        self.add_schedules(&mut sample).await?;
        if let Some(schemas) = &self.schemas {
            let all = schemas.versions().await?;
            for (versions, facts) in all.iter().zip(&mut sample) {
                let mirrored = versions
                    .iter()
                    .filter(|(subject, _)| all[0].contains_key(*subject));
                facts.extend(mirrored.map(|(subject, it)| {
                    (
                        format!("the versions of subject `{subject}`"),
                        format!("{it:?}"),
                    )
                }));
            }
        }
        Ok(sample)
    }

    async fn add_offsets(
        &self,
        client: &Client,
        group: &str,
        facts: &mut Facts,
    ) -> Result<(), ClientError> {
        let all = Coordinator::shared(client, group, CLIENT_ID)
            .committed_with_metadata(None)
            .await?;
        for (topic, offsets) in all
            .into_iter()
            .filter(|(topic, _)| self.scope.topics.contains(topic))
        {
            for (number, (offset, _)) in offsets {
                facts.insert(
                    format!("the offset of group `{group}` in {topic}/{number}"),
                    offset.to_string(),
                );
            }
        }
        Ok(())
    }

    async fn add_starts(
        &self,
        client: &Client,
        of_source: &shares::Starts,
        facts: &mut Facts,
    ) -> Result<(), ClientError> {
        for (group, topics) in of_source {
            for (topic, starts) in
                shares::starts_of(client, group, |topic| topics.contains_key(topic))
                    .await?
                    .start
            {
                for (number, start) in starts {
                    facts.insert(
                        format!("the start offset of share group `{group}` in {topic}/{number}"),
                        start.to_string(),
                    );
                }
            }
        }
        Ok(())
    }

    async fn add_jobs(
        &self,
        nodes: &Nodes,
        topic: &str,
        starts: &shares::Starts,
        facts: &mut Facts,
    ) -> Result<(), Hold> {
        let found = nodes.client.topic(topic, Missing::Refuse).await?;
        for number in found.numbers() {
            let partition = PartitionId {
                topic_id: found.id.0,
                number,
            };
            let state = shares::describe(nodes, topic, partition, Some(u64::MAX)).await?;
            if state.id_count > 0 {
                facts.insert(
                    format!("the ids of {topic}/{number}"),
                    format!("{} before offset {}", state.id_count, state.ids_end),
                );
            }
            if state.id_removals > 0 {
                facts.insert(
                    format!("the removals among the ids of {topic}/{number}"),
                    state.id_removals.to_string(),
                );
            }
            for (group, ledger) in state
                .ledgers
                .iter()
                .filter(|(group, _)| self.scope.follows(starts, group, topic, number))
            {
                facts.insert(
                    format!("the jobs of `{group}` in {topic}/{number}"),
                    summary_of(ledger),
                );
            }
        }
        Ok(())
    }

    async fn add_settings(
        &self,
        client: &Client,
        starts: &shares::Starts,
        facts: &mut Facts,
    ) -> Result<(), ClientError> {
        for group in BTreeSet::from_iter(starts.keys().chain(&self.scope.queues)) {
            let mut configs = crate::transfer::queue_parts::group_configs(client, group).await?;
            if self.scope.queues.contains(group) {
                configs.extend(
                    configs_of(client, group)
                        .await?
                        .into_iter()
                        .filter(|(name, _)| name.starts_with(QUEUE_CONFIG_PREFIX)),
                );
            }
            facts.extend(
                configs
                    .into_iter()
                    .map(|(name, value)| (format!("{name} of `{group}`"), value)),
            );
        }
        Ok(())
    }

    async fn add_schedules(&self, sample: &mut Sample) -> Result<(), Hold> {
        if self.scope.queues.is_empty() || !self.clusters[0].is_laminarmq {
            return Ok(());
        }
        let is_mirrored = |queue: &str| self.scope.queues.contains(queue);
        let [source, target] = self.clusters;
        let [of_source, of_target] = sample;
        for (key, original) in schedules::list(source, is_mirrored).await?.iter().flatten() {
            let wanted = schedules::copy_of(&original.schedule, 0);
            of_source.insert(format!("the schedule {key}"), summary_of_schedule(&wanted));
        }
        for (key, copy) in schedules::list(target, is_mirrored).await?.iter().flatten() {
            let summary = summary_of_schedule(&copy.schedule);
            of_target.insert(format!("the schedule {key}"), summary);
        }
        Ok(())
    }

    async fn add_grants(&self, client: &Client, facts: &mut Facts) -> Result<(), ClientError> {
        if self.args.acls {
            let all = acls::list(client).await?.into_iter();
            facts.extend(all.map(|acl| (format!("the ACL to {}", acl.text()), "one".to_owned())));
        }
        if self.args.quotas {
            facts.extend(grants::quota_values(client).await?);
        }
        Ok(())
    }
}

/// The digest covers the times, the job, the author and the reason for a pause.
fn summary_of_schedule(schedule: &Schedule) -> String {
    let mut digest = DefaultHasher::new();
    format!("{:?}", (&schedule.spec, &schedule.author, schedule.pause)).hash(&mut digest);
    let state = schedule.pause.map_or("active", |_| "paused");
    format!("{state} (digest {:08x})", digest.finish() >> 32)
}

/// The digest also covers which jobs are cancelled or delayed, and until when. It leaves out how finished jobs have ended, which a
/// target that was below feature level 26 lacks.
fn summary_of(ledger: &LedgerState) -> String {
    let mut digest = DefaultHasher::new();
    (
        &ledger.jobs,
        BTreeSet::from_iter(ledger.timetables.iter().map(|(_, summary)| summary)),
    )
        .hash(&mut digest);
    format!(
        "{} finished and {} deliveries of others (digest {:08x})",
        ledger.finished,
        ledger.deliveries,
        digest.finish() >> 32
    )
}

/// A value that changes all the time in the source may never be equal. It is enough that the target changes too.
fn has_followed(subject: &str, first: &Sample, last: &Sample) -> bool {
    let [first_source, first_target] = first.each_ref().map(|facts| facts.get(subject));
    let [source, target] = last.each_ref().map(|facts| facts.get(subject));
    target == source || (source != first_source && target != first_target)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_target_that_is_equal_or_moves_with_its_source_has_followed() {
        let sample =
            |values: [u8; 2]| values.map(|value| Facts::from([(String::new(), value.to_string())]));
        for (last, expected) in [
            ([5, 5], true),
            ([9, 7], true),
            ([9, 3], false),
            ([5, 4], false),
            ([5, 3], false),
        ] {
            assert_eq!(
                has_followed("", &sample([5, 3]), &sample(last)),
                expected,
                "{last:?}"
            );
        }
    }
}
