//! The queue that a command names, and the messages of its errors.

use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use laminarmq_admin::queues;
use laminarmq_control::queues::{QueueAction, QueueDescription, QueueError, QueueRequest};
use laminarmq_text::failure::Failure;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::client::QueueClient;
use super::limits::SUGGESTION_WAIT_MAX;
use crate::values::suggest;
use crate::{BrokerArgs, JsonArgs, names};

#[derive(Debug, Args)]
pub(crate) struct Target {
    /// The queue
    #[arg(value_parser = names::queue)]
    pub(super) name: String,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

impl Target {
    pub(super) async fn connect(&self) -> Result<Queue, Failure> {
        Queue::connect(&self.brokers, &self.name).await
    }
}

/// A queue that may not exist.
pub(super) struct Queue {
    pub(super) name: String,
    pub(super) client: Arc<QueueClient>,
}

impl Queue {
    pub(super) async fn connect(brokers: &BrokerArgs, name: &str) -> Result<Self, Failure> {
        Ok(Self {
            name: name.to_owned(),
            client: Arc::new(QueueClient::new(brokers.connect().await?).await?),
        })
    }

    /// Another queue of the cluster, on the same connections.
    pub(super) fn sibling(&self, name: &str) -> Self {
        Self {
            name: name.to_owned(),
            client: Arc::clone(&self.client),
        }
    }

    /// Sends a request once.
    pub(super) async fn call<T: DeserializeOwned>(
        &self,
        action: QueueAction,
        patience: Duration,
    ) -> Result<T, QueueError> {
        let request = QueueRequest::On(self.name.clone(), action);
        self.client.call(request, patience).await
    }

    /// Sends a request that does no harm if it takes effect twice.
    pub(super) async fn ask<T: DeserializeOwned>(
        &self,
        action: QueueAction,
    ) -> Result<T, QueueError> {
        queues::ask(&self.client.cluster, &self.name, action).await
    }

    /// Sends a request, and does not repeat it once it may have taken effect.
    pub(super) async fn change<T: DeserializeOwned>(
        &self,
        action: QueueAction,
    ) -> Result<T, QueueError> {
        queues::change(&self.client.cluster, &self.name, action).await
    }

    pub(super) async fn describe(&self) -> Result<QueueDescription, Failure> {
        self.explain(self.ask(QueueAction::Describe).await).await
    }

    /// Adds the name of the queue and the next step to an error.
    pub(super) async fn explain<T>(&self, result: Result<T, QueueError>) -> Result<T, Failure> {
        match result {
            Ok(value) => Ok(value),
            Err(error) => Err(self.failure(error).await),
        }
    }

    async fn failure(&self, error: QueueError) -> Failure {
        let name = &self.name;
        let failure = Failure::failed(format_args!("queue `{name}`: {error}"));
        match error {
            QueueError::Unknown => {
                let hint = match self.similar_name().await {
                    Some(meant) => format!("did you mean `{meant}`?"),
                    None => String::from(
                        "`laminarmq queue list` lists all queues, `laminarmq queue create` creates one",
                    ),
                };
                Failure::failed(format_args!("there is no queue `{name}`")).hint(hint)
            }
            QueueError::Exists => Failure::failed(format_args!("queue `{name}` already exists"))
                .hint("with --if-not-exists that is no error"),
            QueueError::Unavailable(_) => {
                failure.hint("`laminarmq cluster health` checks the cluster")
            }
            QueueError::PlanOutdated(_) => failure.hint("run the command again"),
            QueueError::Unconfirmed(_) => failure.hint(
                "`laminarmq queue list` or `queue job` shows whether the request has taken effect",
            ),
            _ => failure,
        }
    }

    async fn similar_name(&self) -> Option<String> {
        let queues = timeout(SUGGESTION_WAIT_MAX, queues::list(&self.client.cluster))
            .await
            .ok()?
            .ok()?;
        let names = queues.iter().flat_map(|queue| {
            [
                Some(queue.name.as_str()),
                queue.policy.dead_letter_topic.as_deref(),
            ]
        });
        let others = names.flatten().filter(|name| *name != self.name);
        suggest::nearest(&self.name, others).map(String::from)
    }
}
