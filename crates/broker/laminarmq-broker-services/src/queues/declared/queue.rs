//! Finds a queue for a caller.

use crate::queues::leaders::SharePartition;
use crate::queues::limits::LEASE_MIN;
use crate::security::access::{Group, Topic, op};
use crate::{NodeContext, RequestContext};
use laminarmq_broker_node::net::HeldJobs;
use laminarmq_control::queues::QueueError;
use laminarmq_control::queues::shares::{ShareAction, ShareRequest};
use laminarmq_kafka::Uuid;
use laminarmq_metadata::access::Op;
use laminarmq_metadata::{Image, TopicImage};
use laminarmq_types::ShardError;
use laminarmq_types::queues::Policy;
use laminarmq_types::queues::limits::LEASE_MAX;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

/// A queue on whose topic and group the authorizer has allowed `O`.
pub struct Queue<'a, O> {
    pub(super) node: &'a NodeContext,
    pub(super) topic: Arc<TopicImage>,
    pub(super) policy: Policy,
    /// Those of the caller's connection.
    pub(super) held_jobs: Option<&'a HeldJobs>,
    right: PhantomData<O>,
}

impl<'a, O: Op> Queue<'a, O> {
    /// Checks the rights first, so that the error does not say whether the queue exists.
    pub fn open(context: RequestContext<'a>, right: O, name: &str) -> Result<Self, QueueError> {
        let image = context.node.image();
        context.permit_in(&image, right, Topic(name))?;
        context.permit_in(&image, right, Group(name))?;
        Ok(Self {
            held_jobs: context.client.map(|client| &client.held_jobs),
            ..Self::authorized(context.node, &image, name)?
        })
    }

    /// For what a response leaves out silently.
    pub(super) fn if_visible(context: RequestContext<'a>, right: O, name: &str) -> Option<Self> {
        let image = context.node.image();
        context.may_in(&image, right, Topic(name))?;
        context.may_in(&image, right, Group(name))?;
        Self::authorized(context.node, &image, name).ok()
    }

    pub(super) fn authorized(
        node: &'a NodeContext,
        image: &Image,
        name: &str,
    ) -> Result<Self, QueueError> {
        let topic = find(image, name)?;
        Ok(Self {
            node,
            policy: image.share_policy(&topic, name),
            topic,
            held_jobs: None,
            right: PhantomData,
        })
    }

    pub(super) fn name(&self) -> &str {
        &self.topic.topic.name
    }

    pub(super) fn id(&self) -> Uuid {
        self.topic.topic.id
    }

    pub(super) fn partitions(&self) -> Vec<i32> {
        (0..).take(self.topic.topic.partitions.len()).collect()
    }

    /// Its requests wait for a leader until `deadline`, on the monotonic clock.
    pub(super) fn partition(&self, partition: i32, deadline: Duration) -> SharePartition<'a> {
        SharePartition {
            node: self.node,
            topic: self.id(),
            partition,
            wait: deadline.saturating_sub(self.node.env.monotonic()),
        }
    }

    pub(super) fn request(&self, action: ShareAction) -> ShareRequest {
        ShareRequest {
            topic_id: self.id().0,
            group: self.name().to_owned(),
            action,
        }
    }

    /// A mirror cannot copy jobs again that were removed here, so its promotion would lose them.
    pub(super) fn check_not_mirror(&self) -> Result<(), QueueError> {
        if self.topic.settings.is_mirror() {
            Err(QueueError::Invalid(ShardError::Mirror.to_string()))
        } else {
            Ok(())
        }
    }

    /// Validates the duration of a lease, or returns the default.
    pub(super) fn lease(&self, lease_ms: Option<u64>) -> Result<Duration, QueueError> {
        lease_ms.map_or(Ok(self.policy.lock_duration), checked_lease)
    }
}

/// A queue whose jobs the caller may see: it may read the topic, and describe or read the group.
pub struct Inspection<'a>(pub(super) Queue<'a, op::Describe>);

impl<'a> Inspection<'a> {
    pub fn open(context: RequestContext<'a>, name: &str) -> Result<Self, QueueError> {
        let image = context.node.image();
        context.permit_in(&image, op::Read, Topic(name))?;
        if context.may_in(&image, op::Read, Group(name)).is_none() {
            context.permit_in(&image, op::Describe, Group(name))?;
        }
        Queue::authorized(context.node, &image, name).map(Self)
    }
}

pub(super) fn checked_lease(lease_ms: u64) -> Result<Duration, QueueError> {
    let lease = Duration::from_millis(lease_ms);
    if (LEASE_MIN..=LEASE_MAX).contains(&lease) {
        return Ok(lease);
    }
    let [min, max, given] = [LEASE_MIN, LEASE_MAX, lease].map(|time| time.as_secs_f64());
    Err(QueueError::Invalid(format!(
        "a lease lasts from {min} to {max} seconds, not {given}"
    )))
}

/// The topic of a queue. The caller must have a right on it.
pub fn find(image: &Image, name: &str) -> Result<Arc<TopicImage>, QueueError> {
    image.topic(name).ok_or(QueueError::Unknown)?;
    image.queue(name).cloned().ok_or(QueueError::NotAQueue)
}

/// The topic for the dead letters of a queue. It need not exist.
pub(super) fn destination(image: &Image, queue: &TopicImage) -> Option<String> {
    Some(image.dead_letter_route(queue, &queue.topic.name)?.topic)
}

pub(super) fn open_dead_letters<'a>(
    context: RequestContext<'a>,
    queue: &TopicImage,
) -> Result<Queue<'a, op::Read>, QueueError> {
    let Some(name) = destination(&context.node.image(), queue) else {
        return Err(QueueError::Invalid(
            "this is a queue of dead letters; name the queue in which they have failed".to_owned(),
        ));
    };
    Queue::open(context, op::Read, &name).map_err(|error| match error {
        QueueError::Unknown | QueueError::NotAQueue => {
            QueueError::Invalid(format!("cannot read the dead letters in {name}: {error}"))
        }
        other => other,
    })
}
