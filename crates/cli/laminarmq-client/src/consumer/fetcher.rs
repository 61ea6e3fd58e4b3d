//! Fetches from all leaders concurrently. Each leader has at most one request in flight, for all of its partitions
//! that are not finished.
//!
//! A partition is in at most one request at a time, and its position advances before the next request, so that records
//! are delivered in order and once. An error does not advance the position. A partition that is temporarily
//! unavailable does not block others: it is retried after a pause.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::fetch::{FetchPartition, FetchTopic, PartitionData};
use laminarmq_kafka::messages::{FetchRequest, FetchResponse};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::Assignment;
use super::backlog::{Backlog, WITHHELD_PATIENCE};
use super::delivery::{Delivery, next_offset};
use super::epochs::Checked;
use super::trouble::Trouble;
use crate::Right;
use crate::clock;
use crate::{Checkpoint, Client, ClientError, Isolation, Topic};
use laminarmq_admin::Partial;
use laminarmq_kafka::batch::AbortFilter;

/// Maximum time that a broker waits for new records before it responds without any.
const WAIT: Duration = Duration::from_millis(500);
/// Maximum size of a fetch response. A first batch that is larger is still returned.
const ANSWER_BYTES_MAX: i32 = 16 << 20;
/// Maximum size per partition in a fetch response.
const PARTITION_BYTES_MAX: i32 = 4 << 20;
/// Timeout if all partitions fail. It is longer than for a request, since a reader that follows the log waits anyway.
const PATIENCE: Duration = Duration::from_secs(60);
/// The same timeout for a reader that stops at an end offset.
const END_PATIENCE: Duration = Duration::from_secs(15);

/// What a response has for each of its partitions.
type Results = Vec<(i32, Result<Option<Delivery>, ClientError>)>;
type Out = mpsc::Sender<Result<Delivery, ClientError>>;

#[derive(Debug)]
struct Slot {
    position: i64,
    /// See [`Checkpoint::leader_epoch`].
    leader_epoch: Option<i32>,
    fence: Fence,
    to: Option<i64>,
    /// Whether the partition is known to have reached `to`. If it ends earlier, it has lost records.
    has_had_end: bool,
    in_flight: bool,
    /// [`Client::connections_opened`] before the last request.
    connections: u64,
    /// Set while the partition is temporarily unavailable.
    trouble: Option<Trouble>,
    /// Whether the leader has records at the position that its last response lacks.
    is_withheld: bool,
}

/// Which leader may serve the fetches of a partition; see [`super::epochs`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fence {
    Any,
    /// The position must be checked first.
    Unchecked,
    Epoch(i32),
}

impl Slot {
    fn checkpoint(&self) -> Checkpoint {
        Checkpoint {
            offset: self.position,
            leader_epoch: self.leader_epoch,
        }
    }

    fn is_done(&self) -> bool {
        self.to.is_some_and(|to| self.position >= to)
    }
}

/// A response or its error, with the requested partitions.
struct Answer {
    node: i32,
    partitions: Vec<i32>,
    result: Result<Response, ClientError>,
}

enum Response {
    Fetched(FetchResponse),
    Checked(Partial<Checked>),
}

/// The positions of all partitions, and the requests in flight.
#[derive(Debug)]
pub(super) struct Fetcher {
    client: Client,
    topic: String,
    /// The topic as it was at the start, if the fetcher goes back after a loss.
    rewinds_in: Option<Arc<Topic>>,
    /// Partitions that are not finished.
    slots: BTreeMap<i32, Slot>,
    /// The same partitions in the order of requests. One that returned records moves to the end, so that it does not
    /// starve the others.
    order: VecDeque<i32>,
    /// Leaders with a request in flight.
    busy: BTreeSet<i32>,
    partition_bytes: i32,
    /// Since when records are withheld, and none has arrived.
    starved_since: Option<Instant>,
    /// Names a partition whose records are withheld.
    withheld: watch::Sender<Option<ClientError>>,
}

impl Fetcher {
    pub(super) fn new(client: Client, topic: String, assignments: &[Assignment]) -> Self {
        let slots: BTreeMap<i32, Slot> = assignments
            .iter()
            .map(|assignment| {
                let slot = Slot {
                    position: assignment.from,
                    leader_epoch: None,
                    fence: Fence::Any,
                    to: assignment.to,
                    has_had_end: false,
                    in_flight: false,
                    connections: 0,
                    trouble: None,
                    is_withheld: false,
                };
                (assignment.partition, slot)
            })
            .filter(|(_, slot)| !slot.is_done())
            .collect();
        Self {
            client,
            topic,
            rewinds_in: None,
            order: slots.keys().copied().collect(),
            slots,
            busy: BTreeSet::new(),
            partition_bytes: PARTITION_BYTES_MAX,
            starved_since: None,
            withheld: watch::Sender::new(None),
        }
    }

    pub(super) fn rewinding(mut self, topic: Topic, leader_epochs: &BTreeMap<i32, i32>) -> Self {
        self.rewinds_in = Some(Arc::new(topic));
        for (partition, slot) in &mut self.slots {
            slot.leader_epoch = leader_epochs.get(partition).copied();
            slot.fence = Fence::Unchecked;
        }
        self
    }

    pub(super) fn backlog(&self) -> Backlog {
        Backlog(Some(self.withheld.subscribe()))
    }

    /// Returns the first delivery, of about this size, and fetches nothing ahead. The partitions must have had their end offsets.
    pub(super) async fn first(mut self, bytes: usize) -> Result<Option<Delivery>, ClientError> {
        self.partition_bytes = i32::try_from(bytes).unwrap_or(PARTITION_BYTES_MAX);
        (self.slots.values_mut()).for_each(|slot| slot.has_had_end = slot.to.is_some());
        // Nothing receives during a step. The one response bounds the deliveries.
        let (out, mut deliveries) = mpsc::channel(tokio::sync::Semaphore::MAX_PERMITS);
        let mut requests = JoinSet::new();
        while !self.slots.is_empty() && deliveries.is_empty() {
            self.step(&mut requests, &out).await?;
        }
        deliveries.try_recv().ok().transpose()
    }

    /// Runs until every partition is finished, an error is permanent, or the receiver is dropped.
    pub(super) async fn run(mut self, out: Out) {
        if let Err(error) = self.fetch_all(&out).await {
            let _ = out.send(Err(error)).await;
        }
    }

    async fn fetch_all(&mut self, out: &Out) -> Result<(), ClientError> {
        let mut requests = JoinSet::new();
        while !self.slots.is_empty() {
            if self.step(&mut requests, out).await? == Progress::NobodyListens {
                break;
            }
        }
        Ok(())
    }

    /// Sends the requests that are due, and takes one response.
    async fn step(
        &mut self,
        requests: &mut JoinSet<Answer>,
        out: &Out,
    ) -> Result<Progress, ClientError> {
        self.ask_idle_leaders(requests).await?;
        let idle = self.slots.values().filter(|slot| !slot.in_flight);
        let again = idle
            .filter_map(|slot| Some(slot.trouble.as_ref()?.again_at))
            .min();
        let pause = again.map_or(WAIT, |at| at.saturating_duration_since(clock::now()));
        let answer = tokio::select! {
            answer = requests.join_next(), if !requests.is_empty() => answer,
            () = clock::pause(pause), if again.is_some() => return Ok(Progress::None),
            else => unreachable!("a partition is asked for, or waits after some trouble"),
        };
        let answer = answer.expect("there are requests");
        let answer = answer.expect("a request neither panics nor is aborted");
        let progress = self.take(answer, out).await?;
        self.check_withheld(progress)?;
        Ok(progress)
    }

    /// Fails if a reader with end offsets has only waited for withheld records for too long.
    fn check_withheld(&mut self, progress: Progress) -> Result<(), ClientError> {
        let first = self.slots.iter().find(|(_, slot)| slot.is_withheld);
        let error = first.map(|(partition, slot)| ClientError::Withheld {
            topic: self.topic.clone(),
            partition: *partition,
            offset: slot.position,
        });
        self.withheld.send_replace(error.clone());
        let Some(error) = error.filter(|_| progress == Progress::None) else {
            self.starved_since = None;
            return Ok(());
        };
        let now = clock::now();
        let since = *self.starved_since.get_or_insert(now);
        if now > since + WITHHELD_PATIENCE && self.slots.values().all(|slot| slot.to.is_some()) {
            return Err(error);
        }
        Ok(())
    }

    /// Sends a request to each leader that has none in flight and has partitions to fetch.
    async fn ask_idle_leaders(
        &mut self,
        requests: &mut JoinSet<Answer>,
    ) -> Result<(), ClientError> {
        let now = clock::now();
        let may_ask = |slot: &Slot| {
            let rests = slot.trouble.as_ref().is_some_and(|t| now < t.again_at);
            !slot.in_flight && !rests
        };
        let idle = self.order.iter().copied();
        let idle: Vec<i32> = idle.filter(|p| may_ask(&self.slots[p])).collect();
        let mut by_leader: BTreeMap<i32, Vec<i32>> = BTreeMap::new();
        for partition in idle {
            match self.client.leader_node(&self.topic, partition).await {
                Ok(leader) => by_leader.entry(leader).or_default().push(partition),
                Err(error) => self.trouble(&[partition], &error)?,
            }
        }
        for (node, partitions) in by_leader {
            if !self.busy.insert(node) {
                continue;
            }
            let mut unchecked = partitions.clone();
            unchecked.retain(|partition| self.slots[partition].fence == Fence::Unchecked);
            if unchecked.is_empty() {
                requests.spawn(self.fetch(node, partitions));
            } else {
                requests.spawn(self.check(node, unchecked));
            }
        }
        Ok(())
    }

    fn fetch(&mut self, node: i32, partitions: Vec<i32>) -> impl Future<Output = Answer> + use<> {
        let request = self.request(&partitions);
        self.begin_request(&partitions);
        let client = self.client.clone();
        let topic = self.topic.clone();
        async move {
            let asked = client.call_leader(crate::CLIENT_ID, node, &topic, partitions[0], &request);
            Answer {
                node,
                result: asked.await.map(Response::Fetched),
                partitions,
            }
        }
    }

    fn check(&mut self, node: i32, partitions: Vec<i32>) -> impl Future<Output = Answer> + use<> {
        self.begin_request(&partitions);
        let client = self.client.clone();
        let topic = self
            .rewinds_in
            .clone()
            .expect("only then is a position unchecked");
        let positions = partitions
            .iter()
            .map(|it| (*it, self.slots[it].checkpoint()));
        let positions = BTreeMap::from_iter(positions);
        async move {
            let checked = client.check_positions(node, &topic, &positions).await;
            Answer {
                node,
                result: checked.map(Response::Checked),
                partitions,
            }
        }
    }

    fn begin_request(&mut self, partitions: &[i32]) {
        for partition in partitions {
            self.slot(*partition).in_flight = true;
            self.slot(*partition).connections = self.client.connections_opened();
        }
    }

    /// Schedules a retry of these partitions. Returns the error if it is permanent, or if all partitions have failed
    /// for longer than the timeout.
    fn trouble(&mut self, partitions: &[i32], error: &ClientError) -> Result<(), ClientError> {
        if !error.retriable() {
            return Err(error.clone());
        }
        self.client.forget(&self.topic);
        let now = clock::now();
        for partition in partitions {
            // A response may contain a partition twice; the second time it may be finished.
            if let Some(slot) = self.slots.get_mut(partition) {
                let trouble = slot.trouble.get_or_insert_with(|| Trouble::new(now));
                trouble.after(error, now);
            }
        }
        let ends = self.slots.values().all(|slot| slot.to.is_some());
        let patience = if ends { END_PATIENCE } else { PATIENCE };
        let lasting = |slot: &Slot| {
            slot.trouble
                .as_ref()
                .is_some_and(|t| now > t.since + patience)
        };
        if self.slots.values().all(lasting) {
            return Err(error.clone());
        }
        Ok(())
    }

    fn request(&self, partitions: &[i32]) -> FetchRequest {
        let wanted = partitions.iter().map(|partition| FetchPartition {
            partition: *partition,
            current_leader_epoch: match self.slots[partition].fence {
                Fence::Epoch(epoch) => epoch,
                Fence::Any | Fence::Unchecked => -1,
            },
            fetch_offset: self.slots[partition].position,
            partition_max_bytes: self.partition_bytes,
            ..FetchPartition::default()
        });
        FetchRequest {
            max_wait_ms: i32::try_from(WAIT.as_millis()).expect("a short wait"),
            min_bytes: 1,
            max_bytes: ANSWER_BYTES_MAX,
            isolation_level: self.client.options().isolation.number(),
            topics: vec![FetchTopic {
                topic: self.topic.clone(),
                partitions: wanted.collect(),
                ..FetchTopic::default()
            }],
            ..FetchRequest::default()
        }
    }

    /// Advances the positions and passes the records on.
    async fn take(&mut self, answer: Answer, out: &Out) -> Result<Progress, ClientError> {
        self.busy.remove(&answer.node);
        for partition in &answer.partitions {
            self.slot(*partition).in_flight = false;
        }
        let results = match answer.result {
            Ok(Response::Fetched(response)) => self.accept_all(response, &answer.partitions),
            Ok(Response::Checked(checked)) => Ok(self.accept_checks(checked)),
            Err(error) => Err(error),
        };
        let results = match results {
            Ok(results) => results,
            Err(error) => {
                self.trouble(&answer.partitions, &error)?;
                return Ok(Progress::None);
            }
        };
        let mut progress = Progress::None;
        let mut failures = Vec::new();
        for (partition, result) in results {
            match result {
                Ok(None) => {}
                Ok(Some(delivery)) => {
                    if out.send(Ok(delivery)).await.is_err() {
                        return Ok(Progress::NobodyListens);
                    }
                    progress = Progress::Made;
                }
                Err(error) => failures.push((partition, error)),
            }
        }
        // Errors are handled after all records were passed on, since a permanent one ends the reading.
        for (partition, error) in failures {
            self.trouble(&[partition], &error)?;
        }
        Ok(progress)
    }

    fn accept_all(
        &mut self,
        response: FetchResponse,
        asked: &[i32],
    ) -> Result<Results, ClientError> {
        if !response.error_code.is_none() {
            let what = format!("cannot read `{}`", self.topic);
            return Err(ClientError::refused(what, response.error_code, None));
        }
        let reported = response.responses.into_iter().flat_map(|it| it.partitions);
        let reported = reported.filter(|reported| asked.contains(&reported.partition_index));
        Ok(reported
            .map(|it| (it.partition_index, self.accept(it)))
            .collect())
    }

    fn accept_checks(&mut self, checked: Partial<Checked>) -> Results {
        let failed = checked
            .missing
            .into_iter()
            .map(|(it, error)| (it, Err(error)));
        let found = checked.found.into_iter();
        let found = found.map(|(it, checked)| (it, Ok(self.accept_check(it, checked))));
        found.chain(failed).collect()
    }

    /// Returns an empty delivery if the position or the end has moved back.
    fn accept_check(&mut self, partition: i32, checked: Checked) -> Option<Delivery> {
        let slot = self.slots.get_mut(&partition)?;
        let end = checked.end;
        slot.fence = end.leader_epoch.map_or(Fence::Any, Fence::Epoch);
        slot.leader_epoch = checked.leader_epoch;
        let is_shorter = slot.to.is_some_and(|to| end.offset < to);
        let has_lost_end = is_shorter && slot.has_had_end;
        slot.has_had_end |= !is_shorter;
        if let Some(loss) = checked.loss {
            tracing::warn!(
                "partition {partition} of `{}` has lost its records from offset {loss} on, as after a power loss: reading from there",
                self.topic
            );
            slot.position = loss;
        } else if !has_lost_end {
            return None;
        }
        if has_lost_end {
            slot.to = Some(end.offset.max(slot.position));
        }
        let position = slot.position;
        Some(self.deliver(partition, Bytes::new(), AbortFilter::default(), position))
    }

    /// Processes the data of one partition in a response.
    fn accept(&mut self, reported: PartitionData) -> Result<Option<Delivery>, ClientError> {
        let partition = reported.partition_index;
        if let Some(slot) = self.slots.get_mut(&partition) {
            slot.is_withheld = reported.error_code == ErrorCode::KAFKA_STORAGE_ERROR
                || is_withheld(&reported, slot.position, self.client.options().isolation);
            let is_other_epoch = matches!(
                reported.error_code,
                ErrorCode::FENCED_LEADER_EPOCH | ErrorCode::UNKNOWN_LEADER_EPOCH
            );
            if is_other_epoch && slot.fence != Fence::Any {
                slot.fence = Fence::Unchecked;
            }
        }
        if !reported.error_code.is_none() {
            let what = format!("cannot read partition {partition} of `{}`", self.topic);
            let error = ClientError::refused(what, reported.error_code, None);
            return Err(error.needing(Right::OnTopic("read", &self.topic), self.client.options()));
        }
        let data = reported.records.into_bytes();
        let next = next_offset(&data).map_err(|source| ClientError::Batch { partition, source })?;
        // A response may contain a partition twice; the second time it may be finished.
        let Some(slot) = self.slots.get_mut(&partition) else {
            return Ok(None);
        };
        let is_shorter = slot.to.is_some_and(|to| reported.high_watermark < to);
        if next.is_none() && is_shorter && slot.has_had_end {
            // A new leader of Kafka can report an earlier end for a moment, so this is retried.
            let what = format!(
                "partition {partition} of `{}` has lost its newest records",
                self.topic
            );
            return Err(ClientError::refused(
                what,
                ErrorCode::OFFSET_NOT_AVAILABLE,
                None,
            ));
        }
        slot.trouble = None;
        let Some(next) = next.filter(|next| *next > slot.position) else {
            return Ok(None);
        };
        let aborted = AbortFilter::new(reported.aborted_transactions.unwrap_or_default());
        Ok(Some(self.deliver(partition, data, aborted, next)))
    }

    /// Moves the position past these batches.
    fn deliver(
        &mut self,
        partition: i32,
        data: Bytes,
        aborted: AbortFilter,
        next: i64,
    ) -> Delivery {
        let slot = self.slot(partition);
        let delivery = Delivery {
            partition,
            data,
            aborted,
            from: slot.position,
            to: slot.to,
            next: slot.to.map_or(next, |to| next.min(to)),
            leader_epoch: slot.leader_epoch,
            connections: slot.connections,
        };
        slot.position = next;
        let done = slot.is_done();
        self.order.retain(|other| *other != partition);
        if done {
            self.slots.remove(&partition);
        } else {
            self.order.push_back(partition);
        }
        delivery
    }

    fn slot(&mut self, partition: i32) -> &mut Slot {
        self.slots
            .get_mut(&partition)
            .expect("a partition has a slot while it is asked for")
    }
}

/// Whether a response has neither records nor an error, although the partition goes on after `offset`.
pub(super) fn is_withheld(reported: &PartitionData, offset: i64, isolation: Isolation) -> bool {
    let end = match isolation {
        Isolation::ReadCommitted => reported.last_stable_offset,
        Isolation::ReadUncommitted => reported.high_watermark,
    };
    reported.error_code.is_none() && reported.records.is_empty() && offset < end
}

/// Result of processing a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Progress {
    Made,
    None,
    NobodyListens,
}
