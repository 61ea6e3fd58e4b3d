//! Finds partitions for a principal, and sends requests to their shards.

use crate::security::access::{Cluster, Permit, op};
use crate::{Caller, NodeContext, Principal, RequestContext};
use laminarmq_broker_node::base::routing::{Handover, Route, ShardInput};
use laminarmq_broker_node::limits::READS_PER_INPUT;
use laminarmq_broker_node::net::ClientInfo;
use laminarmq_metadata::Image;
use laminarmq_replica::{GroupId, Offset};
use laminarmq_shard::Input;
use laminarmq_shard::queues::QueueRetention;
use laminarmq_types::ShardError;
use laminarmq_types::retention::Retention;
use laminarmq_types::topic_names::is_internal;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::oneshot;

/// The partitions of one snapshot of the metadata, for one caller.
#[derive(Debug, Clone, Copy)]
pub struct PartitionService<'a> {
    pub context: &'a NodeContext,
    pub image: &'a Image,
    pub caller: &'a Caller,
    pub(crate) client_id: &'a str,
    pub(crate) client: Option<&'a ClientInfo>,
    pub(crate) is_replacement: bool,
}

/// A request that a shard has received, or that was rejected before. Callers send all of their requests before they wait for
/// the first result.
#[derive(Debug)]
pub struct Pending<T>(Result<oneshot::Receiver<Result<T, ShardError>>, ShardError>);

impl<T> Pending<T> {
    pub async fn result(self) -> Result<T, ShardError> {
        self.0?.await.unwrap_or(Err(ShardError::Closing))
    }
}

impl<'a> PartitionService<'a> {
    pub fn new(request: RequestContext<'a>, image: &'a Image) -> Self {
        Self {
            context: request.node,
            image,
            caller: request.caller,
            client_id: request.client_id,
            client: request.client,
            is_replacement: request.is_replacement,
        }
    }

    /// Only the broker changes its own topics, whatever the ACLs allow.
    pub(crate) fn guard_internal(self, topic: &str) -> Result<(), ShardError> {
        match self.caller.principal {
            Principal::Broker => Ok(()),
            _ if is_internal(topic) => Err(ShardError::InternalTopic),
            _ => Ok(()),
        }
    }

    /// Only its restore writes to an unfinished topic.
    pub(crate) fn guard_restoring(self, topic: &str) -> Result<(), ShardError> {
        match self.image.topic(topic) {
            Some(it) if it.settings.restore.is_some() => Err(ShardError::RestoreInProgress),
            _ => Ok(()),
        }
    }

    pub fn group(self, topic: &str, partition: i32) -> Result<GroupId, ShardError> {
        let found = self.image.partition(topic, partition);
        Ok(found.ok_or(ShardError::NoPartition)?.group)
    }

    /// A blocked shard counts as no leader, because other nodes take over its partitions.
    pub fn route(self, group: GroupId) -> Result<Arc<Route>, ShardError> {
        let route = self.context.router.route(group);
        let route = route.filter(|it| !self.context.router.is_blocked(it.shard));
        route.ok_or_else(|| self.context.elsewhere())
    }

    pub(crate) fn shard_of(self, group: GroupId) -> Result<usize, ShardError> {
        let shard = self.context.router.shard_of(group);
        let shard = shard.filter(|it| !self.context.router.is_blocked(*it));
        shard.ok_or_else(|| self.context.elsewhere())
    }

    pub async fn send<T>(
        self,
        group: Result<GroupId, ShardError>,
        input: impl FnOnce(GroupId, oneshot::Sender<Result<T, ShardError>>) -> ShardInput,
    ) -> Pending<T> {
        let sending = async {
            let group = group?;
            let shard = self.shard_of(group)?;
            let (reply, result) = oneshot::channel();
            self.context.router.send(shard, input(group, reply)).await?;
            Ok(result)
        };
        Pending(sending.await)
    }

    /// As [`Self::send`], once the handover is sent.
    pub fn add<T>(
        self,
        group: Result<GroupId, ShardError>,
        input: impl FnOnce(GroupId, oneshot::Sender<Result<T, ShardError>>) -> ShardInput,
        handover: &mut Handover,
    ) -> Pending<T> {
        Pending(group.and_then(|group| {
            let (reply, result) = oneshot::channel();
            handover.add(self.shard_of(group)?, input(group, reply));
            Ok(result)
        }))
    }

    /// Deletes expired records. Returns the log start offset if it has moved.
    pub async fn retain(
        self,
        topic: &str,
        group: GroupId,
        retention: Retention,
    ) -> Result<Option<Offset>, ShardError> {
        self.guard_internal(topic)?;
        let Ok(route) = self.route(group) else {
            return Ok(None);
        };
        let before = route.watch.status().start_offset;
        let now = self.context.time.now();
        // By the latest metadata, since the topic may have become a queue during a long check.
        let queue = self.context.image().queue(topic).map(|_| QueueRetention {
            name: topic.into(),
            unread_from: self.context.queues.read_positions.unread_from(group),
        });
        let input = |group, reply| Input::Retain {
            group,
            retention,
            queue,
            now_ms: now.earliest_ms,
            latest_ms: now.latest_ms,
            steady: self.context.env.monotonic(),
            reply,
        };
        let start = self.send(Ok(group), input).await.result().await?;
        Ok((start > before).then_some(start))
    }

    /// Requests the sizes of these partitions from the shards. Deleted partitions are left out.
    pub async fn measure(
        self,
        _: Permit<op::Describe, Cluster>,
        groups: Vec<GroupId>,
    ) -> BTreeMap<GroupId, u64> {
        let mut by_shard = BTreeMap::<usize, Vec<GroupId>>::new();
        for group in groups {
            if let Ok(route) = self.route(group) {
                by_shard.entry(route.shard).or_default().push(group);
            }
        }
        let mut asked = Vec::new();
        for (shard, groups) in by_shard {
            for groups in groups.chunks(READS_PER_INPUT) {
                let (reply, answer) = oneshot::channel();
                let input = Input::Measure {
                    groups: groups.to_vec(),
                    reply,
                };
                if self.context.router.send(shard, input).await.is_ok() {
                    asked.push((groups.to_vec(), answer));
                }
            }
        }
        let mut bytes = BTreeMap::new();
        for (groups, answer) in asked {
            let results: Vec<Result<u64, ShardError>> = answer.await.unwrap_or_default();
            let known = groups.into_iter().zip(results);
            bytes.extend(known.filter_map(|(group, result)| Some((group, result.ok()?))));
        }
        bytes
    }
}
