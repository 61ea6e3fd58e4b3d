//! Takes a request to the leader of a partition, on this node or another.

use super::leader::serve;
use crate::queues::limits::CONCURRENT_PARTITIONS_MAX;
use crate::{Caller, NodeContext, RequestContext, metadata};
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::cluster::RelayError;
use laminarmq_broker_node::cluster::control::Request;
use laminarmq_broker_node::limits::api::{NODE_WAIT_MAX, RETRY_PAUSE};
use laminarmq_control::queues::shares::{
    Change, LeaderError, LeaseOutcome, PartitionAction, RefusedOutcome, Searched, ShareAction,
    ShareAnswer, ShareRequest,
};
use laminarmq_control::queues::{
    Job, JobAction, JobRefusal, JobReport, PartitionProgress, QueueError, share_response,
};
use laminarmq_kafka::Uuid;
use laminarmq_metadata::TopicImage;
use laminarmq_types::topic_names::is_internal;
use std::time::Duration;
use tokio::time::timeout;

/// A partition, wherever its leader is. Each request is safe to repeat, and is repeated while the leader changes.
#[derive(Clone, Copy)]
pub(crate) struct SharePartition<'a> {
    pub(crate) node: &'a NodeContext,
    pub(crate) topic: Uuid,
    pub(crate) partition: i32,
    /// How long a request is repeated. The last attempt has at least [`NODE_WAIT_MAX`].
    pub(crate) wait: Duration,
}

impl SharePartition<'_> {
    pub(crate) async fn change(self, group: &str, change: Change) -> Result<(), LeaderError> {
        self.ask(group, PartitionAction::Change(change))
            .await
            .map(drop)
    }

    /// Returns the number of ids that it has kept or freed.
    pub(crate) async fn purge(self, group: &str, change: Change) -> Result<u64, LeaderError> {
        Ok(
            match self.ask(group, PartitionAction::Change(change)).await? {
                ShareAnswer::Purged(id_count) => id_count,
                _ => 0,
            },
        )
    }

    /// `None`: the partition does not know the group.
    pub(crate) async fn describe(
        self,
        group: &str,
    ) -> Result<Option<PartitionProgress>, LeaderError> {
        match self.ask(group, PartitionAction::Describe).await? {
            ShareAnswer::Progress(progress) => Ok(progress),
            _ => Err(LeaderError::Unconfirmed),
        }
    }

    pub(crate) async fn peek(self, group: &str, jobs_max: usize) -> Result<Vec<Job>, LeaderError> {
        match self.ask(group, PartitionAction::Peek { jobs_max }).await? {
            ShareAnswer::Jobs(jobs) => Ok(jobs),
            _ => Err(LeaderError::Unconfirmed),
        }
    }

    pub(crate) async fn act_on_job(
        self,
        group: &str,
        offset: i64,
        action: JobAction,
    ) -> Result<JobReport, QueueError> {
        match self
            .ask(group, PartitionAction::Job(offset, action))
            .await?
        {
            ShareAnswer::Job(result) => Ok(result?),
            _ => Err(LeaderError::Unconfirmed.into()),
        }
    }

    /// The offset of the job to which its sender has given this id.
    pub(crate) async fn find_id(self, group: &str, id: &str) -> Result<Option<i64>, LeaderError> {
        match self
            .ask(group, PartitionAction::FindId(id.to_owned()))
            .await?
        {
            ShareAnswer::Found(offset) => Ok(offset),
            _ => Err(LeaderError::Unconfirmed),
        }
    }

    /// The offset of the job that this replacing producer has stored.
    pub(crate) async fn find_replacement(
        self,
        group: &str,
        producer: i64,
    ) -> Result<Option<i64>, LeaderError> {
        let action = PartitionAction::FindReplacement(producer);
        match self.ask(group, action).await? {
            ShareAnswer::Found(offset) => Ok(offset),
            _ => Err(LeaderError::Unconfirmed),
        }
    }

    /// Takes one step of the search for the unfinished jobs with an id.
    pub(crate) async fn search(
        self,
        group: &str,
        id: &str,
        from: i64,
    ) -> Result<Searched, LeaderError> {
        let id = id.to_owned();
        match self
            .ask(group, PartitionAction::Search { id, from })
            .await?
        {
            ShareAnswer::Searched(searched) => Ok(searched),
            _ => Err(LeaderError::Unconfirmed),
        }
    }

    /// Returns a result for each acknowledgement.
    pub(crate) async fn acknowledge(
        self,
        group: &str,
        acknowledgements: Vec<LeaseOutcome>,
        reasons: Vec<Option<String>>,
    ) -> Result<Vec<Result<(), RefusedOutcome>>, LeaderError> {
        let count = acknowledgements.len();
        let action = if reasons.iter().any(Option::is_some) {
            PartitionAction::Report(acknowledgements, reasons)
        } else {
            PartitionAction::Acknowledge(acknowledgements)
        };
        match self.ask(group, action).await? {
            ShareAnswer::Acknowledged(results) if results.len() == count => Ok(results),
            _ => Err(LeaderError::Unconfirmed),
        }
    }

    async fn ask(self, group: &str, action: PartitionAction) -> Result<ShareAnswer, LeaderError> {
        let request = ShareRequest {
            topic_id: self.topic.0,
            group: group.to_owned(),
            action: ShareAction::At(self.partition, action),
        };
        let deadline = self.node.env.monotonic() + self.wait;
        let mut attempts = Attempts::default();
        loop {
            if let Some(leader) = self.leader()? {
                let left = deadline.saturating_sub(self.node.env.monotonic());
                let result =
                    ask_node(self.node, leader, request.clone(), left.max(NODE_WAIT_MAX)).await;
                if let Some(result) = attempts.record(result) {
                    return result;
                }
            }
            if !may_retry(self.node, deadline).await {
                return Err(attempts.error(LeaderError::NoLeader));
            }
        }
    }

    fn leader(self) -> Result<Option<i32>, LeaderError> {
        let image = self.node.image();
        let topic = image
            .topic_by_id(self.topic)
            .filter(|topic| topic.topic.partition(self.partition).is_some());
        Ok(leader_of(
            self.node,
            topic.ok_or(LeaderError::NoPartition)?,
            self.partition,
        ))
    }
}

/// What the earlier attempts of a request mean for its result.
#[derive(Default)]
struct Attempts {
    may_have_had_effect: bool,
}

impl Attempts {
    /// `None`: another attempt may succeed.
    fn record(
        &mut self,
        result: Result<ShareAnswer, LeaderError>,
    ) -> Option<Result<ShareAnswer, LeaderError>> {
        match result {
            Err(LeaderError::Unconfirmed) => {
                self.may_have_had_effect = true;
                None
            }
            // The other node may not have the latest metadata yet.
            Err(LeaderError::NoLeader | LeaderError::NoPartition) => None,
            Err(error) => Some(Err(self.error(error))),
            Ok(ShareAnswer::Acknowledged(mut results)) if self.may_have_had_effect => {
                for result in &mut results {
                    if result.as_ref().is_err_and(|stale| stale.may_be_duplicate) {
                        *result = Ok(());
                    }
                }
                Some(Ok(ShareAnswer::Acknowledged(results)))
            }
            Ok(ShareAnswer::Job(Err(JobRefusal::Finished))) if self.may_have_had_effect => {
                Some(Err(LeaderError::Unconfirmed))
            }
            Ok(answer) => Some(Ok(answer)),
        }
    }

    fn error(&self, last: LeaderError) -> LeaderError {
        if self.may_have_had_effect {
            LeaderError::Unconfirmed
        } else {
            last
        }
    }
}

pub fn leader_of(node: &NodeContext, topic: &TopicImage, partition: i32) -> Option<i32> {
    let context = RequestContext::internal(node);
    let placed = topic.topic.partition(partition)?;
    let (leader, _) = metadata::leader(context, placed.group)?;
    if leader == node.node_id {
        return Some(leader);
    }
    // No node reports that the leader is gone with the only replica, or has lost its majority.
    let down = metadata::unreachable_nodes(context);
    let is_up = |id: i32| down.iter().all(|other| other.get() != id);
    let has_majority =
        |nodes: &[u32]| 2 * nodes.iter().filter(|id| is_up(id.cast_signed())).count() > nodes.len();
    // An internal topic may have replicas that do not vote.
    let may_lead = is_internal(&topic.topic.name)
        || has_majority(placed.source_nodes())
        || has_majority(placed.target_nodes());
    (is_up(leader) && may_lead).then_some(leader)
}

/// Groups the partitions that have a leader, and keeps their order.
pub(crate) fn by_leader(
    node: &NodeContext,
    topic: &TopicImage,
    partitions: &[i32],
) -> Vec<(i32, Vec<i32>)> {
    let mut leaders = Vec::<(i32, Vec<i32>)>::new();
    for &partition in partitions {
        let Some(leader) = leader_of(node, topic, partition) else {
            continue;
        };
        match leaders.iter_mut().find(|(known, _)| *known == leader) {
            Some((_, led)) => led.push(partition),
            None => leaders.push((leader, vec![partition])),
        }
    }
    leaders
}

/// Pauses before another attempt, if there is time for one.
pub async fn may_retry(node: &NodeContext, deadline: Duration) -> bool {
    if node.env.monotonic() >= deadline {
        return false;
    }
    pause(RETRY_PAUSE).await;
    !*node.stopping.borrow()
}

/// Makes one attempt.
pub(crate) async fn ask_node(
    node: &NodeContext,
    leader: i32,
    request: ShareRequest,
    wait: Duration,
) -> Result<ShareAnswer, LeaderError> {
    let answer = if leader == node.node_id {
        timeout(wait, Box::pin(serve(node, request))).await
    } else {
        timeout(wait, Box::pin(call(node, leader, request))).await
    };
    answer.unwrap_or(Err(LeaderError::Unconfirmed))
}

/// Asks another node.
pub(crate) fn call(
    node: &NodeContext,
    other: i32,
    request: ShareRequest,
) -> impl Future<Output = Result<ShareAnswer, LeaderError>> + Send + use<> {
    let relayed = RequestContext::new(node, &Caller::RELAYED_BROKER)
        .exchange_detached(other, &Request::Share(request).encode());
    async {
        let response = relayed.await.map_err(|error| match error {
            RelayError::Unconfirmed | RelayError::TooLarge => LeaderError::Unconfirmed,
            RelayError::NotServed | RelayError::Outdated => LeaderError::NoLeader,
            RelayError::Invalid(reason) => LeaderError::Refused(reason),
        })?;
        share_response::decode(&response)
    }
}

/// Runs a limited number of requests at a time. Returns their results in order.
pub(crate) async fn concurrently<F: Future>(requests: Vec<F>) -> Vec<F::Output> {
    if requests.len() <= CONCURRENT_PARTITIONS_MAX {
        // A buffered stream wakes its own task before each wait, for which the runtime wakes another thread.
        return join_all(requests).await;
    }
    stream::iter(requests)
        .buffered(CONCURRENT_PARTITIONS_MAX)
        .collect()
        .await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn successes_after(earlier: &[LeaderError]) -> Vec<bool> {
        let mut attempts = Attempts::default();
        for error in earlier {
            assert!(attempts.record(Err(error.clone())).is_none());
        }
        let stale = |may_be_duplicate| {
            Err(RefusedOutcome {
                reason: String::new(),
                may_be_duplicate,
            })
        };
        let answer = ShareAnswer::Acknowledged(vec![Ok(()), stale(true), stale(false)]);
        let Some(Ok(ShareAnswer::Acknowledged(results))) = attempts.record(Ok(answer)) else {
            panic!("the answer has changed its kind");
        };
        results.iter().map(Result::is_ok).collect()
    }

    #[test]
    fn a_duplicate_succeeds_only_after_an_unconfirmed_attempt() {
        use LeaderError::{NoLeader, Unconfirmed};
        assert_eq!(successes_after(&[NoLeader]), [true, false, false]);
        assert_eq!(
            successes_after(&[Unconfirmed, NoLeader]),
            [true, true, false]
        );
    }
}
