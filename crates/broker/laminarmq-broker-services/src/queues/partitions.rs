//! Takes the requests of share groups to the partitions of this node, and reads their jobs.

use crate::partitions::{PartitionService, Pending, unreadable};
use crate::security::access::{Permit, Topic};
use bytes::Bytes;
use laminarmq::{FileEnv, ReadError};
use laminarmq_broker_node::base::routing::{Handover, Router};
use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_broker_node::limits::CACHED_READ_BYTES_MAX;
use laminarmq_metadata::access::Named;
use laminarmq_replica::{FetchPlan, GroupId, Payload, Piece};
use laminarmq_shard::queues::{Answer, QueueRequest, Request, ScheduleRequest};
use laminarmq_shard::{Input, QueueInput};
use laminarmq_types::ShardError;
use laminarmq_types::queues::schedules;
use laminarmq_types::topic_names::is_internal;
use std::sync::Arc;

impl PartitionService<'_> {
    /// Requests that are sent before the first result is awaited keep their order, and usually share a commit.
    pub async fn share<O>(
        self,
        permit: &Permit<O, Topic<impl Named>>,
        partition: i32,
        name: &Arc<str>,
        request: Request,
    ) -> Pending<Answer<FileEnv>> {
        let mut handover = Handover::default();
        let pending = self.add_share(permit, partition, name, request, &mut handover);
        handover.send(&self.context.router).await;
        pending
    }

    /// As [`Self::share`], once the handover is sent. Its requests to one partition share an entry.
    pub fn add_share<O>(
        self,
        permit: &Permit<O, Topic<impl Named>>,
        partition: i32,
        name: &Arc<str>,
        request: Request,
        handover: &mut Handover,
    ) -> Pending<Answer<FileEnv>> {
        let topic = permit.name();
        let input = |group, reply| {
            let topic = self.image.topic(topic).expect("its partition was found");
            // A long request may have an image from before a pause, and must not undo that.
            let latest = self.context.image();
            let policy =
                latest.share_policy(latest.topic_by_id(topic.topic.id).unwrap_or(topic), name);
            let request = QueueRequest {
                group: Arc::clone(name),
                policy,
                now: self.context.time.for_queues(),
                request,
            };
            Input::Queue(group, Box::new(QueueInput::Request(request, reply)))
        };
        self.add(self.shared(topic, partition), input, handover)
    }

    /// The answer is [`Answer::Groups`].
    pub(crate) async fn share_groups<O>(
        self,
        permit: &Permit<O, Topic<impl Named>>,
        partition: i32,
    ) -> Pending<Answer<FileEnv>> {
        let input = |group, reply| Input::Queue(group, Box::new(QueueInput::Groups(reply)));
        self.send(self.shared(permit.name(), partition), input)
            .await
    }

    /// Only the broker itself asks this.
    pub(super) async fn schedules(
        self,
        queue: &str,
        request: ScheduleRequest,
    ) -> Pending<Answer<FileEnv>> {
        let input =
            |group, reply| Input::Queue(group, Box::new(QueueInput::Schedules(request, reply)));
        self.send(self.shared(queue, schedules::PARTITION), input)
            .await
    }

    /// A share group writes to the log of its partition.
    fn shared(self, topic: &str, partition: i32) -> Result<GroupId, ShardError> {
        if is_internal(topic) {
            return Err(ShardError::InternalTopic);
        }
        self.guard_restoring(topic)?;
        self.group(topic, partition)
    }

    /// Returns the whole batches of jobs. It fails rather than leave one out, because a job without a record counts as finished.
    pub(crate) async fn read_jobs(
        self,
        plans: Vec<FetchPlan<FileEnv>>,
    ) -> Result<Vec<Bytes>, ShardError> {
        let batches = self.read_jobs_in_parts(plans).await?;
        Ok(batches.into_iter().map(Payload::joined).collect())
    }

    /// As `Self::read_jobs`, without copying cached batches.
    pub async fn read_jobs_in_parts(
        self,
        plans: Vec<FetchPlan<FileEnv>>,
    ) -> Result<Vec<Payload>, ShardError> {
        // Only a declared queue gets here without `download_jobs`, while the tier from before its declaration is being dropped.
        if plans.iter().any(|plan| plan.tier_read().is_some()) {
            return Err(ShardError::NotAvailable);
        }
        let is_in_file =
            |plan: &&FetchPlan<FileEnv>| matches!(plan.pieces.first(), Some(Piece::File(_)));
        if plans
            .iter()
            .filter(is_in_file)
            .map(|plan| plan.bytes)
            .sum::<u64>()
            <= CACHED_READ_BYTES_MAX
            && let Some(cached) = plans
                .iter()
                .map(FetchPlan::read_whole_cached)
                .collect::<Option<Vec<_>>>()
        {
            return Ok(cached.into_iter().flatten().collect());
        }
        let router = Arc::clone(&self.context.router);
        blocking(move || read_now(plans, &router))
            .await
            .ok_or(ShardError::Closing)?
    }
}

fn read_now(plans: Vec<FetchPlan<FileEnv>>, router: &Router) -> Result<Vec<Payload>, ShardError> {
    // Retries and delayed jobs are scattered, and the disk loads them in parallel.
    plans.iter().skip(1).for_each(FetchPlan::prefetch);
    let mut batches = Vec::new();
    for plan in plans {
        let group = plan.group;
        match plan.read_whole() {
            Ok(read) => batches.extend(read),
            Err(ReadError::Truncated) => return Err(ShardError::NotLeader),
            Err(error) => return Err(unreadable(group, &error, router)),
        }
    }
    Ok(batches)
}
