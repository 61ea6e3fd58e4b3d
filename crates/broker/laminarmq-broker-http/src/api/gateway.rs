//! Takes appends and reads to the leaders of their partitions on behalf of the caller, and repeats them while those change.

use super::call::Call;
use super::problem::Problem;
use futures_util::future::{BoxFuture, join_all};
use laminarmq_broker_node::cluster::{Attempts, Effect, RelayError};
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::client::InternalRequest;
use laminarmq_kafka::{ErrorCode, Request};
use laminarmq_metadata::TopicImage;
use std::collections::BTreeMap;

pub(super) type ByPartition<T> = BTreeMap<i32, Result<T, Problem>>;

/// A request about partitions of one topic, which only their leaders serve.
pub(super) trait LeaderQuery: Sync {
    type Request: InternalRequest<Response: Send> + Send;
    type Result: Send;

    fn effect(&self) -> Effect {
        Effect::None
    }

    /// Can rule out a repetition that the error and the effect allow.
    fn may_retry(&self, _: &Problem) -> bool {
        true
    }

    fn request(&self, topic: &TopicImage, partitions: &[i32]) -> Self::Request;

    /// Makes one attempt.
    fn send<'a>(
        context: RequestContext<'a>,
        node: i32,
        request: &'a Self::Request,
    ) -> BoxFuture<'a, Result<<Self::Request as Request>::Response, RelayError>> {
        Box::pin(context.send(node, request))
    }

    fn results(&self, response: <Self::Request as Request>::Response) -> ByPartition<Self::Result>;
}

/// The only element of a response about one thing.
pub(super) fn only<T>(items: Vec<T>) -> Result<T, Problem> {
    items
        .into_iter()
        .next()
        .ok_or_else(|| RelayError::Unconfirmed.into())
}

/// The results if all partitions have one, or else the first error.
pub(super) fn all<T>(results: ByPartition<T>) -> Result<BTreeMap<i32, T>, Problem> {
    results
        .into_iter()
        .map(|(partition, result)| {
            Ok((
                partition,
                result.map_err(|error| error.about(format_args!("partition {partition}")))?,
            ))
        })
        .collect()
}

impl Call {
    pub(super) fn leader(&self, topic: &TopicImage, partition: i32) -> Option<i32> {
        self.node().leader_of(topic, partition)
    }

    /// Waits for leaders for a limited time.
    pub(super) async fn ask_leaders<Q: LeaderQuery>(
        &self,
        topic: &TopicImage,
        partitions: Vec<i32>,
        query: &Q,
    ) -> ByPartition<Q::Result> {
        // The request keeps its memory for retries. A single node waits only for its own disk.
        let _stall = self
            .node()
            .cluster
            .has_port
            .then(|| self.accounts.dependency());
        let attempt = move |pending: Vec<i32>| async move {
            self.ask_leaders_once(topic, &pending, query).await
        };
        let may_retry = |problem: &Problem| {
            query.may_retry(problem) && self.node().image().topic_by_id(topic.topic.id).is_some()
        };
        let deadline = self.node().deadline(self.leader_wait);
        Attempts::run_each(query.effect(), deadline, partitions, attempt, may_retry).await
    }

    /// Returns a result for each partition.
    pub(super) async fn ask_leaders_once<Q: LeaderQuery>(
        &self,
        topic: &TopicImage,
        partitions: &[i32],
        query: &Q,
    ) -> ByPartition<Q::Result> {
        if let [only] = partitions {
            return self
                .ask_leader(topic, self.leader(topic, *only), partitions, query)
                .await;
        }
        let by_leader = self.node().by_leader(topic, partitions);
        let asking = by_leader
            .iter()
            .map(|(leader, partitions)| self.ask_leader(topic, *leader, partitions, query));
        join_all(Vec::from_iter(asking))
            .await
            .into_iter()
            .flatten()
            .collect()
    }

    async fn ask_leader<Q: LeaderQuery>(
        &self,
        topic: &TopicImage,
        leader: Option<i32>,
        partitions: &[i32],
        query: &Q,
    ) -> ByPartition<Q::Result> {
        let response = match (leader, self.checked_context()) {
            (Some(node), Ok(context)) => {
                let request = query.request(topic, partitions);
                Q::send(context, node, &request)
                    .await
                    .map_err(Problem::from)
            }
            (Some(_), Err(problem)) => Err(problem),
            (None, _) => Err(Problem::kafka(ErrorCode::LEADER_NOT_AVAILABLE, None)),
        };
        let (mut results, missing) = match response {
            Ok(response) => (query.results(response), None),
            Err(problem) => (ByPartition::new(), Some(problem)),
        };
        for partition in partitions {
            results.entry(*partition).or_insert_with(|| {
                Err(missing
                    .clone()
                    .unwrap_or_else(|| RelayError::Unconfirmed.into()))
            });
        }
        if results.len() > partitions.len() {
            results.retain(|partition, _| partitions.contains(partition));
        }
        results
    }
}
