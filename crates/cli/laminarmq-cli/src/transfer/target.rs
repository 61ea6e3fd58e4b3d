//! Checks that the target of a transfer can get all parts of its source, and creates it if it is missing.

use laminarmq_client::{Client, ClientError, Missing, Topic};
use laminarmq_control::queues::DEAD_LETTER_PREFIX;
use laminarmq_control::queues::configs::ENABLE;
use laminarmq_control::topic_parts::TopicPart;
use laminarmq_query::quoting::{shell_operand, shell_word};
use laminarmq_text::failure::Failure;

use super::parts::PartArgs;
use super::suspension::{self, Suspension};
use crate::topic_config::{Configs, TopicConfig, is_on, visible_configs};

/// A topic that records are about to be moved to.
#[derive(Debug)]
pub(crate) struct Target<'a> {
    client: &'a Client,
    name: &'a str,
    parts: &'a PartArgs,
    /// With its configs.
    existing: Option<(Topic, Configs)>,
    /// Whether it is a queue, or becomes one if its source is one.
    pub(crate) takes_jobs: bool,
}

impl<'a> Target<'a> {
    pub(crate) async fn find(
        client: &'a Client,
        name: &'a str,
        parts: &'a PartArgs,
    ) -> Result<Self, ClientError> {
        let existing = match client.topic(name, Missing::Refuse).await {
            Err(ClientError::NoSuchTopic(_)) => None,
            found => Some((found?, visible_configs(client, name).await?)),
        };
        let takes_jobs = match &existing {
            Some((_, configs)) => is_on(configs, ENABLE),
            None => client.has_control().await?,
        };
        Ok(Self {
            client,
            name,
            parts,
            existing,
            takes_jobs,
        })
    }

    pub(crate) fn exists(&self) -> bool {
        self.existing.is_some()
    }

    /// Fails if it would lack a part of `source` that is not left out.
    pub(crate) async fn check(&self, source: &TopicConfig) -> Result<(), Failure> {
        if source.is_queue() {
            let queue = source.queue.clone().unwrap_or_default();
            if self.takes_jobs {
                let checking =
                    queue.check_queue_target(self.client, self.name, self.exists(), self.parts);
                return checking.await;
            }
            queue.check_plain_target(self.name, self.parts)?;
        }
        match &self.existing {
            // A queue deletes no unfinished job.
            Some((_, configs)) if self.parts.has(TopicPart::Configs) && !self.takes_jobs => {
                self.check_retention(source, configs)
            }
            _ => Ok(()),
        }
    }

    fn check_retention(&self, source: &TopicConfig, configs: &Configs) -> Result<(), Failure> {
        let losses = source.losses(configs);
        if losses.is_empty() {
            return Ok(());
        }
        let what = format_args!(
            "the configs of `{}` will remove records that the original topic retains",
            self.name
        );
        let remedy = format!(
            "run `laminarmq topic alter-config {} -c {}`",
            shell_operand(self.name),
            Vec::from_iter(losses.iter().map(shell_word)).join(" -c ")
        );
        Err(TopicPart::Configs.doubt(what).remedy(remedy).into())
    }

    /// A missing topic is created like the `source`, or with the defaults of the broker.
    pub(crate) async fn provide(
        self,
        source: Option<&TopicConfig>,
    ) -> Result<(Topic, Option<Suspension>), Failure> {
        if let Some((topic, _)) = self.existing {
            return Ok((topic, None));
        }
        // The creation of a queue has made the topic of its dead letters meanwhile.
        if self.name.starts_with(DEAD_LETTER_PREFIX)
            && let Ok(topic) = self.client.topic(self.name, Missing::Refuse).await
        {
            return Ok((topic, None));
        }
        let mut source = source.cloned();
        if let Some(source) = source
            .as_mut()
            .filter(|_| !self.parts.has(TopicPart::Configs))
        {
            source.configs.retain(|name, _| name == ENABLE);
            source.has_default_retention = false;
        }
        let created = suspension::create(self.client, self.name, source.as_ref()).await?;
        if let Some(queue) = source
            .and_then(|source| source.queue)
            .filter(|_| self.takes_jobs)
        {
            queue
                .set_settings(self.client, self.name, self.parts)
                .await?;
        }
        Ok(created)
    }
}
