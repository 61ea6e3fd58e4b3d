//! The group coordinators of a node.

use super::handle::ServedGroups;
use super::interface::{CoordinatorWiring, Coordinators, Outbox, perform};
use crate::errands::{Errand, Errands};
use laminarmq_broker_node::base::env::Env;
use laminarmq_broker_node::config::GroupConfig;
use laminarmq_broker_node::metrics::Metrics;
use laminarmq_control::messages::Share;
use laminarmq_coordinator::groups::{
    Answer, Coordinator, GroupError, Output, Request, partition_for,
};
use laminarmq_metadata::Image;
use laminarmq_metadata::host::{LogEvent, ProposalToken};
use laminarmq_replica::GroupId;
use laminarmq_types::limits::GROUP_EXPIRY_INTERVAL;
use laminarmq_types::time::Now;
use laminarmq_types::topic_names::GROUPS_TOPIC;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{oneshot, watch};

type Reply = oneshot::Sender<Answer>;

pub(super) struct GroupCoordinators {
    config: GroupConfig,
    env: Env,
    errands: Errands,
    image: watch::Receiver<Arc<Image>>,
    metrics: Arc<Metrics>,
    coordinators: BTreeMap<GroupId, Coordinator<Reply>>,
    /// The partitions of `__consumer_offsets`, in order; empty until the topic exists.
    partitions: Vec<GroupId>,
    outputs: Vec<Output<Reply>>,
    /// When the coordinators next look for the offsets of deleted topics, by [`Now::mono`].
    next_sweep: Duration,
}

impl GroupCoordinators {
    pub(super) fn new(wiring: &CoordinatorWiring) -> Self {
        wiring
            .metrics
            .group_memory
            .set_limit(wiring.config.state_bytes);
        Self {
            config: wiring.config.clone(),
            env: wiring.env.clone(),
            errands: wiring.errands.clone(),
            image: wiring.image.clone(),
            metrics: Arc::clone(&wiring.metrics),
            coordinators: BTreeMap::new(),
            partitions: Vec::new(),
            outputs: Vec::new(),
            next_sweep: GROUP_EXPIRY_INTERVAL,
        }
    }

    /// Whether this is the first image that has their topic.
    pub(super) fn begin_with(&self, image: &Image) -> bool {
        self.partitions.is_empty() && image.topic(GROUPS_TOPIC).is_some()
    }

    pub(super) fn set_log_starts(
        &mut self,
        starts: &Arc<laminarmq_coordinator::groups::LogStarts>,
    ) {
        for coordinator in self.coordinators.values_mut() {
            coordinator.set_log_starts(Arc::clone(starts));
        }
    }

    pub(super) fn is_busy(&self) -> bool {
        self.coordinators.values().any(Coordinator::is_busy)
    }

    /// Calls one coordinator and performs its outputs.
    pub(super) fn coordinate<T>(
        &mut self,
        group: GroupId,
        outbox: &mut Outbox,
        work: impl FnOnce(&mut Coordinator<Reply>, &mut Vec<Output<Reply>>) -> T,
    ) -> T {
        let coordinator = self.coordinators.entry(group).or_insert_with(|| {
            let env = self.env.clone();
            let mut coordinator = Coordinator::new(
                self.config.to_coordinator(),
                Box::new(move || env.next_bytes16()),
            );
            // It may load its groups before the next change of the metadata.
            coordinator.set_catalog(Arc::<Image>::clone(&self.image.borrow()), &mut Vec::new());
            coordinator
        });
        let before = coordinator.memory();
        let result = work(coordinator, &mut self.outputs);
        let after = coordinator.memory();
        let inquiries = coordinator.take_inquiries();
        self.errands
            .send(inquiries.into_iter().map(|it| Errand::OfGroups(group, it)));
        if let Some(partition) = self.partitions.iter().position(|it| *it == group) {
            let metrics = &self.metrics.group_memory;
            metrics.record(partition, after.bytes, after.rejections - before.rejections);
        }
        perform(group, self.outputs.drain(..), outbox);
        result
    }

    pub(super) fn handle(
        &mut self,
        name: &str,
        request: Request,
        reply: Reply,
        now: Now,
        outbox: &mut Outbox,
    ) {
        if self.partitions.is_empty() {
            let _ = reply.send(request.refuse(GroupError::NotCoordinator));
            return;
        }
        let group = self.partitions[partition_for(name, self.partitions.len())];
        self.coordinate(group, outbox, |coordinator, out| {
            coordinator.handle(name, request, reply, now, out);
        });
    }

    pub(super) fn of_all<T>(
        &self,
        list: impl Fn(GroupId, &Coordinator<Reply>) -> Option<Vec<T>>,
    ) -> Result<Vec<T>, GroupError> {
        let mut all = Vec::new();
        for (group, coordinator) in &self.coordinators {
            all.extend(list(*group, coordinator).ok_or(GroupError::Loading)?);
        }
        Ok(all)
    }

    pub(super) fn served(&self) -> Result<Vec<ServedGroups>, GroupError> {
        self.of_all(|partition, coordinator| {
            let groups = coordinator.overview()?;
            let served = ServedGroups { partition, groups };
            Some(Vec::from_iter(coordinator.is_active().then_some(served)))
        })
    }

    /// Fails the pending requests, so that their clients look up another coordinator.
    pub(super) fn close(&mut self, outbox: &mut Outbox) {
        for group in self.coordinators.keys().copied().collect::<Vec<_>>() {
            self.coordinate(group, outbox, Coordinator::close);
        }
    }
}

impl Coordinators for GroupCoordinators {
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

    fn on_image(&mut self, image: &Arc<Image>, outbox: &mut Outbox) {
        if self.partitions.is_empty()
            && let Some(topic) = image.topic(GROUPS_TOPIC)
        {
            self.partitions = topic.topic.partitions.iter().map(|it| it.group).collect();
            tracing::info!(
                partitions = self.partitions.len(),
                "consumer groups are available"
            );
        }
        for group in self.partitions.clone() {
            self.coordinate(group, outbox, |coordinator, out| {
                coordinator.set_catalog(Arc::<Image>::clone(image), out);
            });
        }
    }

    fn tick(&mut self, now: Now, outbox: &mut Outbox) {
        for group in self.partitions.clone() {
            self.coordinate(group, outbox, |it, out| it.tick(now, out));
        }
        if self.next_sweep <= now.mono {
            self.next_sweep = now.mono + GROUP_EXPIRY_INTERVAL;
            for group in self.partitions.clone() {
                self.coordinate(group, outbox, Coordinator::sweep_topics);
            }
        }
    }

    fn next_deadline(&self) -> Option<Duration> {
        self.coordinators
            .values()
            .filter_map(Coordinator::next_deadline)
            .min()
    }

    fn full_share(&self, now: Now) -> Option<Share> {
        let is_full = self.coordinators.values().any(|it| it.is_full(now));
        is_full.then_some(Share::Groups)
    }
}
