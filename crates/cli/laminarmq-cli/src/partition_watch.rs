//! Tells a running command that its topic has got more partitions. No response to a read or a write says so.

use std::time::Duration;

use laminarmq_client::{Client, Missing, Topic, clock};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

/// The interval of its metadata requests, the same as that of a group's heartbeats.
const CHECK_EVERY: Duration = Duration::from_secs(3);

/// Dropping it ends the checks.
#[derive(Debug)]
pub(crate) struct PartitionWatch {
    grown: mpsc::Receiver<Topic>,
    task: JoinHandle<()>,
}

impl PartitionWatch {
    pub(crate) fn start(client: &Client, topic: &Topic) -> Self {
        let (send, grown) = mpsc::channel(1);
        let client = client.clone();
        let name = topic.name.clone();
        let mut count = topic.partitions.len();
        let task = tokio::spawn(async move {
            while !send.is_closed() {
                clock::pause(CHECK_EVERY).await;
                // A lasting error also fails the requests of the command, which reports it.
                if let Ok(topic) = client.topic(&name, Missing::Refuse).await
                    && topic.partitions.len() > count
                {
                    count = topic.partitions.len();
                    let _ = send.send(topic).await;
                }
            }
        });
        Self { grown, task }
    }

    /// Waits until the topic has more partitions than at the last call. Cancel safe.
    pub(crate) async fn grown(&mut self) -> Topic {
        let topic = self.grown.recv().await;
        topic.expect("the task runs as long as the receiver exists")
    }

    /// The same without waiting.
    pub(crate) fn try_grown(&mut self) -> Option<Topic> {
        self.grown.try_recv().ok()
    }
}

impl Drop for PartitionWatch {
    fn drop(&mut self) {
        self.task.abort();
    }
}
