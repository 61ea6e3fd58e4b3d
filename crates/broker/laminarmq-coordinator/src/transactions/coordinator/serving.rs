//! Moves each transactional id on: serves its queue, sends its markers, and ends its transaction when the time is up.

use super::{Coordinator, MarkerOrder, Outputs};
use crate::life_cycle::LifeCycle;
use crate::transactions::command::Change;
use crate::transactions::coordinator_for;
use crate::transactions::record::{Record, Status};
use crate::transactions::request::{Answer, Output, Request, Response};
use crate::transactions::rules::{Draft, Operation};
use crate::transactions::state::id_bytes;
use laminarmq_types::limits::{MARKER_RETRY, TRANSACTION_WAIT_MAX};
use laminarmq_types::time::Now;
use laminarmq_types::transactions::{Participant, Producer, TransactionError};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

/// Interval at which the deadlines of all active ids are checked.
const TICK: Duration = Duration::from_millis(100);
/// Minimum time between two warnings about the memory.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// What the leader has in memory about an id.
pub(super) struct Activity<R> {
    pub(super) queue: VecDeque<Queued<R>>,
    /// Whether a proposal is in flight.
    pub(super) is_writing: bool,
    /// The number and the status of the committed record to which the next two fields belong.
    stage: Option<(u64, Status)>,
    /// When the open transaction times out, or the markers are sent again.
    deadline: Duration,
    /// The partitions that have not confirmed their marker.
    unmarked: BTreeSet<Participant>,
}

pub(super) struct Queued<R> {
    operation: Operation,
    pub(super) reply: R,
    deadline: Duration,
}

impl<R> Default for Activity<R> {
    fn default() -> Self {
        Self {
            queue: VecDeque::new(),
            is_writing: false,
            stage: None,
            deadline: Duration::MAX,
            unmarked: BTreeSet::new(),
        }
    }
}

impl<R> Activity<R> {
    /// Lets the next tick look at the record. An open transaction then times out.
    pub(super) fn wake(&mut self) {
        self.deadline = Duration::ZERO;
    }

    /// The partitions that have not confirmed their marker; `None` unless this record is of a decided transaction.
    pub(super) fn unmarked(&self, record: &Record) -> Option<&BTreeSet<Participant>> {
        let is_ending = matches!(record.status, Status::Ending(_))
            && self.stage == Some((record.number, record.status));
        is_ending.then_some(&self.unmarked)
    }
}

impl<R> Coordinator<R> {
    pub(super) fn enqueue(&mut self, id: &Arc<str>, operation: Operation, reply: R, now: Now) {
        let deadline = now.mono.saturating_add(TRANSACTION_WAIT_MAX);
        let activity = self.activities.entry(Arc::clone(id)).or_default();
        activity.queue.push_back(Queued {
            operation,
            reply,
            deadline,
        });
        self.waiting += 1;
        // Behind requests that wait for markers, each new one would look at all of them again.
        let is_blocked = activity.queue.len() > 1 && !activity.unmarked.is_empty();
        if !is_blocked {
            self.serve(id, now);
        }
    }

    /// Records that a partition has committed a marker, or was deleted.
    pub fn on_marked(&mut self, order: &MarkerOrder, now: Now, out: &mut Outputs<R>) {
        let id = &order.transactional_id;
        let is_current = self.state.get(id).is_some_and(|stored| {
            (stored.record.writer.id, stored.record.number)
                == (order.ending.producer_id, order.ending.number)
        });
        if let Some(activity) = self.activities.get_mut(id).filter(|_| is_current)
            && activity.unmarked.remove(&order.participant)
            && activity.unmarked.is_empty()
        {
            self.serve(id, now);
            self.advance(out);
        }
    }

    /// Proposes what the queue and the deadline of an id require.
    pub(super) fn serve(&mut self, id: &Arc<str>, now: Now) {
        let mut activity = self.activities.remove(id).unwrap_or_default();
        if !activity.is_writing && !self.is_fencing {
            self.follow_record(id, &mut activity, now);
            self.write(id, &mut activity, now);
        }
        let is_active = self.state.get(id).is_some_and(|it| it.record.is_active());
        if is_active || activity.is_writing || !activity.queue.is_empty() {
            self.activities.insert(Arc::clone(id), activity);
        }
    }

    /// Starts to watch an id that the log has left active. What is due already is written by the next tick.
    pub(super) fn activate(&mut self, id: Arc<str>, now: Now) {
        let mut activity = Activity::default();
        self.follow_record(&id, &mut activity, now);
        self.activities.insert(id, activity);
    }

    /// Starts the timeout or the markers that belong to the committed record, and repeats the markers when they are due.
    fn follow_record(&mut self, id: &Arc<str>, activity: &mut Activity<R>, now: Now) {
        let Some(stored) = self.state.get(id) else {
            return;
        };
        let record = stored.record;
        let stage = Some((record.number, record.status));
        if std::mem::replace(&mut activity.stage, stage) != stage {
            (activity.deadline, activity.unmarked) = match record.status {
                Status::Ongoing(_) => (
                    now.mono.saturating_add(time_left(&record, now)),
                    BTreeSet::new(),
                ),
                Status::Ending(_) => (now.mono, stored.participants.clone()),
                Status::Empty | Status::Ended(_) => (Duration::MAX, BTreeSet::new()),
            };
        }
        if activity.deadline <= now.mono && !activity.unmarked.is_empty() {
            activity.deadline = now.mono.saturating_add(MARKER_RETRY);
            self.markers
                .extend(activity.unmarked.iter().map(|participant| MarkerOrder {
                    transactional_id: Arc::clone(id),
                    participant: *participant,
                    ending: record.ending(record.number),
                }));
        }
    }

    fn write(&mut self, id: &Arc<str>, activity: &mut Activity<R>, now: Now) {
        let is_due = activity.deadline <= now.mono;
        if activity.queue.is_empty() && !is_due {
            // The end of a transaction is written with the next request, which saves a sync.
            return;
        }
        let stored = self.state.get(id);
        let Some(record) = stored.map(|it| it.record) else {
            return self.create(id, activity, now);
        };

        let mut draft = Draft {
            record,
            added: BTreeSet::new(),
            stored,
            room: self.room_for_participants(),
            coordinator: coordinator_for(id),
            epoch_max: self.config.epoch_max,
            first_producer_id: self.first_producer_id,
            now_ms: now.wall_ms,
        };
        if record.is_ongoing() && is_due {
            tracing::info!(
                transactional_id = &**id,
                timeout_ms = record.timeout_ms,
                "aborting a transaction that has timed out"
            );
            draft.time_out();
        } else if activity.unmarked.is_empty() {
            draft.record.complete();
        }
        let answers = answer_queue(&mut activity.queue, |it| draft.step(it));
        if cfg!(debug_assertions) {
            draft.record.assert_follows(&record);
        }
        if draft.record != record || !answers.is_empty() {
            let record = draft.record;
            let added = draft.added.into_iter().collect();
            self.propose(
                activity,
                Change::Put {
                    id: id.to_string(),
                    record,
                    added,
                },
                answers,
            );
        }
    }

    /// Transactions keep their quarter also if the ids exceed the limit, as they do after it was lowered.
    fn room_for_participants(&self) -> u64 {
        let limit = self.config.state_bytes;
        let used = self.state.participant_bytes();
        let ids = (self.state.bytes() - used).min(limit);
        (limit + limit / 4 - ids).saturating_sub(used + self.host.bytes())
    }

    /// Serves the queue of an id that does not exist, up to the request that creates it.
    fn create(&mut self, id: &Arc<str>, activity: &mut Activity<R>, now: Now) {
        let has_room =
            self.state.bytes() + self.host.bytes() + id_bytes(id) <= self.config.state_bytes;
        let refusal = if has_room {
            None
        } else {
            Some(self.make_room(now))
        };
        self.expiry_due = self
            .expiry_due
            .min(now.mono.saturating_add(self.expiry_interval()));
        let mut created = None;
        let answers = answer_queue(&mut activity.queue, |operation| match *operation {
            _ if created.is_some() => None,
            Operation::Client(Request::Init { .. }) if refusal.is_some() => refusal.map(Err),
            Operation::Client(Request::Init {
                timeout_ms,
                spare_id: id,
                ..
            }) => {
                let producer = Producer { id, epoch: 0 };
                created = Some(Record::new(
                    producer,
                    timeout_ms.unsigned_abs(),
                    now.wall_ms,
                ));
                Some(Ok(Response::Producer(producer)))
            }
            _ => Some(Err(TransactionError::UnknownProducer)),
        });
        if answers
            .iter()
            .any(|(_, it)| *it == Err(TransactionError::TooManyIds))
        {
            self.report_full(id, now);
        }
        let id = id.to_string();
        let added = Vec::new();
        let change = match created {
            Some(record) => Change::Put { id, record, added },
            None => Change::Remove { id },
        };
        self.propose(activity, change, answers);
    }

    fn propose(&mut self, activity: &mut Activity<R>, change: Change, answers: Vec<(R, Answer)>) {
        let token = self.host.propose(change);
        activity.is_writing = true;
        self.waiting -= answers.len();
        for (reply, answer) in answers {
            self.host.hold(token, reply, answer);
        }
    }

    fn report_full(&mut self, transactional_id: &str, now: Now) {
        if self.next_warning <= now.mono {
            self.next_warning = now.mono.saturating_add(WARNING_INTERVAL);
            tracing::warn!(
                transactional_id,
                bytes_max = self.config.state_bytes,
                "rejected a new transactional id, because its partition of __transaction_state is full; existing ids still work. \
                 Reuse ids, lower --transactional-id-expiry, or raise --memory"
            );
        }
    }

    /// Processes expired deadlines.
    pub fn tick(&mut self, now: Now, out: &mut Outputs<R>) {
        if self.next_deadline().is_none_or(|due| due > now.mono) {
            return;
        }
        self.next_tick = now.mono.saturating_add(TICK);
        let is_due =
            |it: &Activity<R>| !it.is_writing && (it.deadline <= now.mono || !it.queue.is_empty());
        let due = self.activities.iter().filter(|(_, it)| is_due(it));
        for id in due.map(|(id, _)| Arc::clone(id)).collect::<Vec<_>>() {
            self.serve(&id, now);
            self.refuse_overdue(&id, now, out);
        }
        if self.expiry_due <= now.mono {
            self.expire(now);
        }
        self.advance(out);
    }

    fn refuse_overdue(&mut self, id: &str, now: Now, out: &mut Outputs<R>) {
        let queue = self.activities.get_mut(id).map(|it| &mut it.queue);
        let Some(queue) = queue else { return };
        while let Some(Queued { reply, .. }) = queue.pop_front_if(|it| it.deadline <= now.mono) {
            self.waiting -= 1;
            out.push(Output::Reply {
                reply,
                answer: Err(TransactionError::Concurrent),
            });
        }
    }

    /// The latest time for the next [tick](Self::tick).
    pub fn next_deadline(&self) -> Option<Duration> {
        self.check_active().ok()?;
        Some(if self.activities.is_empty() {
            self.expiry_due
        } else {
            self.next_tick
        })
    }
}

/// Removes the requests for which `step` has a response. The others keep their order.
fn answer_queue<R>(
    queue: &mut VecDeque<Queued<R>>,
    mut step: impl FnMut(&Operation) -> Option<Answer>,
) -> Vec<(R, Answer)> {
    let mut answers = Vec::new();
    for queued in std::mem::take(queue) {
        match step(&queued.operation) {
            Some(answer) => answers.push((queued.reply, answer)),
            None => queue.push_back(queued),
        }
    }
    answers
}

/// The time until an open transaction times out. A clock that may be wrong does not shorten it.
fn time_left(record: &Record, now: Now) -> Duration {
    let age = u64::try_from(now.expiry_ms.saturating_sub(record.started_ms)).unwrap_or(0);
    Duration::from_millis(u64::from(record.timeout_ms).saturating_sub(age))
}
