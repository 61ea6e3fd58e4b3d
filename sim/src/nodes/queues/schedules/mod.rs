//! Runs the product's rounds of schedules as the broker does: a leader reads the positions, and then proposes the steps.
//!
//! No round waits for an earlier one. Some steps arrive late, twice, or at another leader.

mod checker;
mod jumps;

use std::collections::BTreeMap;

use laminarmq_kafka::batch::{BatchLimits, CheckedBatch, validate};
use laminarmq_replica::queues::{BatchIds, PositionChange};
use laminarmq_replica::{FetchQuery, GroupId, Isolation, Offset};
use laminarmq_shard::queues::ScheduleRequest;
use laminarmq_shard::queues::schedules::{Round, ScheduleStatus};
use laminarmq_shard::{Ack, Append, Input};
use laminarmq_types::ids::NodeId;
use laminarmq_types::queues::schedules::{
    Calendar, Clock, Missed, Overlap, Schedule, ScheduleSpec, Timing, key_of,
};

use self::checker::{Checker, Job};
use self::jumps::Jumps;
use super::QueueEvent;
use super::host::{Caller, Sender, Target};
use super::records::{content_of, decode, header, true_wall_ms};
use crate::checkers::Broken;
use crate::nodes::world::{DAY_MS, Event, START_MS, World};
use crate::random::Random;

/// The queue that gets the jobs of all schedules.
pub(super) const SCHEDULED: &str = "scheduled";
/// The number of its share partition.
const SHARE: usize = 0;

/// As the documentation has them.
const NAME_HEADER: &str = "laminarmq-schedule";
const TIME_HEADER: &str = "laminarmq-schedule-due";

/// The schedules begin with an outage of two hours. So a clock that is an hour behind is not before their start.
const SINCE_MS: i64 = START_MS - DAY_MS / 12;

const KINDS: [(&str, Missed, Overlap); 4] = [
    ("once-allow", Missed::Once, Overlap::Allow),
    ("once-skip", Missed::Once, Overlap::Skip),
    ("skip-allow", Missed::Skip, Overlap::Allow),
    ("skip-skip", Missed::Skip, Overlap::Skip),
];

pub(super) struct Schedules {
    by_name: BTreeMap<&'static str, Checked>,
    jumps: Jumps,
    /// The checkers have the committed jobs before this offset.
    collected_end: u64,
}

struct Checked {
    schedule: Schedule,
    calendar: Calendar,
    checker: Checker,
}

/// One of the two parts of a round.
#[derive(Clone)]
pub(in crate::nodes) enum Proposal {
    Moves(Vec<PositionChange>),
    Jobs(CheckedBatch, Box<BatchIds>),
}

impl Schedules {
    pub(super) fn new(seed: u64, random: &mut Random) -> Self {
        let checked = |(name, missed, overlap)| (name, Checked::new(missed, overlap, random));
        Self {
            by_name: KINDS.map(checked).into(),
            jumps: Jumps::of_seed(seed),
            collected_end: 0,
        }
    }

    /// Returns the reason unless each schedule has made a job since the faults have ended.
    pub(super) fn silent_schedule(&self) -> Option<String> {
        let mut all = self.by_name.iter();
        let (name, _) = all.find(|(_, checked)| !checked.checker.has_recovered())?;
        Some(format!("schedule {name} makes no job"))
    }
}

impl Checked {
    fn new(missed: Missed, overlap: Overlap, random: &mut Random) -> Self {
        let interval_ms = random.pick(&[1_000, 1_000, 1_700, 3_000]);
        let spec = ScheduleSpec {
            timing: Timing::Every { interval_ms },
            value: "tick".to_owned(),
            headers: BTreeMap::new(),
            missed,
            overlap,
        };
        Self {
            calendar: Calendar::new(&spec.timing).expect("a valid interval"),
            checker: Checker::new(SINCE_MS, interval_ms.cast_signed()),
            schedule: Schedule {
                spec,
                author: None,
                pause: None,
                since_ms: SINCE_MS,
            },
        }
    }
}

impl World {
    fn schedules(&mut self) -> &mut Schedules {
        (self.queues.schedules.as_mut()).expect("only their scenario has these events")
    }

    pub(super) fn begin_rounds(&mut self) {
        self.within(500, Event::Queue(QueueEvent::BeginRounds));
        let led = self.ids.iter().flat_map(|id| self.shares_led_by(*id));
        for leader in Vec::from_iter(led.filter(|target| target.share == SHARE)) {
            let request = ScheduleRequest::Read {
                queue: SCHEDULED.into(),
                keys: Vec::from_iter(self.schedules().by_name.keys().map(|name| key_of(name))),
            };
            let clock = self.clock_for_schedules(leader.node);
            self.ask_for_schedules(leader, request, Caller::Scheduler(clock));
        }
    }

    /// A schedule that has made a job after the faults takes no further step, so that the queue becomes empty.
    pub(super) fn on_positions(
        &mut self,
        leader: Target,
        clock: Clock,
        statuses: Vec<ScheduleStatus>,
    ) -> Result<(), Broken> {
        self.collect_scheduled_jobs(leader.node, leader.group)?;
        self.note(format_args!("{} has {clock:?}, {statuses:?}", leader.node));
        let schedules = self.queues.schedules.as_mut().expect("it has asked");
        let mut round = Round::new(clock, clock.now_ms);
        for ((name, checked), status) in schedules.by_name.iter_mut().zip(statuses) {
            let position = status.position.unwrap_or_default();
            let is_collected =
                (position.last_job).is_none_or(|job| job.offset.get() < schedules.collected_end);
            if status.position.is_some() && is_collected && schedules.jumps.are_absent() {
                self.counts.checked_positions += 1;
                (checked
                    .checker
                    .check_sum(position.done_ms, position.skipped))
                .map_err(|failure| format!("schedule {name}: {failure}"))?;
            }
            self.counts.busy_schedules += u64::from(status.is_busy);
            if !checked.checker.has_recovered() {
                checked.checker.clock_read(clock.now_ms);
                round.add(name, &checked.schedule, &checked.calendar, status);
            }
        }
        let parts = round.finish();
        if !parts.moves.is_empty() {
            self.send_proposal(leader, Proposal::Moves(parts.moves));
        }
        if let Some((batch, changes)) = parts.jobs {
            let batch = validate(batch, &BatchLimits::default()).expect("a valid batch");
            self.send_proposal(leader, Proposal::Jobs(batch, changes));
        }
        Ok(())
    }

    fn send_proposal(&mut self, leader: Target, proposal: Proposal) {
        if !self.is_calm() && self.random.per_mille(400) {
            let millis = self.random.pick(&[1, 20, 4_000]);
            let late = QueueEvent::LateProposal(Box::new(proposal.clone()));
            self.within(millis, Event::Queue(late));
            if self.random.per_mille(300) {
                return;
            }
        }
        self.propose_steps(leader, proposal);
    }

    pub(super) fn send_late_proposal(&mut self, proposal: Proposal) {
        if let Some(target) = self.connect_to_share(SHARE) {
            self.counts.late_steps += 1;
            self.propose_steps(target, proposal);
        }
    }

    fn propose_steps(&mut self, target: Target, proposal: Proposal) {
        match proposal {
            Proposal::Moves(moves) => {
                let returns = |change: &&PositionChange| {
                    let both = change.expected.zip(change.new);
                    both.is_some_and(|(old, new)| new.done_ms < old.done_ms)
                };
                self.counts.rewinds += moves.iter().filter(returns).count() as u64;
                self.ask_for_schedules(target, ScheduleRequest::Move(moves), Caller::Nobody);
            }
            Proposal::Jobs(batch, changes) => {
                self.running(target.node).inputs.push(Input::Append(Append {
                    group: target.group,
                    batch,
                    ack: Ack::Quorum { min_in_sync: 1 },
                    roll_before_ms: None,
                    ids: Some(changes),
                    reply: Some(Sender::Scheduler.into()),
                }));
            }
        }
    }

    /// Gives the checkers the jobs that this replica knows to be committed, whether or not their scheduler has got a response.
    pub(super) fn collect_scheduled_jobs(
        &mut self,
        id: NodeId,
        group: GroupId,
    ) -> Result<(), Broken> {
        let Some(schedules) = &self.queues.schedules else {
            return Ok(());
        };
        let query = FetchQuery {
            offset: Offset(schedules.collected_end),
            max_bytes: u64::MAX,
            at_least_one: true,
            isolation: Isolation::ReadCommitted,
        };
        let plan = (self.replica(id, group))
            .filter(|replica| replica.high_watermark() > query.offset)
            .filter(|_| self.group_of(SCHEDULED, 0) == Some(group))
            .and_then(|replica| replica.fetch(query).ok());
        let Some(plan) = plan else {
            return Ok(());
        };
        let read = plan.read().map_err(|error| error.to_string());
        let batches = self.unless_suspect(id, group, read)?.unwrap_or_default();
        for (offset, record) in decode(batches.concat().into())? {
            let name = header(&record, NAME_HEADER).unwrap_or_default();
            let due_ms = header(&record, TIME_HEADER).and_then(|text| text.parse().ok());
            let due_ms = due_ms.ok_or_else(|| format!("job {offset} has no due time"))?;
            self.note(format_args!("{name} has job {offset} for {due_ms}"));
            self.expect_jobs(SCHEDULED, offset, &[content_of(&record)])?;
            (self.check_scheduled_job(name, Job { offset, due_ms }))
                .map_err(|failure| format!("schedule {name}: {failure}"))?;
        }
        Ok(())
    }

    fn check_scheduled_job(&mut self, name: &str, job: Job) -> Result<(), Broken> {
        self.counts.scheduled_jobs += 1;
        let calm_ms = true_wall_ms(self.calm_at)..=true_wall_ms(self.clock.now());
        let schedules = self.queues.schedules.as_mut().expect("it has a job");
        schedules.collected_end = job.offset + 1;
        let checked = schedules.by_name.get_mut(name).ok_or("it does not exist")?;
        if checked.schedule.spec.overlap == Overlap::Skip
            && let Some(last) = checked.checker.last_job()
            && !self.queues.shares[SHARE].checker.may_be_gone(last)
        {
            return Err(format!("it makes {job:?} while job {last} is unfinished"));
        }
        checked.checker.committed(job, &calm_ms)
    }
}
