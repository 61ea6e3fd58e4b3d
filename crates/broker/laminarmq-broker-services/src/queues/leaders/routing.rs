//! The requests of share groups to the leader of a partition: a call on this node, and JSON to another.

use super::leader::serve;
use crate::queues::limits::CONCURRENT_PARTITIONS_MAX;
use crate::{Caller, NodeContext, RequestContext};
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use laminarmq_broker_node::cluster::control::Request;
use laminarmq_broker_node::cluster::{Attempts, Effect, RelayError};
use laminarmq_broker_node::limits::api::NODE_WAIT_MAX;
use laminarmq_control::queues::shares::{
    Change, LeaderError, LeaseOutcome, PartitionAction, RefusedOutcome, ScheduleState, Searched,
    ShareAction, ShareAnswer, ShareRequest,
};
use laminarmq_control::queues::{
    Job, JobAction, JobRefusal, JobReport, PartitionProgress, QueueError, share_response,
};
use laminarmq_kafka::Uuid;
use laminarmq_types::queues::schedules::Schedule;
use std::time::Duration;
use tokio::time::timeout;

/// A partition, wherever its leader is. A request is repeated while the leader changes, as far as that is safe.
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
            ShareAnswer::Job(result) => Ok(*result?),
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
        skips_window: bool,
    ) -> Result<Searched, LeaderError> {
        let id = id.to_owned();
        match self
            .ask(
                group,
                PartitionAction::Search {
                    id,
                    from,
                    skips_window,
                },
            )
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
        details: Vec<Option<String>>,
    ) -> Result<Vec<Result<(), RefusedOutcome>>, LeaderError> {
        let count = acknowledgements.len();
        let [reasons, details] = [reasons, details].map(|mut texts| {
            // Most outcomes have no text, and each null would take five bytes.
            while texts.pop_if(|text| text.is_none()).is_some() {}
            texts
        });
        let action = PartitionAction::ReportDetails(acknowledgements, reasons, details);
        match self.ask(group, action).await? {
            ShareAnswer::Acknowledged(results) if results.len() == count => Ok(results),
            _ => Err(LeaderError::Unconfirmed),
        }
    }

    /// Returns a state for each name.
    pub(crate) async fn read_schedules(
        self,
        queue: &str,
        names: Vec<String>,
    ) -> Result<Vec<ScheduleState>, LeaderError> {
        let count = names.len();
        match self
            .ask(queue, PartitionAction::ReadSchedules(names))
            .await?
        {
            ShareAnswer::Schedules(states) if states.len() == count => Ok(states),
            _ => Err(LeaderError::Unconfirmed),
        }
    }

    /// Returns the offset of the new job.
    pub(crate) async fn run_schedule(
        self,
        queue: &str,
        name: &str,
        schedule: &Schedule,
    ) -> Result<i64, LeaderError> {
        let action = PartitionAction::RunSchedule(name.to_owned(), Box::new(schedule.clone()));
        match self.ask(queue, action).await? {
            ShareAnswer::Found(Some(offset)) => Ok(offset),
            _ => Err(LeaderError::Unconfirmed),
        }
    }

    async fn ask(self, group: &str, action: PartitionAction) -> Result<ShareAnswer, LeaderError> {
        let effect = match action {
            PartitionAction::RunSchedule(..) => Effect::Cumulative,
            _ => Effect::Idempotent,
        };
        let request = ShareRequest {
            topic_id: self.topic.0,
            group: group.to_owned(),
            action: ShareAction::At(self.partition, action),
        };
        let request = &request;
        let deadline = self.node.deadline(self.wait);
        let attempt = move || async move {
            let leader = self.leader()?.ok_or(LeaderError::NoLeader)?;
            let wait = deadline.left().max(NODE_WAIT_MAX);
            match ask_node(self.node, leader, request.clone(), wait).await {
                // The other node may not have the latest metadata yet.
                Err(LeaderError::NoPartition) => Err(LeaderError::NoLeader),
                result => result,
            }
        };
        let mut attempts = Attempts::new(effect);
        match attempts.run(deadline, attempt).await {
            Ok(answer) => with_earlier(&attempts, answer),
            // No attempt has an effect that outlasts its partition.
            Err(error) => self.leader().and(Err(error)),
        }
    }

    fn leader(self) -> Result<Option<i32>, LeaderError> {
        let image = self.node.image();
        let topic = image
            .topic_by_id(self.topic)
            .filter(|topic| topic.topic.partition(self.partition).is_some())
            .ok_or(LeaderError::NoPartition)?;
        Ok(self.node.leader_of(topic, self.partition))
    }
}

/// Corrects the rejections in a response, if an earlier attempt may have finished those jobs.
fn with_earlier(
    attempts: &Attempts<LeaderError>,
    answer: ShareAnswer,
) -> Result<ShareAnswer, LeaderError> {
    match answer {
        answer if !attempts.may_have_had_effect() => Ok(answer),
        ShareAnswer::Acknowledged(mut results) => {
            for result in &mut results {
                if result.as_ref().is_err_and(|stale| stale.may_be_duplicate) {
                    *result = Ok(());
                }
            }
            Ok(ShareAnswer::Acknowledged(results))
        }
        ShareAnswer::Job(Err(JobRefusal::Finished)) => Err(LeaderError::Unconfirmed),
        answer => Ok(answer),
    }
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
        let mut attempts = Attempts::new(Effect::Idempotent);
        for error in earlier {
            attempts.record(error.clone());
        }
        let stale = |may_be_duplicate| {
            Err(RefusedOutcome {
                reason: String::new(),
                may_be_duplicate,
            })
        };
        let answer = ShareAnswer::Acknowledged(vec![Ok(()), stale(true), stale(false)]);
        let Ok(ShareAnswer::Acknowledged(results)) = with_earlier(&attempts, answer) else {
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
