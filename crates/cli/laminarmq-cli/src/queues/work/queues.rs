//! The queues of a worker, and its requests for their jobs.

use std::sync::Arc;

use clap::Args;
use laminarmq_control::queues::{
    InvalidPriorities, Priorities, QueueAction, QueueDescription, QueueError, QueueRequest,
    Received, ReceivedFrom,
};
use laminarmq_text::failure::Failure;

use crate::queues::limits::RESPONSE_WAIT_MAX;
use crate::queues::target::Queue;
use crate::values::typed;
use crate::{BrokerArgs, JsonArgs, names};

#[derive(Debug, Args)]
pub(crate) struct Targets {
    /// The queue, or several: `urgent,mails` in the order of their priority, or `urgent:5,mails:1` with weights
    #[arg(value_name = "QUEUES", value_parser = parse_priorities)]
    priorities: Priorities,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(in crate::queues) json: JsonArgs,
}

fn parse_priorities(text: &str) -> Result<Priorities, String> {
    let text = typed::clean(text);
    for item in text.split(',') {
        names::queue(item.split_once(':').map_or(item, |(name, _)| name))?;
    }
    text.parse()
        .map_err(|error: InvalidPriorities| error.to_string())
}

impl Targets {
    /// The names, separated by commas.
    pub(super) fn label(&self) -> String {
        Vec::from_iter(self.priorities.names()).join(",")
    }

    pub(super) async fn connect(&self) -> Result<Queues, Failure> {
        let all = Queue::connect(&self.brokers, &self.label()).await?;
        let names = self.priorities.names();
        Ok(Queues {
            each: names.map(|name| Arc::new(all.sibling(name))).collect(),
            priorities: self.priorities.clone(),
            all,
        })
    }
}

pub(super) struct Queues {
    /// Stands for all of them in messages.
    pub(super) all: Queue,
    /// In the order of the names in `priorities`.
    pub(super) each: Vec<Arc<Queue>>,
    priorities: Priorities,
}

impl Queues {
    pub(super) fn are_several(&self) -> bool {
        self.each.len() > 1
    }

    /// Leases jobs of one queue, and returns them with its index in [`Self::each`]. `None`: no job is ready.
    pub(super) async fn receive(
        &self,
        jobs_max: usize,
        lease_ms: Option<u64>,
    ) -> Result<Option<(usize, Received)>, QueueError> {
        let has_jobs = |received: &Received| !received.jobs.is_empty();
        if let [queue] = &self.each[..] {
            let action = QueueAction::Receive { jobs_max, lease_ms };
            let received: Received = queue.call(action, RESPONSE_WAIT_MAX).await?;
            return Ok(has_jobs(&received).then_some((0, received)));
        }
        let request = QueueRequest::Receive {
            queues: self.priorities.clone(),
            jobs_max,
            lease_ms,
        };
        let response: Option<ReceivedFrom> =
            self.all.client.call(request, RESPONSE_WAIT_MAX).await?;
        let Some(from) = response.filter(|from| has_jobs(&from.received)) else {
            return Ok(None);
        };
        let index = self.priorities.names().position(|name| name == from.queue);
        let index = index.ok_or_else(|| {
            QueueError::Unconfirmed("the node has returned the jobs of another queue".to_owned())
        })?;
        Ok(Some((index, from.received)))
    }

    /// Returns `true` once a job may be ready, or `false` after this time.
    pub(super) async fn wait(&self, wait_ms: u64) -> Result<bool, QueueError> {
        let request = match &self.each[..] {
            [queue] => QueueRequest::On(queue.name.clone(), QueueAction::Wait { wait_ms }),
            _ => QueueRequest::Wait {
                queues: self.priorities.clone(),
                wait_ms,
            },
        };
        self.all.client.call(request, RESPONSE_WAIT_MAX).await
    }

    /// Whether none has an unfinished job.
    pub(super) async fn are_empty(&self) -> Result<bool, QueueError> {
        for queue in &self.each {
            let description: QueueDescription =
                queue.call(QueueAction::Describe, RESPONSE_WAIT_MAX).await?;
            let counts = description
                .counts
                .ok_or_else(|| QueueError::Unavailable(description.problems.join("; ")))?;
            if counts.unfinished() > 0 {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// As [`Queue::explain`]. The error of a request for several queues does not say which of them has caused it.
    pub(super) async fn explain(&self, result: Result<(), QueueError>) -> Result<(), Failure> {
        if result.is_err() && self.are_several() {
            for queue in &self.each {
                queue.describe().await?;
            }
        }
        self.all.explain(result).await
    }
}
