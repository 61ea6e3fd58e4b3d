//! What the thread of the coordinators gives to each kind of them, and asks of it.

use crate::controller::ProducerIds;
use crate::errands::Errands;
use laminarmq_broker_node::base::env::Env;
use laminarmq_broker_node::base::failure::FailStop;
use laminarmq_broker_node::base::routing::{Router, ShardInput, host_input};
use laminarmq_broker_node::config::GroupConfig;
use laminarmq_broker_node::disk::timekeeping::Timekeeper;
use laminarmq_broker_node::metrics::Metrics;
use laminarmq_control::messages::Share;
use laminarmq_metadata::Image;
use laminarmq_metadata::host::{LogEvent, Output, ProposalToken};
use laminarmq_replica::GroupId;
use laminarmq_types::time::Now;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};

/// Dependencies of the service.
pub struct CoordinatorWiring {
    pub config: GroupConfig,
    pub producer_ids: Arc<ProducerIds>,
    pub errands: Errands,
    pub env: Env,
    pub time: Arc<Timekeeper>,
    pub router: Arc<Router>,
    pub image: watch::Receiver<Arc<Image>>,
    pub events: mpsc::Receiver<LogEvent>,
    pub failure: FailStop,
    pub metrics: Arc<Metrics>,
}

/// Inputs that are not yet sent to the shards, oldest first.
pub(super) type Outbox = VecDeque<(GroupId, ShardInput)>;

/// The coordinators of one kind on a node: one for each partition of an internal topic.
pub(super) trait Coordinators {
    /// Processes an event of a partition. After an error, the state is incomplete and the node must stop.
    fn on_event(&mut self, event: LogEvent, now: Now, outbox: &mut Outbox) -> Result<(), String>;

    /// Processes a proposal that could not be handed to its partition.
    fn on_not_proposed(
        &mut self,
        group: GroupId,
        token: ProposalToken,
        now: Now,
        outbox: &mut Outbox,
    );

    /// Processes a change of the metadata.
    fn on_image(&mut self, image: &Arc<Image>, outbox: &mut Outbox);

    /// Processes expired timers.
    fn tick(&mut self, now: Now, outbox: &mut Outbox);

    /// The latest time for the next tick, by [`Now::mono`].
    fn next_deadline(&self) -> Option<Duration>;

    /// Their share of the memory, if one of them has no room in it.
    fn full_share(&self, now: Now) -> Option<Share>;
}

/// Sends the responses of a coordinator, and queues what it has for its partition.
pub(super) fn perform<A>(
    group: GroupId,
    outputs: impl IntoIterator<Item = Output<oneshot::Sender<A>, A>>,
    outbox: &mut Outbox,
) {
    for output in outputs {
        // The client may have disconnected.
        let input = host_input(group, output, |reply, answer| drop(reply.send(answer)));
        outbox.extend(input.map(|input| (group, input)));
    }
}
