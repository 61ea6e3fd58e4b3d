//! Leases the jobs that are ready now.

use super::acknowledge::acknowledge;
use super::queue::Queue;
use super::receipt::Receipt;
use crate::queues::leaders::ask_node;
use crate::queues::limits::{FIRST_LEASE_MAX, JOBS_MAX};
use crate::security::access::op;
use laminarmq_broker_node::cluster::{Attempts, Effect};
use laminarmq_broker_node::limits::api::LEADER_WAIT_MAX;
use laminarmq_control::queues::shares::{LeaderError, Lease, ShareAction, ShareAnswer};
use laminarmq_control::queues::{LeasedJob, Outcome, QueueError, Received};
use laminarmq_types::time::millis;
use siphasher::sip::SipHasher13;
use std::time::Duration;

/// Returns the jobs of the first node that has some. `ready` has the partitions that a wait has named. Without them it asks
/// all, and waits for a leader if none responds.
pub async fn receive(
    queue: &Queue<'_, op::Read>,
    ready: Option<Vec<i32>>,
    jobs_max: usize,
    lease_ms: Option<u64>,
) -> Result<Received, QueueError> {
    let duration = queue.lease(lease_ms)?;
    let wanted = first_lease(queue, jobs_max, duration);
    let jobs = match ready {
        Some(partitions) => match ask_each_leader(queue, partitions, wanted).await {
            Err(LeaderError::NoLeader) => Vec::new(),
            other => other?,
        },
        None => lease(queue, &queue.partitions(), wanted).await?,
    };
    confirm(queue, jobs, duration).await
}

/// What a worker that wants a lease of this duration asks for first.
pub(super) fn first_lease(
    queue: &Queue<'_, op::Read>,
    jobs_max: usize,
    duration: Duration,
) -> Lease {
    new_lease(queue, jobs_max, duration.min(FIRST_LEASE_MAX))
}

/// Gives the jobs of a first lease their whole duration.
pub(super) async fn confirm(
    queue: &Queue<'_, op::Read>,
    mut jobs: Vec<LeasedJob>,
    duration: Duration,
) -> Result<Received, QueueError> {
    if let Some(held) = queue.held_jobs {
        held.record_delivery(jobs.len() as u64, duration);
    }
    let lease_ms = millis(duration);
    if duration > FIRST_LEASE_MAX {
        let extend = Outcome::Extend {
            lease_ms: Some(lease_ms),
        };
        let outcomes = Vec::from_iter(
            jobs.iter()
                .map(|leased| (leased.receipt.clone(), extend).into()),
        );
        let mut results = acknowledge(queue, &outcomes).await?.into_iter();
        // An extension that is not confirmed may hold its job for hours, so a worker must get that job.
        jobs.retain(|_| {
            matches!(
                results.next(),
                Some(Ok(()) | Err(QueueError::Unconfirmed(_)))
            )
        });
    }
    Ok(Received { jobs, lease_ms })
}

pub(super) fn new_lease(queue: &Queue<'_, op::Read>, jobs_max: usize, duration: Duration) -> Lease {
    Lease {
        holder: queue.node.env.next_u64(),
        lease_ms: millis(duration),
        jobs_max: jobs_max.clamp(1, JOBS_MAX),
        from: None,
    }
}

pub(super) async fn lease(
    queue: &Queue<'_, op::Read>,
    partitions: &[i32],
    wanted: Lease,
) -> Result<Vec<LeasedJob>, LeaderError> {
    let attempt = move || async move {
        match ask_each_leader(queue, partitions.to_vec(), wanted).await {
            Err(LeaderError::NoLeader) if queue.node.image().topic_by_id(queue.id()).is_none() => {
                Err(LeaderError::NoPartition)
            }
            result => result,
        }
    };
    let deadline = queue.node.deadline(LEADER_WAIT_MAX);
    Attempts::new(Effect::Cumulative)
        .run(deadline, attempt)
        .await
}

pub(super) async fn ask_each_leader(
    queue: &Queue<'_, op::Read>,
    mut partitions: Vec<i32>,
    wanted: Lease,
) -> Result<Vec<LeasedJob>, LeaderError> {
    // The random holder shuffles them, so that none starves behind one that always has jobs.
    let shuffle = SipHasher13::new_with_keys(wanted.holder, 0);
    partitions.sort_by_cached_key(|partition| shuffle.hash(&partition.to_le_bytes()));
    let mut has_response = false;
    let mut refusal = None;
    for (leader, led) in queue.node.by_leader(&queue.topic, &partitions) {
        let Some(leader) = leader else { continue };
        let request = queue.request(ShareAction::Lease(led, wanted));
        match ask_node(queue.node, leader, request, LEADER_WAIT_MAX).await {
            Ok(ShareAnswer::Jobs(jobs)) if !jobs.is_empty() => {
                let leased = jobs.into_iter().map(|job| {
                    let receipt = Receipt {
                        partition: job.partition,
                        offset: job.record.offset,
                        holder: wanted.holder,
                    };
                    LeasedJob {
                        receipt: receipt.encode(queue.id()),
                        job,
                    }
                });
                return Ok(leased.collect());
            }
            Ok(_) => has_response = true,
            // Jobs whose response was lost return at the end of their lease.
            Err(LeaderError::NoLeader | LeaderError::NoPartition | LeaderError::Unconfirmed) => {}
            Err(error) => refusal = Some(error),
        }
    }
    match refusal {
        Some(error) => Err(error),
        None if has_response => Ok(Vec::new()),
        None => Err(LeaderError::NoLeader),
    }
}
