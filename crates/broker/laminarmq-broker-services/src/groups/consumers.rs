//! Groups with the consumer protocol.

use super::routing::{mismatch, send};
use crate::RequestContext;
use crate::patterns::{Alphabet, whole_name};
use crate::security::access::{Denied, Group, Permit, Topic, op};
use laminarmq_coordinator::groups::{
    Answer, ConsumerDescription, ConsumerHeartbeat, GroupError, Membership, Request,
};
use laminarmq_types::topic_names::is_internal;
use tokio::task::spawn_blocking;

#[derive(Debug, thiserror::Error)]
pub enum HeartbeatError {
    /// The caller may not describe a topic of its subscription.
    #[error(transparent)]
    Denied(#[from] Denied),
    #[error(transparent)]
    Group(#[from] GroupError),
}

/// Sends a heartbeat, and resolves the pattern of the member if the coordinator asks for that.
pub async fn heartbeat(
    context: RequestContext<'_>,
    permit: Permit<op::Read, Group<String>>,
    beat: ConsumerHeartbeat,
) -> Result<Membership, HeartbeatError> {
    for topic in beat.topics.iter().flatten() {
        context.permit(op::Describe, Topic(topic))?;
    }
    let mut beat = Box::new(beat);
    let mut answer = send(
        context,
        permit.clone(),
        Request::ConsumerHeartbeat(beat.clone()),
    )
    .await;
    if let Answer::Unresolved(mut resolution) = answer {
        resolution.matches = matching_topics(context, resolution.pattern.clone()).await?;
        beat.resolved = Some(resolution);
        answer = send(context, permit, Request::ConsumerHeartbeat(beat)).await;
    }
    match answer {
        Answer::ConsumerHeartbeat(result) => Ok(result?),
        other => mismatch(&other),
    }
}

/// The topics of users that match, and that the caller may describe, in ascending order.
async fn matching_topics(
    context: RequestContext<'_>,
    pattern: String,
) -> Result<Vec<String>, GroupError> {
    let _job = context.node.budgets.batch_jobs.take().await;
    let image = context.node.image();
    let matching = spawn_blocking(move || {
        let pattern = whole_name(&pattern, Alphabet::Ascii).map_err(GroupError::Pattern)?;
        let names = image.topics().map(|topic| &topic.topic.name);
        Ok(Vec::from_iter(
            names
                .filter(|name| !is_internal(name) && pattern.is_match(name.as_bytes()))
                .cloned(),
        ))
    });
    let mut topics = matching.await.unwrap_or(Err(GroupError::NotCoordinator))?;
    let image = context.node.image();
    topics.retain(|it| context.may_in(&image, op::Describe, Topic(it)).is_some());
    Ok(topics)
}

/// Classic groups are not found.
pub async fn describe_consumers(
    context: RequestContext<'_>,
    permit: Permit<op::Describe, Group<String>>,
) -> Result<ConsumerDescription, GroupError> {
    match send(context, permit, Request::DescribeConsumers).await {
        Answer::DescribeConsumers(result) => result,
        other => mismatch(&other),
    }
}
