//! Two runners mirror a growing source and its share group into a topic, and finish it. Their requests are delayed and repeated.
//!
//! They use the product's steps, marks and measure of freshness; the loops of `laminarmq mirror` are not simulated. A producer acts
//! as if the metadata of its node did not show the mirror.

mod checker;
mod history;
mod share_checker;
mod shares;

use std::ops::Range;

use bytes::Bytes;
use laminarmq_kafka::batch::{BatchLimits, Compression};
use laminarmq_replica::import::{Import, ImportPosition, ImportStep, MirrorMark, MirrorStep};
use laminarmq_replica::queues::{ArrivedIds, ShareStep};
use laminarmq_replica::{GroupId, Offset, TrimTo};
use laminarmq_shard::queues::MirrorRequest;
use laminarmq_shard::{Ack, Append, Appended, Input};
use laminarmq_types::mirrors::Freshness;

use super::engine::AppendCall;
use super::world::{Event, World, number};
use crate::checkers::Broken;
use crate::clock::Time;
use crate::consumer::read_all;
use crate::producer::{Cleanup, build};
use checker::{Expected, OWN};
use share_checker::ShareChecker;
pub(super) use shares::ShareCall;
use shares::Shares;

pub(super) const MIRRORED: &str = "mirrored";
pub(super) const MIRRORED_PARTITIONS: usize = 2;
const RUNNERS: usize = 2;
const ACK: Ack = Ack::Quorum { min_in_sync: 1 };

#[derive(Default)]
pub(super) struct Mirrors {
    /// Empty in other scenarios.
    partitions: Vec<Partition>,
    /// When the applications of the source stop.
    quiet_at: Time,
    /// The number of turns, which is the clock of the runners.
    now: i64,
    /// When the offsets of a group were read, and their values.
    offsets: Option<(i64, Vec<u64>)>,
}

#[derive(Default)]
struct Partition {
    expected: Expected,
    /// The position that each runner has from its last acknowledgement.
    positions: [Option<ImportPosition>; RUNNERS],
    freshness: Freshness,
    /// What the runners know of the committed mark.
    stage: Stage,
    /// From then on, the first runner finishes the mirror wherever it is.
    forced_at: Option<Time>,
    shares: Shares,
    checker: ShareChecker,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    #[default]
    New,
    Open,
    Finished,
}

pub(super) enum MirrorEvent {
    Turn,
    Arrival(Box<Import>, StepCall),
    ShareArrival(Box<ShareStep>, ShareCall),
}

#[derive(Clone, Copy)]
pub(super) enum MirrorCall {
    Step(StepCall),
    /// With the partition.
    Producer(usize),
}

#[derive(Clone, Copy)]
pub(super) struct StepCall {
    partition: usize,
    runner: usize,
    /// When the source was read, and its end then.
    asked: (i64, u64),
    next: ImportPosition,
    stage: Stage,
}

impl Mirrors {
    pub(super) fn topic(&self) -> Option<&'static str> {
        (!self.partitions.is_empty()).then_some(MIRRORED)
    }

    pub(super) fn are_done(&self) -> bool {
        self.partitions.iter().all(|partition| {
            partition.stage == Stage::Finished && !partition.expected.own.is_empty()
        })
    }
}

impl Partition {
    fn is_promotion_due(&self, end: Offset, now: Time) -> bool {
        let is_in_sync = self.shares.is_complete && end.get() == self.expected.source_end;
        self.stage != Stage::Finished && self.forced_at.map_or(is_in_sync, |at| now >= at)
    }

    /// The ids in the headers of the records at these offsets.
    fn ids_in(&self, offsets: Range<u64>, now_ms: i64) -> ArrivedIds {
        let batches = self.expected.batches.range(offsets);
        let records = batches.flat_map(|(first, values)| (*first..).take(values.len()).map(Offset));
        let ids = records.filter_map(|offset| Some((offset, history::header_at(offset)?)));
        ArrivedIds::new(now_ms, ids.collect())
    }

    /// Returns batches of the source, and the offset of the next one.
    fn fetch(&self, from: u64, batches_max: usize) -> (Bytes, u64) {
        let encode = |first: u64, values: &[String]| {
            build(values, Compression::None, None, Cleanup::Delete).to_bytes(first.cast_signed(), 9)
        };
        if self.stage == Stage::Finished {
            // A forgotten producer of the source, and a runner that does not know of the promotion.
            return (encode(from, &["late".to_owned()]), from + 1);
        }
        let mut rest = self.expected.batches.range(from..);
        let fetched = rest.by_ref().take(batches_max);
        let data = Bytes::from_iter(fetched.flat_map(|(first, values)| encode(*first, values)));
        let next = rest.next().map(|(first, _)| *first);
        (data, next.unwrap_or(self.expected.source_end))
    }
}

impl World {
    pub(super) fn prepare_mirrors(&mut self, faults_millis: u64) {
        self.mirrors
            .partitions
            .resize_with(MIRRORED_PARTITIONS, Partition::default);
        self.mirrors.quiet_at =
            Time::default().after_millis(self.random.between(faults_millis / 2, faults_millis));
        if self.random.per_mille(500) {
            let millis = self
                .random
                .between(faults_millis / 4, self.mirrors.quiet_at.millis());
            let number = self.random.pick(&[0, MIRRORED_PARTITIONS - 1]);
            self.mirrors.partitions[number].forced_at = Some(Time::default().after_millis(millis));
            self.counts.forced_promotions += 1;
        }
        self.within(500, Event::Mirror(MirrorEvent::Turn));
    }

    pub(super) fn on_mirror_event(&mut self, event: MirrorEvent) -> Result<(), Broken> {
        match event {
            MirrorEvent::Turn if self.is_calm() && self.mirrors.are_done() => {}
            MirrorEvent::Turn => {
                self.within(80, Event::Mirror(MirrorEvent::Turn));
                self.mirrors.now += 1;
                let partition = self.random.pick(&[0, MIRRORED_PARTITIONS - 1]);
                match self.random.below(20) {
                    0 => self.trim_mirror(partition),
                    1..=3 => self.produce_to_mirror(partition),
                    4..=9 => self.grow_source(partition),
                    _ => self.run_mirror(partition)?,
                }
                self.run_shares(partition);
                self.copy_offsets()?;
            }
            MirrorEvent::ShareArrival(step, call) => {
                self.ask_mirror(MirrorRequest::Step(*step), call);
            }
            MirrorEvent::Arrival(import, call) => {
                if let Some((id, group, _)) = self.connect(MIRRORED, call.partition) {
                    let reply = Some(AppendCall::Mirror(MirrorCall::Step(call)));
                    self.running(id)
                        .inputs
                        .push(Input::Import(group, import, ACK, reply));
                }
            }
        }
        Ok(())
    }

    fn grow_source(&mut self, partition: usize) {
        let Partition {
            expected: source,
            shares,
            ..
        } = &mut self.mirrors.partitions[partition];
        if self.clock.now() < self.mirrors.quiet_at {
            let offsets = source.source_end..source.source_end + self.random.between(1, 4);
            source.source_end = offsets.end + self.random.pick(&[0, 0, 0, 1, 1, 7, 1 << 32]);
            (shares.history).store(offsets.clone(), Offset(source.source_end));
            source.batches.insert(
                offsets.start,
                offsets
                    .map(|offset| format!("{partition}.{offset}"))
                    .collect(),
            );
        }
    }

    /// Asks the leader, as a runner does after a failure.
    fn describe_mirror(&mut self, number: usize) -> Result<Option<ImportPosition>, Broken> {
        let leader = self.connect(MIRRORED, number);
        let state = leader.and_then(|(id, group, _)| self.replica(id, group)?.mirror_state());
        let Some(state) = state.filter(|state| state.is_committed) else {
            return Ok(None);
        };
        let until = state.mark.as_ref().map_or(Offset(0), |mark| mark.until);
        if state.mark.is_some_and(|mark| mark.is_finished) {
            self.mirrors.partitions[number].stage = Stage::Finished;
        } else if state.at.end > until {
            return Err(format!(
                "the mirror ends at {}, but its mark accounts only for {until}",
                state.at.end
            ));
        }
        self.counts.torn_steps += u64::from(state.at.end < until);
        Ok(Some(state.at))
    }

    fn run_mirror(&mut self, number: usize) -> Result<(), Broken> {
        let runner = self.random.pick(&[0, 0, RUNNERS - 1]);
        let known = self.mirrors.partitions[number].positions[runner].take();
        let Some(at) = known.map_or_else(|| self.describe_mirror(number), |at| Ok(Some(at)))?
        else {
            return Ok(());
        };
        let partition = &mut self.mirrors.partitions[number];
        let is_finished = runner == 0 && partition.is_promotion_due(at.end, self.clock.now());
        let (data, until) = if is_finished {
            partition.expected.requested_ends.insert(at.end.get());
            (Bytes::new(), at.end.get())
        } else {
            partition.fetch(at.end.get(), self.random.pick(&[1, 3, 20]))
        };
        let mark = MirrorMark {
            generation: 1,
            is_finished,
            until: Offset(until),
            bookmark: until.to_string().into(),
        };
        let step = MirrorStep::new(at.end, mark, &data, &BatchLimits::default())
            .map_err(|error| error.to_string())?
            .with_ids(partition.ids_in(at.end.get()..until, self.mirrors.now));
        let call = StepCall {
            partition: number,
            runner,
            asked: (self.mirrors.now, partition.expected.source_end),
            next: ImportPosition {
                end: Offset(until),
                ..at
            },
            stage: if is_finished {
                Stage::Finished
            } else {
                Stage::Open
            },
        };
        let import = Box::new(Import {
            at,
            step: ImportStep::Mirror(step),
        });
        let delay = self.random.pick(&[5, 5, 50, 3_000]);
        self.within(delay, Event::Mirror(MirrorEvent::Arrival(import, call)));
        Ok(())
    }

    pub(super) fn on_mirror_appended(
        &mut self,
        call: MirrorCall,
        appended: &Appended,
    ) -> Result<(), Broken> {
        match call {
            MirrorCall::Producer(number) => self.mirrors.partitions[number]
                .expected
                .produced(appended.base_offset.get()),
            MirrorCall::Step(StepCall {
                partition,
                runner,
                asked: (asked, source_end),
                next,
                stage,
            }) => {
                let partition = &mut self.mirrors.partitions[partition];
                partition.positions[runner] = Some(next);
                partition.stage = partition.stage.max(stage);
                partition.shares.copied_end = partition.shares.copied_end.max(next.end);
                partition.freshness.observe(
                    asked,
                    source_end.cast_signed(),
                    next.end.get().cast_signed(),
                );
                self.counts.mirror_steps += 1;
                Ok(())
            }
        }
    }

    /// The group has always read the whole source.
    fn copy_offsets(&mut self) -> Result<(), Broken> {
        let Mirrors {
            partitions,
            offsets,
            now,
            ..
        } = &mut self.mirrors;
        let due = offsets.take_if(|(read, _)| {
            partitions
                .iter()
                .all(|partition| partition.freshness.admits_offsets_of(*read))
        });
        for (partition, offset) in partitions
            .iter()
            .zip(due.into_iter().flat_map(|(_, offsets)| offsets))
        {
            partition.expected.check_group(offset)?;
            self.counts.mirrored_offsets += 1;
        }
        offsets.get_or_insert_with(|| {
            (
                *now,
                partitions
                    .iter()
                    .map(|partition| partition.expected.source_end)
                    .collect(),
            )
        });
        Ok(())
    }

    fn produce_to_mirror(&mut self, number: usize) {
        if self.mirrors.partitions[number].stage > Stage::New
            && let Some((id, group, _)) = self.connect(MIRRORED, number)
        {
            self.running(id).inputs.push(Input::Append(Append {
                group,
                batch: build(&[OWN.to_owned()], Compression::None, None, Cleanup::Delete),
                ack: ACK,
                roll_before_ms: None,
                ids: None,
                reply: Some(AppendCall::Mirror(MirrorCall::Producer(number))),
            }));
        }
    }

    /// The mark must survive that. The first partition keeps all of its records for the checker.
    fn trim_mirror(&mut self, number: usize) {
        if number > 0
            && let Some((id, group, _)) = self.connect(MIRRORED, number)
        {
            let expected = &mut self.mirrors.partitions[number].expected;
            let mirrored_end = expected
                .requested_ends
                .first()
                .unwrap_or(&expected.source_end);
            let end = expected.committed_end.min(*mirrored_end);
            expected.trimmed_to = expected.trimmed_to.max(end);
            let to = TrimTo::Offset(Offset(expected.trimmed_to));
            self.running(id).inputs.push(Input::Trim {
                group,
                to,
                reply: None,
            });
        }
    }

    pub(super) fn observe_mirror(&mut self, group: GroupId, high_watermark: Offset) {
        let mut numbers = 0..self.mirrors.partitions.len();
        if let Some(number) = numbers.find(|number| self.group_of(MIRRORED, *number) == Some(group))
        {
            let end = &mut self.mirrors.partitions[number].expected.committed_end;
            *end = high_watermark.get().max(*end);
        }
    }

    pub(super) fn check_mirrors(&self) -> Result<(), Broken> {
        for (at, partition) in self.mirrors.partitions.iter().enumerate() {
            let group = self.group_of(MIRRORED, at).expect("it has records");
            for (id, replica) in self
                .ids
                .iter()
                .filter_map(|id| Some((*id, self.replica(*id, group)?)))
            {
                partition.expected.check_log(
                    replica.start_offset().get(),
                    &read_all(number(id), replica)?,
                )?;
                let is_planned = partition.forced_at.is_none();
                let history = is_planned.then_some(&partition.shares.history);
                partition.checker.check_final(replica, history)?;
                if replica.is_mirror() {
                    return Err(format!(
                        "node {id} does not know that the mirror is finished"
                    ));
                }
            }
        }
        Ok(())
    }
}
