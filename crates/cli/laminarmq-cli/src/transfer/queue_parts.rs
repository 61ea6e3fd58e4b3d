//! What a queue has besides its topic: the configs of its group, its schedules, and its dead letters.

use std::collections::BTreeMap;

use laminarmq_admin::{Doubt, Feature, queues};
use laminarmq_client::{Client, ClientError, Missing, Resource, SettingChange, SettingSource};
use laminarmq_control::limits::JOBS_MAX;
use laminarmq_control::queues::configs::{DEAD_LETTER_TOPIC, FORMER_NAMES};
use laminarmq_control::queues::schedules::{
    Pause, ScheduleAction, ScheduleDescription, ScheduleSpec,
};
use laminarmq_control::queues::{Job, Peeked, QueueAction, due_ms};
use laminarmq_control::topic_parts::TopicPart;
use laminarmq_query::quoting::shell_operand;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, human};
use serde::{Deserialize, Serialize};

use super::Now;
use super::parts::PartArgs;
use crate::queues::schedules::bulk::{self, ScheduleRequest};
use crate::topic_config::{Configs, visible_configs};

/// How far the clocks of this program and of the broker may differ.
const CLOCK_DIFFERENCE_MS: u64 = 60_000;

/// A part that was left out is `None`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct QueueParts {
    /// Without the destination of dead letters, because a copy has its own.
    settings: Option<Configs>,
    schedules: Option<BTreeMap<String, ScheduleSpec>>,
}

/// The configs that are set for a group.
pub(crate) async fn group_configs(client: &Client, group: &str) -> Result<Configs, ClientError> {
    let settings = client.settings(Resource::Group(group)).await?;
    let set =
        (settings.into_iter().flatten()).filter(|setting| setting.source == SettingSource::Group);
    Ok(set
        .filter_map(|setting| Some((setting.name, setting.value?)))
        .collect())
}

async fn read_settings(client: &Client, queue: &str) -> Result<Configs, Failure> {
    let mut settings = group_configs(client, queue).await.map_err(|error| {
        let what = format_args!("cannot read the settings of queue `{queue}`: {error}");
        TopicPart::QueueSettings.doubt(what)
    })?;
    settings.remove(DEAD_LETTER_TOPIC);
    Ok(settings)
}

async fn read_schedules(
    client: &Client,
    queue: &str,
) -> Result<BTreeMap<String, ScheduleSpec>, Failure> {
    let unreadable = |reason: &dyn std::fmt::Display| {
        TopicPart::Schedules.doubt(format_args!(
            "cannot read the schedules of `{queue}`: {reason}"
        ))
    };
    let listed = queues::schedules::list(client, Some(queue)).await;
    let mut schedules = BTreeMap::new();
    for described in listed.map_err(|error| unreadable(&error))? {
        if !described.has_job {
            return Err(unreadable(&"the user may not read the queue").into());
        }
        schedules.insert(described.name, described.schedule.spec);
    }
    Ok(schedules)
}

impl QueueParts {
    pub(crate) async fn read(
        client: &Client,
        queue: &str,
        parts: &PartArgs,
    ) -> Result<Self, Failure> {
        let mut read = Self::default();
        if parts.has(TopicPart::QueueSettings) {
            read.settings = Some(read_settings(client, queue).await?);
        }
        if parts.has(TopicPart::Schedules) {
            read.schedules = Some(read_schedules(client, queue).await?);
        }
        Ok(read)
    }

    fn schedules(&self, parts: &PartArgs) -> impl Iterator<Item = (&String, &ScheduleSpec)> {
        let schedules = self.schedules.as_ref();
        schedules
            .filter(|_| parts.has(TopicPart::Schedules))
            .into_iter()
            .flatten()
    }

    /// Fails unless the `earlier` parts, which an export has, are still those that were read now.
    pub(crate) fn check_unchanged(&self, earlier: &Self, queue: &str) -> Result<(), Failure> {
        fn differs<T: PartialEq + Default + Clone>(now: Option<&T>, earlier: Option<&T>) -> bool {
            now.is_some_and(|now| *now != earlier.cloned().unwrap_or_default())
        }
        let (part, name) = if differs(self.settings.as_ref(), earlier.settings.as_ref()) {
            (TopicPart::QueueSettings, "settings")
        } else if differs(self.schedules.as_ref(), earlier.schedules.as_ref()) {
            (TopicPart::Schedules, "schedules")
        } else {
            return Ok(());
        };
        let what = format_args!("the file does not have the present {name} of `{queue}`");
        Err(part.doubt(what).remedy("export to a new file").into())
    }

    /// The first part that is not empty.
    pub(crate) fn first_part(&self) -> Option<TopicPart> {
        if self.settings.as_ref().is_some_and(|all| !all.is_empty()) {
            return Some(TopicPart::QueueSettings);
        }
        let has_schedules = self.schedules.as_ref().is_some_and(|all| !all.is_empty());
        has_schedules.then_some(TopicPart::Schedules)
    }

    /// Fails if the topic `target`, which is no queue and does not become one, would lack something.
    pub(super) fn check_plain_target(&self, target: &str, parts: &PartArgs) -> Result<(), Failure> {
        if parts.has(TopicPart::QueueSettings) {
            let what = format_args!(
                "the source is a queue, and `{target}` can only get its jobs as records"
            );
            return Err(TopicPart::QueueSettings.doubt(what).into());
        }
        if self.schedules(parts).next().is_some() {
            let what = format_args!("`{target}` is no queue, so it cannot get the schedules");
            return Err(TopicPart::Schedules.doubt(what).into());
        }
        Ok(())
    }

    /// Fails if the queue `target`, which may be missing, cannot get the settings or the schedules.
    pub(super) async fn check_queue_target(
        &self,
        client: &Client,
        target: &str,
        exists: bool,
        parts: &PartArgs,
    ) -> Result<(), Failure> {
        if parts.has(TopicPart::QueueSettings) {
            match &self.settings {
                Some(wanted) if exists => check_settings(client, target, wanted).await?,
                None if !exists => {
                    let doubt = TopicPart::QueueSettings
                        .doubt("the export lacks the settings of its queue");
                    return Err(doubt
                        .remedy("create the queue first, with `laminarmq queue create`")
                        .into());
                }
                _ => {}
            }
        }
        if self.schedules(parts).next().is_some()
            && !client.has_feature(Feature::CopiedSchedules).await?
        {
            let doubt = TopicPart::Schedules
                .doubt("the target cannot store copied schedules before its upgrade is finalized");
            return Err(doubt
                .remedy("see `laminarmq cluster finalize-upgrade`")
                .into());
        }
        Ok(())
    }

    /// For a queue that was just created.
    pub(super) async fn set_settings(
        &self,
        client: &Client,
        queue: &str,
        parts: &PartArgs,
    ) -> Result<(), ClientError> {
        let settings = self
            .settings
            .iter()
            .filter(|_| parts.has(TopicPart::QueueSettings));
        let changes = Vec::from_iter(settings.flatten().map(|(name, value)| SettingChange::Set {
            name: name.clone(),
            value: value.clone(),
        }));
        if changes.is_empty() {
            return Ok(());
        }
        client.alter(Resource::Group(queue), &changes, false).await
    }

    /// Gives `queue` the schedules, paused, because the original may still run. Returns their names.
    pub(crate) async fn copy_schedules(
        &self,
        client: &Client,
        queue: &str,
        parts: &PartArgs,
    ) -> Result<Vec<String>, Failure> {
        let requests = Vec::from_iter(self.schedules(parts).map(|(name, spec)| ScheduleRequest {
            queue: queue.to_owned(),
            name: name.clone(),
            action: ScheduleAction::Copy(Box::new(spec.clone())),
        }));
        for (request, result) in requests.iter().zip(bulk::send(client, &requests).await) {
            result.map_err(|error| {
                let what = format_args!("cannot copy the schedule `{}`: {error}", request.name);
                TopicPart::Schedules
                    .doubt(what)
                    .remedy("remove the cause, or use `laminarmq queue schedule set`")
            })?;
        }
        if parts.has(TopicPart::Schedules)
            && let Some(wanted) = &self.schedules
        {
            check_copied_schedules(client, queue, wanted).await?;
        }
        if !requests.is_empty() {
            output::note(format_args!(
                "`{queue}` has the {} of the source; a copied schedule is paused until `laminarmq queue schedule resume {} NAME`",
                human::plural(requests.len() as u64, "schedule"),
                shell_operand(queue)
            ));
        }
        Ok(requests.into_iter().map(|request| request.name).collect())
    }
}

/// Fails if the source has deleted a schedule that an earlier run has copied, or has changed one that a user has taken over in `queue`.
async fn check_copied_schedules(
    client: &Client,
    queue: &str,
    wanted: &BTreeMap<String, ScheduleSpec>,
) -> Result<(), Failure> {
    // Without such a list, as from Kafka, there is no copied schedule either.
    let present = queues::schedules::list(client, Some(queue)).await;
    let differs = |it: &ScheduleDescription| match wanted.get(&it.name) {
        Some(spec) => it.has_job && *spec != it.schedule.spec,
        None => it.schedule.pause == Some(Pause::Restored),
    };
    let Some(other) = present.into_iter().flatten().find(differs) else {
        return Ok(());
    };
    let what = format_args!(
        "the source no longer has the schedule `{}` as `{queue}` has it",
        other.name
    );
    let remedy = format!(
        "run `laminarmq queue schedule delete {} {}` in the target, and repeat this command",
        shell_operand(queue),
        shell_operand(&other.name)
    );
    Err(TopicPart::Schedules.doubt(what).remedy(remedy).into())
}

async fn check_settings(client: &Client, queue: &str, wanted: &Configs) -> Result<(), Failure> {
    let present = read_settings(client, queue).await?;
    let mut names = wanted.keys().chain(present.keys());
    let Some(name) = names.find(|name| wanted.get(*name) != present.get(*name)) else {
        return Ok(());
    };
    let value = |configs: &Configs| {
        configs
            .get(name)
            .map_or_else(|| String::from("the default"), String::clone)
    };
    let what = format_args!(
        "queue `{queue}` has other settings than the source: {name} is {} instead of {}",
        value(&present),
        value(wanted)
    );
    let remedy = "change them with `laminarmq queue alter`, or use a new queue";
    Err(TopicPart::QueueSettings.doubt(what).remedy(remedy).into())
}

/// Fails if one of the oldest jobs is due at another time than its record says, as which a copy of it would be.
pub(crate) async fn check_due_times(client: &Client, queue: &str) -> Result<(), Doubt> {
    let peek = QueueAction::Peek { jobs_max: JOBS_MAX };
    let peeked: Peeked = queues::ask(client, queue, peek).await.map_err(|error| {
        TopicPart::DueTimes.doubt(format_args!(
            "cannot read the due times of `{queue}`: {error}"
        ))
    })?;
    let now_ms = Now::read().wall_ms;
    let is_moved = |job: &&Job| {
        let recorded = due_ms(&job.record).ok().flatten();
        let [actual, recorded] = [job.due_ms, recorded].map(|ms| ms.unwrap_or(now_ms).max(now_ms));
        job.deliveries == 0 && actual.abs_diff(recorded) > CLOCK_DIFFERENCE_MS
    };
    let Some(job) = peeked.jobs.iter().find(is_moved) else {
        return Ok(());
    };
    let what = format_args!(
        "job {} of `{queue}` was moved, and its copy would be due at the original time",
        job.id()
    );
    Err(TopicPart::DueTimes
        .doubt(what)
        .remedy("use a mirror, or `laminarmq topic restore --as`"))
}

/// The topic in which `queue` has dead letters, if it has any.
pub(crate) async fn dead_letters(client: &Client, queue: &str) -> Result<Option<String>, Failure> {
    let uncounted = |reason: &dyn std::fmt::Display| {
        TopicPart::DeadLetters.doubt(format_args!(
            "cannot count the dead letters of `{queue}`: {reason}"
        ))
    };
    let described = queues::describe(client, queue).await;
    let described = described.map_err(|error| uncounted(&error))?;
    let Some(topic) = described.policy.dead_letter_topic else {
        return Ok(None);
    };
    match described.dead {
        Some(count) => Ok((count > 0).then_some(topic)),
        None => match client.topic(&topic, Missing::Refuse).await {
            Err(ClientError::NoSuchTopic(_)) => Ok(None),
            _ => Err(uncounted(&format_args!(
                "`{topic}` has no leader, or the user may not describe its topic and its group"
            ))
            .into()),
        },
    }
}

/// Lets `queue` take back the dead letters that name the queue `original`, or one of the names that this has had.
pub(crate) async fn add_former_names(
    client: &Client,
    queue: &str,
    original: &str,
    of_original: &Configs,
) -> Result<(), ClientError> {
    let present = visible_configs(client, queue).await?;
    let listed = |configs: &Configs| {
        let list = configs
            .get(FORMER_NAMES)
            .map_or("", String::as_str)
            .split(',');
        Vec::from_iter(
            list.map(str::trim)
                .filter(|name| !name.is_empty())
                .map(str::to_owned),
        )
    };
    let mut names = listed(&present);
    let known = names.len();
    for name in listed(of_original).into_iter().chain([original.to_owned()]) {
        if name != queue && !names.contains(&name) {
            names.push(name);
        }
    }
    if names.len() == known {
        return Ok(());
    }
    let change = SettingChange::Set {
        name: FORMER_NAMES.to_owned(),
        value: names.join(","),
    };
    client.alter_topic(queue, &[change], false).await
}
