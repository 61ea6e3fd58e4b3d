//! Performs this node's part of moves: opens and deletes replicas, and passes the targets of their groups to the shards.

use super::service::Controller;
use laminarmq_metadata::{Command, Topic, TopicImage};
use laminarmq_types::ids::METADATA_GROUP;
use laminarmq_types::moves::{MoveCommand, MoveStep, Placement};
use std::sync::Arc;

impl Controller {
    pub(super) async fn publish_nodes(&mut self) {
        let state = self.metadata.state();
        let wiring = &mut self.wiring;
        wiring
            .image
            .send_modify(|image| Arc::make_mut(image).set_nodes(state));
        wiring
            .events
            .during(
                wiring
                    .local
                    .set_target(METADATA_GROUP, state.metadata_target()),
            )
            .await;
    }

    /// Works through `to_reassign`. A topic stays there if one of its replicas cannot be opened, for example on a full disk.
    pub(super) async fn reassign(&mut self) {
        let mut published = Vec::new();
        for id in std::mem::take(&mut self.to_reassign) {
            let settings = self
                .wiring
                .image
                .borrow()
                .topic_by_id(id)
                .map(|it| it.settings.clone());
            let (Some(topic), Some(settings)) = (self.metadata.state().topic_by_id(id), settings)
            else {
                continue;
            };
            let image = Arc::new(TopicImage {
                topic: self.published(topic),
                settings,
            });
            if let Err(error) = self
                .wiring
                .events
                .during(self.wiring.local.reassign(&image))
                .await
            {
                tracing::warn!(topic = image.topic.name, %error, "cannot open a partition that moves to this node, retrying");
                self.to_reassign.insert(id);
            }
            published.push(image);
        }
        self.publish_topics(published);
    }

    /// Keeps the balancer from moving a new topic whose nodes a client has chosen.
    pub(super) async fn pin(&mut self, topic: &Topic) {
        if !self.metadata.state().registry().is_founded() {
            return;
        }
        let step = |nodes: &[u32]| MoveStep::Request {
            to: nodes.to_vec(),
            placement: Placement::Pinned,
        };
        let moves: Vec<_> = topic
            .revisions()
            .map(|(of, partition)| MoveCommand {
                of,
                step: step(&partition.nodes),
            })
            .collect();
        for command in Command::of_moves(&moves) {
            if let Err(error) = self.commit(command).await {
                return tracing::warn!(topic = topic.name, %error, "cannot pin a new topic to its nodes; use `laminarmq topic move`");
            }
        }
    }
}
