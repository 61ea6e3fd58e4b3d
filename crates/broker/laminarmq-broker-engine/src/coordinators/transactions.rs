//! The transaction coordinators of a node.

use super::interface::{CoordinatorWiring, Coordinators, Outbox, perform};
use crate::controller::ProducerIds;
use crate::errands::{Errand, Errands};
use laminarmq_broker_node::base::env::Env;
use laminarmq_broker_node::base::routing::Router;
use laminarmq_broker_node::metrics::Metrics;
use laminarmq_control::messages::Share;
use laminarmq_coordinator::groups::{EndOffsets, OffsetKey};
use laminarmq_coordinator::transactions::{
    Answer, Coordinator, CoordinatorConfig, Description, ForeignCommit, MarkerOrder, Output,
    Request, coordinator_for,
};
use laminarmq_metadata::Image;
use laminarmq_metadata::host::{LogEvent, ProposalToken};
use laminarmq_replica::GroupId;
use laminarmq_types::time::Now;
use laminarmq_types::topic_names::TRANSACTIONS_TOPIC;
use laminarmq_types::transactions::{Participant, Question, TransactionError};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

type Reply = oneshot::Sender<Answer>;
type Described<T> = oneshot::Sender<Result<T, TransactionError>>;

pub enum TransactionRequest {
    Client(String, Request, Reply),
    StoreForeign(String, ForeignCommit, Reply),
    Ask(Question, Reply),
    Marked(MarkerOrder),
    /// Fences all producers of a partition, after a restore.
    Fence(u32, Reply),
    /// Aborts the transactions of a partition that have written to these restored ones. Returns how many are still open.
    AbortIn(u32, Arc<EndOffsets>, Described<usize>),
    Describe(String, Described<Option<Description>>),
    /// The ids that the function accepts.
    List(
        Box<dyn Fn(&Description) -> bool + Send>,
        Described<Vec<Description>>,
    ),
}

impl fmt::Debug for TransactionRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TransactionRequest")
    }
}

/// A request whose reply handle is dropped has failed with [`TransactionError::NotCoordinator`].
pub(super) struct TransactionCoordinators {
    config: CoordinatorConfig,
    producer_ids: Arc<ProducerIds>,
    env: Env,
    errands: Errands,
    metrics: Arc<Metrics>,
    coordinators: BTreeMap<GroupId, Coordinator<Reply>>,
    /// The partitions of `__transaction_state`, in order; empty until the topic exists.
    partitions: Vec<GroupId>,
}

impl TransactionCoordinators {
    pub(super) fn new(wiring: &CoordinatorWiring) -> Self {
        let config = wiring.config.to_transactions();
        wiring
            .metrics
            .transaction_memory
            .set_limit(config.state_bytes);
        Self {
            config,
            producer_ids: Arc::clone(&wiring.producer_ids),
            env: wiring.env.clone(),
            errands: wiring.errands.clone(),
            metrics: Arc::clone(&wiring.metrics),
            coordinators: BTreeMap::new(),
            partitions: Vec::new(),
        }
    }

    /// Calls one coordinator and performs its outputs.
    fn coordinate<T>(
        &mut self,
        group: GroupId,
        outbox: &mut Outbox,
        work: impl FnOnce(&mut Coordinator<Reply>, &mut Vec<Output<Reply>>) -> T,
    ) -> T {
        let coordinator = self.coordinators.entry(group).or_insert_with(|| {
            let env = self.env.clone();
            Coordinator::new(self.config, Box::new(move || env.next_bytes16()))
        });
        if let Some(first) = self.producer_ids.first() {
            coordinator.set_first_producer_id(first);
        }
        let mut outputs = Vec::new();
        let result = work(coordinator, &mut outputs);
        self.errands
            .send(coordinator.take_markers().into_iter().map(Errand::Marker));
        if let Some(partition) = self.partitions.iter().position(|it| *it == group) {
            self.metrics
                .transaction_memory
                .record(partition, coordinator.memory());
        }
        perform(group, outputs, outbox);
        result
    }

    pub(super) fn take_request(
        &mut self,
        request: TransactionRequest,
        router: &Router,
        now: Now,
        outbox: &mut Outbox,
    ) {
        let partition = match &request {
            TransactionRequest::Client(id, ..)
            | TransactionRequest::StoreForeign(id, ..)
            | TransactionRequest::Describe(id, _) => coordinator_for(id),
            TransactionRequest::Ask(question, _) => question.coordinator(),
            TransactionRequest::Marked(order) => coordinator_for(&order.transactional_id),
            TransactionRequest::Fence(partition, _)
            | TransactionRequest::AbortIn(partition, ..) => *partition,
            TransactionRequest::List(..) => 0,
        };
        let group = self.partitions.get(partition as usize).copied();
        // The coordinator of a blocked shard does not learn that another node has taken over.
        let group = group.filter(|group| {
            router
                .shard_of(*group)
                .is_some_and(|shard| !router.is_blocked(shard))
        });
        match (request, group) {
            (TransactionRequest::List(is_wanted, reply), _) => {
                drop(reply.send(self.list(router, &is_wanted)));
            }
            (_, None) => {}
            (TransactionRequest::Client(id, request, reply), Some(group)) => {
                self.coordinate(group, outbox, |coordinator, out| {
                    coordinator.handle(&id, request, reply, now, out);
                });
            }
            (TransactionRequest::StoreForeign(id, commit, reply), Some(group)) => {
                self.coordinate(group, outbox, |it, out| {
                    it.store_foreign(&id, commit, reply, now, out);
                });
            }
            (TransactionRequest::Ask(question, reply), Some(group)) => {
                self.coordinate(group, outbox, |it, out| it.ask(question, reply, now, out));
            }
            (TransactionRequest::Fence(_, reply), Some(group)) => {
                self.coordinate(group, outbox, |it, out| it.fence_all(reply, out));
            }
            (TransactionRequest::AbortIn(_, ends, reply), Some(group)) => {
                let is_restored = |&Participant { topic, partition }: &Participant| {
                    ends.contains_key(&OffsetKey { topic, partition })
                };
                let _ =
                    reply.send(self.coordinate(group, outbox, |it, _| it.abort_in(is_restored)));
            }
            (TransactionRequest::Marked(order), Some(group)) => {
                self.coordinate(group, outbox, |it, out| it.on_marked(&order, now, out));
            }
            (TransactionRequest::Describe(id, reply), Some(group)) => {
                drop(reply.send(self.coordinate(group, outbox, |it, _| it.describe(&id))));
            }
        }
    }

    fn list(
        &self,
        router: &Router,
        is_wanted: &impl Fn(&Description) -> bool,
    ) -> Result<Vec<Description>, TransactionError> {
        let mut all = Vec::new();
        for (group, coordinator) in &self.coordinators {
            match coordinator.list(is_wanted) {
                // Clients already find a new leader that is still applying its log.
                Err(_)
                    if router
                        .route(*group)
                        .is_some_and(|it| it.watch.status().leads) =>
                {
                    return Err(TransactionError::Loading);
                }
                listed => all.extend(listed.unwrap_or_default()),
            }
        }
        Ok(all)
    }
}

impl Coordinators for TransactionCoordinators {
    fn on_event(&mut self, event: LogEvent, now: Now, outbox: &mut Outbox) -> Result<(), String> {
        self.coordinate(event.group(), outbox, |coordinator, out| {
            coordinator.on_event(event, now, out)
        })
    }

    fn on_not_proposed(
        &mut self,
        group: GroupId,
        token: ProposalToken,
        now: Now,
        outbox: &mut Outbox,
    ) {
        self.coordinate(group, outbox, |it, out| it.on_not_proposed(token, now, out));
    }

    fn on_image(&mut self, image: &Arc<Image>, _: &mut Outbox) {
        if let Some(topic) = image
            .topic(TRANSACTIONS_TOPIC)
            .filter(|_| self.partitions.is_empty())
        {
            self.partitions = topic.topic.partitions.iter().map(|it| it.group).collect();
        }
    }

    fn full_share(&self, _: Now) -> Option<Share> {
        let is_full = self.coordinators.values().any(Coordinator::is_full);
        is_full.then_some(Share::TransactionalIds)
    }

    fn next_deadline(&self) -> Option<Duration> {
        self.coordinators
            .values()
            .filter_map(Coordinator::next_deadline)
            .min()
    }

    fn tick(&mut self, now: Now, outbox: &mut Outbox) {
        for group in self.coordinators.keys().copied().collect::<Vec<_>>() {
            self.coordinate(group, outbox, |it, out| it.tick(now, out));
        }
    }
}
