//! Has the cluster validate each step, and counts the records that it deletes. A step that fails becomes a conflict.

use std::collections::BTreeSet;

use laminarmq_admin::acls::{self, CLUSTER, CLUSTER_NAME, Operation, TOPIC, operation_word};
use laminarmq_admin::configs::{ConfigPlan, plan_configs};
use laminarmq_admin::{Admin, ClientError, Missing, NewTopic, Resource, Right, SettingChange};
use laminarmq_control::losses::ConfigTarget;
use laminarmq_control::messages::Request;
use laminarmq_control::queues::configs::{DELAY_MAX, LETTER_HEADER_BYTES_MAX, TAKES_LETTERS};
use laminarmq_control::queues::{DEAD_LETTER_PREFIX, NewQueue};
use laminarmq_text::failure::Failure;
use serde::de::IgnoredAny;

use super::topics::{MESSAGE_BYTES, group_configs};
use super::{Action, Options, Plan, Stage, Step, reason};
use crate::apply::file::Declared;
use crate::apply::state::{State, question};
use crate::losses;
use crate::tiering::end;
use crate::topic_config::{Cleanup, Configs};

/// Whether a change of this config can delete records.
pub(in crate::apply) fn is_limit(config: &str) -> bool {
    // A delay is added to the retention, and it suspends a default of compaction, as taking dead letters does.
    ["cleanup.policy", DELAY_MAX, TAKES_LETTERS].contains(&config)
        || config.contains("retention.")
        || config.starts_with("remote.")
}

pub(super) async fn all(
    plan: &mut Plan,
    admin: &Admin,
    state: &State,
    declared: &Declared,
    options: Options,
) -> Result<(), Failure> {
    let mut checker = Checker {
        admin,
        state,
        declared,
        consumer_groups: None,
        rights: Vec::new(),
    };
    for mut step in std::mem::take(&mut plan.steps) {
        let mut attempts = admin.attempts(admin.options().delivery_timeout);
        let checked = loop {
            let checked = checker.check(&mut step).await;
            match checked.as_ref().err().and_then(Failure::cause) {
                Some(error) if error.retriable() => attempts.again(error.clone()).await?,
                Some(error) if error.is_denied() && options.only_compares => break Ok(()),
                _ => break checked,
            }
        };
        let checked = match checked {
            Ok(()) if !options.only_compares => checker.check_right(&step).await,
            checked => checked,
        };
        match checked {
            Ok(()) => plan.steps.push(step),
            Err(failure) => {
                plan.lacks_denials |= step.stage == Stage::NewDenials;
                let place = step.place.take().unwrap_or_else(|| step.title());
                plan.conflicts.push(format!("{place}: {}", reason(failure)));
            }
        }
    }
    Ok(())
}

struct Checker<'a> {
    admin: &'a Admin,
    state: &'a State,
    declared: &'a Declared,
    /// Read for the first new queue.
    consumer_groups: Option<BTreeSet<String>>,
    /// Those on the cluster that the caller is known to have.
    rights: Vec<Operation>,
}

impl Checker<'_> {
    async fn check(&mut self, step: &mut Step) -> Result<(), Failure> {
        let admin = self.admin;
        let name = step.name.as_str();
        match &mut step.action {
            Action::CreateTopic(topic) => drop(admin.create_topic(topic, true).await?),
            Action::CreateQueue(queue) => self.check_queue(name, queue).await?,
            Action::Partitions(growth) => growth.validate(admin).await?,
            Action::Replicas(count) => alter_replicas(admin, name, *count, true).await?,
            Action::Configs {
                changes, counted, ..
            } => {
                if changes.iter().any(|change| is_limit(change.name())) {
                    let (plan, losses) = count_losses(admin, name, changes).await?;
                    *counted = Some(Box::new(plan));
                    step.losses = losses;
                }
                admin.alter_topic(name, changes, true).await?;
            }
            Action::GroupConfigs(changes) => {
                admin.alter(Resource::Group(name), changes, true).await?;
            }
            Action::CreateAcls(new) => {
                let new = BTreeSet::from_iter(new.iter().cloned());
                if let Some(flaw) = acls::first_flaw(admin, &new).await {
                    return Err(Failure::failed(&flaw).hint(&flaw.reason));
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// The requests for users and ACLs have no form that only validates. Kafka cannot say what a caller may do.
    async fn check_right(&mut self, step: &Step) -> Result<(), Failure> {
        let operation = match step.action {
            Action::Quota(..) => Operation::AlterConfigs,
            Action::CreateAcls(_)
            | Action::DeleteAcls(_)
            | Action::Password(_)
            | Action::DeleteUser(_) => Operation::Alter,
            _ => return Ok(()),
        };
        if !self.state.has_control || self.rights.contains(&operation) {
            return Ok(());
        }
        let decision =
            acls::explain(self.admin, question(operation, CLUSTER, CLUSTER_NAME)).await?;
        if decision.is_enforced && !decision.is_allowed {
            let right = operation_word(operation as i8);
            return Err(Failure::failed(format_args!(
                "{} lacks the right {right} on the cluster",
                decision.principal
            )));
        }
        self.rights.push(operation);
        Ok(())
    }

    async fn check_queue(&mut self, name: &str, queue: &mut NewQueue) -> Result<(), Failure> {
        let topic = NewTopic {
            name: name.to_owned(),
            partitions: queue.partitions,
            replicas: queue.replicas,
            configs: queue.topic_configs(name).into_iter().collect(),
        };
        let validated = match self.admin.create_topic(&topic, true).await {
            Ok(validated) => validated,
            Err(error) => return Err(self.with_missing_right(name, error).await.into()),
        };
        let partitions = validated.partitions.unwrap_or(0).unsigned_abs();
        let source = name.strip_prefix(DEAD_LETTER_PREFIX);
        queue
            .options
            .check(partitions.into(), source.is_some())
            .map_err(Failure::failed)?;
        match source {
            Some(source) => self.fit_letters(queue, source, &validated.configs),
            None => self.check_letters(name).await?,
        }
        let set = group_configs(queue).into_iter();
        let changes = Vec::from_iter(set.map(|(name, value)| SettingChange::Set { name, value }));
        if !changes.is_empty() {
            self.admin
                .alter(Resource::Group(name), &changes, true)
                .await?;
        }
        if self.consumer_groups.is_none() {
            let groups = self.admin.groups().await?.groups.into_iter();
            let consumers = groups.filter(|group| group.protocol_type != laminarmq_admin::SHARE);
            self.consumer_groups = Some(consumers.map(|group| group.name).collect());
        }
        if self
            .consumer_groups
            .as_ref()
            .is_some_and(|groups| groups.contains(name))
        {
            return Err(Failure::failed(format_args!(
                "a consumer group has the name of the queue `{name}`"
            ))
            .hint("use another name, or delete that group"));
        }
        Ok(())
    }

    /// The creation of a queue is also denied to a caller who may not write its dead letters, with the same error code.
    async fn with_missing_right(&self, queue: &str, error: ClientError) -> ClientError {
        if !error.is_denied() {
            return error;
        }
        let decision = acls::explain(self.admin, question(Operation::Create, TOPIC, queue)).await;
        if !decision.is_ok_and(|decision| decision.is_allowed) {
            return error;
        }
        let letters = format!("{DEAD_LETTER_PREFIX}{queue}");
        error.needing(Right::OnTopic("write", &letters), self.admin.options())
    }

    async fn check_letters(&self, queue: &str) -> Result<(), Failure> {
        let name = format!("{DEAD_LETTER_PREFIX}{queue}");
        let is_declared_topic = self
            .declared
            .topics
            .get(&name)
            .is_some_and(|topic| topic.queue.is_none());
        let exists = self.state.topics.contains_key(&name);
        if is_declared_topic
            || (self.state.chosen.contains_key(&name) && !self.state.holds_letters(&name))
        {
            return Err(Failure::failed(format_args!(
                "`{name}` is a topic, and the queue needs that name for its dead letters"
            )));
        }
        if !exists {
            let topic = NewTopic {
                name,
                partitions: Some(1),
                ..NewTopic::default()
            };
            self.admin.create_topic(&topic, true).await?;
        }
        Ok(())
    }

    /// A declared queue for dead letters takes the largest job of its source, as one that the broker creates does.
    fn fit_letters(&self, letters: &mut NewQueue, source: &str, defaults: &Configs) {
        let declared = self.declared.topics.get(source).map(|topic| &topic.configs);
        let limit = declared.and_then(|configs| configs.get(MESSAGE_BYTES));
        let limit = limit.or_else(|| defaults.get(MESSAGE_BYTES));
        if let Some(bytes) = limit.and_then(|bytes| bytes.parse::<usize>().ok()) {
            let bytes = bytes.saturating_add(LETTER_HEADER_BYTES_MAX as usize);
            let bytes = bytes.min(crate::topic_config::BATCH_BYTES_MAX);
            letters
                .configs
                .entry(MESSAGE_BYTES.to_owned())
                .or_insert_with(|| bytes.to_string());
        }
    }
}

/// Returns the plan of the changes, and a sentence for each loss. What no node has counted never counts as no loss.
pub(in crate::apply) async fn count_losses(
    admin: &Admin,
    topic: &str,
    changes: &[SettingChange],
) -> Result<(ConfigPlan, Vec<String>), ClientError> {
    let plan = plan_configs(
        admin,
        ConfigTarget::Topic(topic.to_owned()),
        changes.to_vec(),
    )
    .await;
    let losses = if plan.uncounted.is_none() && admin.has_control().await? {
        losses::describe(&plan.losses)
    } else {
        Vec::from_iter(estimate_loss(admin, topic, changes).await?)
    };
    Ok((plan, losses))
}

/// All records count if a limit may become tighter. A default is unknown here, so a reset may tighten any limit.
async fn estimate_loss(
    admin: &Admin,
    topic: &str,
    changes: &[SettingChange],
) -> Result<Option<String>, ClientError> {
    let settings = admin.topic_settings(topic).await?.unwrap_or_default();
    let ends_tiering = end::is_requested(&settings, changes);
    let before = Configs::from_iter(
        settings
            .into_iter()
            .filter_map(|setting| Some((setting.name, setting.value?))),
    );
    let mut after = before.clone();
    let mut resets_limit = false;
    for change in changes {
        match change {
            SettingChange::Set { name, value } => drop(after.insert(name.clone(), value.clone())),
            SettingChange::Unset { name } => {
                resets_limit |= name == "cleanup.policy" || name.starts_with("retention.");
            }
        }
    }
    if !ends_tiering
        && !resets_limit
        && !Cleanup::of(&after).removes_more_than(&Cleanup::of(&before))
    {
        return Ok(None);
    }
    let partitions = admin.topic(topic, Missing::Refuse).await?.numbers();
    let bounds = admin.bounds(topic, &partitions).await?;
    let offsets: u64 = bounds
        .values()
        .map(|(start, end)| end.abs_diff(*start))
        .sum();
    Ok((offsets > 0).then(|| format!("topic `{topic}` loses {}", losses::up_to(offsets))))
}

/// It starts the moves, and does not wait for them.
pub(in crate::apply) async fn alter_replicas(
    admin: &Admin,
    topic: &str,
    replicas: u16,
    dry_run: bool,
) -> Result<(), ClientError> {
    let request = Request::AlterReplication {
        topic: topic.to_owned(),
        replicas,
        dry_run,
    };
    admin.control_any::<IgnoredAny>(&request).await.map(drop)
}
