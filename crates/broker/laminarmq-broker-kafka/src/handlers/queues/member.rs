//! The sender of a request, and its access to partitions.

use super::error::{PartitionError, RequestError};
use laminarmq::FileEnv;
use laminarmq_broker_node::base::routing::Handover;
use laminarmq_broker_services::partitions::{PartitionService, Pending};
use laminarmq_broker_services::security::access::{Group, Topic, op};
use laminarmq_broker_services::{Principal, RequestContext};
use laminarmq_coordinator::groups::OffsetKey;
use laminarmq_kafka::Uuid;
use laminarmq_metadata::Image;
use laminarmq_shard::queues::{Answer, Holder, Request};
use laminarmq_types::queues::limits::GROUP_NAME_BYTES_MAX;
use siphasher::sip::SipHasher24;
use std::sync::Arc;
use std::time::Duration;

/// A request to a partition, or the reason why it was not sent.
pub(super) type Sent = Result<Pending<Answer<FileEnv>>, PartitionError>;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Member {
    pub(super) group: Arc<str>,
    /// The same on every node, because the locks of an ordered queue outlast their leader. It depends on the user too, because
    /// member ids are no secret.
    pub(super) holder: Holder,
}

impl Member {
    pub(super) fn authorize(
        context: RequestContext<'_>,
        image: &Image,
        group: Option<&str>,
        id: Option<&str>,
    ) -> Result<Self, RequestError> {
        let group = group.filter(|it| (1..=GROUP_NAME_BYTES_MAX).contains(&it.len()));
        let group = group.ok_or(RequestError::GroupId)?;
        context.permit_in(image, op::Read, Group(group))?;
        let id = id
            .filter(|it| !it.is_empty())
            .ok_or(RequestError::Invalid("it has no member id"))?;
        let user = match &context.caller.principal {
            Principal::User(name) => SipHasher24::new().hash(name.as_bytes()),
            _ => 0,
        };
        let holder = Holder(SipHasher24::new_with_keys(user, 0).hash(id.as_bytes()));
        Ok(Self {
            group: group.into(),
            holder,
        })
    }

    /// Adds a request to the handover if the caller may read the topic. It takes effect even if its answer is not awaited.
    pub(super) fn ask(
        &self,
        context: RequestContext<'_>,
        image: &Image,
        to: OffsetKey,
        request: Request,
        handover: &mut Handover,
    ) -> Sent {
        let topic = image
            .topic_by_id(to.topic)
            .ok_or(PartitionError::UnknownTopic)?;
        let permit = context.permit_in(image, op::Read, Topic(topic.topic.name.as_str()))?;
        let service = PartitionService::new(context, image);
        Ok(service.add_share(&permit, to.partition, &self.group, request, handover))
    }

    pub(super) fn lock_duration(&self, image: &Image) -> Duration {
        image.share_settings(&self.group).lock_duration
    }

    pub(super) fn lock_duration_ms(&self, image: &Image) -> i32 {
        i32::try_from(self.lock_duration(image).as_millis()).unwrap_or(i32::MAX)
    }
}

/// Groups the parts of a response, which are sorted by their partitions.
pub(super) fn by_topic<T>(
    parts: impl IntoIterator<Item = (OffsetKey, T)>,
) -> impl Iterator<Item = (Uuid, Vec<T>)> {
    let mut topics: Vec<(Uuid, Vec<T>)> = Vec::new();
    for (key, part) in parts {
        match topics.last_mut() {
            Some((topic, parts)) if *topic == key.topic => parts.push(part),
            _ => topics.push((key.topic, vec![part])),
        }
    }
    topics.into_iter()
}
