//! Reads all that belongs to the topic that a copy or an export moves.

use laminarmq_client::{Client, Topic};
use laminarmq_control::topic_parts::TopicPart;
use laminarmq_text::failure::Failure;

use super::parts::PartArgs;
use super::queue_parts::{self, QueueParts};
use super::schemas::SourceSchemas;
use crate::BrokerArgs;
use crate::registry::RegistryArgs;
use crate::topic_config::TopicConfig;

/// A topic with the parts that are not left out.
pub(crate) struct Description {
    pub(crate) config: TopicConfig,
    /// Finds the further schemas that its records name.
    pub(crate) schemas: SourceSchemas,
    /// The topic that has its dead letters, if it has any.
    pub(crate) dead_letters: Option<String>,
}

impl Description {
    pub(crate) async fn read(
        client: &Client,
        topic: &Topic,
        registry: (&RegistryArgs, &BrokerArgs),
        parts: &PartArgs,
    ) -> Result<Self, Failure> {
        let name = &topic.name;
        let mut config = TopicConfig::of(client, topic).await?;
        let mut dead_letters = None;
        if config.is_queue() {
            config.queue = Some(QueueParts::read(client, name, parts).await?);
            if parts.has(TopicPart::DueTimes) {
                queue_parts::check_due_times(client, name).await?;
            }
            if parts.has(TopicPart::DeadLetters) {
                dead_letters = queue_parts::dead_letters(client, name).await?;
            }
        }
        let (schemas, own) = SourceSchemas::open(client, name, registry, parts).await?;
        config.schemas = own;
        Ok(Self {
            config,
            schemas,
            dead_letters,
        })
    }
}
