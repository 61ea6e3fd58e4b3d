//! Decides the steps of schedules from their stored positions, and commits them.

use super::agenda::AT_ONCE;
use super::authors::is_denied;
use super::leader::Home;
use crate::partitions::error::ProduceError;
use crate::partitions::{Sent, Wait};
use crate::security::access::{Topic, op};
use crate::{NodeContext, RequestContext};
use bytes::Bytes;
use futures_util::future::OptionFuture;
use laminarmq_broker_node::base::routing::Handover;
use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_replica::Offset;
use laminarmq_replica::queues::BatchIds;
use laminarmq_shard::queues::schedules::{Round, ScheduleStatus};
use laminarmq_types::ShardError;
use laminarmq_types::queues::schedules::{Calendar, Clock, PARTITION, Schedule, key_of};
use std::sync::Arc;

/// An upper bound of what a batch needs for a job besides the value and the headers of its schedule, in bytes.
const JOB_OVERHEAD_BYTES: usize = 1024;

/// A schedule whose time on the agenda has come.
pub(super) struct Look {
    pub(super) name: Arc<str>,
    schedule: Arc<Schedule>,
    pub(super) status: ScheduleStatus,
    /// When it has its next step. The error says why it may not run.
    pub(super) next_ms: Result<Option<i64>, String>,
}

pub(super) fn clock(node: &NodeContext) -> Clock {
    let times = node.time.now();
    Clock {
        earliest_ms: times.earliest_ms,
        now_ms: node.time.for_queues().wall_ms,
        latest_ms: times.latest_ms,
    }
}

/// Reads the positions of the schedules, and adds the steps of as many as fit into a batch to a round.
pub(super) async fn plan(
    home: Home<'_>,
    names: &[Arc<str>],
    clock: Clock,
) -> Result<(Round, Vec<Look>), ShardError> {
    let statuses = home.read(names.iter().map(|name| key_of(name)).collect());
    let settings = &home.queue.settings;
    let schedules = home.image.schedules();
    let mut looks = Vec::new();
    for (name, status) in names.iter().zip(statuses.await?) {
        let schedule = schedules.get(home.queue.topic.id, name);
        let schedule = Arc::clone(schedule.expect("the agenda follows the metadata"));
        let next_ms = if settings.is_mirror() || schedule.pause.is_some() {
            Ok(None)
        } else if !settings.queue.is_declared {
            Err("its topic is no longer a queue".to_owned())
        } else if is_denied(home.node, home.image, home.name(), &schedule) {
            Err("its author may not write to the queue".to_owned())
        } else {
            Ok(Some(AT_ONCE))
        };
        looks.push(Look {
            name: Arc::clone(name),
            schedule,
            status,
            next_ms,
        });
    }
    let round = Round::new(clock, home.node.time.now().stamp_ms);
    let bytes_max = settings.max_message_bytes as usize;
    // Counting the times of an outage can take a while.
    let stepping = blocking(move || add_steps(round, looks, clock, bytes_max));
    stepping.await.ok_or(ShardError::Closing)
}

/// Computes the next time of each look that may run, and drops the looks that do not fit.
fn add_steps(
    mut round: Round,
    mut looks: Vec<Look>,
    clock: Clock,
    bytes_max: usize,
) -> (Round, Vec<Look>) {
    looks.retain_mut(|look| {
        if !matches!(look.next_ms, Ok(Some(_))) {
            return true;
        }
        let job_bytes = look.schedule.spec.job_bytes() + JOB_OVERHEAD_BYTES;
        if round.batch_bytes() > 0 && round.batch_bytes() + job_bytes > bytes_max {
            return false;
        }
        let calendar = Calendar::new(&look.schedule.spec.timing);
        look.next_ms = (calendar.map_err(|error| error.to_string())).map(|calendar| {
            round.add(&look.name, &look.schedule, &calendar, look.status);
            (look.schedule).next_step_ms(&calendar, look.status.position, clock)
        });
        true
    });
    (round, looks)
}

pub(super) async fn commit(home: Home<'_>, round: Round) -> Result<(), ShardError> {
    let parts = round.finish();
    let appending = async {
        match parts.jobs {
            Some(jobs) => append(home, jobs).await.map(drop),
            None => Ok(()),
        }
    };
    let (moved, appended) = tokio::join!(home.make_moves(parts.moves), appending);
    appended.and(moved)
}

/// Makes a job outside of the due times.
pub(super) async fn run_now(
    home: Home<'_>,
    name: &str,
    schedule: &Schedule,
) -> Result<Offset, ShardError> {
    let statuses = home.read(vec![key_of(name)]).await;
    let mut round = Round::new(clock(home.node), home.node.time.now().stamp_ms);
    // A read has no effect, whatever its error is.
    round.add_run(
        name,
        schedule,
        statuses.map_err(|_| ShardError::NotAvailable)?[0],
    );
    append(home, round.finish().jobs.expect("a run has a job")).await
}

/// Returns the offset of the first job, after the commit.
async fn append(
    home: Home<'_>,
    (records, changes): (Bytes, Box<BatchIds>),
) -> Result<Offset, ShardError> {
    let permit = RequestContext::internal(home.node).may(op::Write, Topic(home.name()));
    let permit = permit.expect("the broker has all rights");
    let sent = Sent {
        records,
        memory: None,
        schedules: Some(changes),
    };
    let rejected = |error| match error {
        ProduceError::Refused(error) => error,
        other => ShardError::Unsuitable(other.to_string()),
    };
    let mut handover = Handover::default();
    let terms = (Wait::InSync, home.node.env.now_ms());
    let produced = (home.service()).produce(permit, PARTITION, sent, terms, &mut handover);
    let (appending, rest) = produced.map_err(rejected)?;
    OptionFuture::from(rest)
        .await
        .transpose()
        .map_err(rejected)?;
    handover.send_to_mailboxes(&home.node.router).await;
    let appended = appending.result.await.unwrap_or(Err(ShardError::Closing))?;
    Ok(appended.base_offset)
}
