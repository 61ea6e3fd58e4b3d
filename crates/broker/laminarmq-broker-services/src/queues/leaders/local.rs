//! One share group in the partitions of a topic on this node.

use crate::partitions::{PartitionService, Pending};
use crate::security::access::{Permit, Topic, op};
use crate::{NodeContext, RequestContext};
use laminarmq::FileEnv;
use laminarmq_control::queues::shares::LeaderError;
use laminarmq_kafka::Uuid;
use laminarmq_metadata::{Image, TopicImage};
use laminarmq_replica::Offset;
use laminarmq_shard::queues::{Answer, Request};
use laminarmq_types::ShardError;
use std::sync::Arc;

pub(super) struct LocalGroup<'a> {
    pub(super) node: &'a NodeContext,
    pub(super) topic: &'a TopicImage,
    pub(super) name: Arc<str>,
    pub(super) service: PartitionService<'a>,
    permit: Permit<op::Read, Topic<&'a TopicImage>>,
}

impl<'a> LocalGroup<'a> {
    pub(super) fn find(
        node: &'a NodeContext,
        image: &'a Image,
        topic: Uuid,
        name: &str,
    ) -> Result<Self, LeaderError> {
        let context = RequestContext::internal(node);
        let topic = &**image.topic_by_id(topic).ok_or(LeaderError::NoPartition)?;
        Ok(Self {
            node,
            topic,
            name: name.into(),
            service: PartitionService::new(context, image),
            permit: context
                .permit_in(image, op::Read, Topic(topic))
                .expect("the broker has all rights"),
        })
    }

    pub(super) async fn send(&self, partition: i32, request: Request) -> Pending<Answer<FileEnv>> {
        self.service
            .share(&self.permit, partition, &self.name, request)
            .await
    }

    pub(super) async fn ask(
        &self,
        partition: i32,
        request: Request,
    ) -> Result<Answer<FileEnv>, LeaderError> {
        self.send(partition, request)
            .await
            .result()
            .await
            .map_err(leader_error)
    }
}

pub(super) fn leader_error(error: ShardError) -> LeaderError {
    match error {
        ShardError::NoPartition => LeaderError::NoPartition,
        ShardError::NotLeader | ShardError::NotAvailable => LeaderError::NoLeader,
        ShardError::Unconfirmed
        | ShardError::NotEnoughReplicasAfterAppend { .. }
        | ShardError::Closing
        | ShardError::Failed => LeaderError::Unconfirmed,
        ShardError::TooManyShareGroups => LeaderError::TooManyGroups,
        other => LeaderError::Refused(other.to_string()),
    }
}

pub(super) fn log_offset(offset: i64) -> Offset {
    Offset(offset.max(0).cast_unsigned())
}
