//! Executes the outputs of a shard, on whichever thread has run its step.
//!
//! The flusher's queue always has room, because each partition has at most one job in flight.

use super::jobs::Work;
use super::{DiskJobs, QueueObserver};
use crate::errands::{Errand, Errands};
use crate::flusher::{FlushJob, Flusher};
use laminarmq_broker_node::base::failure::FailStop;
use laminarmq_broker_node::base::routing::{BrokerTypeConfig, CommandReply, Router};
use laminarmq_broker_node::cluster::{Cluster, Isr, PartitionLeader};
use laminarmq_broker_node::disk::removals::Removals;
use laminarmq_broker_node::disk::space::Space;
use laminarmq_metadata::host::LogEvent;
use laminarmq_replica::{GroupId, LogIndex};
use laminarmq_shard::envelope::Envelope;
use laminarmq_shard::queues::QueueBudget;
use laminarmq_shard::{CacheLimits, Output, PartitionStatus, QueueOutput};
use laminarmq_types::ShardError;
use laminarmq_types::ids::{METADATA_GROUP, NodeId};
use std::sync::Arc;
use tokio::sync::mpsc;

/// Dependencies of a shard.
pub struct ShardWiring {
    /// Index of the shard in the router's table.
    pub number: usize,
    pub caches: CacheLimits,
    pub queue_budget: Arc<QueueBudget>,
    pub queue_observer: Arc<dyn QueueObserver>,
    pub router: Arc<Router>,
    pub flusher: Flusher,
    pub removals: Arc<Removals>,
    pub jobs: Arc<DiskJobs>,
    /// Events of the metadata group.
    pub applied: mpsc::Sender<LogEvent>,
    /// Events of the partitions of `__consumer_offsets` and `__transaction_state`.
    pub groups: mpsc::Sender<LogEvent>,
    pub errands: Errands,
    pub failure: FailStop,
    pub cluster: Cluster,
    /// Free disk space.
    pub space: Arc<Space>,
}

pub(super) struct Executor {
    wiring: ShardWiring,
    /// Those of one step, which are handed over together.
    flush_jobs: Vec<FlushJob>,
    messages: Vec<(NodeId, Envelope)>,
}

impl Executor {
    pub(super) fn new(wiring: ShardWiring) -> Self {
        Self {
            wiring,
            flush_jobs: Vec::new(),
            messages: Vec::new(),
        }
    }

    pub(super) fn wiring(&self) -> &ShardWiring {
        &self.wiring
    }

    /// Whether only the shard's own thread may execute it, because its receiver may have no room.
    pub(super) fn may_wait_for(output: &Output<BrokerTypeConfig>) -> bool {
        matches!(
            output,
            Output::Proposed { .. }
                | Output::Command { .. }
                | Output::Reset { .. }
                | Output::LeadershipChanged { .. }
        )
    }

    /// Empties the list.
    pub(super) fn execute(&mut self, outputs: &mut Vec<Output<BrokerTypeConfig>>) {
        // Other threads and nodes begin their work while this one responds.
        for output in outputs.iter_mut() {
            if matches!(output, Output::Persist { .. } | Output::Send(_)) {
                self.perform(output);
            }
        }
        self.hand_over();
        // A fetch that follows an acknowledgement must find that its partition has changed.
        for output in &*outputs {
            if let Output::Status { group, status } = output {
                self.publish(*group, status);
            }
        }
        outputs.iter_mut().for_each(|output| self.perform(output));
        outputs.clear();
    }

    fn publish(&self, group: GroupId, status: &PartitionStatus) {
        let wiring = &self.wiring;
        let term = status.epoch;
        let node = status.leader.and_then(NodeId::of);
        (wiring.cluster.leaders).learn(group, PartitionLeader { term, node });
        if status.has_share_groups {
            wiring.queue_observer.record_share_groups();
        }
        if let Some(route) = wiring.router.route(group) {
            route.watch.update(*status);
        }
        if status.awaits_groups {
            wiring.router.awaiting_groups.notify_one();
        }
    }

    fn hand_over(&mut self) {
        if !self.messages.is_empty() {
            self.wiring.cluster.peers.send_all(self.messages.drain(..));
        }
        self.wiring.flusher.submit(&mut self.flush_jobs);
    }

    /// The state machines stop before the shards only when the broker shuts down. This cannot deadlock: they receive
    /// events first, also while they wait for capacity in this shard's mailbox.
    fn notify(&self, event: LogEvent) {
        let ShardWiring {
            applied, groups, ..
        } = &self.wiring;
        let events = if event.group() == METADATA_GROUP {
            applied
        } else {
            groups
        };
        let _ = events.blocking_send(event);
    }

    fn submit(&self, group: GroupId, work: Work) {
        self.wiring.jobs.submit(self.wiring.number, group, work);
    }

    fn perform_for_queues(&self, group: GroupId, output: QueueOutput<BrokerTypeConfig>) {
        let observer = &self.wiring.queue_observer;
        match output {
            QueueOutput::Reply(reply, result) => drop(reply.send(result)),
            QueueOutput::Read(mut job) => match job.tier_plan() {
                Some(_) => observer.read_tier(group, job),
                None => self.submit(group, Work::OfShareGroup(job)),
            },
            QueueOutput::ClockAt(at) => observer.set_timer(group, at),
            QueueOutput::Failed(name) => observer.report_failures(group, name),
        }
    }

    fn answer_command(&self, reply: CommandReply, result: Result<LogIndex, ShardError>) {
        match reply {
            CommandReply::Once(reply) => drop(reply.send(result)),
            CommandReply::Host { group, token } => self.notify(LogEvent::Proposed {
                group,
                token,
                result,
            }),
        }
    }

    /// Executes an output. If the requester no longer waits for a response, the response is dropped.
    #[inline(always)]
    fn perform(&mut self, output: &mut Output<BrokerTypeConfig>) {
        // A status was published before.
        if matches!(output, Output::Taken | Output::Status { .. }) {
            return;
        }
        match std::mem::replace(output, Output::Taken) {
            Output::Persist { job, entries, .. } => self.flush_jobs.push(FlushJob {
                job,
                entries,
                shard: self.wiring.number,
            }),
            Output::Appended { reply, result } => drop(reply.result.send(result)),
            other => self.perform_other(other),
        }
    }

    #[inline(never)]
    fn perform_other(&mut self, output: Output<BrokerTypeConfig>) {
        let cluster = &self.wiring.cluster;
        match output {
            Output::Persist { .. }
            | Output::Appended { .. }
            | Output::Status { .. }
            | Output::Taken => {
                unreachable!("`perform` has executed it")
            }
            Output::RemoveSegments { group, job } => self.wiring.removals.submit(group, job),
            Output::Job { group, job } => self.submit(group, Work::OfReplica(job)),
            Output::Queue(group, output) => self.perform_for_queues(group, *output),
            Output::Backup(output) => output.deliver(),
            Output::Read { reply, results } => drop(reply.send(results)),
            Output::Lookup { reply, result } => drop(reply.send(result)),
            Output::Measured { reply, results } => drop(reply.send(results)),
            Output::Described { reply, result } => reply(*result),
            Output::TrimPreview { reply, result } => reply(result),
            Output::Compactable { reply, result } => reply(*result),
            Output::Scrub { reply, result } => reply(*result),
            Output::Installed { reply, result } => reply(result),
            Output::Proposed { reply, result } => self.answer_command(reply, result),
            Output::Trimmed { reply, result } => drop(reply.send(result)),
            Output::Changed { reply, result } => drop(reply.send(result)),
            Output::Command {
                group,
                index,
                command,
            } => self.notify(LogEvent::Applied {
                group,
                index,
                command,
            }),
            Output::Reset { group } => self.notify(LogEvent::Reset { group }),
            Output::LeadershipChanged { group, leads } => {
                self.notify(LogEvent::LeadershipChanged { group, leads });
            }
            Output::InSync {
                group,
                term,
                replicas,
            } => {
                let nodes = replicas.into_iter().filter_map(NodeId::of).collect();
                let leaders = &cluster.leaders;
                leaders.learn_isr(group, Isr { term, nodes }, cluster.me);
            }
            Output::Send(envelope) => {
                // The message is lost if the node is not connected. Raft tolerates that.
                if let Some(node) = NodeId::of(envelope.to) {
                    self.messages.push((node, envelope));
                }
            }
            Output::Misbehaved { group, from, what } => {
                tracing::warn!(%group, replica = from.get(), what, "rejected an invalid message from another node");
            }
            Output::Move(report) => {
                // The partition repeats a report that does not fit.
                let _ = cluster.move_reports.try_send(*report);
            }
            Output::Inquire(group, inquiry) => self
                .wiring
                .errands
                .send([Errand::OfPartition(group, *inquiry)]),
            Output::Ticked => cluster.liveness.record_tick(self.wiring.number),
            Output::NeedsTicks => cluster.liveness.record_demand(),
            Output::Final { state } => self.wiring.flusher.save_last(state),
            Output::Failed(failure) => self.wiring.failure.set(&*failure),
        }
    }
}
