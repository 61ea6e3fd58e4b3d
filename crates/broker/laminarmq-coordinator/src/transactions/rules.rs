//! What requests do to the record of a transactional id. Several of them can change one draft, which becomes one command.

use super::record::{Record, Status};
use super::request::{Answer, Request, Response};
use super::state::{PARTICIPANT_BYTES, Stored};
use laminarmq_types::limits::TRANSACTION_PARTITIONS_MAX;
use laminarmq_types::transactions::{
    Ending, Outcome, Participant, Producer, Protocol, TransactionError, TransactionRef, Verdict,
};
use std::collections::BTreeSet;

/// What a client or a participant wants of a transactional id.
#[derive(Debug)]
pub(super) enum Operation {
    Client(Request),
    /// Confirms that a client has added the partition.
    Verify(Producer, Participant),
    /// Returns the end of the transaction, and aborts it first if it is open.
    Abort(TransactionRef),
}

/// The next record of an id.
pub(super) struct Draft<'a> {
    pub(super) record: Record,
    pub(super) added: BTreeSet<Participant>,
    /// `None` for a new id.
    pub(super) stored: Option<&'a Stored>,
    /// Bytes that further partitions may use.
    pub(super) room: u64,
    pub(super) coordinator: u32,
    pub(super) epoch_max: i16,
    /// See [`set_first_producer_id`](super::Coordinator::set_first_producer_id).
    pub(super) first_producer_id: i64,
    pub(super) now_ms: i64,
}

/// `None`: the operation must wait for the markers of the last transaction.
type Step = Option<Answer>;

impl Draft<'_> {
    pub(super) fn step(&mut self, operation: &Operation) -> Step {
        match *operation {
            Operation::Client(Request::Init {
                timeout_ms,
                current,
                spare_id,
            }) => self.init(timeout_ms.unsigned_abs(), current, spare_id),
            Operation::Client(Request::Add {
                producer,
                ref participants,
                protocol,
            }) => match self.check(producer) {
                Ok(()) if matches!(self.record.status, Status::Ending(_)) => None,
                checked => Some(checked.and_then(|()| self.add(participants, protocol))),
            },
            Operation::Client(Request::End {
                producer,
                outcome,
                protocol,
                spare_id,
            }) => self.end(producer, outcome, protocol, spare_id),
            Operation::Verify(producer, participant) => Some(self.verify(producer, participant)),
            Operation::Abort(it) => Some(Ok(Response::Verdict(Verdict::Ended(self.abort(it))))),
        }
    }

    /// After a restore, a partition may have a number that another producer id has used since. It must not get that one's outcome.
    fn abort(&mut self, it: TransactionRef) -> Ending {
        if it.producer_id == self.record.writer.id {
            if self.record.is_ongoing() && self.record.number == it.number {
                self.time_out();
            }
            return self.record.ending(it.number);
        }
        let mut ending = it.aborted(self.now_ms);
        if self.stored.is_some_and(|stored| stored.has_written(it)) {
            ending.outcome = self.record.ending(it.number).outcome;
        }
        ending
    }

    /// Aborts the open transaction. As in Kafka, only a producer of the second protocol can continue afterwards.
    pub(super) fn time_out(&mut self) {
        let may_continue = self.record.status == Status::Ongoing(Protocol::Version2);
        let previous = may_continue.then_some(self.record.producer);
        self.record.fence(previous, self.now_ms);
    }

    fn init(&mut self, timeout_ms: u32, current: Option<Producer>, spare_id: i64) -> Step {
        let is_repeated = current.is_some() && current == self.record.previous;
        if current.is_some_and(|it| it != self.record.producer) && !is_repeated {
            return Some(Err(TransactionError::Fenced));
        }
        if self.record.is_ongoing() {
            self.record.fence(current, self.now_ms);
        }
        if self.record.is_active() {
            return None;
        }
        self.record.producer = self
            .next_producer(!is_repeated, Some(spare_id))
            .and_then(|it| self.unique(it, Some(spare_id)))?;
        let record = &mut self.record;
        (record.previous, record.status) = (current, Status::Empty);
        (record.timeout_ms, record.updated_ms) = (timeout_ms, self.now_ms);
        Some(Ok(Response::Producer(record.producer)))
    }

    /// The current producer in its next or its current epoch, or the spare id if that epoch is too high.
    fn next_producer(&self, is_bumped: bool, spare_id: Option<i64>) -> Option<Producer> {
        let Producer { id, epoch } = self.record.producer;
        match epoch.saturating_add(is_bumped.into()) {
            epoch if epoch <= self.epoch_max => Some(Producer { id, epoch }),
            _ => spare_id.map(|id| Producer { id, epoch: 0 }),
        }
    }

    /// Replaces a producer id of which a later epoch may have been issued before a restore. The epoch continues, because Flink takes
    /// 0 for an id that was never used.
    fn unique(&self, next: Producer, spare_id: Option<i64>) -> Option<Producer> {
        if next.id < self.first_producer_id {
            spare_id.map(|id| Producer { id, ..next })
        } else {
            Some(next)
        }
    }

    fn check(&self, producer: Producer) -> Result<(), TransactionError> {
        let Record {
            producer: current,
            previous,
            writer,
            ..
        } = self.record;
        if producer == current && producer.epoch <= self.epoch_max {
            Ok(())
        } else if [Some(current), previous, Some(writer)]
            .iter()
            .flatten()
            .any(|it| it.id == producer.id)
            || self
                .stored
                .and_then(|it| it.former)
                .is_some_and(|it| it.id == producer.id)
        {
            Err(TransactionError::Fenced)
        } else {
            Err(TransactionError::UnknownProducer)
        }
    }

    /// The stored partitions of the open transaction.
    fn stored_participants(&self) -> Option<&BTreeSet<Participant>> {
        let stored = self
            .stored
            .filter(|it| it.record.number == self.record.number && self.record.is_ongoing());
        stored.map(|it| &it.participants)
    }

    fn has(&self, participant: &Participant) -> bool {
        self.added.contains(participant)
            || self
                .stored_participants()
                .is_some_and(|it| it.contains(participant))
    }

    fn add(&mut self, participants: &[Participant], protocol: Protocol) -> Answer {
        let new: BTreeSet<_> = participants
            .iter()
            .filter(|it| !self.has(it))
            .copied()
            .collect();
        let count = self.stored_participants().map_or(0, BTreeSet::len) + self.added.len();
        if count + new.len() > TRANSACTION_PARTITIONS_MAX {
            return Err(TransactionError::TooManyPartitions);
        }
        let room = self.room.checked_sub(PARTICIPANT_BYTES * new.len() as u64);
        self.room = room.ok_or(TransactionError::Concurrent)?;
        if !self.record.is_ongoing() {
            self.record.begin(protocol, self.now_ms);
        }
        self.added.extend(new);
        Ok(self.open())
    }

    fn verify(&self, producer: Producer, participant: Participant) -> Answer {
        self.check(producer)?;
        if self.record.is_ongoing() && self.has(&participant) {
            Ok(self.open())
        } else {
            Err(TransactionError::InvalidState)
        }
    }

    fn open(&self) -> Response {
        Response::Verdict(Verdict::Open(self.record.transaction(self.coordinator)))
    }

    fn end(
        &mut self,
        producer: Producer,
        outcome: Outcome,
        protocol: Protocol,
        spare_id: Option<i64>,
    ) -> Step {
        let is_previous = self.record.previous == Some(producer);
        let is_bumped = protocol == Protocol::Version2;
        match (self.record.status, self.check(producer)) {
            (Status::Ongoing(_), Ok(())) => {}
            (Status::Ending(_), Ok(())) if is_bumped => return None,
            // A client cannot know whether one of its writes has begun a transaction.
            (Status::Empty | Status::Ended(_), Ok(()))
                if is_bumped && outcome == Outcome::Abort => {}
            (Status::Ending(decided) | Status::Ended(decided), checked)
                if is_previous || checked.is_ok() && !is_bumped =>
            {
                return Some(self.end_again(decided == outcome, is_bumped, spare_id));
            }
            (_, checked) => return Some(checked.and(Err(TransactionError::InvalidState))),
        }
        let next = if is_bumped {
            self.next_producer(true, spare_id)
                .and_then(|it| self.unique(it, spare_id))
        } else {
            Some(producer)
        };
        let Some(next) = next else {
            return Some(Err(TransactionError::Concurrent));
        };
        let is_empty = !self.record.is_ongoing();
        if is_empty {
            self.record.begin(protocol, self.now_ms);
        }
        self.record.decide(outcome, self.now_ms);
        if is_empty {
            self.record.complete();
        }
        (self.record.producer, self.record.previous) = (next, is_bumped.then_some(producer));
        Some(Ok(Response::Producer(next)))
    }

    /// A client repeats the end of the last transaction, or ends one that has timed out.
    fn end_again(&mut self, is_same: bool, is_bumped: bool, spare_id: Option<i64>) -> Answer {
        if !is_same {
            return Err(TransactionError::InvalidState);
        }
        if is_bumped {
            let mut next = self.next_producer(false, spare_id);
            // After a timeout, this is where the epoch is issued.
            if self.record.ending(self.record.number).outcome == Outcome::Abort {
                next = next.and_then(|it| self.unique(it, spare_id));
            }
            self.record.producer = next.ok_or(TransactionError::Concurrent)?;
        }
        Ok(Response::Producer(self.record.producer))
    }
}
