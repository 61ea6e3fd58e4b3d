//! Applies committed metadata changes to this node: opens and closes partitions, and updates the image.
//!
//! - Changes are performed in log order. A topic appears in the image once its local partitions are open.
//! - A failure affects this node only. It is logged, and returned to the client if the request was sent to
//!   this node.

use super::error::ControllerError;
use super::local::ToOpen;
use super::service::Controller;
use laminarmq_kafka::Uuid;
use laminarmq_metadata::{LocalChange, Topic, TopicImage, local_changes};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Topics whose partitions could not be opened, with the reason.
pub(super) type Failed = BTreeMap<Uuid, String>;

impl Controller {
    /// Performs the changes that were applied since the last call.
    pub(super) async fn publish_changes(&mut self) -> Failed {
        let mut failed = Failed::new();
        if self.is_replaced() {
            // The changes may name the replica ids of the other data directory.
            self.replace_lost().await;
            return failed;
        }
        self.retention.is_due |= !self.unpublished.is_empty();
        for step in local_changes(std::mem::take(&mut self.unpublished)) {
            match step {
                LocalChange::Open(topics) => self.open_new_topics(topics, &mut failed).await,
                LocalChange::Delete(topics) => self.close_deleted_topics(topics).await,
                LocalChange::Configure(topics) => self.apply_topic_configs(topics).await,
                LocalChange::OpenAdded(topics) => self.open_more(topics, &mut failed).await,
                LocalChange::Reassign(topics) => self.to_reassign.extend(topics),
                LocalChange::Nodes => {
                    // The removal of a node deletes its key.
                    self.publish_security();
                    self.publish_nodes().await;
                }
                LocalChange::Backup => self.publish_backup(),
                LocalChange::Schedules => self.publish_schedules(),
                LocalChange::Security => self.publish_security(),
                LocalChange::ReplaceLost => self.replace_lost().await,
                LocalChange::Level => {
                    let level = self.metadata.state().level();
                    tracing::info!(%level, "finalized the feature level: nodes cannot return to versions that do not support it");
                    self.publish_level();
                }
                LocalChange::DynamicConfigs => {
                    tracing::info!("dynamic configs of a broker, logger or group changed");
                    self.publish_broker_configs().await;
                }
            }
        }
        self.reassign().await;
        failed
    }

    pub(super) fn publish_backup(&self) {
        let image = &self.wiring.image;
        image.send_modify(|image| Arc::make_mut(image).set_backup(self.metadata.state()));
    }

    pub(super) fn publish_schedules(&self) {
        let image = &self.wiring.image;
        image.send_modify(|image| Arc::make_mut(image).set_schedules(self.metadata.state()));
    }

    /// Whether the cluster has registered another data directory for this node. The replicas in this one must not vote.
    pub(super) fn is_replaced(&self) -> bool {
        let cluster = &self.wiring.cluster;
        let own = self.wiring.local.opener.dir().meta().incarnation;
        self.metadata.state().incarnations().of(cluster.me) > own
    }

    /// Replaces the replicas of nodes that lost their data directories. Each partition leader does this for
    /// its group.
    pub(super) async fn replace_lost(&mut self) {
        let cluster = &self.wiring.cluster;
        if self.is_replaced() {
            self.wiring.failure.set(&ControllerError::Replaced);
            return;
        }
        cluster
            .directories
            .set_replaced(self.metadata.state().replaced().clone());
        self.to_reassign
            .extend(self.metadata.state().topics().map(|it| it.id));
        self.publish_nodes().await;
    }

    /// Resolves topic configs. They were validated before they were committed, so an unknown config was
    /// written by a newer version. It must not be ignored: the broker stops.
    fn resolved(&self, topics: &[Arc<Topic>]) -> Vec<Arc<TopicImage>> {
        let resolved = topics.iter().map(|topic| self.resolve(topic));
        match resolved.collect::<Result<Vec<_>, _>>() {
            Ok(images) => images,
            Err(error) => {
                self.wiring.failure.set(&error);
                Vec::new()
            }
        }
    }

    async fn open_new_topics(&mut self, topics: Vec<Arc<Topic>>, failed: &mut Failed) {
        // A checkpoint can bring a topic that is moving already.
        self.to_reassign.extend(topics.iter().map(|it| it.id));
        let images = self.resolved(&topics);
        let to_open: Vec<_> = images.iter().map(ToOpen::all).collect();
        let opened = self.wiring.local.open(&to_open).await;
        let mut published = Vec::with_capacity(images.len());
        for (image, result) in images.into_iter().zip(opened) {
            let topic = &image.topic;
            match result {
                Ok(()) => {
                    let partitions = topic.partitions.len();
                    tracing::info!(topic = topic.name, partitions, "a topic was created");
                    published.push(image);
                }
                Err(error) => {
                    tracing::error!(topic = topic.name, %error, "cannot open the partitions of a new topic: it is unavailable on this node");
                    failed.insert(topic.id, error.to_string());
                }
            }
        }
        self.publish_topics(published);
    }

    async fn close_deleted_topics(&mut self, topics: Vec<Arc<Topic>>) {
        self.wiring.image.send_modify(|image| {
            let image = Arc::make_mut(image);
            topics.iter().for_each(|topic| image.remove(topic.id));
        });
        self.wiring.local.remove_topics(&topics).await;
        for topic in &topics {
            let partitions = topic.partitions.len();
            tracing::info!(topic = topic.name, partitions, "a topic was deleted");
        }
    }

    pub(super) async fn apply_topic_configs(&mut self, topics: Vec<Arc<Topic>>) {
        // A topic that could not be opened is not in the image either. Its new configs take effect when it is
        // opened.
        let open = topics
            .iter()
            .filter(|topic| self.open_partitions(&topic.name) > 0);
        let published: Vec<_> = open.map(|topic| self.published(topic)).collect();
        let images = self.resolved(&published);
        if let Err(error) = self.wiring.local.tune(&images).await {
            // The broker has failed or is shutting down. The configs take effect at the next start.
            tracing::warn!(%error, "changed topic configs take effect only after a restart");
            return;
        }
        for image in &images {
            let topic = image.topic.name.as_str();
            tracing::info!(topic, "topic configs changed");
        }
        self.publish_topics(images);
    }

    /// Opens the partitions that are not in the image yet, and adds them to it.
    pub(super) async fn open_more(&mut self, topics: Vec<Arc<Topic>>, failed: &mut Failed) {
        self.to_reassign.extend(topics.iter().map(|it| it.id));
        let to_open: Vec<_> = self
            .resolved(&topics)
            .into_iter()
            .map(|image| ToOpen::starting_at(self.open_partitions(&image.topic.name), &image))
            .collect();
        let opened = self.wiring.local.open(&to_open).await;
        for (result, opened) in opened.into_iter().zip(to_open) {
            let topic = &opened.image.topic;
            match result {
                Ok(()) => {
                    let partitions = topic.partitions.len();
                    tracing::info!(
                        topic = topic.name,
                        partitions,
                        "partitions were added to a topic"
                    );
                    self.publish_topics(vec![opened.image]);
                }
                Err(error) => {
                    tracing::error!(topic = topic.name, %error, "cannot open the partitions that were added to a topic: they are unavailable on this node");
                    failed.insert(topic.id, error.to_string());
                    self.wiring.local.roll_back(&opened).await;
                }
            }
        }
    }
}
