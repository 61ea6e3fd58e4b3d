//! Transactions. Requests about a transactional id succeed only on its [`coordinator`].

pub mod admin;
pub mod delivery;
pub mod errands;
pub(crate) mod settling;

use super::metadata::leader;
use super::security::access::{Group, Permit, Topic, TransactionalId, op};
use super::topics::internal;
use super::{NodeContext, RequestContext};
use laminarmq_broker_engine::coordinators::{ServiceRequest, TransactionRequest};
use laminarmq_coordinator::groups::{GROUPS_PARTITIONS, partition_for};
use laminarmq_coordinator::transactions::{
    Request, Response, TRANSACTIONS_PARTITIONS, coordinator_for,
};
use laminarmq_metadata::Image;
use laminarmq_types::ShardError;
use laminarmq_types::limits::{PRODUCER_EPOCH_MAX, TRANSACTIONAL_ID_BYTES_MAX};
use laminarmq_types::topic_names::{GROUPS_TOPIC, TRANSACTIONS_TOPIC, is_internal};
use laminarmq_types::transactions::{
    Join, Outcome, Participant, Producer, Protocol, TransactionError,
};

/// A producer's right to its transactional id, and the protocol of its request.
#[derive(Debug, Clone, Copy)]
pub struct Transactional<'a> {
    pub permit: Permit<op::Write, TransactionalId<&'a str>>,
    pub protocol: Protocol,
}

/// Creates the topic `__transaction_state` if it does not exist.
pub async fn create_topic(
    context: RequestContext<'_>,
    _: Permit<op::Describe, TransactionalId<&str>>,
) -> Result<(), String> {
    internal::create(context.node, TRANSACTIONS_TOPIC, TRANSACTIONS_PARTITIONS).await
}

/// The node that leads the partition that stores the id, if it is known.
pub fn coordinator(
    context: RequestContext<'_>,
    permit: Permit<op::Describe, TransactionalId<&str>>,
) -> Option<i32> {
    let image = context.node.image();
    let partition = image.partition(
        TRANSACTIONS_TOPIC,
        coordinator_for(permit.name()).cast_signed(),
    )?;
    leader(context, partition.group).map(|(node, _)| node)
}

/// A partition of a topic, unless clients cannot write to it.
pub fn partition_of(
    image: &Image,
    permit: Permit<op::Write, Topic<&str>>,
    partition: i32,
) -> Result<Participant, ShardError> {
    if is_internal(permit.name()) {
        return Err(ShardError::InternalTopic);
    }
    let topic = image
        .topic(permit.name())
        .filter(|it| it.topic.partition(partition).is_some());
    let topic = topic.ok_or(ShardError::NoPartition)?.topic.id;
    Ok(Participant { topic, partition })
}

/// The partition that has the offsets of a group, if the topic exists.
pub fn offsets_of(image: &Image, group: &str) -> Option<Participant> {
    let topic = &image.topic(GROUPS_TOPIC)?.topic;
    let partition = i32::try_from(partition_for(group, topic.partitions.len())).ok()?;
    Some(Participant {
        topic: topic.id,
        partition,
    })
}

impl Transactional<'_> {
    /// Describes a write to a partition.
    pub fn join(
        self,
        producer: Producer,
        participant: Participant,
    ) -> Result<Join, TransactionError> {
        let id = self.permit.name();
        if id.len() > TRANSACTIONAL_ID_BYTES_MAX {
            return Err(TransactionError::Id);
        }
        if producer.id < 0 || producer.epoch < 0 {
            return Err(TransactionError::UnknownProducer);
        }
        Ok(Join {
            transactional_id: id.to_owned(),
            coordinator: coordinator_for(id),
            producer,
            participant,
            protocol: self.protocol,
        })
    }

    /// Fences the earlier producers of the id, and returns the next one.
    pub async fn init(
        self,
        node: &NodeContext,
        timeout_ms: i32,
        current: Option<Producer>,
    ) -> Result<Producer, TransactionError> {
        let spare_id = spare_id(node).await?;
        self.send_for_producer(
            node,
            Request::Init {
                timeout_ms,
                current,
                spare_id,
            },
        )
        .await
    }

    /// Adds [partitions](partition_of) to the transaction.
    pub async fn add(
        self,
        node: &NodeContext,
        producer: Producer,
        participants: Vec<Participant>,
    ) -> Result<(), TransactionError> {
        let protocol = self.protocol;
        self.send(
            node,
            Request::Add {
                producer,
                participants,
                protocol,
            },
        )
        .await
        .map(drop)
    }

    /// Adds the offsets of a group to the transaction.
    pub async fn add_offsets(
        self,
        node: &NodeContext,
        producer: Producer,
        permit: Permit<op::Read, Group<&str>>,
    ) -> Result<(), TransactionError> {
        // The client looks up the coordinator of the group only afterwards.
        let created = internal::create(node, GROUPS_TOPIC, GROUPS_PARTITIONS).await;
        let participant = created
            .ok()
            .and_then(|()| offsets_of(&node.image(), permit.name()));
        self.add(
            node,
            producer,
            vec![participant.ok_or(TransactionError::Loading)?],
        )
        .await
    }

    /// Returns once the outcome is committed, with the producer of the next transaction.
    pub async fn end(
        self,
        node: &NodeContext,
        producer: Producer,
        outcome: Outcome,
    ) -> Result<Producer, TransactionError> {
        let protocol = self.protocol;
        let is_inherited = node
            .producer_ids
            .first()
            .is_none_or(|first| producer.id < first);
        let needs_id = is_inherited || producer.epoch >= PRODUCER_EPOCH_MAX;
        let spare_id = if protocol == Protocol::Version2 && needs_id {
            Some(spare_id(node).await?)
        } else {
            None
        };
        self.send_for_producer(
            node,
            Request::End {
                producer,
                outcome,
                protocol,
                spare_id,
            },
        )
        .await
    }

    async fn send_for_producer(
        self,
        node: &NodeContext,
        request: Request,
    ) -> Result<Producer, TransactionError> {
        match self.send(node, request).await? {
            Response::Producer(producer) => Ok(producer),
            Response::Verdict(_) | Response::Aborted(_) => {
                unreachable!("the response does not match the request")
            }
        }
    }

    async fn send(
        self,
        node: &NodeContext,
        request: Request,
    ) -> Result<Response, TransactionError> {
        let id = self.permit.name().to_owned();
        let request =
            |reply| ServiceRequest::Transaction(TransactionRequest::Client(id, request, reply));
        node.groups
            .call(request)
            .await
            .ok_or(TransactionError::NotCoordinator)?
    }
}

async fn spare_id(node: &NodeContext) -> Result<i64, TransactionError> {
    let id = node.producer_ids.next(&node.controller).await;
    id.map_err(|_| TransactionError::Loading)
}
