//! The controller service: processes one request at a time, on its own thread.

use super::default_retention::FollowedRetention;
use super::error::ControllerError;
use super::events::Events;
use super::local::{LocalPartitions, ToOpen};
use super::proposer::Proposer;
use super::{ControllerHandle, Request};
use bytes::Bytes;
use laminarmq_broker_node::base::env::Env;
use laminarmq_broker_node::base::failure::FailStop;
use laminarmq_broker_node::base::routing::host_input;
use laminarmq_broker_node::base::supervisor::Work;
use laminarmq_broker_node::cluster::{Cluster, was_replaced};
use laminarmq_broker_node::config::HostPort;
use laminarmq_broker_node::limits::{
    BALANCE_INTERVAL, CONTROLLER_QUEUE_LEN, METADATA_CHECKPOINT_BYTES_MIN, PROPOSE_WAIT_MAX,
    REGISTER_RETRY_WAIT, TOPICS_PER_CHANGE_MAX,
};
use laminarmq_kafka::Uuid;
use laminarmq_metadata::host::{LogEvent, Output};
use laminarmq_metadata::producer_ids::ProducerIdAllocator;
use laminarmq_metadata::{
    Applied, Command, CreatePolicy, DeletedGroups, Image, MetadataError, MetadataMachine, OnLoss,
    Outcome, Topic, TopicImage,
};
use laminarmq_replica::LogIndex;
use laminarmq_shard::Readiness;
use laminarmq_types::ShardError;
use laminarmq_types::features::FeatureLevel;
use laminarmq_types::ids::METADATA_GROUP;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{MissedTickBehavior, interval, timeout};

/// Dependencies of the controller.
pub struct ControllerWiring {
    pub policy: CreatePolicy,
    /// The feature level of a new cluster, if all of its nodes support that.
    pub first_level: FeatureLevel,
    pub env: Env,
    pub local: LocalPartitions,
    pub events: Events,
    /// The metadata as seen by the rest of the broker.
    pub image: watch::Sender<Arc<Image>>,
    pub failure: FailStop,
    pub cluster: Cluster,
    /// The address for Kafka clients that other nodes name; `None` if this node has no port for them.
    pub clients: Option<HostPort>,
}

/// See the module's documentation.
pub struct Controller {
    pub(super) wiring: ControllerWiring,
    pub(super) metadata: MetadataMachine,
    /// Commands and trims of checkpoints that are not sent to the shard yet.
    outbox: Vec<Output<(), ()>>,
    /// Changes since the start that were applied to `metadata`, but not to this node's partitions and the image
    /// yet.
    pub(super) unpublished: Vec<Applied>,
    /// Topics whose local replicas may differ from their assignments.
    pub(super) to_reassign: BTreeSet<Uuid>,
    pub(super) retention: FollowedRetention,
    /// Whether all commands that were in the log at the start have been applied.
    is_up_to_date: bool,
    producer_ids: ProducerIdAllocator,
}

impl Controller {
    /// Opens the metadata group, replays its log, migrates older data, and opens this node's partitions.
    ///
    /// In a cluster this waits until the metadata group has a leader.
    pub async fn open(wiring: ControllerWiring) -> Result<Self, ControllerError> {
        let metadata = wiring.local.open_metadata().await?;
        let env = wiring.env.clone();
        let mut controller = Self {
            producer_ids: ProducerIdAllocator::new(wiring.policy.node.number(), env.next_u64()),
            wiring,
            metadata: MetadataMachine::new(
                metadata.start_index(),
                METADATA_CHECKPOINT_BYTES_MIN,
                Box::new(move || env.next_bytes16()),
            ),
            outbox: Vec::new(),
            unpublished: Vec::new(),
            to_reassign: BTreeSet::new(),
            retention: FollowedRetention::default(),
            is_up_to_date: false,
        };
        let local = &controller.wiring.local;
        match controller.wiring.clients.clone() {
            None => {
                let ready = local
                    .assign(METADATA_GROUP, metadata, Readiness::Leads, OnLoss::Continue)
                    .await?;
                controller.replay(ready).await?;
            }
            Some(clients) => {
                let taken = local
                    .assign(
                        METADATA_GROUP,
                        metadata,
                        Readiness::Taken,
                        controller.on_loss(),
                    )
                    .await?;
                controller
                    .wiring
                    .events
                    .during(taken)
                    .await
                    .map_err(|_| ShardError::Closing)??;
                let failure = controller.wiring.failure.clone();
                tokio::select! {
                    registered = controller.register(clients) => registered?,
                    // A node that cannot write its log does not learn that it was registered.
                    _ = failure.wait() => return Err(ShardError::Failed.into()),
                }
            }
        }
        controller.check_replayed()?;
        controller.migrate().await?;
        controller.is_up_to_date = true;
        controller.open_all().await?;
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
        let cluster = &self.wiring.cluster;
        let incarnation = self.wiring.local.opener.dir().meta().incarnation;
        match was_replaced(cluster, incarnation).await {
            Some(true) => Err(ControllerError::Replaced),
            Some(false) | None => Ok(()),
        }
    }

    pub fn image(&self) -> watch::Receiver<Arc<Image>> {
        self.wiring.image.subscribe()
    }

    /// Creates a handle and its request queue, which [`Controller::run`] processes.
    pub fn channel(cluster: &Cluster) -> (ControllerHandle, mpsc::Receiver<Request>) {
        let (requests, receiver) = mpsc::channel(CONTROLLER_QUEUE_LEN);
        let disks = Arc::clone(&cluster.slow_disks);
        (ControllerHandle { requests, disks }, receiver)
    }

    /// Processes requests and the changes that other nodes proposed, until it is stopped.
    #[inline(never)]
    pub fn run(mut self, mut requests: mpsc::Receiver<Request>) -> Work {
        Box::pin(async move {
            let mut retry = interval(BALANCE_INTERVAL);
            retry.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                self.send_outbox().await;
                tokio::select! {
                    biased;
                    committed = self.wiring.events.next() => {
                        let Some(committed) = committed else { break };
                        self.take_committed(committed).await;
                    }
                    request = requests.recv() => match request {
                        None | Some(Request::Stop) => break,
                        Some(request) => self.serve(request).await,
                    },
                    _ = retry.tick(), if !self.to_reassign.is_empty() || self.retention.is_due => self.do_pending().await,
                }
            }
        })
    }

    /// Does the work that no request waits for, and repeats what has failed.
    async fn do_pending(&mut self) {
        self.publish_changes().await;
        if self.retention.is_due {
            self.follow_default_retention().await;
        }
    }

    /// Applies a command that was proposed by another node, and those that are queued after it.
    async fn take_committed(&mut self, first: LogEvent) {
        let mut next = Some(first);
        while let Some(committed) = next {
            if let Err(error) = self.apply(committed) {
                self.wiring.failure.set(&error);
                return;
            }
            next = self.wiring.events.try_next();
        }
        self.publish_changes().await;
    }

    /// Processes a request. The requester may have stopped waiting for the response; the change remains in
    /// effect.
    async fn serve(&mut self, request: Request) {
        match request {
            Request::Stop => {}
            Request::Propose { command, reply } => drop(reply.send(self.commit(command).await)),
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
            Request::DiscardLost {
                topic,
                partitions,
                reply,
            } => drop(reply.send(self.discard_lost(&topic, &partitions).await)),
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
                command = self.wiring.events.next() => {
                    self.apply(command.ok_or(ShardError::Closing)?)?;
                }
                result = &mut ready => {
                    result.map_err(|_| ShardError::Closing)??;
                    break;
                }
            }
        }
        self.apply_received()
    }

    /// Applies the commands that have arrived during the start.
    pub(super) fn apply_received(&mut self) -> Result<(), ControllerError> {
        while let Some(command) = self.wiring.events.try_next() {
            self.apply(command)?;
        }
        Ok(())
    }

    /// Processes an event. Returns the result, if it was a command.
    fn apply(&mut self, event: LogEvent) -> Result<Option<Applied>, ControllerError> {
        let outcome =
            self.metadata
                .on_event(event, &mut self.outbox)
                .map_err(|error| match error {
                    MetadataError::Level(level) => ControllerError::Level {
                        level: level.0,
                        supported: FeatureLevel::SUPPORTED.0,
                    },
                    MetadataError::Command(error) => ControllerError::Command {
                        index: self.metadata.applied_index().0,
                        reason: error.to_string(),
                    },
                })?;
        self.wiring
            .cluster
            .nodes
            .learn(self.metadata.state().registry());
        let result = match &outcome {
            Outcome::Applied(applied) => Some(applied.clone()),
            Outcome::Unchanged | Outcome::Restored(_) => None,
        };
        if self.is_up_to_date {
            self.unpublished.extend(outcome.into_changes());
        }
        Ok(result)
    }

    async fn send_outbox(&mut self) {
        let router = &self.wiring.local.router;
        let Some(route) = router.route(METADATA_GROUP) else {
            return;
        };
        let input = |output| host_input(METADATA_GROUP, output, |(), ()| {});
        for input in self.outbox.drain(..).filter_map(input) {
            // A shard that has stopped needs no checkpoint.
            let _ = self
                .wiring
                .events
                .during(router.send(route.shard, input))
                .await;
        }
    }

    fn check_replayed(&self) -> Result<(), ControllerError> {
        if !self.metadata.is_complete() {
            return Err(ControllerError::Command {
                index: self.metadata.applied_index().0,
                reason:
                    "its start was deleted, and no complete checkpoint follows; restore a backup"
                        .to_owned(),
            });
        }
        if self.is_replaced() {
            return Err(ControllerError::Replaced);
        }
        Ok(())
    }

    /// Opens the partitions of all topics, and then publishes the image.
    async fn open_all(&mut self) -> Result<(), ControllerError> {
        if let Err(error) = self.wiring.local.opener.dir().protect_files() {
            tracing::warn!(%error, "cannot write a copy of meta.json; the next start tries again");
        }
        self.load_retention_defaults();
        let topics = self
            .metadata
            .state()
            .topics()
            .map(|topic| self.resolve(topic));
        let topics = topics.collect::<Result<Vec<_>, _>>()?;
        let local = &self.wiring.local;
        let dir = local.opener.dir();
        // Their directories still exist, if this node was down when the topics were deleted.
        dir.set_deleted(DeletedGroups::of(self.metadata.state(), local.node));
        local.clear_leftovers(&topics)?;
        let on_loss = self.on_loss();
        let whole = |image| ToOpen {
            on_loss,
            ..ToOpen::all(image)
        };
        let to_open: Vec<_> = topics.iter().map(whole).collect();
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
        dir.set_deleted(DeletedGroups::default());
        local.forget_unclaimed().await;
        self.replace_lost().await;
        self.publish_level();
        self.publish_security();
        self.publish_backup();
        self.publish_schedules();
        self.publish_broker_configs().await;
        self.publish_nodes().await;
        self.publish_topics(published);
        self.reassign().await;
        if let Err(error) = self.reconcile_losses().await {
            tracing::error!(%error, "cannot open the coordinators of transactions that have lost entries; check the disk, and restart the node");
        }
        Ok(())
    }

    /// Resolves the effective settings of a topic.
    pub(super) fn resolve(&self, topic: &Arc<Topic>) -> Result<Arc<TopicImage>, ControllerError> {
        let policy = &self.wiring.policy;
        let dynamic = policy.inherited_configs(self.metadata.state());
        let mut settings = dynamic
            .for_topic(&topic.name)
            .resolve(&topic.settings, policy.defaults)
            // An unknown config was written by a newer version.
            .map_err(|error| ControllerError::Command {
                index: self.metadata.applied_index().0,
                reason: format!("topic {}: {error}", topic.name),
            })?;
        let default = dynamic.over(policy.defaults).retention_ms;
        self.retention
            .defaults
            .lengthen(topic, &mut settings, default);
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
        let command = self
            .producer_ids
            .command(self.metadata.state(), self.wiring.env.now_ms());
        match self.commit(command).await? {
            Applied::ProducerIds(ids) => Ok(self.producer_ids.block_of(ids)),
            // The other node returned a wrong log index.
            _ => Err(ShardError::Unconfirmed),
        }
    }

    /// Proposes one command, and publishes the changes.
    pub(super) async fn commit(&mut self, command: Command) -> Result<Applied, ShardError> {
        let outcome = self.propose(vec![command]).await.pop();
        self.publish_changes().await;
        outcome.expect("one per command")
    }

    /// Proposes commands and returns the result of each once it is committed and applied here. The caller
    /// must then [publish](Self::publish_changes) the changes, which include those of other nodes.
    pub(super) async fn propose(
        &mut self,
        commands: Vec<Command>,
    ) -> Vec<Result<Applied, ShardError>> {
        assert!(commands.len() <= TOPICS_PER_CHANGE_MAX);
        let local = &self.wiring.local;
        let cluster = &self.wiring.cluster;
        let proposer = Proposer {
            router: &local.router,
            cluster,
        };
        let mut proposed = Vec::with_capacity(commands.len());
        for command in commands {
            let command = command.guarded();
            proposed.push(
                self.wiring
                    .events
                    .during(proposer.propose(Bytes::from(command.encode())))
                    .await,
            );
        }
        let mut outcomes = Vec::with_capacity(proposed.len());
        for answer in proposed {
            let index = match answer {
                Ok(answer) => self.wiring.events.during(answer).await,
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
        if index <= self.metadata.applied_index() {
            // A leader does not return the index of an earlier command for one that was just proposed.
            return Err(ShardError::Unconfirmed);
        }
        while let Some(committed) = self.wiring.events.next().await {
            let result = self.apply(committed);
            let at = self.metadata.applied_index();
            match result {
                Ok(Some(applied)) if at == index => return Ok(applied),
                // A checkpoint has replaced the command.
                Ok(_) if at >= index => return Err(ShardError::Unconfirmed),
                Ok(_) => {}
                Err(error) => {
                    self.wiring.failure.set(&error);
                    return Err(ShardError::Failed);
                }
            }
        }
        Err(ShardError::Closing)
    }
}
