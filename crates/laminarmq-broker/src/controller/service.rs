//! The controller service: processes one request at a time, on its own thread.

use super::levels::LevelRequest;
use super::local::{LocalPartitions, ToOpen};
use super::opener::OpenError;
use super::proposer::Proposer;
use super::{ControllerHandle, Request};
use crate::cluster::{Cluster, REPLACED, was_replaced};
use crate::config::HostPort;
use crate::data_dir::{DataDirError, DeletedGroups};
use crate::env::Env;
use crate::limits::{
    APPLIED_QUEUE_LEN, CONTROLLER_QUEUE_LEN, PRODUCER_ID_BLOCK, PROPOSE_WAIT_MAX,
    REGISTER_RETRY_WAIT, TOPICS_PER_CHANGE_MAX,
};
use crate::runtime::{AppliedCommand, FailStop};
use bytes::Bytes;
use laminarmq_core::features::FeatureLevel;
use laminarmq_core::ids::METADATA_GROUP;
use laminarmq_core::metadata::{
    Applied, Command, CreatePolicy, Image, MetadataState, Topic, TopicImage,
};
use laminarmq_core::shard::{Readiness, ShardError};
use laminarmq_replica::LogIndex;
use std::ops::Range;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{interval, timeout};

// The controller does not receive applied commands while it sends proposals, so the queue must hold the
// commands of a whole request.
const _: () = assert!(TOPICS_PER_CHANGE_MAX < APPLIED_QUEUE_LEN);

/// Dependencies of the controller.
pub(crate) struct ControllerWiring {
    pub(crate) policy: CreatePolicy,
    pub(crate) env: Env,
    pub(crate) local: LocalPartitions,
    pub(crate) applied: mpsc::Receiver<AppliedCommand>,
    /// The metadata as seen by the rest of the broker.
    pub(crate) image: watch::Sender<Arc<Image>>,
    pub(crate) failure: FailStop,
    /// The cluster, and this node's address for Kafka clients; `None` on a single node.
    pub(crate) cluster: Option<(Cluster, HostPort)>,
}

/// See the module's documentation.
pub(crate) struct Controller {
    pub(super) wiring: ControllerWiring,
    pub(super) state: MetadataState,
    /// Index of the last command that was applied to `state`.
    applied: LogIndex,
    /// Changes since the start that were applied to `state`, but not to this node's partitions and the image
    /// yet.
    pub(super) unpublished: Vec<Applied>,
    /// Whether all commands that were in the log at the start have been applied.
    is_up_to_date: bool,
    /// Partitions of the topics that were deleted by those commands.
    deleted: DeletedGroups,
}

/// Why the controller cannot start.
#[derive(Debug, thiserror::Error)]
pub enum ControllerError {
    /// A partition cannot be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The metadata log contains an entry that this version cannot apply.
    #[error("the metadata log at index {index}: {reason}")]
    Command {
        /// Log index of the entry.
        index: u64,
        /// Human-readable reason.
        reason: String,
    },
    /// The cluster has finalized a feature level that this program does not support.
    #[error(
        "the cluster has feature level {level}, and this program supports levels up to {supported}: start a newer version"
    )]
    Level {
        /// The level of the cluster.
        level: u16,
        /// The highest level that this program supports.
        supported: u16,
    },
    /// The cluster has registered a newer data directory for this node.
    #[error("{REPLACED}")]
    Replaced,
    /// A shard has stopped.
    #[error("a shard rejected a partition: {0}")]
    Shard(#[from] ShardError),
}

impl ControllerError {
    /// Whether the file system of this node ignores case and the partition's directory belongs to another
    /// topic.
    fn is_name_clash(&self) -> bool {
        matches!(
            self,
            Self::Open(OpenError::DataDir(DataDirError::SameName { .. }))
        )
    }
}

impl Controller {
    /// Opens the metadata group, replays its log, and opens this node's partitions.
    ///
    /// In a cluster this waits until the metadata group has a leader.
    pub(crate) async fn open(wiring: ControllerWiring) -> Result<Self, ControllerError> {
        let mut controller = Self {
            wiring,
            state: MetadataState::new(),
            applied: LogIndex(0),
            unpublished: Vec::new(),
            is_up_to_date: false,
            deleted: DeletedGroups::new(),
        };
        let local = &controller.wiring.local;
        let metadata = local.opener.open_metadata()?;
        match controller.wiring.cluster.clone() {
            None => {
                let ready = local
                    .assign(METADATA_GROUP, metadata, Readiness::Leads)
                    .await?;
                controller.replay(ready).await?;
            }
            Some((_, clients)) => {
                let taken = local
                    .assign(METADATA_GROUP, metadata, Readiness::Taken)
                    .await?;
                taken.await.map_err(|_| ShardError::Closing)??;
                let failure = controller.wiring.failure.clone();
                tokio::select! {
                    registered = controller.register(clients) => registered?,
                    // A node that cannot write its log does not learn that it was registered.
                    _ = failure.wait() => return Err(ShardError::Failed.into()),
                }
            }
        }
        controller.is_up_to_date = true;
        controller.open_all().await?;
        if controller.wiring.cluster.is_none() {
            // Clients of a new broker can use all features from the start. If this fails, `features::run` retries it.
            let requested = LevelRequest::FinalizeIfNew(FeatureLevel::SUPPORTED);
            let _ = controller.finalize_level(requested).await;
        }
        Ok(controller)
    }

    /// Registers this node's address for Kafka clients. When this returns, all earlier commands of the
    /// metadata log have been applied.
    async fn register(&mut self, clients: HostPort) -> Result<(), ControllerError> {
        let node = self.wiring.policy.node.get().unsigned_abs();
        let HostPort { host, port } = clients;
        let command = Command::RegisterNode { node, host, port };
        let mut pace = interval(REGISTER_RETRY_WAIT);
        loop {
            let outcome = self.propose(vec![command.clone()]).await.pop();
            match outcome.expect("one per command") {
                Ok(_) => return Ok(()),
                Err(error @ (ShardError::Closing | ShardError::Failed)) => return Err(error.into()),
                Err(error) => {
                    tracing::info!(%error, "waiting for the cluster metadata; check that a majority of the nodes is running");
                    self.check_not_replaced().await?;
                    pace.tick().await;
                }
            }
        }
    }

    /// Checks whether this data directory was replaced. Other nodes ignore the replicas of a replaced
    /// directory, but respond to this request.
    async fn check_not_replaced(&self) -> Result<(), ControllerError> {
        let Some((cluster, _)) = &self.wiring.cluster else {
            return Ok(());
        };
        let incarnation = self.wiring.local.opener.dir().meta().incarnation;
        match was_replaced(cluster, incarnation).await {
            Some(true) => Err(ControllerError::Replaced),
            Some(false) | None => Ok(()),
        }
    }

    pub(crate) fn image(&self) -> watch::Receiver<Arc<Image>> {
        self.wiring.image.subscribe()
    }

    /// Creates a handle and its request queue, which [`Controller::run`] processes.
    pub(crate) fn channel() -> (ControllerHandle, mpsc::Receiver<Request>) {
        let (sender, receiver) = mpsc::channel(CONTROLLER_QUEUE_LEN);
        (ControllerHandle(sender), receiver)
    }

    /// Processes requests and the changes that other nodes proposed, until it is stopped.
    pub(crate) async fn run(mut self, mut requests: mpsc::Receiver<Request>) {
        loop {
            tokio::select! {
                biased;
                committed = self.wiring.applied.recv() => {
                    let Some(committed) = committed else { break };
                    self.take_committed(committed).await;
                }
                request = requests.recv() => match request {
                    None | Some(Request::Stop) => break,
                    Some(request) => self.serve(request).await,
                },
            }
        }
    }

    /// Applies a command that was proposed by another node, and those that are queued after it.
    async fn take_committed(&mut self, first: AppliedCommand) {
        let mut next = Some(first);
        while let Some(committed) = next {
            if let Err(error) = self.apply(committed) {
                self.wiring.failure.set(&error.to_string());
                return;
            }
            next = self.wiring.applied.try_recv().ok();
        }
        self.publish_changes().await;
    }

    /// Processes a request. The requester may have stopped waiting for the response; the change remains in
    /// effect.
    async fn serve(&mut self, request: Request) {
        match request {
            Request::Stop => {}
            Request::Create {
                topics,
                validate_only,
                reply,
            } => {
                let _ = reply.send(self.create(topics, validate_only).await);
            }
            Request::Delete { topics, reply } => {
                let _ = reply.send(self.delete(topics).await);
            }
            Request::Alter {
                changes,
                validate_only,
                reply,
            } => {
                let _ = reply.send(self.alter(changes, validate_only).await);
            }
            Request::Grow {
                growths,
                validate_only,
                reply,
            } => {
                let _ = reply.send(self.grow(growths, validate_only).await);
            }
            Request::AlterResource {
                change,
                validate_only,
                reply,
            } => {
                let _ = reply.send(self.alter_resource(change, validate_only).await);
            }
            Request::FinalizeLevel { requested, reply } => {
                let _ = reply.send(self.finalize_level(requested).await);
            }
            Request::ProducerIds { reply } => {
                let _ = reply.send(self.producer_ids().await);
            }
        }
    }

    /// Applies the commands in the metadata log. The group becomes ready after all of them have been queued.
    async fn replay(
        &mut self,
        mut ready: oneshot::Receiver<Result<(), ShardError>>,
    ) -> Result<(), ControllerError> {
        loop {
            tokio::select! {
                biased;
                command = self.wiring.applied.recv() => {
                    self.apply(command.ok_or(ShardError::Closing)?)?;
                }
                result = &mut ready => {
                    result.map_err(|_| ShardError::Closing)??;
                    break;
                }
            }
        }
        while let Ok(command) = self.wiring.applied.try_recv() {
            self.apply(command)?;
        }
        Ok(())
    }

    fn apply(&mut self, committed: AppliedCommand) -> Result<Applied, ControllerError> {
        let AppliedCommand { index, command } = committed;
        assert!(
            index > self.applied,
            "command {index} after {}",
            self.applied
        );
        let command = Command::decode(&command).map_err(|error| ControllerError::Command {
            index: index.0,
            reason: error.to_string(),
        })?;
        self.applied = index;
        let applied = self.state.apply(command);
        if self.state.level() > FeatureLevel::SUPPORTED {
            return Err(ControllerError::Level {
                level: self.state.level().0,
                supported: FeatureLevel::SUPPORTED.0,
            });
        }
        if self.is_up_to_date {
            self.unpublished.push(applied.clone());
        } else if let Applied::TopicDeleted(topic) = &applied {
            // The directories may still exist, if this node was down when the topic was deleted.
            let groups = topic.partitions.iter().map(|partition| partition.group);
            self.deleted.extend(groups.map(|group| (group, topic.id.0)));
        }
        Ok(applied)
    }

    /// Opens the partitions of all topics, and then publishes the image.
    async fn open_all(&mut self) -> Result<(), ControllerError> {
        if self.is_replaced() {
            return Err(ControllerError::Replaced);
        }
        let topics = self.state.topics().map(|topic| self.resolve(topic));
        let topics = topics.collect::<Result<Vec<_>, _>>()?;
        let local = &self.wiring.local;
        let dir = local.opener.dir();
        dir.set_deleted(std::mem::take(&mut self.deleted));
        local.clear_leftovers(&topics)?;
        let to_open: Vec<_> = topics.iter().map(ToOpen::all).collect();
        let mut published = Vec::with_capacity(topics.len());
        for (topic, result) in topics.into_iter().zip(local.open(&to_open).await) {
            match result {
                Ok(()) => published.push(topic),
                // A name clash on a file system that ignores case must not prevent the node from starting.
                Err(error) if error.is_name_clash() => {
                    tracing::error!(topic = topic.topic.name, %error, "the topic is unavailable on this node");
                    local.opener.keep_saved(&topic.topic);
                }
                Err(error) => return Err(error),
            }
        }
        dir.set_deleted(DeletedGroups::new());
        local.forget_unclaimed().await;
        self.replace_lost().await;
        self.publish_level();
        self.publish_broker_configs().await;
        let nodes = self.state.nodes().clone();
        self.wiring
            .image
            .send_modify(|image| Arc::make_mut(image).set_nodes(nodes));
        self.publish_topics(published);
        Ok(())
    }

    /// Resolves the effective settings of a topic.
    pub(super) fn resolve(&self, topic: &Arc<Topic>) -> Result<Arc<TopicImage>, ControllerError> {
        let policy = &self.wiring.policy;
        let dynamic = self.state.dynamic_configs(policy.node);
        let settings = dynamic
            .for_topic(&topic.name)
            .resolve(&topic.settings, policy.defaults)
            // An unknown config was written by a newer version.
            .map_err(|error| ControllerError::Command {
                index: self.applied.0,
                reason: format!("topic {}: {error}", topic.name),
            })?;
        Ok(Arc::new(TopicImage {
            topic: Arc::clone(topic),
            settings,
        }))
    }

    pub(super) fn publish_topics(&self, topics: Vec<Arc<TopicImage>>) {
        if topics.is_empty() {
            return;
        }
        self.wiring.image.send_modify(|image| {
            let image = Arc::make_mut(image);
            topics.into_iter().for_each(|topic| image.insert(topic));
        });
    }

    async fn producer_ids(&mut self) -> Result<Range<u64>, ShardError> {
        let command = Command::AllocateProducerIds {
            node: self.wiring.policy.node.get().unsigned_abs(),
            count: PRODUCER_ID_BLOCK,
        };
        let outcome = self.propose(vec![command]).await.pop();
        self.publish_changes().await;
        match outcome.expect("one per command")? {
            Applied::ProducerIds(ids) => Ok(ids),
            // The other node returned a wrong log index.
            _ => Err(ShardError::Unconfirmed),
        }
    }

    /// Proposes commands and returns the result of each once it is committed and applied here. The caller
    /// must then [publish](Self::publish_changes) the changes, which include those of other nodes.
    pub(super) async fn propose(
        &mut self,
        commands: Vec<Command>,
    ) -> Vec<Result<Applied, ShardError>> {
        assert!(commands.len() <= TOPICS_PER_CHANGE_MAX);
        let local = &self.wiring.local;
        let cluster = self.wiring.cluster.as_ref().map(|(cluster, _)| cluster);
        let proposer = Proposer {
            router: &local.router,
            cluster,
        };
        let mut proposed = Vec::with_capacity(commands.len());
        for command in commands {
            proposed.push(proposer.propose(Bytes::from(command.encode())).await);
        }
        let mut outcomes = Vec::with_capacity(proposed.len());
        for answer in proposed {
            let index = match answer {
                Ok(answer) => answer.await,
                Err(error) => Err(error),
            };
            outcomes.push(match index {
                Ok(index) => self.applied_at(index).await,
                Err(error) => Err(error),
            });
        }
        outcomes
    }

    /// Waits for the result of the command at `index`, and applies the commands before it. The command is
    /// committed, so it will arrive. After a timeout this node is disconnected from the quorum or the index
    /// was wrong, and the outcome is unknown.
    async fn applied_at(&mut self, index: LogIndex) -> Result<Applied, ShardError> {
        let waiting = timeout(PROPOSE_WAIT_MAX, self.apply_up_to(index));
        waiting.await.unwrap_or(Err(ShardError::Unconfirmed))
    }

    async fn apply_up_to(&mut self, index: LogIndex) -> Result<Applied, ShardError> {
        if index <= self.applied {
            // A leader does not return the index of an earlier command for one that was just proposed.
            return Err(ShardError::Unconfirmed);
        }
        while let Some(committed) = self.wiring.applied.recv().await {
            let at = committed.index;
            match self.apply(committed) {
                Ok(applied) if at == index => return Ok(applied),
                Ok(_) => {}
                Err(error) => {
                    self.wiring.failure.set(&error.to_string());
                    return Err(ShardError::Failed);
                }
            }
        }
        Err(ShardError::Closing)
    }
}
