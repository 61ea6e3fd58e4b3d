//! Reads records: a fetcher prefetches a few responses, which the caller consumes one by one.

mod backlog;
mod checked;
mod delivery;
mod epochs;
mod fetcher;
mod landmark;
mod trouble;

use std::collections::BTreeMap;

use tokio::sync::mpsc;
use tokio::task::JoinHandle;

pub use self::backlog::Backlog;
pub use self::checked::CheckedConsumer;
pub use self::delivery::Delivery;
use self::fetcher::Fetcher;
pub use self::landmark::{Evidence, Landmark, record_digest};
use super::{Client, ClientError, Topic};

/// Number of prefetched responses.
const AHEAD: usize = 2;

/// A partition to read, and the range of offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Assignment {
    pub partition: i32,
    pub from: i64,
    /// Exclusive; `None`: no end offset, keep following.
    pub to: Option<i64>,
}

/// Reads partitions of one topic. Dropping it stops the fetcher.
#[derive(Debug)]
pub struct Consumer {
    deliveries: mpsc::Receiver<Result<Delivery, ClientError>>,
    backlog: Backlog,
    fetcher: JoinHandle<()>,
}

impl Consumer {
    pub fn open(client: &Client, topic: &str, assignments: &[Assignment]) -> Self {
        Self::start(Fetcher::new(client.clone(), topic.to_owned(), assignments))
    }

    /// Like [`Self::open`], but if a partition loses records that were read, it goes back to the start of the loss, with an empty
    /// delivery. `leader_epochs` are those of the start offsets, by partition, as far as they are known.
    pub fn open_rewinding(
        client: &Client,
        topic: &Topic,
        assignments: &[Assignment],
        leader_epochs: &BTreeMap<i32, i32>,
    ) -> Self {
        let fetcher = Fetcher::new(client.clone(), topic.name.clone(), assignments);
        Self::start(fetcher.rewinding(topic.clone(), leader_epochs))
    }

    fn start(fetcher: Fetcher) -> Self {
        let (out, deliveries) = mpsc::channel(AHEAD);
        Self {
            deliveries,
            backlog: fetcher.backlog(),
            fetcher: tokio::spawn(fetcher.run(out)),
        }
    }

    /// Fetches about `bytes` from the start of an assignment. `None`: it has no offsets.
    pub async fn fetch_once(
        client: &Client,
        topic: &str,
        assignment: Assignment,
        bytes: usize,
    ) -> Result<Option<Delivery>, ClientError> {
        Fetcher::new(client.clone(), topic.to_owned(), &[assignment])
            .first(bytes)
            .await
    }

    pub fn backlog(&self) -> Backlog {
        self.backlog.clone()
    }

    /// Returns the next records of any partition. Those of one partition are in order. `None`:
    /// every partition was read to its end. Nothing is returned after an error.
    pub async fn next(&mut self) -> Option<Result<Delivery, ClientError>> {
        self.deliveries.recv().await
    }
}

impl Drop for Consumer {
    fn drop(&mut self) {
        self.fetcher.abort();
    }
}

#[cfg(test)]
mod tests;
