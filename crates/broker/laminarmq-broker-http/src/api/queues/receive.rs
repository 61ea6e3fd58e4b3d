//! Leases jobs of one queue, or of the first of several that has some. A long poll holds neither memory nor a job while it waits.

use crate::api::budget::hold;
use crate::api::call::Call;
use crate::api::operation::{Budgeted, EmptyBody, JSON, encode, json_response};
use crate::api::problem::Problem;
use crate::api::read::{Form, Read, RecordView};
use crate::api::seconds::Seconds;
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::limits::api::{POLL_WAIT_MAX, RETRY_PAUSE};
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::queues::declared::{self, Queue, QueueChoice};
use laminarmq_broker_services::queues::limits::{
    JOB_BYTES_ESTIMATE, JOBS_BYTES_MAX, MISSES_WITHOUT_PAUSE,
};
use laminarmq_broker_services::security::access::op;
use laminarmq_control::queues::{Priorities, QueueError, Received};
use laminarmq_metadata::QuotaKey;
use schemars::{JsonSchema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::borrow::Cow;
use std::num::NonZeroU32;
use std::time::Duration;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct Receiving {
    queue: String,
    /// The most jobs: by default 1, and never more than 500.
    limit: Option<NonZeroU32>,
    /// Seconds to wait for a first job, up to 60.
    wait: Option<Seconds>,
    /// Seconds for which no other worker gets the jobs: 1 to 43,200. The queue has the default.
    lease: Option<Seconds>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct ReceivingFromAny {
    /// Up to 32. `urgent,mails` takes from `mails` only while `urgent` delivers no job, and `urgent:5,mails:1` weighs them.
    queues: String,
    /// The most jobs: by default 1, and never more than 500. All are of one queue.
    limit: Option<NonZeroU32>,
    /// Seconds to wait for a first job, up to 60.
    wait: Option<Seconds>,
    /// Seconds for which no other worker gets the jobs: 1 to 43,200. Each queue has its default.
    lease: Option<Seconds>,
}

#[derive(Serialize, JsonSchema)]
pub(in crate::api) struct ReceivedJobs<'a> {
    /// There may be fewer than are ready.
    jobs: Vec<LeasedJob<'a>>,
    /// In seconds. It may be 0 if there are no jobs.
    lease: Seconds,
}

#[derive(Serialize, JsonSchema)]
struct LeasedJob<'a> {
    /// The queue that takes its outcome.
    queue: &'a str,
    /// Stands for this delivery, on any node. It needs no escaping in a URL.
    receipt: &'a str,
    /// Including this one.
    deliveries: u16,
    #[serde(flatten)]
    record: RecordView<'a>,
}

impl<'a> ReceivedJobs<'a> {
    fn of(queue: &'a str, received: &'a Received) -> Self {
        let jobs = received.jobs.iter().map(|leased| LeasedJob {
            queue,
            receipt: &leased.receipt,
            deliveries: leased.job.deliveries,
            record: RecordView::plain(leased.job.partition, &leased.job.record),
        });
        Self {
            jobs: jobs.collect(),
            lease: Seconds::from_millis(received.lease_ms),
        }
    }
}

impl Form for ReceivedJobs<'static> {
    fn describe(generator: &mut SchemaGenerator) -> Value {
        json!({ "200": json_response::<Self>(generator) })
    }
}

/// The queues that a request names.
enum Source {
    One(String),
    Several(Priorities),
}

/// A [`Source`] whose rights are checked. The futures for several queues are boxed, so that they do not enlarge that for one.
enum OpenSource<'a> {
    One(&'a str, Queue<'a, op::Read>),
    Several(QueueChoice<'a>),
}

impl Source {
    fn open<'a>(&'a self, context: RequestContext<'a>) -> Result<OpenSource<'a>, Problem> {
        Ok(match self {
            Self::One(name) => OpenSource::One(name, Queue::open(context, op::Read, name)?),
            Self::Several(queues) => OpenSource::Several(
                QueueChoice::open(context, queues)
                    .map_err(|error| naming_queue(context, queues, error))?,
            ),
        })
    }
}

/// The error for a missing queue lacks its name.
fn naming_queue(context: RequestContext<'_>, queues: &Priorities, error: QueueError) -> Problem {
    if !matches!(error, QueueError::Unknown | QueueError::NotAQueue) {
        return error.into();
    }
    let is_cause =
        |name: &&str| Queue::open(context, op::Read, name).err().as_ref() == Some(&error);
    match queues.names().find(is_cause) {
        Some(name) => Problem::from(error).about(name),
        None => error.into(),
    }
}

impl OpenSource<'_> {
    /// Returns the jobs with the name of their queue. `ready` is the result of the last [`Self::wait`].
    async fn receive(
        &self,
        ready: Option<Vec<i32>>,
        jobs_max: usize,
        lease_ms: Option<u64>,
    ) -> Result<(Cow<'_, str>, Received), QueueError> {
        match self {
            Self::One(name, queue) => {
                let received = declared::receive(queue, ready, jobs_max, lease_ms).await?;
                Ok((Cow::Borrowed(*name), received))
            }
            Self::Several(choice) => {
                if let Some(found) = Box::pin(choice.receive(jobs_max, lease_ms)).await? {
                    return Ok((found.queue.into(), found.received));
                }
                let nothing = Received {
                    jobs: Vec::new(),
                    lease_ms: lease_ms.unwrap_or(0),
                };
                Ok((Cow::default(), nothing))
            }
        }
    }

    /// Returns the partitions that may have a job. `None`: all must be asked, as several queues always are for their priorities.
    async fn wait(&self, time: Duration) -> Option<Vec<i32>> {
        match self {
            Self::One(_, queue) => {
                Some(declared::wait(queue, time).await).filter(|partitions| !partitions.is_empty())
            }
            Self::Several(choice) => {
                Box::pin(choice.wait(time)).await;
                None
            }
        }
    }
}

struct LongPoll {
    source: Source,
    limit: Option<NonZeroU32>,
    wait: Option<Seconds>,
    lease: Option<Seconds>,
}

impl LongPoll {
    async fn run(&self, call: &Call) -> Result<Read<ReceivedJobs<'static>>, Problem> {
        let clock = &call.node().env;
        let deadline = clock.monotonic() + self.wait.unwrap_or_default().0.min(POLL_WAIT_MAX);
        let jobs_max = self.limit.map_or(1, |limit| limit.get() as usize);
        let quota = call.quota(QuotaKey::Consume);
        quota.admit(0).await?;
        let mut ready = None;
        let mut misses = 0;
        loop {
            let estimate = JOBS_BYTES_MAX.min(jobs_max.saturating_mul(JOB_BYTES_ESTIMATE));
            let memory = call.reserve(estimate).await?;
            // The login and the rights may have ended during a wait.
            let source = self.source.open(call.checked_context()?)?;
            let asking = source.receive(ready.take(), jobs_max, self.lease.map(Seconds::millis));
            let (queue, received) = call.accounts.responses.depending_on(asking).await?;
            let left = deadline.saturating_sub(clock.monotonic());
            if !received.jobs.is_empty() || left.is_zero() {
                let body = hold(encode(&ReceivedJobs::of(&queue, &received)), memory);
                quota.charge(body.len());
                return Ok(Read::new(JSON, body));
            }
            drop(memory);
            misses += 1;
            if misses > MISSES_WITHOUT_PAUSE {
                pause(RETRY_PAUSE).await;
            }
            ready = call.wait_for(source.wait(left)).await?;
        }
    }
}

pub(in crate::api) async fn receive(
    call: Call,
    receiving: Receiving,
    _: Budgeted<EmptyBody>,
) -> Result<Read<ReceivedJobs<'static>>, Problem> {
    let poll = LongPoll {
        source: Source::One(receiving.queue),
        limit: receiving.limit,
        wait: receiving.wait,
        lease: receiving.lease,
    };
    poll.run(&call).await
}

pub(in crate::api) async fn receive_from_any(
    call: Call,
    receiving: ReceivingFromAny,
    _: Budgeted<EmptyBody>,
) -> Result<Read<ReceivedJobs<'static>>, Problem> {
    let queues = receiving.queues.parse::<Priorities>();
    let poll = LongPoll {
        source: Source::Several(queues.map_err(|error| Problem::invalid(error.to_string()))?),
        limit: receiving.limit,
        wait: receiving.wait,
        lease: receiving.lease,
    };
    poll.run(&call).await
}
