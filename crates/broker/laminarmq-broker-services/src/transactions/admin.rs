//! Lists, describes and aborts transactions.

use super::delivery;
use crate::RequestContext;
use crate::security::access::{Cluster, Permit, TransactionalId, op};
use laminarmq_broker_engine::coordinators::{ServiceRequest, TransactionRequest};
use laminarmq_coordinator::transactions::Description;
use laminarmq_types::ShardError;
use laminarmq_types::topic_names::TRANSACTIONS_TOPIC;
use laminarmq_types::transactions::{
    Ending, Outcome, Participant, Producer, Question, TransactionError, Verdict,
};

/// `None`: there is no such id.
pub async fn describe(
    context: RequestContext<'_>,
    permit: Permit<op::Describe, TransactionalId<&str>>,
) -> Result<Option<Description>, TransactionError> {
    if context.node.image().topic(TRANSACTIONS_TOPIC).is_none() {
        return Ok(None);
    }
    let request = |reply| {
        ServiceRequest::Transaction(TransactionRequest::Describe(
            permit.name().to_owned(),
            reply,
        ))
    };
    context
        .node
        .groups
        .call(request)
        .await
        .ok_or(TransactionError::NotCoordinator)?
}

/// Those of the ids of this node that `is_wanted` accepts, and that the caller may describe.
pub async fn list(
    context: RequestContext<'_>,
    is_wanted: impl Fn(&Description) -> bool + Send + 'static,
) -> Result<Vec<Description>, TransactionError> {
    let request =
        |reply| ServiceRequest::Transaction(TransactionRequest::List(Box::new(is_wanted), reply));
    let mut all = context
        .node
        .groups
        .call(request)
        .await
        .ok_or(TransactionError::Loading)??;
    all.retain(|transaction| {
        context
            .may(op::Describe, TransactionalId(&transaction.transactional_id))
            .is_some()
    });
    Ok(all)
}

/// Ends the open transaction of a producer in a partition that this node leads, if there is one. Its coordinator aborts it in all
/// partitions, so that it cannot be torn; one that is already committed is an error.
pub async fn abort(
    context: RequestContext<'_>,
    _: Permit<op::Alter, Cluster>,
    (topic, partition): (&str, i32),
    producer: Producer,
) -> Result<(), ShardError> {
    let node = context.node;
    let image = context.node.image();
    let topic = &image.topic(topic).ok_or(ShardError::NoPartition)?.topic;
    let group = topic
        .partition(partition)
        .ok_or(ShardError::NoPartition)?
        .group;
    let replica = Some(node.describe_replica(group).await?).filter(|it| it.is_leader);
    let mut all = replica
        .ok_or(ShardError::NotLeader)?
        .transactions
        .into_iter()
        .map(|it| it.transaction);
    // The partition aborts orphans by itself.
    let Some(open) = all.find(|it| it.producer_id == producer.id && !it.is_orphan()) else {
        return Ok(());
    };
    if open.producer_epoch != producer.epoch {
        return Err(TransactionError::Fenced.into());
    }
    match delivery::ask(node, &Question::Abort((&open).into())).await? {
        Verdict::Ended(
            ending @ Ending {
                outcome: Outcome::Abort,
                ..
            },
        ) => {
            delivery::mark(
                node,
                Participant {
                    topic: topic.id,
                    partition,
                },
                ending,
            )
            .await
        }
        _ => Err(TransactionError::InvalidState.into()),
    }
}
