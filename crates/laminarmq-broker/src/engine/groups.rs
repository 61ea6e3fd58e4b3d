//! Runs the coordinators of groups, and those of [transactions](super::transactions), on a separate thread.
//!
//! - The shards send committed commands and the results of proposals through one queue, in log order. The
//!   service drains this queue first, even while it waits for room in the mailbox of a shard. So a shard
//!   and this thread never wait for each other.
//! - Requests are accepted only while there is room for the commands that they propose.
//! - A coordinator serves requests while this node leads its partition, once the partition is in the
//!   [`Image`].

use super::controller::ProducerIds;
use super::errands::{Errand, Errands};
use super::transactions::{Outbox, TransactionCoordinators, TransactionRequest};
use crate::base::env::Env;
use crate::base::failure::FailStop;
use crate::base::routing::{CommandReply, Router, host_input};
use crate::config::GroupConfig;
use crate::disk::timekeeping::Timekeeper;
use crate::limits::{GROUP_OUTBOX_LEN, GROUP_REQUESTS_LEN, SHARD_BATCH_LEN};
use crate::metrics::Metrics;
use laminarmq_control::messages::Share;
use laminarmq_core::groups::{
    Answer, Coordinator, EndOffsets, GroupError, GroupOverview, GroupSummary, Now, Output, Request,
    partition_for,
};
use laminarmq_core::host::{LogEvent, ProposalToken};
use laminarmq_core::limits::GROUP_EXPIRY_INTERVAL;
use laminarmq_core::metadata::Image;
use laminarmq_core::participant::{Ending, Ticket, TransactionError, Verdict};
use laminarmq_core::shard::Input;
use laminarmq_core::topics::GROUPS_TOPIC;
use laminarmq_replica::GroupId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until};

/// A request to the service.
#[derive(Debug)]
pub(crate) enum ServiceRequest {
    Group {
        group: String,
        request: Request,
        reply: oneshot::Sender<Answer>,
    },
    List {
        reply: oneshot::Sender<Result<Vec<GroupSummary>, GroupError>>,
    },
    Overview {
        reply: oneshot::Sender<Result<Vec<GroupOverview>, GroupError>>,
    },
    /// Ends a transaction in a partition of `__consumer_offsets`. The response is that of a commit.
    Mark(GroupId, Ending, oneshot::Sender<Answer>),
    /// The result of an [`Errand::OfGroups`].
    Verdict(GroupId, Ticket, Result<Verdict, TransactionError>),
    Transaction(TransactionRequest),
    /// Lowers the offsets in a partition of `__consumer_offsets`, after a restore. The response is that of a commit.
    Lower(GroupId, Arc<EndOffsets>, oneshot::Sender<Answer>),
    /// Returns the shares of the memory in which a coordinator has no room.
    FullShares(oneshot::Sender<Vec<Share>>),
    /// Stops the service.
    Stop,
}

/// Sends requests to the service; cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct GroupsHandle(pub(crate) mpsc::Sender<ServiceRequest>);

impl GroupsHandle {
    /// Sends a request about one group. The response has the same kind as the request.
    pub(crate) async fn ask(&self, group: String, request: Request) -> Answer {
        let gone = request.refuse(GroupError::NotCoordinator);
        let (reply, answer) = oneshot::channel();
        let request = ServiceRequest::Group {
            group,
            request,
            reply,
        };
        match self.0.send(request).await {
            Ok(()) => answer.await.unwrap_or(gone),
            Err(_) => gone,
        }
    }

    /// Returns all groups that this node coordinates.
    pub(crate) async fn list(&self) -> Result<Vec<GroupSummary>, GroupError> {
        self.ask_all(|reply| ServiceRequest::List { reply }).await
    }

    /// Returns all groups that this node coordinates, with their members and committed offsets.
    pub(crate) async fn overview(&self) -> Result<Vec<GroupOverview>, GroupError> {
        self.ask_all(|reply| ServiceRequest::Overview { reply })
            .await
    }

    /// Sends a request with a reply handle. `None`: the handle was dropped, or the service has stopped.
    pub(crate) async fn call<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<T>) -> ServiceRequest,
    ) -> Option<T> {
        let (reply, answer) = oneshot::channel();
        self.0.send(request(reply)).await.ok()?;
        answer.await.ok()
    }

    async fn ask_all<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<Result<T, GroupError>>) -> ServiceRequest,
    ) -> Result<T, GroupError> {
        self.call(request)
            .await
            .unwrap_or(Err(GroupError::NotCoordinator))
    }
}

/// Dependencies of the service.
pub(crate) struct GroupsWiring {
    pub(crate) config: GroupConfig,
    pub(crate) producer_ids: Arc<ProducerIds>,
    pub(crate) errands: Errands,
    pub(crate) env: Env,
    pub(crate) time: Arc<Timekeeper>,
    pub(crate) router: Arc<Router>,
    pub(crate) image: watch::Receiver<Arc<Image>>,
    pub(crate) events: mpsc::Receiver<LogEvent>,
    pub(crate) failure: FailStop,
    pub(crate) metrics: Arc<Metrics>,
}

type Reply = oneshot::Sender<Answer>;

/// See the module's documentation.
pub(crate) struct GroupService {
    wiring: GroupsWiring,
    requests: mpsc::Receiver<ServiceRequest>,
    coordinators: BTreeMap<GroupId, Coordinator<Reply>>,
    /// The partitions of `__consumer_offsets`, in order; empty until the topic exists.
    partitions: Vec<GroupId>,
    transactions: TransactionCoordinators,
    outbox: Outbox,
    outputs: Vec<Output<Reply>>,
    started: Instant,
    /// When the coordinators next look for the offsets of deleted topics.
    next_sweep: Instant,
}

impl GroupService {
    /// Creates a handle, and the receiver for [`GroupService::new`].
    pub(crate) fn channel() -> (GroupsHandle, mpsc::Receiver<ServiceRequest>) {
        let (sender, receiver) = mpsc::channel(GROUP_REQUESTS_LEN);
        (GroupsHandle(sender), receiver)
    }

    pub(crate) fn new(wiring: GroupsWiring, requests: mpsc::Receiver<ServiceRequest>) -> Self {
        let limit = wiring.config.state_bytes;
        wiring.metrics.group_memory.set_limit(limit);
        Self {
            transactions: TransactionCoordinators::new(
                wiring.config.to_transactions(),
                Arc::clone(&wiring.producer_ids),
                wiring.env.clone(),
                wiring.errands.clone(),
                Arc::clone(&wiring.metrics),
            ),
            wiring,
            requests,
            coordinators: BTreeMap::new(),
            partitions: Vec::new(),
            outbox: Outbox::new(),
            outputs: Vec::new(),
            started: Instant::now(),
            next_sweep: Instant::now() + GROUP_EXPIRY_INTERVAL,
        }
    }

    /// Runs until the service is stopped.
    pub(crate) async fn run(mut self) {
        let router = Arc::clone(&self.wiring.router);
        loop {
            if self.wiring.failure.is_set() {
                // The failure may be that a log could not be read: the state of its groups is then
                // incomplete.
                break;
            }
            let deadline = self.next_deadline();
            if deadline <= Instant::now() {
                // A constant stream of requests must not delay session timeouts.
                self.tick();
            }
            let has_room = self.outbox.len() < GROUP_OUTBOX_LEN
                && !self.coordinators.values().any(Coordinator::is_busy);
            let target = self.outbox.front().map(|(group, _)| *group);
            let shard = target
                .and_then(|group| router.route(group))
                .map(|route| route.shard);
            if target.is_some() && shard.is_none() {
                self.return_first();
                continue;
            }
            tokio::select! {
                biased;
                event = self.wiring.events.recv() => match event {
                    Some(event) => self.take_events(event),
                    // The shards have stopped.
                    None => break,
                },
                permit = router.reserve(shard.unwrap_or_default()), if shard.is_some() => match permit {
                    Ok(permit) => {
                        let (_, input) = self.outbox.pop_front().expect("it has a target");
                        permit.send(input);
                    }
                    Err(_) => self.return_first(),
                },
                changed = self.wiring.image.changed() => match changed {
                    Ok(()) => self.refresh_image(),
                    // The controller has stopped: the broker is shutting down.
                    Err(_) => break,
                },
                request = self.requests.recv(), if has_room => match request {
                    Some(ServiceRequest::Stop) | None => break,
                    Some(request) => self.take_request(request),
                },
                () = sleep_until(deadline) => self.tick(),
            }
        }
        for group in self.coordinators.keys().copied().collect::<Vec<_>>() {
            self.coordinate(group, |coordinator, _, out| coordinator.close(out));
        }
    }

    fn now(&self) -> Now {
        let times = self.wiring.time.now();
        Now {
            mono: self.started.elapsed(),
            wall_ms: times.latest_ms,
            expiry_ms: times.earliest_ms,
        }
    }

    fn next_deadline(&self) -> Instant {
        let deadlines = self
            .coordinators
            .values()
            .filter_map(Coordinator::next_deadline)
            .chain(self.transactions.next_deadline());
        // Without a deadline, the loop wakes up after `IDLE`.
        self.started + deadlines.min().unwrap_or(self.started.elapsed() + IDLE)
    }

    fn take_events(&mut self, first: LogEvent) {
        self.take_event(first);
        for _ in 1..SHARD_BATCH_LEN {
            let Ok(event) = self.wiring.events.try_recv() else {
                break;
            };
            self.take_event(event);
        }
    }

    fn take_event(&mut self, event: LogEvent) {
        let (group, mut result) = (event.group(), Ok(()));
        let subject = if self.wiring.router.is_transaction_log(group) {
            let now = self.now();
            result = self
                .transactions
                .coordinate(group, &mut self.outbox, |it, out| {
                    it.on_event(event, now, out)
                });
            "transactions"
        } else {
            self.coordinate(group, |coordinator, now, out| {
                result = coordinator.on_event(event, now, out);
            });
            "consumer groups"
        };
        if let Err(reason) = result {
            self.wiring.failure.set(&format!(
                "cannot apply a command of the {subject} in partition group {group}: {reason}"
            ));
        }
    }

    fn coordinator(&mut self, group: GroupId) -> &mut Coordinator<Reply> {
        let GroupsWiring {
            config, env, image, ..
        } = &self.wiring;
        self.coordinators.entry(group).or_insert_with(|| {
            let env = env.clone();
            let mut coordinator = Coordinator::new(
                config.to_coordinator(),
                Box::new(move || env.next_bytes16()),
            );
            // It may load its groups before the next change of the metadata.
            coordinator.set_catalog(Arc::<Image>::clone(&image.borrow()), &mut Vec::new());
            coordinator
        })
    }

    /// Calls one coordinator and performs its outputs.
    fn coordinate(
        &mut self,
        group: GroupId,
        work: impl FnOnce(&mut Coordinator<Reply>, Now, &mut Vec<Output<Reply>>),
    ) {
        let now = self.now();
        let mut outputs = std::mem::take(&mut self.outputs);
        let coordinator = self.coordinator(group);
        let before = coordinator.memory();
        work(coordinator, now, &mut outputs);
        let (after, inquiries) = (coordinator.memory(), coordinator.take_inquiries());
        self.wiring
            .errands
            .send(inquiries.into_iter().map(|it| Errand::OfGroups(group, it)));
        if let Some(partition) = self.partitions.iter().position(|it| *it == group) {
            let metrics = &self.wiring.metrics.group_memory;
            metrics.record(partition, after.bytes, after.rejections - before.rejections);
        }
        for output in outputs.drain(..) {
            // The client may have disconnected.
            let input = host_input(group, output, |reply, answer| drop(reply.send(answer)));
            self.outbox.extend(input.map(|input| (group, input)));
        }
        self.outputs = outputs;
    }

    /// Drops the first input of the outbox, because no shard has its partition any longer.
    fn return_first(&mut self) {
        let Some((group, input)) = self.outbox.pop_front() else {
            return;
        };
        if let Input::Command {
            reply: CommandReply::Host { token, .. },
            ..
        } = input
        {
            self.not_proposed(group, token);
        }
    }

    fn not_proposed(&mut self, group: GroupId, token: ProposalToken) {
        if self.wiring.router.is_transaction_log(group) {
            let now = self.now();
            return self
                .transactions
                .coordinate(group, &mut self.outbox, |it, out| {
                    it.on_not_proposed(token, now, out);
                });
        }
        self.coordinate(group, |coordinator, now, out| {
            coordinator.on_not_proposed(token, now, out);
        });
    }

    fn refresh_image(&mut self) {
        let image = Arc::clone(&self.wiring.image.borrow_and_update());
        self.transactions.refresh_image(&image);
        if self.partitions.is_empty()
            && let Some(topic) = image.topic(GROUPS_TOPIC)
        {
            // If no other node can lead the partitions, their leadership events were sent before the topic
            // became visible.
            while let Ok(event) = self.wiring.events.try_recv() {
                self.take_event(event);
            }
            let partitions = topic.topic.partitions.iter();
            self.partitions = partitions.map(|partition| partition.group).collect();
            tracing::info!(
                partitions = self.partitions.len(),
                "consumer groups are available"
            );
        }
        for group in self.partitions.clone() {
            self.coordinate(group, |coordinator, _, out| {
                coordinator.set_level(image.level());
                coordinator.set_catalog(Arc::<Image>::clone(&image), out);
            });
        }
    }

    fn take_request(&mut self, request: ServiceRequest) {
        // The sender of the request has seen the latest image.
        if self.wiring.image.has_changed().unwrap_or(false) {
            self.refresh_image();
        }
        match request {
            ServiceRequest::Group {
                group,
                request,
                reply,
            } => {
                if self.partitions.is_empty() {
                    let _ = reply.send(request.refuse(GroupError::NotCoordinator));
                    return;
                }
                let partition = self.partitions[partition_for(&group, self.partitions.len())];
                self.coordinate(partition, |coordinator, now, out| {
                    coordinator.handle(&group, request, reply, now, out);
                });
            }
            ServiceRequest::List { reply } => {
                let _ = reply.send(self.of_all(|group, coordinator| {
                    let route = self.wiring.router.route(group);
                    coordinator.list_at(&route.map(|it| it.watch.status()).unwrap_or_default())
                }));
            }
            ServiceRequest::Overview { reply } => {
                let _ = reply.send(self.of_all(|_, coordinator| coordinator.overview()));
            }
            ServiceRequest::Mark(group, ending, reply) => {
                self.coordinate(group, |it, _, out| it.mark(&ending, reply, out));
            }
            ServiceRequest::Verdict(group, ticket, verdict) => {
                self.coordinate(group, |it, now, out| {
                    it.on_verdict(ticket, verdict, now, out);
                });
            }
            ServiceRequest::Transaction(request) => {
                let now = self.now();
                self.transactions
                    .take_request(request, &self.wiring.router, now, &mut self.outbox);
            }
            ServiceRequest::Lower(group, ends, reply) => {
                self.coordinate(group, |it, _, out| it.lower_offsets(&ends, reply, out));
            }
            ServiceRequest::FullShares(reply) => drop(reply.send(self.full_shares())),
            ServiceRequest::Stop => unreachable!("the loop ends with it"),
        }
    }

    fn full_shares(&self) -> Vec<Share> {
        let now = self.now();
        let groups = self
            .coordinators
            .values()
            .any(|it| it.is_full(now))
            .then_some(Share::Groups);
        let ids = self
            .transactions
            .is_full()
            .then_some(Share::TransactionalIds);
        groups.into_iter().chain(ids).collect()
    }

    fn of_all<T>(
        &self,
        list: impl Fn(GroupId, &Coordinator<Reply>) -> Option<Vec<T>>,
    ) -> Result<Vec<T>, GroupError> {
        let mut all = Vec::new();
        for (group, coordinator) in &self.coordinators {
            all.extend(list(*group, coordinator).ok_or(GroupError::Loading)?);
        }
        Ok(all)
    }

    fn tick(&mut self) {
        self.transactions.tick(self.now(), &mut self.outbox);
        for group in self.partitions.clone() {
            self.coordinate(group, |coordinator, now, out| coordinator.tick(now, out));
        }
        if self.next_sweep <= Instant::now() {
            self.next_sweep = Instant::now() + GROUP_EXPIRY_INTERVAL;
            for group in self.partitions.clone() {
                self.coordinate(group, |coordinator, _, out| coordinator.sweep_topics(out));
            }
        }
    }
}

/// How long the service sleeps when there is no deadline.
const IDLE: Duration = Duration::from_secs(60);
