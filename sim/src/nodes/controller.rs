//! Opens, configures and removes the partitions of a node as its metadata decides. An error is one that stops a broker.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use laminarmq_coordinator::groups::{Coordinator, CoordinatorConfig};
use laminarmq_coordinator::transactions;
use laminarmq_kafka::Uuid;
use laminarmq_metadata::cluster::NodeLiveness;
use laminarmq_metadata::host::{self, LogEvent};
use laminarmq_metadata::topics::{DynamicConfigs, TopicDefaults, TopicSettings};
use laminarmq_metadata::{
    Applied, Command, DeletedGroups, Leftover, LocalChange, LocalReplicas, MetadataMachine,
    OpenReplicas, Outcome, Reassignment, StoredReplica, Topic, TopicPartition, lacks_end,
    local_changes, tuning,
};
use laminarmq_replica::{
    GroupId, GroupState, Offset, RaftStateFile, Replica, ReplicaConfig, ReplicaId,
};
use laminarmq_shard::queues::{QueueBudget, QueueRetention};
use laminarmq_shard::space::Keeper;
use laminarmq_shard::{AssignedPartition, CacheLimits, Input, Readiness, Shard};
use laminarmq_types::ids::{METADATA_GROUP, NodeId};
use laminarmq_types::limits::TRANSACTIONAL_ID_RETENTION;

use super::checks::check_guards;
use super::directory::PartitionDirectory;
use super::engine::{Engine, Requester, Simulated};
use super::producer_ids::ProducerIds;
use super::promises::Promises;
use super::topics::TOPIC;
use super::world::{START_MS, World};
use crate::corruption::Marks;
use crate::disk::Disk;
use crate::scenario::Canary;

/// Size of the commands between two checkpoints, and of their segments: small, so that a run has many.
const CHECKPOINT_BYTES: u64 = 1_024;

/// Producers get a new id every few epochs.
const TRANSACTIONS: transactions::CoordinatorConfig = transactions::CoordinatorConfig {
    state_bytes: 1 << 20,
    checkpoint_bytes: 4 * CHECKPOINT_BYTES,
    epoch_max: 3,
    id_expiry: TRANSACTIONAL_ID_RETENTION,
};

pub(super) fn settings_of(topic: &Topic) -> TopicSettings {
    let resolved = DynamicConfigs::default().resolve(&topic.settings, TopicDefaults::default());
    resolved.expect("they were validated")
}

fn assign(replica: Replica<Disk>) -> Input<Simulated> {
    Input::Assign(Box::new(AssignedPartition {
        group: replica.group(),
        replica,
        doubt: None,
        answer: Readiness::Taken,
        reply: (),
    }))
}

/// So small that partitions often evict each other.
const CACHES: CacheLimits = CacheLimits {
    tail_bytes: 6_000,
    index_bytes: 4_000,
    exempt_index_bytes: 400,
};

impl World {
    fn replicas(&self, id: NodeId) -> LocalReplicas {
        LocalReplicas::new(id, self.nodes[&id].directory.facts.incarnation)
    }

    pub(super) fn random_bytes(&mut self) -> host::Random {
        let mut random = self.random.fork();
        Box::new(move || {
            (u128::from(random.next()) << 64 | u128::from(random.next())).to_le_bytes()
        })
    }

    pub(super) fn open_metadata(&mut self, id: NodeId) -> Result<(), String> {
        let disk = self.nodes[&id].directory.root.finite().cloned();
        let keeper = disk.map(|disk| Keeper::open(disk).expect("it can be measured"));
        let mut states = RaftStateFile::open(self.nodes[&id].directory.root.clone())
            .map_err(|error| error.to_string())?;
        let journal = self
            .open_journal(id, &mut states)
            .map_err(|error| error.to_string())?;
        let config = ReplicaConfig {
            segment_bytes: CHECKPOINT_BYTES,
            ..self
                .replicas(id)
                .metadata_config(&self.nodes[&id].directory.book.registry.founders)
        };
        let replica = self.open_replica(
            id,
            Uuid([0; 16]),
            None,
            config,
            states.get(METADATA_GROUP).cloned(),
        )?;
        let shard = (keeper.clone()).map_or_else(Shard::new, |keeper| Shard::on(keeper));
        let engine = Engine {
            shard: shard
                .with_cache_limits(CACHES)
                .with_queue_limits(self.queues.limits)
                .with_queue_budget(QueueBudget::new(self.queues.memory_max)),
            metadata: MetadataMachine::new(
                replica.start_index(),
                CHECKPOINT_BYTES,
                self.random_bytes(),
            ),
            inputs: vec![assign(replica)],
            states,
            journal,
            write_behind: (keeper.as_ref())
                .map_or_else(|| self.write_behind(), |it| it.write_behind(1 << 20)),
            keeper,
            coordinators: BTreeMap::new(),
            transactions: None,
            producer_ids: ProducerIds::new(id, self.random.next()),
            liveness: NodeLiveness::new(id, self.nodes[&id].directory.book.registry.others(id)),
            confirmed: BTreeSet::new(),
            registered_at: None,
            opened: OpenReplicas::default(),
            jobs: BTreeMap::new(),
            must_reassign: false,
            busy_until: 0,
            balancer: None,
            is_ready: false,
            backup: None,
            compaction: None,
        };
        self.node(id).engine = Some(Box::new(engine));
        Ok(())
    }

    fn open_replica(
        &mut self,
        id: NodeId,
        topic: Uuid,
        placed: Option<&TopicPartition>,
        mut config: ReplicaConfig,
        state: Option<GroupState>,
    ) -> Result<Replica<Disk>, String> {
        let (replicas, random) = (self.replicas(id), self.random.fork());
        let known = self.state_of(id).and_then(|it| it.topic_by_id(topic));
        let is_compacted = known.is_some_and(|it| settings_of(it).cleanup.compacts());
        let promises = self.checks_logs.then(Promises::default);
        let directory = &mut self.node(id).directory;
        let (group, replica) = (config.group, config.replica);
        let found = directory.partitions.remove(&group);
        let has_directory = found.is_some();
        let stored = StoredReplica {
            state,
            has_directory,
            is_compacted,
        };
        let (disk, marks, promises) = found.map_or_else(
            || (directory.root.another_log(None), Marks::default(), promises),
            |it| (it.log, it.marks, it.promises),
        );
        disk.set_now_ms(START_MS.unsigned_abs());
        disk.start();
        directory.partitions.insert(
            group,
            PartitionDirectory {
                topic,
                replica,
                log: disk.clone(),
                marks,
                promises,
            },
        );
        let saved = replicas
            .saved_state(placed, &mut config, stored)
            .map_err(|_| format!("the directory of group {group} is missing"))?;
        if saved.is_none() && has_directory && directory.epochs.lost.raft_state {
            replicas.without_state(
                placed,
                &mut config,
                is_compacted,
                directory.epochs.older_copy_of,
            );
        }
        let log = LocalReplicas::open_log(disk, &config, saved.as_ref())
            .map_err(|error| error.to_string())?;
        if let Some(promises) = directory
            .partitions
            .get_mut(&group)
            .and_then(|it| it.promises.as_mut())
        {
            promises
                .check(&log)
                .map_err(|error| format!("group {group}: {error}"))?;
        }
        let is_intact = directory.partitions[&group].promises.is_some();
        if is_intact
            && placed.is_some_and(TopicPartition::is_alone)
            && let Some(saved) = &saved
            && lacks_end(&log, saved, config.flush, directory.was_unclean)
        {
            return Err(format!("group {group} would be offline after a crash"));
        }
        config.possible_data_loss |= saved.is_some()
            && replicas.possible_data_loss(
                placed,
                &config,
                log.recovery(),
                directory.was_unclean,
                directory.epochs.older_copy_of,
            );
        Replica::open(config, log, saved, Box::new(random)).map_err(|error| error.to_string())
    }

    pub(super) fn register(&mut self, id: NodeId) {
        if !self.running(id).is_ready {
            let command = Command::RegisterNode {
                node: id.get().unsigned_abs(),
                host: String::new(),
                port: 1,
            };
            self.propose(
                id,
                &command.encode().into(),
                Requester::Controller(id, self.nodes[&id].lifetime),
            );
        }
    }

    /// Opens all partitions, once the node has applied its own registration.
    pub(super) fn become_ready(&mut self, id: NodeId) -> Result<(), String> {
        let engine = self.running(id);
        let is_registered = engine
            .registered_at
            .is_some_and(|at| at <= engine.metadata.applied_index());
        if engine.is_ready || !is_registered || !engine.metadata.is_complete() {
            return Ok(());
        }
        engine.is_ready = true;
        let state = engine.metadata.state();
        let (deleted, topics) = (
            DeletedGroups::of(state, id),
            state.topics().cloned().collect(),
        );
        let partitions = &mut self.node(id).directory.partitions;
        partitions.retain(|group, it| {
            deleted.leftover(*group, it.replica, |topic| topic == it.topic) != Leftover::Remove
        });
        self.note(format_args!("{id} is ready"));
        self.perform_change(id, LocalChange::Open(topics))?;
        self.node(id).directory.was_unclean = false;
        self.perform_change(id, LocalChange::ReplaceLost)
    }

    pub(super) fn on_metadata_event(&mut self, id: NodeId, event: LogEvent) -> Result<(), String> {
        let may_exceed_nodes =
            (self.replication.as_ref()).is_some_and(|followed| followed.has_shrunk);
        let (engine, mut outputs) = (self.running(id), Vec::new());
        let outcome = engine
            .metadata
            .on_event(event, &mut outputs)
            .map_err(|error| error.to_string())?;
        engine.submit(METADATA_GROUP, outputs);
        if let Outcome::Applied(Applied::ProducerIds(ids)) = &outcome {
            engine
                .producer_ids
                .allocated
                .insert(engine.metadata.applied_index(), ids.clone());
        }
        if !may_exceed_nodes {
            check_guards(engine.metadata.state())?;
        }
        let (is_ready, registry) = (
            engine.is_ready,
            Arc::clone(engine.metadata.state().registry()),
        );
        self.learn(id, &registry);
        let is_rejected = matches!(outcome, Outcome::Applied(Applied::Rejected(_)));
        self.counts.rejected_commands += u64::from(is_rejected);
        self.counts.metadata_restores += u64::from(matches!(outcome, Outcome::Restored(_)));
        let mut changes = local_changes(outcome.into_changes())
            .into_iter()
            .filter(|_| is_ready);
        changes.try_for_each(|change| self.perform_change(id, change))
    }

    fn perform_change(&mut self, id: NodeId, change: LocalChange) -> Result<(), String> {
        match change {
            LocalChange::Open(topics) | LocalChange::OpenAdded(topics) => topics
                .iter()
                .try_for_each(|topic| self.open_topic(id, topic))?,
            LocalChange::Delete(topics) => {
                for partition in topics.iter().flat_map(|topic| &topic.partitions) {
                    self.counts.removed_partitions +=
                        u64::from(self.remove_replica(id, partition.group).is_some());
                }
            }
            LocalChange::Configure(topics) => {
                for topic in topics {
                    let tuning = tuning(&settings_of(&topic), u64::MAX);
                    let inputs = topic.partitions.iter().map(|it| Input::Tune {
                        group: it.group,
                        tuning,
                        reply: (),
                    });
                    self.running(id).inputs.extend(inputs);
                }
            }
            LocalChange::ReplaceLost => {
                let state = self.running(id).metadata.state();
                let (incarnations, replaced) = (state.incarnations(), state.replaced().clone());
                let node = self.node(id);
                if incarnations.of(id) > node.directory.facts.incarnation {
                    return Err("it runs with a directory that was replaced".to_owned());
                }
                node.known.as_ref().expect("it runs").set_replaced(replaced);
            }
            LocalChange::Reassign(_)
            | LocalChange::Nodes
            | LocalChange::Level
            | LocalChange::Security
            | LocalChange::Backup
            | LocalChange::Schedules
            | LocalChange::DynamicConfigs => {}
        }
        self.running(id).must_reassign = true;
        Ok(())
    }

    /// Returns the id of the replica, if it had files.
    fn remove_replica(&mut self, id: NodeId, group: GroupId) -> Option<ReplicaId> {
        let engine = self.running(id);
        engine.opened.remove(group);
        engine.compaction.take_if(|it| it.group == group);
        engine.inputs.push(Input::Remove { group, reply: () });
        self.finish_job(id, group);
        // After an error, the next step stops the node.
        let _ = self.running(id).journal.revoke(&[group]);
        Some(self.node(id).directory.partitions.remove(&group)?.replica)
    }

    /// Makes the replicas of a node match its metadata, and passes their targets to the shard.
    pub(super) fn reassign(&mut self, id: NodeId, ticks: u64) -> Result<(), String> {
        let engine = self.running(id);
        if ticks < engine.busy_until || !std::mem::take(&mut engine.must_reassign) {
            return Ok(());
        }
        let state = engine.metadata.state();
        let mut targets = vec![(METADATA_GROUP, state.metadata_target())];
        for topic in state.topics().cloned().collect::<Vec<_>>() {
            for number in self.running(id).opened.reassignment(&topic, id).delete {
                let group = topic.partitions[number as usize].group;
                self.remove_replica(id, group)
                    .map_or(Ok(()), |replica| self.check_deleted(group, replica))?;
            }
            self.open_topic(id, &topic)?;
            targets.extend(self.running(id).opened.new_targets(&topic));
        }
        let inputs = targets
            .into_iter()
            .map(|(group, target)| Input::Target(group, Box::new(target)));
        self.running(id).inputs.extend(inputs);
        Ok(())
    }

    fn open_topic(&mut self, id: NodeId, topic: &Topic) -> Result<(), String> {
        let (replicas, settings) = (self.replicas(id), settings_of(topic));
        let Reassignment { delete, open } = self.running(id).opened.reassignment(topic, id);
        if let Some(keeper) = self.keeper(id).filter(|_| !open.is_empty()) {
            keeper.make_room(open.len());
        }
        for placed in open
            .iter()
            .filter(|it| !delete.contains(it))
            .map(|it| &topic.partitions[*it as usize])
        {
            let stored = self.nodes[&id]
                .directory
                .partitions
                .get(&placed.group)
                .map(|it| it.replica);
            self.running(id)
                .opened
                .insert(placed.group, replicas.assignment(placed).first);
            if replicas.is_offline(placed, || Ok::<_, String>(stored))? {
                continue;
            }
            if let Some(obsolete) = stored.filter(|it| replicas.is_obsolete(placed, *it)) {
                self.check_deleted(placed.group, obsolete)?;
                self.node(id).directory.partitions.remove(&placed.group);
            }
            let mut config = replicas.partition_config(topic, placed, tuning(&settings, u64::MAX));
            config.journal_name = Some(placed.group.to_string().into());
            config.write_behind = Some(self.running(id).write_behind.clone());
            config.tail_cache_bytes = self.random.pick(&[0, 3_000]);
            if config.hides_commands {
                let coordinator = transactions::Coordinator::new(TRANSACTIONS, self.random_bytes());
                self.running(id)
                    .transactions
                    .get_or_insert((placed.group, coordinator));
            } else if config.state_machine {
                let settings = CoordinatorConfig {
                    checkpoint_bytes: CHECKPOINT_BYTES,
                    ..CoordinatorConfig::default()
                };
                let coordinator = Coordinator::new(settings, self.random_bytes());
                self.running(id)
                    .coordinators
                    .entry(placed.group)
                    .or_insert(coordinator);
            }
            let state = self.running(id).states.get(placed.group).cloned();
            let replica = self.open_replica(id, topic.id, Some(placed), config, state)?;
            self.running(id).inputs.push(assign(replica));
        }
        Ok(())
    }

    pub(super) fn check_retention(&mut self, id: NodeId) {
        let now = self.now(id, Canary::TrustedClock);
        self.allow_retention(now.expiry_ms);
        let steady_ms = self.read_clocks(id).steady_ms;
        let latest_ms = self.nodes[&id]
            .wall_clock
            .possible_times(steady_ms)
            .latest_ms;
        let lowered = self.lowered_retention();
        let engine = self.running(id);
        for topic in engine.metadata.state().topics() {
            let settings = settings_of(topic);
            let mut retention = settings.retention_in_effect();
            retention.bytes = lowered.filter(|_| topic.name == TOPIC).or(retention.bytes);
            let inputs = topic.partitions.iter().map(|it| Input::Retain {
                group: it.group,
                retention,
                // No consumer group reads a queue.
                queue: settings.queue.is_declared.then(|| QueueRetention {
                    name: topic.name.as_str().into(),
                    unread_from: Offset(u64::MAX),
                }),
                now_ms: now.expiry_ms,
                latest_ms,
                steady: now.mono,
                reply: None,
            });
            engine.inputs.extend(inputs);
        }
    }
}
