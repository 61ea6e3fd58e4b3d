//! A partition of this node, to which the broker itself sends requests of share groups.

use crate::partitions::PartitionService;
use crate::security::access::{Permit, Topic, op};
use crate::{NodeContext, RequestContext};
use laminarmq::FileEnv;
use laminarmq_metadata::{Image, TopicImage};
use laminarmq_replica::GroupId;
use laminarmq_shard::queues::{Answer, Request};
use laminarmq_types::ShardError;
use std::sync::Arc;

#[derive(Clone, Copy)]
pub(super) struct LocalPartition<'a> {
    pub(super) node: &'a NodeContext,
    pub(super) image: &'a Image,
    pub(super) topic: &'a TopicImage,
    pub(super) number: i32,
    pub(super) id: GroupId,
}

impl<'a> LocalPartition<'a> {
    /// All partitions of the metadata. Those of other nodes refuse requests.
    pub(super) fn all(node: &'a NodeContext, image: &'a Image) -> impl Iterator<Item = Self> {
        (image.topics()).flat_map(move |topic| Self::of_topic(node, image, topic))
    }

    pub(super) fn of_topic(
        node: &'a NodeContext,
        image: &'a Image,
        topic: &'a TopicImage,
    ) -> impl Iterator<Item = Self> {
        let numbered = (0..).zip(&topic.topic.partitions);
        numbered.map(move |(number, partition)| Self {
            node,
            image,
            topic,
            number,
            id: partition.group,
        })
    }

    pub(super) fn topic_name(self) -> &'a str {
        &self.topic.topic.name
    }

    pub(super) fn service(self) -> PartitionService<'a> {
        PartitionService::new(RequestContext::internal(self.node), self.image)
    }

    fn permit(self) -> Permit<op::Read, Topic<&'a str>> {
        let permit = RequestContext::internal(self.node).may(op::Read, Topic(self.topic_name()));
        permit.expect("the broker has all rights")
    }

    pub(super) async fn ask(
        self,
        group: &Arc<str>,
        request: Request,
    ) -> Result<Answer<FileEnv>, ShardError> {
        self.service()
            .share(&self.permit(), self.number, group, request)
            .await
            .result()
            .await
    }

    /// None unless this node leads it.
    pub(super) async fn groups(self) -> Vec<Arc<str>> {
        match self
            .service()
            .share_groups(&self.permit(), self.number)
            .await
            .result()
            .await
        {
            Ok(Answer::Groups(groups)) => groups,
            _ => Vec::new(),
        }
    }
}
