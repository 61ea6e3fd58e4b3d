//! Serves a worker of several queues. It asks one queue after the other, and so leases only jobs that it returns.

use super::queue::Queue;
use super::receive::{ask_each_leader, confirm, first_lease};
use super::watch::wait;
use crate::RequestContext;
use crate::security::access::op;
use futures_util::future::select_all;
use laminarmq_broker_node::cluster::{Attempts, Effect};
use laminarmq_broker_node::limits::api::LEADER_WAIT_MAX;
use laminarmq_control::queues::shares::LeaderError;
use laminarmq_control::queues::{LeasedJob, Priorities, QueueError, ReceivedFrom};
use std::time::Duration;

/// At least one queue, in the order in which this request asks them.
pub struct QueueChoice<'a>(Vec<Queue<'a, op::Read>>);

impl<'a> QueueChoice<'a> {
    /// Fails unless the caller is a worker of all of them.
    pub fn open(context: RequestContext<'a>, priorities: &Priorities) -> Result<Self, QueueError> {
        let names = Vec::from_iter(priorities.names());
        let order = priorities.order(|| context.node.env.next_u64());
        let open = |index: usize| Queue::open(context, op::Read, names[index]);
        order
            .into_iter()
            .map(open)
            .collect::<Result<_, _>>()
            .map(Self)
    }

    /// Passes over a queue that cannot deliver, for any reason. It fails only if none can.
    pub async fn receive(
        &self,
        jobs_max: usize,
        lease_ms: Option<u64>,
    ) -> Result<Option<ReceivedFrom>, QueueError> {
        let durations = self.0.iter().map(|queue| queue.lease(lease_ms));
        let durations = &durations.collect::<Result<Vec<_>, _>>()?;
        let deadline = self.0[0].node.deadline(LEADER_WAIT_MAX);
        let attempt = move || self.lease_first(jobs_max, durations);
        let mut attempts = Attempts::new(Effect::Cumulative);
        let Some((index, jobs)) = attempts.run(deadline, attempt).await? else {
            return Ok(None);
        };
        let queue = &self.0[index];
        let received = confirm(queue, jobs, durations[index]).await?;
        Ok((!received.jobs.is_empty()).then(|| ReceivedFrom {
            queue: queue.name().to_owned(),
            received,
        }))
    }

    /// Also returns the index of the queue that has the jobs.
    async fn lease_first(
        &self,
        jobs_max: usize,
        durations: &[Duration],
    ) -> Result<Option<(usize, Vec<LeasedJob>)>, LeaderError> {
        let mut without_jobs = Err(LeaderError::NoLeader);
        for (index, queue) in self.0.iter().enumerate() {
            let wanted = first_lease(queue, jobs_max, durations[index]);
            match ask_each_leader(queue, queue.partitions(), wanted).await {
                Ok(jobs) if !jobs.is_empty() => return Ok(Some((index, jobs))),
                Ok(_) => without_jobs = Ok(None),
                Err(error) => without_jobs = without_jobs.or(Err(error)),
            }
        }
        without_jobs
    }

    /// Returns `true` once one of the queues may have a job, or `false` after this time.
    pub async fn wait(&self, time: Duration) -> bool {
        let waits = self.0.iter().map(|queue| Box::pin(wait(queue, time)));
        let (partitions, ..) = select_all(waits).await;
        !partitions.is_empty()
    }
}
