//! Applies the steps of a plan, and repeats each while the cluster recovers from the loss of a node.

use laminarmq_admin::{Admin, ClientError, Resource, acls, queues, quotas, users};
use laminarmq_control::queues::{NewQueue, QueueAction, QueueError};
use laminarmq_kafka::ErrorCode;
use laminarmq_text::failure::Failure;
use serde_json::json;

use super::plan::{Action, Session, Step, alter_replicas, count_losses};
use crate::queues::schedules::bulk;
use crate::tiering::end;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Done,
    /// The resource was there: from an attempt whose response was lost, or from another client, and then perhaps with other configs.
    Preceded,
}

/// Applies one step, or several that are [concurrent](Step::is_concurrent_with), and returns a result for each. Unless `allows_loss`, a
/// step fails if it would delete more than the plan has shown.
pub(super) async fn apply(
    session: &mut Session,
    steps: &[Step],
    allows_loss: bool,
) -> Vec<Result<Outcome, Failure>> {
    if let [step] = steps
        && step.schedule_request().is_none()
    {
        return vec![apply_one(session, step, allows_loss).await];
    }
    let requests = Vec::from_iter(steps.iter().filter_map(Step::schedule_request).cloned());
    assert_eq!(requests.len(), steps.len(), "only schedules are concurrent");
    let results = bulk::send(&session.admin, &requests).await;
    let outcome = |(step, result): (&Step, Result<(), QueueError>)| {
        let failure = |error| Failure::failed(format_args!("schedule `{}`: {error}", step.name));
        result.map(|()| Outcome::Done).map_err(failure)
    };
    steps.iter().zip(results).map(outcome).collect()
}

async fn apply_one(
    session: &mut Session,
    step: &Step,
    allows_loss: bool,
) -> Result<Outcome, Failure> {
    let admin = &session.admin;
    if let Action::Schema(schema) = &step.action {
        let registry = session
            .registry
            .as_mut()
            .expect("it has checked the schema");
        let body = json!(schema);
        registry.on_any_node(|registry| registry.register(&step.name, &body))?;
        return Ok(Outcome::Done);
    }
    if let Action::CreateQueue(queue) = &step.action {
        return create_queue(admin, &step.name, queue).await;
    }
    let mut attempts = admin.attempts(admin.options().delivery_timeout);
    loop {
        let Err(error) = attempt(admin, step, allows_loss).await else {
            return Ok(Outcome::Done);
        };
        let has_partitions = matches!(step.action, Action::Partitions(_))
            && error.code() == Some(ErrorCode::INVALID_PARTITIONS);
        if error.is_already_there() || has_partitions {
            return Ok(Outcome::Preceded);
        }
        attempts.after(error).await?;
    }
}

async fn create_queue(admin: &Admin, name: &str, queue: &NewQueue) -> Result<Outcome, Failure> {
    match queues::ask::<()>(admin, name, QueueAction::Create(queue.clone())).await {
        Ok(()) => Ok(Outcome::Done),
        Err(QueueError::Exists) => Ok(Outcome::Preceded),
        Err(error) => Err(Failure::failed(format_args!("queue `{name}`: {error}"))),
    }
}

async fn attempt(admin: &Admin, step: &Step, allows_loss: bool) -> Result<(), ClientError> {
    let name = step.name.as_str();
    match &step.action {
        Action::CreateTopic(topic) => admin.create_topic(topic, false).await.map(drop),
        Action::Partitions(growth) => growth.apply(admin).await,
        Action::Replicas(count) => alter_replicas(admin, name, *count, false).await,
        Action::Configs {
            changes,
            has_consent,
            counted,
        } => {
            if let Some(shown) = counted.as_ref().filter(|_| !allows_loss) {
                let (plan, losses) = count_losses(admin, name, changes).await?;
                plan.check_within(&shown.extent())?;
                if step.losses.is_empty()
                    && let Some(what) = losses.into_iter().next()
                {
                    return Err(ClientError::PlanOutdated { what });
                }
            }
            admin.alter_topic(name, changes, false).await?;
            if *has_consent {
                admin.alter_topic(name, &[end::withdrawal()], false).await?;
            }
            Ok(())
        }
        Action::GroupConfigs(changes) => admin.alter(Resource::Group(name), changes, false).await,
        Action::Quota(entity, changes) => quotas::alter(admin, entity.clone(), changes)
            .await
            .map(drop),
        Action::CreateAcls(new) => acls::create(admin, new).await,
        Action::DeleteAcls(old) => acls::delete(admin, old).await.map(drop),
        Action::Password(password) => {
            let password = password
                .as_ref()
                .expect("a plan that only compares is not applied");
            users::set(admin, name, password).await
        }
        Action::DeleteUser(deletion) => deletion.apply(admin).await,
        Action::Schema(_) | Action::CreateQueue(_) | Action::Schedule(_) => {
            unreachable!("they have their own retries")
        }
    }
}
