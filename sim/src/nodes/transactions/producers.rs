//! Transactional producers of both protocols. Some share a transactional id, and fence each other. They repeat requests, abort,
//! stall and crash, and their requests may arrive after later ones.
//!
//! The classic protocol cannot tell a late request from one of the next transaction. So, as with Kafka's clients, a producer takes a
//! new epoch after it has given up a write, and only its batches are late.

use std::collections::{BTreeMap, VecDeque};

use laminarmq_coordinator::groups::{self, Commit, GroupError, NewOffset, OffsetKey};
use laminarmq_coordinator::transactions::{Answer, Request, Response};
use laminarmq_kafka::Uuid;
use laminarmq_kafka::batch::{
    BatchBuilder, BatchLimits, Compression, NewRecord, ProducerStamp, validate_transactional,
};
use laminarmq_shard::{Ack, Append, Appended, TransactionInput};
use laminarmq_types::ShardError;
use laminarmq_types::topic_names::{GROUPS_TOPIC, TRANSACTIONS_TOPIC};
use laminarmq_types::transactions::{
    Join, Outcome, Participant, Producer, Protocol, TransactionError,
};

use super::checker::{self, Attempt, Fetched, Identities};
use super::{Caller, OUTPUT_PARTITIONS, OUTPUTS};
use crate::checkers::Broken;
use crate::clock::Time;
use crate::nodes::backup::Contents;
use crate::nodes::engine::{AppendCall, GroupReply};
use crate::nodes::world::{Event, World};

pub(in crate::nodes) const GROUP: &str = "transactional";
const TIMEOUT_MS: i32 = 4_000;
/// The transactional id and the protocol of each producer. The last three stop when the faults end, wherever they are.
const INSTANCES: [(&str, Protocol); 7] = [
    ("classic", Protocol::Classic),
    ("second", Protocol::Version2),
    ("shared classic", Protocol::Classic),
    ("shared second", Protocol::Version2),
    ("shared classic", Protocol::Classic),
    ("shared second", Protocol::Version2),
    ("abandoned", Protocol::Version2),
];
const SURVIVORS: usize = 4;

/// Each transaction has its own offset, so that it shows whether that transaction has committed.
pub(super) fn offset_key(attempt: usize) -> OffsetKey {
    let partition = i32::try_from(attempt).expect("a few thousand");
    OffsetKey {
        topic: Uuid([2; 16]),
        partition,
    }
}

#[derive(Default)]
pub(in crate::nodes) struct TransactionClients {
    instances: Vec<Instance>,
    pub(super) attempts: Vec<Attempt>,
    pub(in crate::nodes) identities: Identities,
}

#[derive(Default)]
struct Instance {
    producer: Option<Producer>,
    /// The next sequence number of each partition.
    sequences: BTreeMap<usize, i32>,
    attempt: Option<usize>,
    /// The last attempt whose commit was acknowledged.
    ended: Option<usize>,
    steps: VecDeque<Step>,
    /// Counts its steps.
    step: u64,
    /// It sends nothing until it has a response, or until then.
    waits_until: Time,
    /// The attempts of others that were in progress when it first sent its `Init`.
    rivals: Option<Vec<usize>>,
    is_done: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    /// With the current producer, if there is one.
    Init,
    /// A partition of the outputs, or else the offsets.
    Add(Option<usize>),
    Write {
        partition: usize,
        place: usize,
    },
    Offsets,
    End(Outcome),
}

/// A request of a producer, with everything that it knew when it sent it.
#[derive(Debug, Clone, Copy)]
pub(in crate::nodes) struct Late {
    instance: usize,
    number: u64,
    step: Step,
    producer: Option<Producer>,
    attempt: usize,
    sequence: i32,
}

impl TransactionClients {
    pub(in crate::nodes) fn new() -> Self {
        let instances = INSTANCES.iter().map(|_| Instance::default()).collect();
        Self {
            instances,

            ..Self::default()
        }
    }

    pub(in crate::nodes) fn len(&self) -> usize {
        self.instances.len()
    }

    pub(in crate::nodes) fn are_done(&self) -> bool {
        self.instances.iter().take(SURVIVORS).all(|it| it.is_done)
    }

    /// The values of the transactions that are known to be committed, with their partitions and offsets.
    pub(in crate::nodes) fn committed_records(
        &self,
    ) -> impl Iterator<Item = (&String, &(usize, u64))> {
        let committed = self.attempts.iter().filter(|it| it.is_committed());
        committed.flat_map(|it| &it.records)
    }

    /// A worker has got this record as a job.
    pub(in crate::nodes) fn read_as_committed(
        &mut self,
        offset: u64,
        value: &str,
    ) -> Result<(), Broken> {
        let record = Fetched {
            offset,
            value: value.to_owned(),
            is_aborted: false,
        };
        checker::fetched(&mut self.attempts, &[record])
    }

    /// Checks a complete point. Returns the number of its transactions.
    pub(in crate::nodes) fn check_restored(&self, contents: &Contents) -> Result<u64, Broken> {
        checker::restored(&self.attempts, contents)
    }

    pub(in crate::nodes) fn backup_begins(&mut self) {
        self.attempts.iter_mut().for_each(Attempt::backup_begins);
    }

    /// The producers go on.
    pub(in crate::nodes) fn restore(&mut self) {
        self.attempts.iter_mut().for_each(Attempt::restore);
    }

    /// Requests of the classic protocol do not name their transaction, so those producers must start again.
    pub(in crate::nodes) fn restore_unnoticed(&mut self) {
        self.attempts
            .iter_mut()
            .for_each(Attempt::restore_unnoticed);
        for (instance, (_, protocol)) in self.instances.iter_mut().zip(INSTANCES) {
            if protocol == Protocol::Classic {
                instance.restart();
            }
        }
    }
}

impl Instance {
    fn continue_with(&mut self, steps: impl IntoIterator<Item = Step>) {
        self.steps = steps.into_iter().collect();
        (self.step, self.waits_until) = (self.step + 1, Time::default());
    }

    fn next_step(&mut self) {
        let rest: Vec<_> = self.steps.drain(1..).collect();
        self.continue_with(rest);
    }

    /// Starts again as a new process does.
    fn restart(&mut self) {
        (self.producer, self.attempt, self.rivals) = (None, None, None);
        self.continue_with([Step::Init]);
    }

    fn set_producer(&mut self, producer: Producer) {
        if self.producer.replace(producer) != Some(producer) {
            self.sequences.clear();
        }
    }

    /// Aborts, while a write may still be in flight.
    fn give_up(&mut self, protocol: Protocol) {
        match protocol {
            Protocol::Classic => self.continue_with([Step::End(Outcome::Abort), Step::Init]),
            Protocol::Version2 => self.continue_with([Step::End(Outcome::Abort)]),
        }
    }
}

impl World {
    /// Sends the current request of a producer, unless it waits.
    pub(in crate::nodes) fn transact(&mut self, instance: usize) -> Result<(), Broken> {
        let (now, is_calm) = (self.clock.now(), self.is_calm());
        if self.transactions.instances[instance].is_done || is_calm && instance >= SURVIVORS {
            return Ok(());
        }
        let stalls = !is_calm && self.random.per_mille(if instance < 2 { 2 } else { 10 });
        self.within(if stalls { 8_000 } else { 60 }, Event::Transact(instance));
        if now < self.transactions.instances[instance].waits_until {
            return Ok(());
        }
        self.choose_steps(instance);
        let request = self.current_request(instance);
        self.transactions.instances[instance].waits_until =
            now.after_millis(self.random.pick(&[5, 300, 1_000]));
        let may_be_late = INSTANCES[instance].1 == Protocol::Version2 && request.step != Step::Init
            || matches!(request.step, Step::Write { .. });
        if may_be_late && !is_calm && self.random.per_mille(100) {
            self.counts.late_requests += 1;
            self.within(2_000, Event::Late(request));
            return Ok(());
        }
        self.deliver_request(request)
    }

    fn choose_steps(&mut self, instance: usize) {
        let (protocol, choice) = (
            INSTANCES[instance].1,
            if self.is_calm() {
                999
            } else {
                self.random.below(1_000)
            },
        );
        let it = &mut self.transactions.instances[instance];
        match it.steps.front() {
            None if it.producer.is_none() => it.restart(),
            None => self.begin(instance),
            Some(Step::Init) => {}
            Some(_) if choice < 5 => it.restart(),
            Some(Step::Write { .. } | Step::Offsets) if choice < 50 => it.give_up(protocol),
            Some(_) => {}
        }
    }

    fn begin(&mut self, instance: usize) {
        let is_classic = INSTANCES[instance].1 == Protocol::Classic;
        let mut steps = Vec::new();
        for place in 0..self.random.pick(&[1, 2, 3, 4]) {
            let partition = self.random.pick(&[0, OUTPUT_PARTITIONS - 1]);
            steps.extend(
                Some(Step::Add(Some(partition))).filter(|it| is_classic && !steps.contains(it)),
            );
            steps.push(Step::Write { partition, place });
        }
        if self.random.per_mille(600) {
            steps.extend(
                is_classic
                    .then_some(Step::Add(None))
                    .into_iter()
                    .chain([Step::Offsets]),
            );
        }
        let aborts = !self.is_calm() && self.random.per_mille(300);
        steps.push(Step::End(if aborts {
            Outcome::Abort
        } else {
            Outcome::Commit
        }));
        let clients = &mut self.transactions;
        clients.instances[instance].attempt = Some(clients.attempts.len());
        clients.instances[instance].continue_with(steps);
        clients.attempts.push(Attempt::default());
    }

    fn current_request(&mut self, instance: usize) -> Late {
        let clients = &mut self.transactions;
        let others = clients
            .instances
            .iter()
            .zip(INSTANCES)
            .filter(|(_, it)| it.0 == INSTANCES[instance].0);
        let rivals = others.filter_map(|(it, _)| it.attempt).collect();
        let it = &mut clients.instances[instance];
        let (step, attempt) = (it.steps[0], it.attempt.unwrap_or(0));
        let mut sequence = 0;
        match step {
            Step::Init if it.producer.is_none() => drop(it.rivals.get_or_insert(rivals)),
            Step::End(Outcome::Commit) => clients.attempts[attempt].is_commit_sent = true,
            Step::Write { partition, .. } => {
                sequence = it.sequences.get(&partition).copied().unwrap_or(0);
            }
            _ => {}
        }
        Late {
            instance,
            number: it.step,
            step,
            producer: it.producer,
            attempt,
            sequence,
        }
    }

    pub(in crate::nodes) fn deliver_request(&mut self, request: Late) -> Result<(), Broken> {
        let (name, protocol) = INSTANCES[request.instance];
        let (topic, partition) = match request.step {
            Step::Write { partition, .. } | Step::Add(Some(partition)) => (OUTPUTS, partition),
            _ => (GROUPS_TOPIC, 0),
        };
        let is_write = matches!(request.step, Step::Write { .. } | Step::Offsets);
        let receiver = if is_write {
            self.connect(topic, partition)
        } else {
            self.connect(TRANSACTIONS_TOPIC, 0)
        };
        let (Some((id, group, (_, _, term))), Some(participant)) =
            (receiver, self.participant(topic, partition))
        else {
            return Ok(());
        };
        self.note(format_args!("{id} gets {request:?}"));
        let caller = Caller::Producer {
            instance: request.instance,
            step: request.number,
            term,
        };
        let Some(producer) = request.producer.filter(|_| is_write) else {
            let Some(spare_id) = self.next_producer_id(id)? else {
                return Ok(());
            };
            let request = Self::coordinator_request(request, participant, spare_id);
            self.coordinate_transactions(id, |it, now, out| {
                it.handle(name, request, caller, now, out);
            });
            return Ok(());
        };
        let join = Join {
            transactional_id: name.to_owned(),
            coordinator: 0,
            producer,
            participant,
            protocol,
        };
        if let Step::Write { place, .. } = request.step {
            let append = Append {
                group,
                batch: batch(
                    producer,
                    request.sequence,
                    &checker::value(request.attempt, place),
                ),
                ack: Ack::Quorum { min_in_sync: 1 },
                roll_before_ms: None,
                ids: None,
                reply: Some(AppendCall::Transaction(caller)),
            };
            self.take_part(id, group, TransactionInput::Append(append, join));
            return Ok(());
        }
        let offset = NewOffset {
            key: offset_key(request.attempt),
            offset: 1,
            leader_epoch: -1,
            metadata: None,
        };
        let commit = Commit {
            generation: -1,
            offsets: vec![offset],
            ..Commit::default()
        };
        let request = groups::Request::CommitInTransaction(commit, Box::new(join));
        self.coordinate(id, group, |it, now, out| {
            it.handle(GROUP, request, GroupReply::Transaction(caller), now, out);
        })
    }

    fn participant(&self, topic: &str, partition: usize) -> Option<Participant> {
        let topic = self
            .ids
            .iter()
            .find_map(|id| self.state_of(*id)?.topic(topic))?
            .id;
        Some(Participant {
            topic,
            partition: i32::try_from(partition).ok()?,
        })
    }

    fn coordinator_request(request: Late, participant: Participant, spare_id: i64) -> Request {
        let protocol = INSTANCES[request.instance].1;
        match (request.step, request.producer) {
            (Step::End(outcome), Some(producer)) => Request::End {
                producer,
                outcome,
                protocol,
                spare_id: Some(spare_id),
            },
            (Step::Add(_), Some(producer)) => Request::Add {
                producer,
                participants: vec![participant],
                protocol,
            },
            (_, current) => Request::Init {
                timeout_ms: TIMEOUT_MS,
                current,
                spare_id,
            },
        }
    }

    /// The step that a response belongs to, unless the producer has moved on.
    fn awaited(&self, instance: usize, number: u64) -> Option<Step> {
        let it = &self.transactions.instances[instance];
        it.steps.front().copied().filter(|_| it.step == number)
    }

    pub(super) fn on_coordinator_response(&mut self, instance: usize, number: u64, answer: Answer) {
        self.note(format_args!(
            "producer {instance}, step {number}: {answer:?}"
        ));
        let (Some(step), is_calm) = (self.awaited(instance, number), self.is_calm()) else {
            return;
        };
        let response = match answer {
            Ok(response) => response,
            Err(error) => return self.on_error(instance, step, error),
        };
        let TransactionClients {
            instances,
            attempts,
            identities,
        } = &mut self.transactions;
        let it = &mut instances[instance];
        if let Response::Producer(producer) = response {
            if it.producer != Some(producer) {
                identities.issue_epoch(producer.id, producer.epoch);
            }
            self.counts.rotations +=
                u64::from(it.producer.is_some_and(|before| before.id != producer.id));
            it.set_producer(producer);
        }
        for rival in it.rivals.take().into_iter().flatten() {
            attempts[rival].is_fenced |= !attempts[rival].is_commit_sent;
            self.counts.fenced_transactions += u64::from(attempts[rival].is_fenced);
        }
        it.next_step();
        match (step, it.attempt.take_if(|_| matches!(step, Step::End(_)))) {
            (Step::End(Outcome::Commit), Some(attempt)) => {
                attempts[attempt].commit_acknowledged();
                self.counts.commits += 1;
                (it.is_done, it.ended) = (is_calm, Some(attempt));
                for (value, (partition, offset)) in attempts[attempt].records.clone() {
                    self.expect_in_backups(OUTPUTS, partition, [(offset, value)]);
                }
            }
            (_, Some(attempt)) => {
                attempts[attempt].abort_acknowledged();
                self.counts.aborts += 1;
            }
            (_, None) => {}
        }
    }

    pub(super) fn on_write_response(
        &mut self,
        instance: usize,
        number: u64,
        result: Result<Appended, ShardError>,
    ) {
        self.note(format_args!(
            "producer {instance}, step {number}: {result:?}"
        ));
        let Some(step @ Step::Write { partition, place }) = self.awaited(instance, number) else {
            return;
        };
        let TransactionClients {
            instances,
            attempts,
            ..
        } = &mut self.transactions;
        let it = &mut instances[instance];
        match (result, it.attempt) {
            (Ok(appended), Some(attempt)) => {
                if let Some(ended) = it.ended.take() {
                    attempts[ended].is_complete = true;
                }
                let at = (partition, appended.base_offset.get());
                attempts[attempt]
                    .records
                    .insert(checker::value(attempt, place), at);
                *it.sequences.entry(partition).or_default() += 1;
                it.next_step();
            }
            (Err(ShardError::Transaction(error)), _) => self.on_error(instance, step, error),
            (Err(ShardError::OldProducerEpoch { .. } | ShardError::SequenceGap { .. }), _) => {
                it.give_up(INSTANCES[instance].1);
            }
            _ => {}
        }
    }

    pub(super) fn on_offsets_response(
        &mut self,
        instance: usize,
        number: u64,
        term: u32,
        result: Result<(), GroupError>,
    ) {
        let Some(step) = self.awaited(instance, number) else {
            return;
        };
        let it = &mut self.transactions.instances[instance];
        match (result, it.attempt) {
            (Ok(()), Some(attempt)) => {
                self.transactions.attempts[attempt].offset_term = Some(term);
                it.next_step();
            }
            (Err(GroupError::Transaction(error)), _) => self.on_error(instance, step, error),
            _ => {}
        }
    }

    fn on_error(&mut self, instance: usize, step: Step, error: TransactionError) {
        let (it, now) = (&mut self.transactions.instances[instance], self.clock.now());
        match (error, step) {
            (
                TransactionError::NotCoordinator
                | TransactionError::Loading
                | TransactionError::Concurrent,
                _,
            ) => {}
            (_, Step::Write { .. } | Step::Offsets) => it.give_up(INSTANCES[instance].1),
            _ => {
                it.restart();
                // Otherwise two producers of an id would do nothing but fence each other.
                it.waits_until = now.after_millis(self.random.below(4_000));
            }
        }
    }
}

fn batch(
    producer: Producer,
    base_sequence: i32,
    value: &str,
) -> laminarmq_kafka::batch::CheckedBatch {
    let mut builder = BatchBuilder::new(Compression::None);
    builder.set_producer(Some(ProducerStamp {
        id: producer.id,
        epoch: producer.epoch,
        base_sequence,
    }));
    let record = NewRecord {
        value: Some(value.as_bytes()),
        ..NewRecord::default()
    };
    builder.push(&record).expect("a small record");
    validate_transactional(builder.build_transactional(), &BatchLimits::default())
        .expect("a valid batch")
}
