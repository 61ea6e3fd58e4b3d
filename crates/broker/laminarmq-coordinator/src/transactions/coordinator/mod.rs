//! The coordinator of the transactional ids of one partition.
//!
//! An id has at most one proposal in flight, so every decision is made on its committed record. Requests that arrive meanwhile wait
//! in a queue, and then share the next proposal.

mod admin;
mod expiry;
mod life_cycle;
mod serving;

use self::serving::Activity;
use super::command::Change;
use super::foreign::ForeignCommit;
use super::request::{Output, Request, Response};
use super::rules::Operation;
use super::state::{State, id_bytes};
use crate::life_cycle::{LifeCycle, Phase, Progress};
use laminarmq_metadata::host::{Host, LogEvent, ProposalToken, Random};
use laminarmq_types::limits::{
    GROUP_CHECKPOINT_BYTES_MIN, PRODUCER_EPOCH_MAX, TRANSACTION_REQUESTS_MAX,
    TRANSACTION_STATE_BYTES_MAX, TRANSACTION_TIMEOUT_MAX, TRANSACTIONAL_ID_BYTES_MAX,
    TRANSACTIONAL_ID_RETENTION,
};
use laminarmq_types::time::Now;
use laminarmq_types::transactions::{
    Ending, Outcome, Participant, Protocol, Question, TransactionError, TransactionRef, Verdict,
};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

type Outputs<R> = Vec<Output<R>>;

#[derive(Debug, Clone, Copy)]
pub struct CoordinatorConfig {
    /// New ids are refused at this size of the state. The partitions of transactions may use a quarter more.
    pub state_bytes: u64,
    /// Minimum size of the commands between two checkpoints.
    pub checkpoint_bytes: u64,
    /// A producer gets a new id instead of a higher epoch.
    pub epoch_max: i16,
    /// An id without an open transaction is forgotten after this time without a change.
    pub id_expiry: Duration,
}

impl Default for CoordinatorConfig {
    fn default() -> Self {
        Self {
            state_bytes: TRANSACTION_STATE_BYTES_MAX,
            checkpoint_bytes: GROUP_CHECKPOINT_BYTES_MIN,
            epoch_max: PRODUCER_EPOCH_MAX,
            id_expiry: TRANSACTIONAL_ID_RETENTION,
        }
    }
}

/// A marker that the caller must take to the leader of a partition. It may be lost.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MarkerOrder {
    pub transactional_id: Arc<str>,
    pub participant: Participant,
    pub ending: Ending,
}

/// See the module's documentation. `R` is the reply handle of a request; each is returned exactly once.
pub struct Coordinator<R> {
    pub(crate) config: CoordinatorConfig,
    random: Random,
    progress: Progress,
    pub(crate) state: State,
    pub(crate) host: Host<State, R>,
    /// The ids that have a transaction, a proposal or waiting requests.
    activities: BTreeMap<Arc<str>, Activity<R>>,
    /// Number of requests in their queues.
    waiting: usize,
    markers: Vec<MarkerOrder>,
    next_tick: Duration,
    expiry_due: Duration,
    next_warning: Duration,
    first_producer_id: i64,
    /// Whether [`Change::Recovered`] is in flight. A record that is written meanwhile would undo it.
    is_fencing: bool,
    /// Whether the last check of the expiry found no id to remove.
    is_exhausted: bool,
}

impl<R> Coordinator<R> {
    pub fn new(config: CoordinatorConfig, random: Random) -> Self {
        Self {
            host: Host::new(config.checkpoint_bytes),
            config,
            random,
            progress: Progress::default(),
            state: State::default(),
            activities: BTreeMap::new(),
            waiting: 0,
            markers: Vec::new(),
            next_tick: Duration::ZERO,
            expiry_due: Duration::ZERO,
            next_warning: Duration::ZERO,
            first_producer_id: 0,
            is_fencing: false,
            is_exhausted: false,
        }
    }

    /// Processes an event of the partition. After an error, the state is incomplete and the node must stop.
    pub fn on_event(
        &mut self,
        event: LogEvent,
        now: Now,
        out: &mut Outputs<R>,
    ) -> Result<(), String> {
        self.on_log_event(event, now, out)
    }

    /// Processes a proposal that could not be handed to the partition.
    pub fn on_not_proposed(&mut self, token: ProposalToken, now: Now, out: &mut Outputs<R>) {
        self.on_proposed(token, false, now, out);
    }

    /// Returns the markers to send. Pass each one that its partition has committed to [`Self::on_marked`].
    pub fn take_markers(&mut self) -> Vec<MarkerOrder> {
        std::mem::take(&mut self.markers)
    }

    /// Approximate size of the state in bytes.
    pub fn memory(&self) -> u64 {
        self.state.bytes() + self.state.foreign_bytes()
    }

    /// Sets the first producer id that this process has allocated. Lower ones get no further epoch: the data directory may be a snapshot,
    /// after which they have had more.
    pub fn set_first_producer_id(&mut self, id: i64) {
        self.first_producer_id = id;
    }

    /// After a restore: aborts all open transactions, and fences all producers. The response is a [`Response::Aborted`].
    pub fn fence_all(&mut self, reply: R, out: &mut Outputs<R>) {
        let checked = if self.is_fencing {
            Err(TransactionError::Loading)
        } else {
            self.check_active()
        };
        if let Err(error) = checked {
            return out.push(Output::Reply {
                reply,
                answer: Err(error),
            });
        }
        let open = self
            .state
            .all()
            .filter(|(_, it)| it.record.is_ongoing())
            .count();
        let token = self.host.propose(Change::Recovered);
        self.host.hold(token, reply, Ok(Response::Aborted(open)));
        self.is_fencing = true;
        self.advance(out);
    }

    /// After a restore of single partitions: begins to abort the open transactions that may have lost records there. Returns their
    /// number; call it again until that is 0.
    pub fn abort_in(
        &mut self,
        is_restored: impl Fn(&Participant) -> bool,
    ) -> Result<usize, TransactionError> {
        self.check_active()?;
        let mut count = 0;
        for (id, activity) in &mut self.activities {
            if self.state.get(id).is_some_and(|stored| {
                stored.record.is_ongoing() && stored.participants.iter().any(&is_restored)
            }) {
                activity.wake();
                count += 1;
            }
        }
        Ok(count)
    }

    /// Processes a request of a producer.
    pub fn handle(&mut self, id: &str, request: Request, reply: R, now: Now, out: &mut Outputs<R>) {
        let is_valid = |ms| {
            u64::try_from(ms)
                .is_ok_and(|ms| ms > 0 && Duration::from_millis(ms) <= TRANSACTION_TIMEOUT_MAX)
        };
        match request {
            Request::Init { timeout_ms, .. } if !is_valid(timeout_ms) => {
                let answer = Err(TransactionError::Timeout);
                out.push(Output::Reply { reply, answer });
            }
            Request::End {
                producer,
                outcome: Outcome::Commit,
                ..
            } if self.state.has_foreign_commit(id, producer) => {
                self.answer_after(
                    Ok(Change::Barrier),
                    reply,
                    Response::Producer(producer),
                    out,
                );
            }
            request => self.submit(id, Operation::Client(request), reply, now, out),
        }
    }

    /// Stores a commit of another cluster. These have a quarter of the memory of ids in addition to it.
    pub fn store_foreign(
        &mut self,
        id: &str,
        commit: ForeignCommit,
        reply: R,
        now: Now,
        out: &mut Outputs<R>,
    ) {
        let bytes = self.state.foreign_bytes() + self.host.bytes() + id_bytes(id);
        let change = if !(1..=TRANSACTIONAL_ID_BYTES_MAX).contains(&id.len()) {
            Err(TransactionError::Id)
        } else if commit.producer.id < 0 || commit.producer.epoch < 0 {
            Err(TransactionError::UnknownProducer)
        } else if (self.state.get(id)).is_some_and(|it| it.knows(commit.producer.id)) {
            Err(TransactionError::Fenced)
        } else if bytes > self.config.state_bytes / 4 && !self.state.foreign().contains_key(id) {
            Err(TransactionError::TooManyIds)
        } else {
            let id = id.to_owned();
            Ok(Change::PutForeign { id, commit })
        };
        self.expiry_due = (self.expiry_due).min(now.mono.saturating_add(self.expiry_interval()));
        self.answer_after(change, reply, Response::Producer(commit.producer), out);
    }

    /// Responds once a change is committed that concerns no record of ours.
    fn answer_after(
        &mut self,
        change: Result<Change, TransactionError>,
        reply: R,
        response: Response,
        out: &mut Outputs<R>,
    ) {
        match self.check_capacity().and(change) {
            Ok(change) => {
                let token = self.host.propose(change);
                self.host.hold(token, reply, Ok(response));
                self.advance(out);
            }
            Err(error) => out.push(Output::Reply {
                reply,
                answer: Err(error),
            }),
        }
    }

    /// Processes a question of a participant. The response is a [`Response::Verdict`].
    pub fn ask(&mut self, question: Question, reply: R, now: Now, out: &mut Outputs<R>) {
        match question {
            Question::Join(join) => {
                let operation = match join.protocol {
                    Protocol::Classic => Operation::Verify(join.producer, join.participant),
                    protocol => Operation::Client(Request::Add {
                        producer: join.producer,
                        participants: vec![join.participant],
                        protocol,
                    }),
                };
                self.submit(&join.transactional_id, operation, reply, now, out);
            }
            Question::Resolve(it) => match self.open_transaction(it) {
                // This verdict has no effect, so it needs no commit.
                Some(verdict) => out.push(Output::Reply {
                    reply,
                    answer: Ok(Response::Verdict(verdict)),
                }),
                None => self.end_of(it, reply, now, out),
            },
            Question::Abort(it) => self.end_of(it, reply, now, out),
        }
    }

    fn open_transaction(&self, it: TransactionRef) -> Option<Verdict> {
        let record = self.state.of_writer(it.producer_id)?.1.record;
        (record.is_ongoing() && (record.writer.id, record.number) == (it.producer_id, it.number))
            .then(|| Verdict::Open(record.transaction(it.coordinator)))
    }

    fn end_of(&mut self, it: TransactionRef, reply: R, now: Now, out: &mut Outputs<R>) {
        if let Some((id, _)) = self.state.of_writer(it.producer_id) {
            return self.submit(&Arc::clone(id), Operation::Abort(it), reply, now, out);
        }
        let verdict = Verdict::Ended(it.aborted(now.wall_ms));
        self.answer_after(Ok(Change::Barrier), reply, Response::Verdict(verdict), out);
    }

    fn submit(&mut self, id: &str, operation: Operation, reply: R, now: Now, out: &mut Outputs<R>) {
        let checked = match id.len() {
            1..=TRANSACTIONAL_ID_BYTES_MAX => self.check_capacity(),
            _ => Err(TransactionError::Id),
        };
        match checked {
            Ok(()) => self.enqueue(&id.into(), operation, reply, now),
            Err(error) => out.push(Output::Reply {
                reply,
                answer: Err(error),
            }),
        }
        self.advance(out);
    }

    fn check_active(&self) -> Result<(), TransactionError> {
        match self.progress.phase() {
            Phase::Active => Ok(()),
            Phase::Following => Err(TransactionError::NotCoordinator),
            Phase::Recovering => Err(TransactionError::Loading),
        }
    }

    fn check_capacity(&self) -> Result<(), TransactionError> {
        self.check_active()?;
        if self.waiting >= TRANSACTION_REQUESTS_MAX || self.host.is_full() {
            return Err(TransactionError::Loading);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
