//! Clients of topics: an administrator, idempotent producers, and consumers.

use std::collections::BTreeMap;

use laminarmq_kafka::Uuid;
use laminarmq_kafka::batch::Compression;
use laminarmq_metadata::topics::TopicDefaults;
use laminarmq_metadata::{Command, CreatePolicy, NewTopic, plan_create};
use laminarmq_replica::{FetchPlan, FetchQuery, GroupId, Isolation, Offset, TrimTo};
use laminarmq_shard::{Ack, Append, Appended, Input, Read, ReadFrom};
use laminarmq_types::features::FeatureLevel;
use laminarmq_types::ids::{METADATA_GROUP, NodeId};
use laminarmq_types::topic_names::{GROUPS_TOPIC, TRANSACTIONS_TOPIC, is_internal};

use super::backup::KEYS;
use super::engine::{AppendCall, ReadCall};
use super::full_links::{LOAD, LOAD_PARTITIONS};
use super::mirrors::{MIRRORED, MIRRORED_PARTITIONS};
use super::transactions::{OUTPUT_PARTITIONS, OUTPUTS};
use super::world::{Changes, DAY_MS, Event, START_MS, World, number};
use crate::checkers::Broken;
use crate::consumer::records_of;
use crate::disk::Disk;
use crate::history::{self, Answer, Deletion, History, Request, Seen, Stamp};
use crate::producer::{Cleanup, Leadership, build};

/// The topic whose records are checked. Others are created, changed and deleted all the time.
pub(super) const TOPIC: &str = "checked";

pub(super) struct TopicClients {
    pub(super) partitions: Vec<Observed>,
    pub(super) producers: Vec<Producer>,
    /// The numbers of records of a batch, of which one is chosen.
    batch_sizes: &'static [i32],
    /// Shorter values are padded.
    value_bytes: usize,
}

impl TopicClients {
    pub(super) fn new(partitions: usize, batch_sizes: &'static [i32]) -> Self {
        Self {
            partitions: (0..partitions).map(|_| Observed::default()).collect(),
            producers: (0..2 * partitions).map(|_| Producer::default()).collect(),
            batch_sizes,
            value_bytes: 0,
        }
    }

    pub(super) fn with_value_bytes(self, value_bytes: usize) -> Self {
        Self {
            value_bytes,
            ..self
        }
    }
}

#[derive(Default)]
pub(super) struct Observed {
    pub(super) history: History,
    /// The committed records by offset, including deleted ones.
    pub(super) records: Vec<history::Read>,
}

/// Sends a batch again until it is acknowledged.
#[derive(Default)]
pub(super) struct Producer {
    pending: Option<u64>,
    sequence: i32,
    /// Whether it had an acknowledgement after the last fault, and has stopped.
    pub(super) is_done: bool,
}

/// A request to a partition.
#[derive(Clone, Copy)]
pub(super) struct Call {
    partition: usize,
    to: Leadership,
    /// The number of a produce request, or the offset of a fetch or a trim.
    about: u64,
}

impl World {
    /// The group of a partition that is never deleted, if any node knows it.
    pub(super) fn group_of(&self, topic: &str, partition: usize) -> Option<GroupId> {
        let mut states = self
            .ids
            .iter()
            .filter_map(|id| Some(self.engine(*id)?.metadata.state()));
        states.find_map(|state| Some(state.topic(topic)?.partitions[partition].group))
    }

    /// Chooses the receiver of a request.
    pub(super) fn connect(
        &mut self,
        topic: &str,
        partition: usize,
    ) -> Option<(NodeId, GroupId, Leadership)> {
        let group = self.group_of(topic, partition)?;
        let id = self.pick_node(group)?;
        let term = self.engine(id)?.shard.replica(group)?.leader_epoch().get();
        Some((id, group, (number(id), self.nodes[&id].lifetime, term)))
    }

    pub(super) fn administer(&mut self) {
        self.within(600, Event::Administer);
        if (self.checks_logs || self.backups.is_some()) && !self.is_calm() {
            self.write_unchecked();
        }
        if let Some(id) = self.pick_node(METADATA_GROUP)
            && let Some(command) = self.next_command(id)
        {
            self.expect_in_tiers(&command);
            self.request(id, &command);
        }
    }

    /// Writes to the topics that are deleted from time to time.
    fn write_unchecked(&mut self) {
        for topic in ["a", "b"] {
            if let Some((id, group, _)) = self.connect(topic, 0) {
                let batch = build(
                    &[topic.to_owned()],
                    Compression::None,
                    None,
                    Cleanup::Delete,
                );
                self.running(id).inputs.push(Input::Append(Append {
                    group,
                    batch,
                    ack: Ack::None,
                    roll_before_ms: None,
                    ids: None,
                    reply: None,
                }));
            }
        }
    }

    fn partitions_of(&self, topic: &str) -> usize {
        match topic {
            TOPIC => self.topics.partitions.len(),
            OUTPUTS => OUTPUT_PARTITIONS,
            MIRRORED => MIRRORED_PARTITIONS,
            LOAD => LOAD_PARTITIONS,
            _ => 1,
        }
    }

    pub(super) fn configs_of(&self, topic: &str, segment_bytes: u64) -> BTreeMap<String, String> {
        // The timestamps of records are close to 0, so they expire a day after the start.
        let retention = if topic == TOPIC {
            START_MS + DAY_MS
        } else if topic == "a" && self.backups.is_some() {
            1_000
        } else {
            -1
        };
        let of_full_disks = self.full_disks.as_ref().filter(|_| topic == TOPIC);
        let segment_bytes = of_full_disks.map_or(segment_bytes, |it| it.segment_bytes);
        let segment_bytes = if topic == LOAD {
            1 << 20
        } else {
            segment_bytes
        };
        let mut configs = BTreeMap::from([
            ("segment.bytes".to_owned(), segment_bytes.to_string()),
            ("retention.ms".to_owned(), retention.to_string()),
        ]);
        if topic == KEYS {
            configs.insert("cleanup.policy".to_owned(), "compact".to_owned());
        }
        for (name, value) in self.queues.configs_of(topic) {
            configs.insert(name.to_owned(), value.to_owned());
        }
        configs
    }

    fn needed_topics(&self) -> impl Iterator<Item = &'static str> {
        let count = if self.transactions.len() > 0 { 4 } else { 2 };
        [TOPIC, GROUPS_TOPIC, TRANSACTIONS_TOPIC, OUTPUTS]
            .into_iter()
            .take(count)
            .chain(self.backups.is_some().then_some(KEYS))
            .chain(self.topics_for_tiers())
            .chain(self.queues.topics())
            .chain(self.mirrors.topic())
            .chain(self.links.is_some().then_some(LOAD))
    }

    fn next_command(&mut self, id: NodeId) -> Option<Command> {
        let (new_id, choice) = (Uuid(self.random_bytes()()), self.random.below(8));
        let tier_random = self.tiers.as_ref().map(|_| self.random.fork());
        let other = self.random.pick(&["a", "b"]);
        let other = (!self.is_calm() && self.restores.is_none()).then_some(other);
        let state = self.engine(id)?.metadata.state();
        if state.level() < FeatureLevel::SUPPORTED {
            return Some(Command::FinalizeLevel {
                level: FeatureLevel::SUPPORTED.0,
            });
        }
        let missing = self
            .needed_topics()
            .find(|name| state.topic(name).is_none());
        let name = missing.or(other)?;
        let mut policy = CreatePolicy {
            node: id,
            nodes: self.nodes[&id].directory.book.registry.founders.clone(),
            registry: Default::default(),
            without_directory: Vec::new(),
            default_replication: if missing.is_none()
                && choice < 2
                && self.changes != Changes::Redundant
            {
                1
            } else {
                3
            },
            default_configs: Default::default(),
            default_partitions: u32::try_from(self.partitions_of(name)).ok()?,
            defaults: TopicDefaults::default(),
            partitions_max: 100,
            has_backup: true,
        };
        policy.follow(state.registry());
        if self.changes == Changes::Pair {
            policy.nodes = vec![state.registry().sole_voter()?];
        }
        let mut settings = self.configs_of(name, 2_000 + choice);
        if let Some(random) = tier_random {
            self.add_tier_configs(name, random, &mut settings);
        }
        let settings = settings.into_iter();
        let Some(topic) = state.topic(name) else {
            let settings = settings.map(|(name, value)| (name, Some(value))).collect();
            let requested = NewTopic {
                name: name.to_owned(),
                settings,
                internal: is_internal(name),
                ..NewTopic::default()
            };
            return Some(Command::CreateTopic(
                plan_create(state, &policy, requested, 0, new_id)
                    .ok()?
                    .command,
            ));
        };
        let topic_id = topic.id;
        Some(match choice {
            0 => Command::DeleteTopic { topic_id },
            1 => Command::AddPartitions {
                topic_id,
                present: 1,
                replicas: policy.place(topic_id, 1..2, 3).ok()?,
            },
            _ => Command::AlterTopic {
                topic_id,
                settings: settings.collect(),
            },
        })
    }

    pub(super) fn produce(&mut self, client: usize) {
        if self.topics.producers[client].is_done {
            return;
        }
        // With links, the time until an acknowledgement is checked, and a retry is part of it.
        let pause = match self.links {
            Some(_) => 200,
            None => self.random.pick(&[10, 200, 1_500]),
        };
        self.within(pause, Event::Produce(client));
        self.send_batch(client, self.topics.batch_sizes);
    }

    /// Repeats the pending batch, or sends a new one with one of these numbers of records.
    pub(super) fn send_batch(&mut self, client: usize, sizes: &[i32]) {
        let partition = client % self.topics.partitions.len();
        let Some((id, group, to)) = self.connect(TOPIC, partition) else {
            return;
        };
        let (producer, history) = (
            &mut self.topics.producers[client],
            &mut self.topics.partitions[partition].history,
        );
        let about = *producer.pending.get_or_insert_with(|| {
            let request = history.requests.len() as u64;
            let stamp = Stamp {
                id: i64::try_from(client).expect("a few"),
                epoch: 0,
                sequence: producer.sequence,
            };
            let count = self.random.pick(sizes);
            let values = (0..count)
                .map(|place| format!("{request}.{place}"))
                .map(|value| {
                    value.clone() + &" ".repeat(self.topics.value_bytes.saturating_sub(value.len()))
                })
                .collect();
            producer.sequence += count;
            self.counts.invoked += 1;
            history.requests.push(Request {
                client,
                connection: (0, 0),
                values,
                sent: self.clock.now(),
                answer: Answer::None,
                stamp: Some(stamp),
            });
            request
        });
        let request = history.request(about);
        let batch = build(
            &request.values,
            Compression::None,
            request.stamp,
            Cleanup::Delete,
        );
        // Every second request has `acks=1`, and the checkers expect the same of its acknowledgement.
        let needs_two =
            about.is_multiple_of(2) && matches!(self.changes, Changes::None | Changes::Redundant);
        let ack = Ack::Quorum {
            min_in_sync: 1 + u32::from(needs_two),
        };
        let reply = Call {
            partition,
            to,
            about,
        };
        self.running(id).inputs.push(Input::Append(Append {
            group,
            batch,
            ack,
            roll_before_ms: None,
            ids: None,
            reply: Some(AppendCall::Plain(reply)),
        }));
    }

    pub(super) fn acknowledged(&mut self, call: Call, appended: &Appended) {
        let is_calm = self.is_calm();
        self.counts.duplicates += u64::from(appended.repeated.is_some());
        let request = self.topics.partitions[call.partition]
            .history
            .request_mut(call.about);
        let producer = &mut self.topics.producers[request.client];
        if producer
            .pending
            .take_if(|pending| *pending == call.about)
            .is_some()
        {
            request.answer = Answer::Acknowledged {
                base_offset: appended.base_offset.get(),
                at: self.clock.now(),
                by: call.to,
            };
            producer.is_done = is_calm;
            self.counts.acknowledged += 1;
            let records = (appended.base_offset.get()..).zip(request.values.clone());
            self.expect_in_backups(TOPIC, call.partition, records);
        }
    }

    /// Reads recent records, or sometimes deletes those before them.
    pub(super) fn consume(&mut self) {
        self.within(200, Event::Consume);
        let partition = self.random.pick(&[0, self.topics.partitions.len() - 1]);
        let back = if self.tiers.is_some() { 120 } else { 12 };
        let end = self.topics.partitions[partition].records.len() as u64;
        let about = end.saturating_sub(self.random.below(back));
        if !self.is_calm() && self.full_disks.is_none() && self.random.per_mille(30) {
            return self.trim(partition, about);
        }
        let Some((id, group, to)) = self.connect(TOPIC, partition) else {
            return;
        };
        let query = FetchQuery {
            offset: Offset(about),
            max_bytes: 500,
            at_least_one: true,
            isolation: Isolation::ReadCommitted,
        };
        self.running(id).inputs.push(Input::Read {
            reads: vec![Read {
                group,
                query,
                epoch: None,
                from: ReadFrom::Leader,
            }],
            reply: ReadCall::Consumer(Call {
                partition,
                to,
                about,
            }),
        });
    }

    /// Deletes the records before the offset `about`.
    pub(super) fn trim(&mut self, partition: usize, about: u64) {
        let Some((id, group, to)) = self.connect(TOPIC, partition) else {
            return;
        };
        let history = &mut self.topics.partitions[partition].history;
        history.to_delete = about.max(history.to_delete);
        self.allow_trim(group, about);
        self.running(id).inputs.push(Input::Trim {
            group,
            to: TrimTo::Offset(Offset(about)),
            reply: Some(Call {
                partition,
                to,
                about,
            }),
        });
    }

    pub(super) fn fetched(
        &mut self,
        id: NodeId,
        call: Call,
        mut plan: FetchPlan<Disk>,
    ) -> Result<(), Broken> {
        if call.about >= self.known_start(plan.group) {
            self.fill_from_tier(&mut plan)?;
        }
        // A leader whose batches wait for disk space applies trims before their commit.
        // With finite disks, so does one whose followers are full.
        let may_be_early = self.replica(id, plan.group).is_some_and(|replica| {
            replica.has_unwritten_data()
                || (self.full_disks.is_some() && replica.has_trimmed_early())
        });
        let history = &mut self.topics.partitions[call.partition].history;
        history
            .early_starts
            .extend(may_be_early.then_some(plan.start_offset.get()));
        history.seen.push(Seen {
            at: self.clock.now(),
            by: call.to,
            leads: true,
            start: plan.start_offset.get(),
            end: plan.high_watermark.get(),
        });
        let (group, read) = (plan.group, plan.read().map_err(|error| error.to_string()));
        let bytes = self
            .unless_suspect(id, group, read)?
            .unwrap_or_default()
            .concat();
        let records = records_of(call.to.0, bytes.into(), call.about)?;
        self.counts.reads += records.len() as u64;
        self.topics.partitions[call.partition]
            .history
            .reads
            .extend(records);
        Ok(())
    }

    pub(super) fn trimmed(&mut self, call: Call) {
        self.counts.trims += 1;
        let deletion = Deletion {
            at: self.clock.now(),
            by: call.to,
            before: call.about,
        };
        self.topics.partitions[call.partition]
            .history
            .deletions
            .push(deletion);
    }
}
