//! Sends requests about partitions to their leaders.
//!
//! All leaders are queried concurrently. If one cannot be reached, the results of the others are still returned, and
//! the caller decides whether a partial result is sufficient.

use std::collections::BTreeMap;
use std::future::Future;

use tokio::task::JoinSet;

use crate::{Admin, Attempts, ClientError};

/// The results for some partitions, and the errors for the others.
#[derive(Debug, Clone)]
pub struct Partial<T> {
    pub found: BTreeMap<i32, T>,
    pub missing: BTreeMap<i32, ClientError>,
}

impl<T> Default for Partial<T> {
    fn default() -> Self {
        Self {
            found: BTreeMap::new(),
            missing: BTreeMap::new(),
        }
    }
}

impl<T> Partial<T> {
    /// An empty result: each of `partitions` is missing until a response contains it.
    pub fn unanswered(topic: &str, partitions: &[i32]) -> Self {
        let missing = partitions.iter().map(|&partition| {
            let topic = topic.to_owned();
            (partition, ClientError::NoLeader { topic, partition })
        });
        Self {
            found: BTreeMap::new(),
            missing: missing.collect(),
        }
    }

    /// Adds the result or the error of a partition.
    pub fn answer(&mut self, partition: i32, reported: Result<T, ClientError>) {
        match reported {
            Ok(found) => {
                self.missing.remove(&partition);
                self.found.insert(partition, found);
            }
            Err(error) => {
                self.missing.insert(partition, error);
            }
        }
    }

    /// Returns all results, or the error of a missing partition.
    pub fn complete(self) -> Result<BTreeMap<i32, T>, ClientError> {
        match self.missing.into_values().next() {
            None => Ok(self.found),
            Some(error) => Err(error),
        }
    }
}

/// How long requests for partitions without a response are retried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Patience {
    /// Up to the delivery timeout: all results are needed.
    Full,
    /// Up to the election timeout: the caller continues without the others.
    Election,
}

impl Admin {
    /// Queries the leaders of `partitions` until all have responded or a retry would not help. `ask` queries one node
    /// for some of them.
    pub async fn ask_leaders<T, F, A>(
        &self,
        topic: &str,
        partitions: &[i32],
        patience: Patience,
        ask: F,
    ) -> Partial<T>
    where
        T: Send + 'static,
        F: Fn(Admin, i32, Vec<i32>) -> A,
        A: Future<Output = Result<Partial<T>, ClientError>> + Send + 'static,
    {
        let mut attempts = match patience {
            Patience::Full => self.attempts(self.options().delivery_timeout),
            Patience::Election => Attempts::quietly_within(self.options().election_timeout),
        };
        let mut answers = Partial::default();
        loop {
            let left = partitions.iter().copied();
            let left: Vec<i32> = left.filter(|p| !answers.found.contains_key(p)).collect();
            answers.missing.clear();
            self.ask_once(topic, &left, &ask, &mut answers).await;
            let errors = answers.missing.values();
            let Some(error) = errors.max_by_key(|error| error.retriable()).cloned() else {
                return answers;
            };
            self.forget(topic);
            if attempts.after(error).await.is_err() {
                return answers;
            }
        }
    }

    async fn ask_once<T, F, A>(
        &self,
        topic: &str,
        partitions: &[i32],
        ask: &F,
        answers: &mut Partial<T>,
    ) where
        T: Send + 'static,
        F: Fn(Admin, i32, Vec<i32>) -> A,
        A: Future<Output = Result<Partial<T>, ClientError>> + Send + 'static,
    {
        let mut by_leader: BTreeMap<i32, Vec<i32>> = BTreeMap::new();
        for &partition in partitions {
            match self.leader_node(topic, partition).await {
                Ok(leader) => by_leader.entry(leader).or_default().push(partition),
                Err(error) => answers.answer(partition, Err(error)),
            }
        }
        let mut asking = JoinSet::new();
        for (leader, partitions) in by_leader {
            let asked = ask(self.clone(), leader, partitions.clone());
            asking.spawn(async move { (partitions, asked.await) });
        }
        for (partitions, reported) in asking.join_all().await {
            match reported {
                Ok(mut reported) => {
                    answers.found.append(&mut reported.found);
                    answers.missing.append(&mut reported.missing);
                }
                Err(error) => {
                    for partition in partitions {
                        answers.answer(partition, Err(error.clone()));
                    }
                }
            }
        }
    }
}
