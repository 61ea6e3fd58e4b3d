//! Runs an agent on each node that is ready, and performs its requests.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use futures_util::future::join5;
use laminarmq_backup::{
    Agent, BackupError, Bucket, Config, run_holds, run_leader, run_reach, run_tiers, run_uploads,
};
use laminarmq_metadata::Command;
use laminarmq_replica::{GroupId, LogIndex};
use laminarmq_shard::Input;
use laminarmq_shard::backup::BackupInput;
use laminarmq_types::backup::ShardRequest;
use laminarmq_types::features::FeatureLevel;
use laminarmq_types::ids::{METADATA_GROUP, NodeId};
use laminarmq_types::time::millis;
use tokio::sync::oneshot::Sender;

use super::BackupEvent;
use super::executor::Executor;
use super::host::{HostRequest, SimulatedHost, StableRead, View};
use super::rivals::Author;
use super::store::{Operation, Response};
use crate::clock::Time;
use crate::disk::{Disk, lock};
use crate::nodes::engine::Requester;
use crate::nodes::world::{Event, World, number};

/// A connection sends most lost messages again after this time.
const RETRANSMISSION_MILLIS: u64 = 100;

/// What the agents of one cluster share.
pub(in crate::nodes) struct Agents {
    pub(crate) config: Config,
    /// The longest wait for a shard in a step of a cut. Clients go on meanwhile.
    step_millis: u64,
    /// The ends of the shortages of disk space.
    pub(crate) short_until: BTreeMap<NodeId, Time>,
    /// The ends of milder ones, in which nodes evict tiered records, but keep their holds.
    pub(super) crowded_until: BTreeMap<NodeId, Time>,
    /// The ends of the times in which single nodes cannot reach the store.
    pub(crate) cut_off_until: BTreeMap<NodeId, Time>,
    /// The requests that have not left for the store yet.
    pub(super) outbox: Vec<(Operation, Sender<Response>)>,
}

/// The agent of a running node.
pub(in crate::nodes) struct Process {
    pub(in crate::nodes) agent: Arc<Agent>,
    host: Arc<SimulatedHost>,
    executor: Executor,
    pub(crate) started: Time,
    /// Its commands by their numbers, each with its index once that is committed.
    commands: BTreeMap<u64, (Option<LogIndex>, Sender<()>)>,
}

pub(in crate::nodes) enum AgentEvent {
    Wake(Sender<()>),
    /// For the process of a node that has this lifetime.
    Shard(NodeId, u64, BackupInput<Disk>),
    ReadStable(NodeId, u64, StableRead),
    Request {
        from: NodeId,
        to: NodeId,
        lifetime: u64,
        request: Bytes,
        reply: Sender<Bytes>,
    },
    Response(Bytes, Sender<Bytes>),
}

impl From<AgentEvent> for Event {
    fn from(event: AgentEvent) -> Self {
        BackupEvent::Agent(event).into()
    }
}

impl Agents {
    pub(super) fn new(config: Config, step_millis: u64) -> Self {
        Self {
            config,
            step_millis,
            short_until: BTreeMap::new(),
            crowded_until: BTreeMap::new(),
            cut_off_until: BTreeMap::new(),
            outbox: Vec::new(),
        }
    }
}

impl Process {
    fn start(host: SimulatedHost, config: Config) -> Self {
        let started = lock(&host.view).now;
        let host = Arc::new(host);
        let bucket = Bucket {
            store: host.clone(),
            cipher: None,
        };
        let agent = Arc::new(Agent::new(host.clone(), bucket, config));
        let (mut executor, it) = (Executor::default(), Arc::clone(&agent));
        executor.spawn(async move {
            join5(
                run_holds(&it),
                run_leader(&it),
                run_uploads(&it),
                run_tiers(&it),
                run_reach(&it),
            )
            .await
        });
        Self {
            agent,
            host,
            executor,
            started,
            commands: BTreeMap::new(),
        }
    }

    fn respond(&mut self, from: NodeId, request: Bytes, reply: Sender<Bytes>) {
        let (agent, host) = (Arc::clone(&self.agent), Arc::clone(&self.host));
        self.executor.spawn(async move {
            let response = agent
                .respond(&request)
                .await
                .expect("agents send valid requests");
            lock(&host.requests).push(HostRequest::Respond(from, response, reply));
        });
    }

    pub(super) fn restart_history(&mut self) {
        let agent = Arc::clone(&self.agent);
        self.executor.spawn(async move { agent.restart().await });
    }

    pub(crate) fn report_tier_damage(&mut self, group: GroupId, error: BackupError) {
        let agent = Arc::clone(&self.agent);
        self.executor
            .spawn(async move { agent.report_tier_damage(group, &error).await });
    }

    pub(in crate::nodes) fn on_committed(&mut self, command: u64, index: LogIndex) {
        if let Some((committed, _)) = self.commands.get_mut(&command) {
            committed.get_or_insert(index);
        }
    }

    fn on_applied(&mut self, applied: LogIndex) {
        let ended = self.commands.extract_if(.., |_, (index, reply)| {
            reply.is_closed() || index.is_some_and(|it| it <= applied)
        });
        for (_, (_, reply)) in ended {
            let _ = reply.send(());
        }
    }
}

impl World {
    pub(crate) fn agents(&mut self) -> &mut Agents {
        self.agents.as_mut().expect("the cluster has a backup")
    }

    pub(in crate::nodes) fn process(&mut self, id: NodeId) -> &mut Process {
        self.running(id)
            .backup
            .as_mut()
            .expect("its agent has started")
    }

    pub(super) fn backup_error(&self, id: NodeId) -> Option<String> {
        self.engine(id)?.backup.as_ref()?.agent.status().error
    }

    /// Polls the agents that can continue. Each of their requests takes time.
    pub(in crate::nodes) fn run_agents(&mut self) {
        if self.agents.is_none() {
            return;
        }
        for id in self.ids.clone() {
            if self
                .state_of(id)
                .is_some_and(|it| it.level() >= FeatureLevel::PREVIOUS)
            {
                self.run_agent(id);
            }
        }
        if self.backups.is_some() {
            for (operation, reply) in std::mem::take(&mut self.agents().outbox) {
                self.send_to_store(operation, reply);
            }
        }
    }

    fn run_agent(&mut self, id: NodeId) {
        if self.running(id).backup.is_none() {
            let host = SimulatedHost {
                id,
                random: Mutex::new(self.random.fork()),
                view: Mutex::new(self.view_of(id)),
                requests: Mutex::default(),
            };
            self.running(id).backup = Some(Process::start(host, self.agents().config.clone()));
        }
        let metadata = &self.running(id).metadata;
        if metadata.is_complete() {
            let applied = metadata.applied_index();
            self.process(id).on_applied(applied);
        }
        if !self.process(id).executor.is_woken() {
            return;
        }
        let view = self.view_of(id);
        let process = self.process(id);
        *lock(&process.host.view) = view;
        let was_cut_off = process.agent.is_cut_off();
        process.executor.run();
        let requests = std::mem::take(&mut *lock(&process.host.requests));
        let has_noticed = process.agent.is_cut_off() && !was_cut_off;
        self.counts.cut_off_nodes += u64::from(has_noticed);
        for request in requests {
            self.perform_for_agent(id, request);
        }
    }

    fn view_of(&mut self, id: NodeId) -> View {
        let now = self.clock.now();
        let is_short_of_space = self
            .agents()
            .short_until
            .get(&id)
            .is_some_and(|it| now < *it);
        let is_crowded = self
            .agents()
            .crowded_until
            .get(&id)
            .is_some_and(|end| now < *end);
        let is_copy = Author::named(&self.agents().config.cluster_id) == Author::Copy;
        let engine = self.engine(id).expect("it runs");
        let (state, unreachable) = (engine.metadata.state(), engine.liveness.unreachable_nodes());
        let mut peers = self.others(id);
        peers.retain(|it| !unreachable.contains(it));
        View {
            now,
            leader: engine
                .shard
                .replica(METADATA_GROUP)
                .and_then(|it| NodeId::of(it.leader()?)),
            peers,
            topics: state.topics().cloned().collect(),
            claims: state.backup().clone(),
            is_short_of_space,
            is_crowded,
            suspends_expiry: is_copy,
        }
    }

    fn perform_for_agent(&mut self, id: NodeId, request: HostRequest) {
        match request {
            HostRequest::Sleep(time, reply) => {
                self.clock
                    .in_micros(millis(time) * 1000 + 1, AgentEvent::Wake(reply).into());
            }
            HostRequest::Call(to, request, reply) => {
                let lifetime = self.nodes[&to].lifetime;
                self.send_once(
                    id,
                    to,
                    AgentEvent::Request {
                        from: id,
                        to,
                        lifetime,
                        request,
                        reply,
                    },
                );
            }
            HostRequest::Respond(to, response, reply) => {
                self.send_once(id, to, AgentEvent::Response(response, reply));
            }
            HostRequest::Commit(command, reply) => {
                self.note(format_args!("{id} proposes {command:?}"));
                let number = self.random.next();
                self.process(id).commands.insert(number, (None, reply));
                let requester = Requester::Backup(id, self.nodes[&id].lifetime, number);
                self.propose(id, &Command::Backup(command).encode().into(), requester);
            }
            HostRequest::Shard(input) => self.send_to_shard(id, input),
            HostRequest::ReadStable(read) => {
                self.within(
                    20,
                    AgentEvent::ReadStable(id, self.nodes[&id].lifetime, read).into(),
                );
            }
            HostRequest::Store(operation, reply) => {
                let (now, agents) = (self.clock.now(), self.agents());
                if agents.cut_off_until.get(&id).is_none_or(|end| *end <= now) {
                    agents.outbox.push((operation, reply));
                }
            }
        }
    }

    fn send_to_shard(&mut self, id: NodeId, input: BackupInput<Disk>) {
        let mut wait_millis = 1;
        if let BackupInput::Ask(request, _) = &input {
            self.note(format_args!("{id} asks its shard: {request:?}"));
            match **request {
                // A broker sets them before retention starts.
                ShardRequest::Hold(_) => return self.running(id).inputs.push(Input::Backup(input)),
                ShardRequest::Release => self.counts.released_holds += 1,
                // It outlasts the pause.
                _ if !self.is_calm() && self.random.per_mille(5) => wait_millis = 2_500,
                _ => wait_millis = self.agents().step_millis,
            }
        }
        self.within(
            wait_millis,
            AgentEvent::Shard(id, self.nodes[&id].lifetime, input).into(),
        );
    }

    fn send_once(&mut self, from: NodeId, to: NodeId, event: AgentEvent) {
        let now = self.clock.now();
        let arrivals = self
            .network
            .send(number(from), number(to), now, &mut self.counts);
        if let Some(arrival) = arrivals.first() {
            self.clock.at(*arrival, event.into());
        } else if self.reaches(from, to) && self.random.per_mille(900) {
            self.clock
                .at(now.after_millis(RETRANSMISSION_MILLIS), event.into());
        }
    }

    /// The receiver of a reply may have ended.
    pub(super) fn on_agent_event(&mut self, event: AgentEvent) {
        match event {
            AgentEvent::Wake(reply) => {
                let _ = reply.send(());
            }
            AgentEvent::Response(response, reply) => drop(reply.send(response)),
            AgentEvent::Shard(id, lifetime, input) => {
                if self.is_running(id, lifetime) {
                    self.running(id).inputs.push(Input::Backup(input));
                }
            }
            AgentEvent::ReadStable(id, lifetime, read) => {
                if self.meets_corruption(&read) {
                    read.fail_as_corrupt();
                } else if self.is_running(id, lifetime) {
                    self.running(id).inputs.push(read.into_input());
                }
            }
            AgentEvent::Request {
                from,
                to,
                lifetime,
                request,
                reply,
            } => {
                if self.is_running(to, lifetime)
                    && self.engine(to).is_some_and(|it| it.backup.is_some())
                {
                    self.process(to).respond(from, request, reply);
                }
            }
        }
    }
}
