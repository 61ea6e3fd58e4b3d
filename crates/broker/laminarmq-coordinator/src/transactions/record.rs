//! What is stored for a transactional id, apart from the partitions of its transaction.

use laminarmq_types::transactions::{Ending, Outcome, Producer, Protocol, Transaction};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Status {
    /// The producer has not begun a transaction.
    Empty,
    Ongoing(Protocol),
    /// The transaction is decided, and some markers may be missing.
    Ending(Outcome),
    Ended(Outcome),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Record {
    /// The producer that may use the id.
    pub(super) producer: Producer,
    /// What the same client was before, as long as it may not know of the change.
    pub(super) previous: Option<Producer>,
    /// The producer of the batches of transaction `number`.
    pub(super) writer: Producer,
    pub(super) status: Status,
    /// The current or the last transaction; 0 before the first.
    pub(super) number: u64,
    /// Which of the last 64 decided transactions were committed; the lowest bit is the newest one. Partitions that have lost a marker
    /// ask for it.
    pub(super) commits: u64,
    pub(super) timeout_ms: u32,
    /// Milliseconds since 1970.
    pub(super) started_ms: i64,
    /// The time of the last change of the status, in milliseconds since 1970.
    pub(super) updated_ms: i64,
}

impl Record {
    pub(super) fn new(producer: Producer, timeout_ms: u32, now_ms: i64) -> Self {
        Self {
            producer,
            previous: None,
            writer: producer,
            status: Status::Empty,
            number: 0,
            commits: 0,
            timeout_ms,
            started_ms: now_ms,
            updated_ms: now_ms,
        }
    }

    pub(super) fn is_ongoing(&self) -> bool {
        matches!(self.status, Status::Ongoing(_))
    }

    /// Whether it has a transaction that is not complete.
    pub(super) fn is_active(&self) -> bool {
        matches!(self.status, Status::Ongoing(_) | Status::Ending(_))
    }

    pub(super) fn begin(&mut self, protocol: Protocol, now_ms: i64) {
        self.number += 1;
        (self.status, self.writer, self.previous) =
            (Status::Ongoing(protocol), self.producer, None);
        (self.started_ms, self.updated_ms) = (now_ms, now_ms);
    }

    pub(super) fn decide(&mut self, outcome: Outcome, now_ms: i64) {
        assert!(self.is_ongoing(), "a transaction is decided once");
        self.commits = self.commits << 1 | u64::from(outcome == Outcome::Commit);
        (self.status, self.updated_ms) = (Status::Ending(outcome), now_ms);
    }

    /// Aborts the open transaction against the will of its producer. `previous` may still get the next epoch.
    pub(super) fn fence(&mut self, previous: Option<Producer>, now_ms: i64) {
        self.decide(Outcome::Abort, now_ms);
        self.producer.epoch = self.producer.epoch.saturating_add(1);
        self.previous = previous;
    }

    pub(super) fn complete(&mut self) {
        if let Status::Ending(outcome) = self.status {
            self.status = Status::Ended(outcome);
        }
    }

    /// Panics unless a coordinator may replace `before` with this record.
    pub(super) fn assert_follows(&self, before: &Self) {
        let decided = |it: &Self| it.number - u64::from(it.is_ongoing());
        assert!(
            decided(self) >= decided(before),
            "{before:?} is reopened as {self:?}"
        );
        if decided(self) - decided(before) < u64::BITS.into() {
            let outcome = |it: &Self| it.ending(decided(before)).outcome;
            assert_eq!(outcome(self), outcome(before), "a decision is revoked");
        }
        let now = self.producer;
        let then = before.producer;
        assert!(
            now.id != then.id || now.epoch >= then.epoch,
            "{now:?} follows {then:?}"
        );
        assert!(
            self.number > before.number || self.writer == before.writer,
            "a transaction has two writers"
        );
    }

    /// The open transaction.
    pub(super) fn transaction(&self, coordinator: u32) -> Transaction {
        Transaction {
            producer_id: self.writer.id,
            producer_epoch: self.writer.epoch,
            number: self.number,
            coordinator,
            started_ms: self.started_ms,
        }
    }

    /// The end of a transaction that is not open. One of which nothing is known counts as aborted.
    pub(super) fn ending(&self, number: u64) -> Ending {
        let decided = self.number - u64::from(self.is_ongoing());
        let age = decided
            .checked_sub(number)
            .and_then(|it| u32::try_from(it).ok());
        let bits = age.and_then(|age| self.commits.checked_shr(age));
        Ending {
            producer_id: self.writer.id,
            producer_epoch: self
                .writer
                .epoch
                .saturating_add((self.writer != self.producer).into()),
            number,
            outcome: match bits.unwrap_or(0) & 1 {
                1 => Outcome::Commit,
                _ => Outcome::Abort,
            },
            decided_ms: self.updated_ms,
        }
    }
}
