//! Acquires jobs from the partitions of a session, and waits if none has any.
//!
//! Partitions are asked in rounds, and divide the limits of the fetch. The first round that has jobs ends it. Each round is authorized
//! by the latest ACLs.

use super::error::PartitionError;
use super::inbox::WaitEnd;
use super::member::{Member, Sent};
use super::session::{Session, Supply};
use futures_util::FutureExt;
use futures_util::future::FusedFuture;
use laminarmq::FileEnv;
use laminarmq_broker_node::base::routing::Handover;
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::security::access::{Group, op};
use laminarmq_coordinator::groups::OffsetKey;
use laminarmq_shard::queues::{Acquire, AcquireMode, Amount, Answer, Hold, Jobs, Request};
use std::collections::BTreeMap;
use std::pin::pin;

#[derive(Debug, Clone, Copy)]
pub(super) struct Demand {
    pub(super) amount: Amount,
    pub(super) mode: AcquireMode,
}

impl Demand {
    /// The part for the partition at this place of a round. Only the first may exceed its number of records, so that a response
    /// exceeds the limit by less than one batch.
    fn part(self, place: usize, partitions: usize) -> Self {
        let Amount {
            records_max,
            bytes_max,
        } = self.amount;
        Self {
            amount: Amount {
                records_max: (records_max - place).div_ceil(partitions),
                bytes_max: bytes_max.div_ceil(partitions as u64),
            },
            mode: if place == 0 {
                self.mode
            } else {
                AcquireMode::RecordLimit
            },
        }
    }

    fn supply(self, jobs: &Jobs<FileEnv>) -> Supply {
        let records: u64 = jobs
            .runs
            .iter()
            .map(|it| it.offsets.end.0 - it.offsets.start.0)
            .sum();
        // Whole batches seldom reach the limit of bytes exactly.
        if records >= self.amount.records_max as u64 || bytes_of(jobs) > self.amount.bytes_max / 2 {
            Supply::Backlog
        } else {
            Supply::Few
        }
    }
}

#[derive(Default)]
pub(super) struct Acquired {
    pub(super) jobs: Vec<(OffsetKey, Jobs<FileEnv>)>,
    pub(super) failures: BTreeMap<OffsetKey, PartitionError>,
}

pub(super) fn bytes_of(jobs: &Jobs<FileEnv>) -> u64 {
    jobs.reads.iter().map(|plan| plan.bytes).sum()
}

/// The first round takes the requests in the handover along. They are sent before any wait.
pub(super) async fn acquire(
    context: RequestContext<'_>,
    member: &Member,
    session: &mut Session,
    demand: Demand,
    handover: &mut Handover,
    give_up: impl Future<Output = ()>,
) -> Acquired {
    let mut acquired = Acquired::default();
    let mut give_up = pin!(give_up.fuse());
    while acquired.jobs.is_empty() {
        let image = context.node.image();
        if context
            .may_in(&image, op::Read, Group(&*member.group))
            .is_none()
        {
            break;
        }
        session.follow(&image);
        let round = session.next_round(demand.amount.records_max, |key| {
            acquired.failures.contains_key(key)
        });
        if round.is_empty() {
            if session.is_empty()
                || give_up.is_terminated()
                || acquired.failures.values().any(PartitionError::is_urgent)
            {
                break;
            }
            handover.send(&context.node.router).await;
            match session.inbox.wait(&mut give_up).await {
                WaitEnd::WokenBy(key) => session.continue_at(key),
                WaitEnd::Changed => {}
                WaitEnd::GaveUp => break,
            }
            continue;
        }
        let mut asked = Vec::with_capacity(round.len());
        for (place, &key) in round.iter().enumerate() {
            let part = demand.part(place, round.len());
            let request = Request::Acquire(Acquire {
                holder: member.holder,
                hold: Hold::Lock,
                amount: part.amount,
                mode: part.mode,
                waiter: Some(session.park(key)),
            });
            asked.push((
                key,
                part,
                member.ask(context, &image, key, request, handover),
            ));
        }
        handover.send(&context.node.router).await;
        let mut is_outrun = false;
        for (key, part, sent) in asked {
            match jobs_of(sent).await {
                Ok(jobs) if jobs.runs.is_empty() => is_outrun |= !session.is_parked(key),
                Ok(jobs) => {
                    session.unpark(key, part.supply(&jobs));
                    acquired.jobs.push((key, jobs));
                }
                Err(error) => {
                    session.unpark(key, Supply::Few);
                    acquired.failures.insert(key, error);
                }
            }
        }
        // A session whose jobs always go to faster workers never gets to wait, and must still respond in time.
        if is_outrun && (give_up.is_terminated() || give_up.as_mut().now_or_never().is_some()) {
            break;
        }
    }
    acquired
}

async fn jobs_of(sent: Sent) -> Result<Jobs<FileEnv>, PartitionError> {
    let Answer::Jobs(jobs) = sent?.result().await? else {
        unreachable!("an acquisition is answered with jobs");
    };
    Ok(jobs)
}
