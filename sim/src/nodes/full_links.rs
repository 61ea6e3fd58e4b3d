//! Loads one topic with more than the links carry, beside the quiet clients of another one. Afterwards a node fails under that load.

use std::collections::BTreeMap;

use laminarmq_kafka::batch::{CheckedBatch, Compression};
use laminarmq_replica::{GroupId, Term};
use laminarmq_shard::{Ack, Append, Input};
use laminarmq_types::ids::{METADATA_GROUP, NodeId};

use super::links::{Links, SCALE};
use super::topics::TOPIC;
use super::world::{Event, World, number};
use crate::checkers::Broken;
use crate::clock::Time;
use crate::history::Answer;
use crate::producer::{Cleanup, build};

pub(super) const LOAD: &str = "load";
pub(super) const LOAD_PARTITIONS: usize = 12;

/// The time without a failure.
const SATURATED_MILLIS: u64 = 10_000;
/// The longest wait of a quiet producer meanwhile: twice that of a link, and three syncs that may take 400 ms each.
const QUIET_MILLIS_MAX: u64 = 2_000;
/// For a new leader after a silent failure: the longest election timeout with slow clocks, a split vote, and slow syncs.
const FAILOVER_MILLIS_MAX: u64 = 4_000;
/// The least share of what the links can carry that must be committed.
const USED_PERCENT_MIN: u64 = 50;

pub(super) struct FullLinks {
    bytes_per_second: u64,
    batch: CheckedBatch,
    phase: Phase,
}

enum Phase {
    Starting,
    Saturated {
        since: Time,
        terms: BTreeMap<GroupId, Term>,
    },
    Failed {
        since: Time,
        node: NodeId,
    },
    Over,
}

impl World {
    pub(super) fn prepare_full_links(&mut self) {
        let megabits: u64 = self.random.pick(&[20, 40, 100]);
        let bytes_per_second = megabits * 125_000 / SCALE as u64;
        let queue_bytes = self.random.pick(&[4 << 20, 32 << 20]) / SCALE;
        let batch_bytes = self.random.pick(&[64 << 10, 1 << 20, 4 << 20]) / SCALE;
        let values = ["0".repeat(batch_bytes)];
        self.links = Some(Links::new(bytes_per_second, queue_bytes));
        self.full_links = Some(FullLinks {
            bytes_per_second,
            batch: build(&values, Compression::None, None, Cleanup::Delete),
            phase: Phase::Starting,
        });
        self.within(1, Event::Load);
    }

    /// Offers one batch, at twice the rate that the links could replicate if the leaders were spread evenly.
    pub(super) fn load(&mut self) -> Result<(), Broken> {
        let mut scenario = self.full_links.take().expect("its event");
        let next = self.next_phase(&scenario)?;
        scenario.phase = next.unwrap_or(scenario.phase);
        if matches!(
            scenario.phase,
            Phase::Saturated { .. } | Phase::Failed { .. }
        ) {
            self.offer(scenario.batch.clone());
        }
        if !matches!(scenario.phase, Phase::Over) {
            let bytes = scenario.batch.size() as u64;
            let micros = bytes * 1_000_000 / (3 * scenario.bytes_per_second);
            self.clock.in_micros(micros, Event::Load);
        }
        self.full_links = Some(scenario);
        Ok(())
    }

    pub(super) fn unfinished_load(&self) -> Option<String> {
        let is_over = matches!(self.full_links.as_ref()?.phase, Phase::Over);
        (!is_over).then(|| "the load has not ended".to_owned())
    }

    fn offer(&mut self, batch: CheckedBatch) {
        let partition = self.random.below(LOAD_PARTITIONS as u64);
        let partition = usize::try_from(partition).expect("a few");
        if let Some((id, group, _)) = self.connect(LOAD, partition) {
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

    fn next_phase(&mut self, scenario: &FullLinks) -> Result<Option<Phase>, Broken> {
        let now = self.clock.now();
        Ok(match &scenario.phase {
            Phase::Starting => {
                let is_ready = self.incomplete().is_none() && self.has_leaders_without(None);
                is_ready.then(|| Phase::Saturated {
                    since: now,
                    terms: self.terms(),
                })
            }
            Phase::Saturated { since, terms } if now >= since.after_millis(SATURATED_MILLIS) => {
                self.check_no_election(terms)?;
                self.check_quiet_clients(*since)?;
                self.check_links_were_used(scenario)?;
                let node = self.random.pick(&self.ids);
                self.note(format_args!("node {node} is cut off"));
                for other in self.others(node) {
                    self.network.block(number(node), number(other));
                    self.network.block(number(other), number(node));
                }
                Some(Phase::Failed { since: now, node })
            }
            Phase::Failed { node, .. } if self.has_leaders_without(Some(*node)) => {
                self.network.heal();
                Some(Phase::Over)
            }
            Phase::Failed { since, node } if now > since.after_millis(FAILOVER_MILLIS_MAX) => {
                return Err(format!("node {node} was not replaced as a leader in time"));
            }
            Phase::Saturated { .. } | Phase::Failed { .. } | Phase::Over => None,
        })
    }

    /// `None` until both topics exist.
    fn watched_groups(&self) -> Option<Vec<GroupId>> {
        let quiet = (0..self.topics.partitions.len()).map(|it| self.group_of(TOPIC, it));
        let busy = (0..LOAD_PARTITIONS).map(|it| self.group_of(LOAD, it));
        quiet.chain(busy).chain([Some(METADATA_GROUP)]).collect()
    }

    fn has_leaders_without(&self, failed: Option<NodeId>) -> bool {
        let has_leader = |group: &GroupId| {
            let others = self.ids.iter().filter(|id| Some(**id) != failed);
            let mut replicas = others.filter_map(|id| self.replica(*id, *group));
            replicas.any(laminarmq_replica::Replica::is_leader)
        };
        self.watched_groups()
            .is_some_and(|groups| groups.iter().all(has_leader))
    }

    fn terms(&self) -> BTreeMap<GroupId, Term> {
        let term_of = |group| {
            let replicas = self.ids.iter().filter_map(|id| self.replica(*id, group));
            Some((group, replicas.map(|it| it.leader_epoch()).max()?))
        };
        let groups = self.watched_groups().into_iter().flatten();
        groups.filter_map(term_of).collect()
    }

    fn check_no_election(&self, before: &BTreeMap<GroupId, Term>) -> Result<(), Broken> {
        let after = self.terms();
        match before.keys().find(|it| after.get(it) != before.get(it)) {
            Some(group) => Err(format!("the load has caused an election in group {group}")),
            None => Ok(()),
        }
    }

    fn check_quiet_clients(&self, since: Time) -> Result<(), Broken> {
        let partitions = self.topics.partitions.iter();
        for request in partitions.flat_map(|it| &it.history.requests) {
            let end = match request.answer {
                Answer::Acknowledged { at, .. } => at,
                _ => self.clock.now(),
            };
            let waited = end.millis() - request.sent.millis();
            if request.sent >= since && waited > QUIET_MILLIS_MAX {
                return Err(format!("a quiet producer has waited for {waited} ms"));
            }
        }
        Ok(())
    }

    /// Each batch crosses two of the three links, and is committed after one. So at least the rate of one link is within reach.
    fn check_links_were_used(&self, scenario: &FullLinks) -> Result<(), Broken> {
        let committed = |partition| {
            let group = self.group_of(LOAD, partition)?;
            let replicas = self.ids.iter().filter_map(|id| self.replica(*id, group));
            replicas.map(|it| it.high_watermark().get()).max()
        };
        let batches: u64 = (0..LOAD_PARTITIONS).filter_map(committed).sum();
        let possible = scenario.bytes_per_second * SATURATED_MILLIS / 1000;
        let percent = 100 * batches * scenario.batch.size() as u64 / possible;
        if percent < USED_PERCENT_MIN {
            return Err(format!("only {percent}% of a link's rate was committed"));
        }
        Ok(())
    }
}
