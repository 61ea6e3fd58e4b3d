//! State shared by all connections and request handlers.

use crate::budget::Memory;
use crate::cluster::Cluster;
use crate::config::BrokerConfig;
use crate::controller::{ControllerHandle, ProducerIds};
use crate::env::Env;
use crate::failure::FailStop;
use crate::groups::GroupsHandle;
use crate::listeners::Listeners;
use crate::metrics::Metrics;
use crate::routing::{Router, ShardInput};
use crate::timekeeping::Timekeeper;
use laminarmq_core::metadata::Image;
use laminarmq_core::shard::{Input, ShardError};
use laminarmq_replica::{GroupId, ReplicaDescription};
use std::sync::Arc;
use tokio::sync::{Semaphore, oneshot, watch};

#[derive(Debug)]
pub(crate) struct Context {
    pub(crate) config: BrokerConfig,
    pub(crate) env: Env,
    pub(crate) time: Arc<Timekeeper>,
    pub(crate) cluster_id: String,
    pub(crate) node_id: i32,
    /// The latest metadata.
    pub(crate) image: watch::Receiver<Arc<Image>>,
    pub(crate) router: Arc<Router>,
    pub(crate) controller: ControllerHandle,
    pub(crate) groups: GroupsHandle,
    pub(crate) producer_ids: ProducerIds,
    /// The connections to the other nodes. `None` for a single-node broker.
    pub(crate) cluster: Option<Cluster>,
    pub(crate) listeners: Listeners,
    /// The unused part of `limits.bytes_in_flight`.
    pub(crate) frame_bytes: Arc<Semaphore>,
    /// The unused part of `limits.fetch_bytes_in_flight`.
    pub(crate) fetch_bytes: Arc<Semaphore>,
    /// Permits for jobs that decompress a batch: searches by timestamp, and conversions to another codec.
    pub(crate) batch_jobs: Arc<Semaphore>,
    pub(crate) memory: Memory,
    /// Becomes true when the broker shuts down.
    pub(crate) stopping: watch::Receiver<bool>,
    pub(crate) failure: FailStop,
    pub(crate) metrics: Arc<Metrics>,
}

impl Context {
    /// The error for a partition that is in the metadata but not open on this node.
    pub(crate) fn elsewhere(&self) -> ShardError {
        match self.cluster {
            Some(_) => ShardError::NotLeader,
            // The partition is being deleted.
            None => ShardError::NoPartition,
        }
    }

    /// Describes the local replica of a group.
    pub(crate) async fn describe_replica(
        &self,
        group: GroupId,
    ) -> Result<ReplicaDescription, ShardError> {
        self.ask_shard(group, |reply| Input::Describe { group, reply })
            .await
    }

    /// Sends an input to the shard of a local partition, and waits for the reply.
    pub(crate) async fn ask_shard<T: Send + 'static>(
        &self,
        group: GroupId,
        input: impl FnOnce(Box<dyn FnOnce(Result<T, ShardError>) + Send>) -> ShardInput,
    ) -> Result<T, ShardError> {
        let route = self.router.route(group).ok_or_else(|| self.elsewhere())?;
        let (reply, answer) = oneshot::channel();
        let reply = Box::new(|result| drop(reply.send(result)));
        self.router.send(route.shard, input(reply)).await?;
        answer.await.unwrap_or(Err(ShardError::Closing))
    }

    /// The latest metadata.
    pub(crate) fn image(&self) -> Arc<Image> {
        Arc::clone(&self.image.borrow())
    }
}
