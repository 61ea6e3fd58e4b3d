//! The controller: applies committed metadata commands, and opens and closes partitions on this node
//! accordingly.
//!
//! Requests arrive through [`ControllerHandle`] and are processed one at a time. A change is validated
//! against the state, proposed to the metadata group, and applied once it is committed. Then the partitions
//! of this node are opened or removed. The `Image` contains a topic only while the topic can be used.
//!
//! In a cluster every node has the whole state and performs its own part of each change, whichever node
//! proposed it. Validation uses the state of the local node, which may lag; conflicts are detected when the
//! command is applied.

mod alter_resource;
mod alter_topics;
mod create_topics;
mod default_retention;
mod error;
mod events;
mod level_request;
mod levels;
mod local;
mod losses;
mod migration;
mod opener;
mod producer_ids;
mod proposer;
mod publish;
mod reassign;
mod security;
mod service;

pub use error::{ControllerError, DiscardLostError};
pub use events::Events;
use laminarmq_metadata::{
    AlterError, Alteration, Applied, Command, CreateError, DeleteError, GrowError, Growth,
    NewTopic, ResourceAlteration, Topic, TopicImage, TopicRef,
};
pub use level_request::{LevelError, LevelRequest};
pub use local::LocalPartitions;
pub use opener::{OpenError, Opener};
pub use producer_ids::ProducerIds;
pub use proposer::Proposer;
pub use service::{Controller, ControllerWiring};

use laminarmq_broker_node::cluster::SlowDisks;
use laminarmq_types::ShardError;
use laminarmq_types::features::FeatureLevel;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};

/// A request to the controller.
#[derive(Debug)]
pub enum Request {
    Create {
        topics: Vec<NewTopic>,
        /// Only validate.
        validate_only: bool,
        reply: oneshot::Sender<Vec<Result<Arc<TopicImage>, CreateError>>>,
    },
    Delete {
        topics: Vec<TopicRef>,
        reply: oneshot::Sender<Vec<Result<Arc<Topic>, DeleteError>>>,
    },
    Alter {
        changes: Vec<Alteration>,
        /// Only validate.
        validate_only: bool,
        reply: oneshot::Sender<Vec<Result<(), AlterError>>>,
    },
    AlterResource {
        change: ResourceAlteration,
        /// Only validate.
        validate_only: bool,
        reply: oneshot::Sender<Result<(), AlterError>>,
    },
    Grow {
        growths: Vec<Growth>,
        /// Only validate.
        validate_only: bool,
        reply: oneshot::Sender<Vec<Result<(), GrowError>>>,
    },
    FinalizeLevel {
        requested: LevelRequest,
        reply: oneshot::Sender<Result<FeatureLevel, LevelError>>,
    },
    Propose {
        command: Command,
        reply: oneshot::Sender<Result<Applied, ShardError>>,
    },
    DiscardLost {
        topic: String,
        partitions: BTreeSet<u32>,
        reply: oneshot::Sender<Result<(), DiscardLostError>>,
    },
    /// Stops the controller.
    Stop,
    ProducerIds {
        reply: oneshot::Sender<Result<Range<u64>, ShardError>>,
    },
}

/// Sends requests to the controller. Cheap to clone.
#[derive(Debug, Clone)]
pub struct ControllerHandle {
    pub requests: mpsc::Sender<Request>,
    disks: Arc<SlowDisks>,
}

impl ControllerHandle {
    /// Creates topics. Returns one result per topic, in the same order. Created topics can be used at once.
    pub async fn create_topics(
        &self,
        topics: Vec<NewTopic>,
        validate_only: bool,
    ) -> Result<Vec<Result<Arc<TopicImage>, CreateError>>, ShardError> {
        self.ask(|reply| Request::Create {
            topics,
            validate_only,
            reply,
        })
        .await
    }

    /// Deletes topics. Returns one result per topic, in the same order. The files of deleted topics are
    /// removed.
    pub async fn delete_topics(
        &self,
        topics: Vec<TopicRef>,
    ) -> Result<Vec<Result<Arc<Topic>, DeleteError>>, ShardError> {
        self.ask(|reply| Request::Delete { topics, reply }).await
    }

    /// Changes topic configs. Returns one result per change, in the same order. Changed configs are in
    /// effect.
    pub async fn alter_topics(
        &self,
        changes: Vec<Alteration>,
        validate_only: bool,
    ) -> Result<Vec<Result<(), AlterError>>, ShardError> {
        self.ask(|reply| Request::Alter {
            changes,
            validate_only,
            reply,
        })
        .await
    }

    /// Changes dynamic broker configs. They are then in effect on this node.
    pub async fn alter_resource(
        &self,
        change: ResourceAlteration,
        validate_only: bool,
    ) -> Result<(), AlterError> {
        self.ask(|reply| Request::AlterResource {
            change,
            validate_only,
            reply,
        })
        .await?
    }

    /// Adds partitions to topics. Returns one result per topic, in the same order. Added partitions can be
    /// used at once.
    pub async fn add_partitions(
        &self,
        growths: Vec<Growth>,
        validate_only: bool,
    ) -> Result<Vec<Result<(), GrowError>>, ShardError> {
        self.ask(|reply| Request::Grow {
            growths,
            validate_only,
            reply,
        })
        .await
    }

    /// Finalizes a feature level, if all nodes support it. Returns the level of the cluster.
    pub async fn finalize_level(
        &self,
        requested: LevelRequest,
    ) -> Result<FeatureLevel, LevelError> {
        self.ask(|reply| Request::FinalizeLevel { requested, reply })
            .await?
    }

    /// Proposes a command that the caller has validated. When this returns, the image has its result.
    pub async fn propose(&self, command: Command) -> Result<Applied, ShardError> {
        self.ask(|reply| Request::Propose { command, reply })
            .await?
    }

    /// Discards the lost records of those of these partitions that are offline on this node because of them. They can be used at once.
    pub async fn discard_lost(
        &self,
        topic: String,
        partitions: BTreeSet<u32>,
    ) -> Result<(), DiscardLostError> {
        self.ask(|reply| Request::DiscardLost {
            topic,
            partitions,
            reply,
        })
        .await?
    }

    /// Allocates a range of unique producer ids.
    pub async fn producer_ids(&self) -> Result<Range<u64>, ShardError> {
        self.ask(|reply| Request::ProducerIds { reply }).await?
    }

    /// Fails with a retriable error while the disk hangs, because this node then cannot apply a change.
    async fn ask<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<T>) -> Request,
    ) -> Result<T, ShardError> {
        let (reply, answer) = oneshot::channel();
        let asking = async {
            let sent = self.requests.send(request(reply)).await;
            sent.map_err(|_| ShardError::Closing)?;
            answer.await.map_err(|_| ShardError::Closing)
        };
        if self.disks.is_own_hung() {
            return Err(ShardError::NotLeader);
        }
        tokio::select! {
            biased;
            result = asking => result,
            () = self.disks.own_hangs() => Err(ShardError::Unconfirmed),
        }
    }
}
