//! The cluster's limit of partitions, which new topics can exceed together although each of them fits.

use std::collections::BTreeMap;

use laminarmq_admin::{Admin, ClientError};
use laminarmq_control::queues::DEAD_LETTER_PREFIX;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::CreateTopicsRequest;
use laminarmq_kafka::messages::create_topics::CreatableTopic;

use super::{Action, Plan};
use crate::apply::state::State;

/// A node takes no more in one request, and adds up only the partitions of one request.
const TOPICS_MAX: usize = 1024;

/// Kafka is left out, because it also limits the partitions of a single request.
pub(super) async fn check(
    plan: &mut Plan,
    admin: &Admin,
    state: &State,
) -> Result<(), ClientError> {
    let topics = new_topics(plan, state);
    if !state.has_control || topics.len() < 2 {
        return Ok(());
    }
    let request = CreateTopicsRequest {
        topics,
        timeout_ms: i32::try_from(admin.options().request_timeout.as_millis()).unwrap_or(i32::MAX),
        validate_only: true,
    };
    let mut attempts = admin.attempts(admin.options().delivery_timeout);
    let response = loop {
        match admin.ask(&request).await {
            Ok(response) => break response,
            Err(error) => attempts.after(error).await?,
        }
    };
    let mut results = response.topics.into_iter();
    if let Some(result) = results.find(|result| result.error_code == ErrorCode::POLICY_VIOLATION) {
        plan.conflicts.push(format!(
            "the new topics do not fit together: with `{}`, {}",
            result.name,
            result.error_message.unwrap_or_default()
        ));
    }
    Ok(())
}

fn new_topics(plan: &Plan, state: &State) -> Vec<CreatableTopic> {
    let mut counts = BTreeMap::new();
    for step in &plan.steps {
        match &step.action {
            Action::CreateTopic(topic) => {
                counts.insert(step.name.clone(), (topic.partitions, topic.replicas));
            }
            Action::CreateQueue(queue) => {
                counts.insert(step.name.clone(), (queue.partitions, queue.replicas));
                let letters = format!("{DEAD_LETTER_PREFIX}{}", step.name);
                if !step.name.starts_with(DEAD_LETTER_PREFIX)
                    && !state.topics.contains_key(&letters)
                {
                    counts.entry(letters).or_insert((Some(1), queue.replicas));
                }
            }
            _ => {}
        }
    }
    let first = counts.into_iter().take(TOPICS_MAX);
    let topics = first.map(|(name, (partitions, replicas))| CreatableTopic {
        name,
        num_partitions: partitions.unwrap_or(-1),
        replication_factor: replicas.unwrap_or(-1),
        ..CreatableTopic::default()
    });
    topics.collect()
}
