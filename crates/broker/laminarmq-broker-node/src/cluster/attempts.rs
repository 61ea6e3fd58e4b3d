//! Repeats a request while its leader or coordinator changes, whatever the encoding of the request is.
//!
//! - A request whose repetition would add to its effect is repeated only while it has certainly had none.
//! - Once an attempt may have had an effect, only a success replaces its error. A later rejection says nothing about that attempt.
//! - No attempt but the first begins after the deadline.
//! - A request that succeeds at once costs no allocation and no timer here.

use super::LeaderCache;
use crate::limits::api::RETRY_PAUSE;
use laminarmq_control::queues::QueueError;
use laminarmq_control::queues::shares::LeaderError;
use laminarmq_kafka::ErrorCode;
use laminarmq_types::ShardError;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

/// What a request does at the node that accepts it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// It only reads.
    None,
    /// A repetition changes nothing more.
    Idempotent,
    /// Each repetition takes effect, as that of an append without a sequence does.
    Cumulative,
}

impl Effect {
    fn allows(self, retry: Retry) -> bool {
        match retry {
            Retry::Always => true,
            Retry::IfIdempotent => self != Self::Cumulative,
            Retry::Never => false,
        }
    }
}

/// Whether a request may be repeated after an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Retry {
    /// The attempt has had no effect, and the leader or the coordinator may change soon.
    Always,
    /// The attempt may have had an effect.
    IfIdempotent,
    /// Another attempt would get the same error.
    Never,
}

/// The error of one attempt.
pub trait Retryable: Clone {
    fn retry(&self) -> Retry;
}

/// The time until which a request is repeated. It uses the clock of the runtime, as the timeouts of the attempts do.
#[derive(Debug, Clone, Copy)]
pub struct Deadline<'a> {
    at: Instant,
    leaders: &'a LeaderCache,
    stopping: Option<&'a watch::Receiver<bool>>,
}

impl<'a> Deadline<'a> {
    pub fn after(wait: Duration, leaders: &'a LeaderCache) -> Self {
        Self {
            at: Instant::now() + wait,
            leaders,
            stopping: None,
        }
    }

    /// Also ends the repetitions once `stopping` is true.
    pub fn or_when(self, stopping: &'a watch::Receiver<bool>) -> Self {
        let stopping = Some(stopping);
        Self { stopping, ..self }
    }

    pub fn left(self) -> Duration {
        self.at.saturating_duration_since(Instant::now())
    }

    /// Waits for a change of a leader, or for [`RETRY_PAUSE`]. Returns whether there is time for another attempt.
    pub async fn pause(self) -> bool {
        let wait = self.left().min(RETRY_PAUSE);
        if !wait.is_zero() {
            let _ = timeout(wait, self.leaders.changes().changed()).await;
        }
        !self.left().is_zero() && self.stopping.is_none_or(|stopping| !*stopping.borrow())
    }
}

/// The failed attempts of one request.
#[derive(Debug)]
pub struct Attempts<E> {
    effect: Effect,
    /// The first error after which the request may have had an effect, or else the latest.
    error: Option<E>,
}

impl<E: Retryable> Attempts<E> {
    pub fn new(effect: Effect) -> Self {
        Self {
            effect,
            error: None,
        }
    }

    /// Adds a failed attempt, and returns the error that describes all of them.
    pub fn record(&mut self, error: E) -> &E {
        if !self.may_have_had_effect() {
            self.error = None;
        }
        self.error.get_or_insert(error)
    }

    /// The latest result of [`Self::record`].
    pub fn error(&self) -> Option<&E> {
        self.error.as_ref()
    }

    /// If so, a later attempt may find that its work is done already.
    pub fn may_have_had_effect(&self) -> bool {
        self.effect != Effect::None && self.error().map(E::retry) == Some(Retry::IfIdempotent)
    }

    /// Repeats `attempt`, which looks up the leader each time, and limits its own duration.
    pub async fn run<T, F: Future<Output = Result<T, E>>>(
        &mut self,
        deadline: Deadline<'_>,
        attempt: impl Fn() -> F,
    ) -> Result<T, E> {
        loop {
            let error = match attempt().await {
                Ok(response) => return Ok(response),
                Err(error) => error,
            };
            let may_repeat = self.effect.allows(error.retry());
            let error = self.record(error).clone();
            if !may_repeat || !deadline.pause().await {
                return Err(error);
            }
        }
    }

    /// As [`Self::run`], for a request with a result for each partition. `attempt` gets those that are still to be done, and
    /// returns a result for exactly those. `may_retry` can rule out a repetition that the error itself would allow.
    pub async fn run_each<T, F: Future<Output = BTreeMap<i32, Result<T, E>>>>(
        effect: Effect,
        deadline: Deadline<'_>,
        mut partitions: Vec<i32>,
        attempt: impl Fn(Vec<i32>) -> F,
        may_retry: impl Fn(&E) -> bool,
    ) -> BTreeMap<i32, Result<T, E>> {
        let mut results = BTreeMap::new();
        let mut failed = BTreeMap::<i32, Self>::new();
        loop {
            let mut latest = attempt(std::mem::take(&mut partitions)).await;
            for (&partition, result) in &mut latest {
                let Err(error) = result else { continue };
                if effect.allows(E::retry(error)) && may_retry(error) {
                    partitions.push(partition);
                }
                let attempts = failed.entry(partition).or_insert_with(|| Self::new(effect));
                *error = attempts.record(E::clone(error)).clone();
            }
            results.append(&mut latest);
            if partitions.is_empty() || !deadline.pause().await {
                return results;
            }
        }
    }
}

impl Retryable for ErrorCode {
    fn retry(&self) -> Retry {
        match *self {
            Self::NOT_LEADER_OR_FOLLOWER
            | Self::LEADER_NOT_AVAILABLE
            | Self::FENCED_LEADER_EPOCH
            | Self::UNKNOWN_LEADER_EPOCH
            | Self::OFFSET_NOT_AVAILABLE
            | Self::NOT_COORDINATOR
            | Self::COORDINATOR_NOT_AVAILABLE
            | Self::COORDINATOR_LOAD_IN_PROGRESS
            | Self::NOT_ENOUGH_REPLICAS => Retry::Always,
            // Another node may not have the latest metadata yet.
            Self::UNKNOWN_TOPIC_ID | Self::UNKNOWN_TOPIC_OR_PARTITION => Retry::Always,
            Self::REQUEST_TIMED_OUT | Self::NOT_ENOUGH_REPLICAS_AFTER_APPEND => Retry::IfIdempotent,
            _ => Retry::Never,
        }
    }
}

impl Retryable for ShardError {
    fn retry(&self) -> Retry {
        match self {
            Self::NotLeader => Retry::Always,
            Self::Unconfirmed => Retry::IfIdempotent,
            _ => Retry::Never,
        }
    }
}

impl Retryable for LeaderError {
    fn retry(&self) -> Retry {
        match self {
            Self::NoLeader => Retry::Always,
            Self::Unconfirmed => Retry::IfIdempotent,
            _ => Retry::Never,
        }
    }
}

impl Retryable for QueueError {
    fn retry(&self) -> Retry {
        match self {
            Self::Unavailable(_) => Retry::Always,
            Self::Unconfirmed(_) => Retry::IfIdempotent,
            _ => Retry::Never,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::{Cell, RefCell};
    use std::future::ready;

    type Outcome = Result<(), ErrorCode>;

    const DONE: Outcome = Ok(());
    const NO_LEADER: Outcome = Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    const UNCONFIRMED: Outcome = Err(ErrorCode::REQUEST_TIMED_OUT);
    const REJECTED: Outcome = Err(ErrorCode::POLICY_VIOLATION);

    /// The effect of a request, the outcomes of all attempts that it gets, and its result. There is time for three attempts.
    #[rustfmt::skip]
    const CASES: &[(Effect, &[Outcome], Outcome)] = &[
        (Effect::None,       &[UNCONFIRMED, DONE],                 DONE),
        (Effect::None,       &[UNCONFIRMED, REJECTED],             REJECTED),
        (Effect::None,       &[UNCONFIRMED, NO_LEADER, NO_LEADER], NO_LEADER),
        (Effect::Idempotent, &[NO_LEADER, REJECTED],               REJECTED),
        (Effect::Idempotent, &[UNCONFIRMED, NO_LEADER, DONE],      DONE),
        (Effect::Idempotent, &[UNCONFIRMED, REJECTED],             UNCONFIRMED),
        (Effect::Idempotent, &[NO_LEADER, UNCONFIRMED, NO_LEADER], UNCONFIRMED),
        (Effect::Cumulative, &[NO_LEADER, DONE],                   DONE),
        (Effect::Cumulative, &[NO_LEADER, NO_LEADER, NO_LEADER],   NO_LEADER),
        (Effect::Cumulative, &[NO_LEADER, UNCONFIRMED],            UNCONFIRMED),
        (Effect::Cumulative, &[REJECTED],                          REJECTED),
    ];

    fn three_attempts(leaders: &LeaderCache) -> Deadline<'_> {
        Deadline::after(RETRY_PAUSE * 5 / 2, leaders)
    }

    #[tokio::test(start_paused = true)]
    async fn result_says_whether_any_attempt_may_have_had_an_effect() {
        let leaders = LeaderCache::new();
        for case @ &(effect, outcomes, expected) in CASES {
            let count = Cell::new(0);
            let next = || {
                let number = count.replace(count.get() + 1);
                assert!(number < outcomes.len(), "too many attempts: {case:?}");
                outcomes[number]
            };
            let mut attempts = Attempts::new(effect);
            let alone = attempts.run(three_attempts(&leaders), || ready(next()));
            let result = alone.await;
            assert_eq!(
                (result, count.take()),
                (expected, outcomes.len()),
                "{case:?}"
            );

            let attempt = |_| ready(BTreeMap::from([(0, next())]));
            let deadline = three_attempts(&leaders);
            let result = Attempts::run_each(effect, deadline, vec![0], attempt, |_| true).await[&0];
            assert_eq!(
                (result, count.take()),
                (expected, outcomes.len()),
                "{case:?}"
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_partitions_that_may_still_succeed_are_repeated() {
        const FENCED: ErrorCode = ErrorCode::FENCED_LEADER_EPOCH;
        let leaders = LeaderCache::new();
        let outcomes = BTreeMap::from([(0, DONE), (1, NO_LEADER), (2, REJECTED), (3, Err(FENCED))]);
        let sent = RefCell::new(Vec::new());
        let attempt = |partitions: Vec<i32>| {
            let results = BTreeMap::from_iter(partitions.iter().map(|key| (*key, outcomes[key])));
            sent.borrow_mut().push(partitions);
            ready(results)
        };
        let deadline = three_attempts(&leaders);
        let may_retry = |code: &ErrorCode| *code != FENCED;
        let all = vec![0, 1, 2, 3];
        let results = Attempts::run_each(Effect::None, deadline, all, attempt, may_retry).await;
        assert_eq!(results, outcomes);
        assert_eq!(sent.take(), [vec![0, 1, 2, 3], vec![1], vec![1]]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_stops_repeats_nothing() {
        let leaders = LeaderCache::new();
        let (stop, stopping) = watch::channel(false);
        let deadline = three_attempts(&leaders).or_when(&stopping);
        assert!(deadline.pause().await);
        stop.send_replace(true);
        assert!(!deadline.pause().await);
    }
}
