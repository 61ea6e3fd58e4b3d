//! The topics, groups, policies and limits of a run, which its seed chooses.

use std::time::Duration;

use laminarmq_shard::queues::QueueLimits;
use laminarmq_types::queues::{Backoff, Kind, OnFailure, Order, Policy};

use super::checker::Checker;
use super::producers::Producer;
use super::rates::{PACED, TRIAL_PER_SECOND, TRIAL_WORKERS};
use super::schedules::{SCHEDULED, Schedules};
use super::workers::Worker;
use super::{QueueClients, SharePartition};
use crate::clock::Time;
use crate::nodes::clocks::ClockFaults;
use crate::nodes::topics::TopicClients;
use crate::nodes::transactions::{OUTPUT_PARTITIONS, OUTPUTS, TransactionClients};
use crate::nodes::world::World;
use crate::random::Random;

/// The queue with delays. It also has the plain group.
pub(super) const DELAYED: &str = "delayed";
/// The queue with an order per key. The value of each job is also its id.
pub(super) const ORDERED: &str = "ordered";
pub(super) const DELAYED_LETTERS: &str = "dlq.delayed";
const ORDERED_LETTERS: &str = "dlq.ordered";
const OUTPUT_LETTERS: &str = "dlq.outputs";

/// No jump of a clock ends it.
pub(super) const ID_WINDOW: Duration = Duration::from_secs(1 << 40);

const WORKERS_PER_SHARE: usize = 3;

/// Most jobs outlast the first two. With the last, ledgers are rebuilt from long logs.
const RETENTIONS: [&[(&str, &str)]; 3] = [
    &[("retention.ms", "1000")],
    &[("retention.ms", "-1"), ("retention.bytes", "12000")],
    &[("retention.ms", "-1")],
];

impl World {
    /// In a third of the seeds, transactional producers write to one more queue.
    pub(in crate::nodes) fn prepare_queues(&mut self) {
        let random = &mut self.random;
        let undelayed = Policy {
            has_delays: false,
            ..Policy::QUEUE
        };
        let ordered = Policy {
            order: Order::Key,
            id_window: ID_WINDOW,
            ..undelayed
        };
        let mut shares = vec![
            queue(DELAYED, vary(Policy::QUEUE, random), Some(DELAYED_LETTERS)),
            queue(ORDERED, vary(ordered, random), Some(ORDERED_LETTERS)),
            plain_group(random),
            retrying_queue(DELAYED_LETTERS, random),
            retrying_queue(ORDERED_LETTERS, random),
        ];
        if random.per_mille(333) {
            self.transactions = TransactionClients::new();
            let policy = vary(random.pick(&[Policy::QUEUE, undelayed]), random);
            shares.extend((0..OUTPUT_PARTITIONS).map(|partition| SharePartition {
                partition,
                ..queue(OUTPUTS, policy, Some(OUTPUT_LETTERS))
            }));
            shares.push(retrying_queue(OUTPUT_LETTERS, random));
        }
        self.queues = QueueClients::new(shares, &[DELAYED, DELAYED, ORDERED], random);
    }

    /// One queue gets the jobs of schedules, and another one has a rate.
    pub(in crate::nodes) fn prepare_schedules(&mut self, seed: u64) {
        self.clock_faults = ClockFaults::OfScenario;
        self.topics = TopicClients::new(1, &[2]);
        let random = &mut self.random;
        let per_second = random.pick(&[2, 5, 10]);
        let burst = random.pick(&[1, 1, 4]);
        let shares = vec![
            retrying_queue(SCHEDULED, random),
            retrying_queue(PACED, random).with_rate(per_second, burst),
        ];
        self.queues = QueueClients {
            schedules: Some(Schedules::new(seed, random)),
            ..QueueClients::new(shares, &[PACED], random)
        };
    }

    pub(in crate::nodes) fn prepare_rate_trial(&mut self) {
        self.repair_network();
        self.topics = TopicClients::new(1, &[2]);
        self.fault_every_millis = 100;
        let share = retrying_queue(PACED, &mut self.random).with_rate(TRIAL_PER_SECOND, 1);
        let mut clients = QueueClients::new(vec![share], &[PACED], &mut self.random);
        clients.shares[0].policy.held_max = Policy::QUEUE.held_max;
        self.queues = QueueClients {
            workers: (0..TRIAL_WORKERS).map(|_| Worker::new(0)).collect(),
            retention: &[],
            limits: QueueLimits::DEFAULT,
            memory_max: u64::MAX,
            is_rate_trial: true,
            ..clients
        };
    }
}

impl QueueClients {
    /// There is a producer for each entry of `written`.
    fn new(shares: Vec<SharePartition>, written: &[&'static str], random: &mut Random) -> Self {
        let workers = 0..shares.len() * WORKERS_PER_SHARE;
        Self {
            workers: workers
                .map(|it| Worker::new(it / WORKERS_PER_SHARE))
                .collect(),
            shares,
            producers: written.iter().copied().map(Producer::new).collect(),
            retention: random.pick(&RETENTIONS),
            limits: limits(random),
            memory_max: random.pick(&[24 << 10, u64::MAX, u64::MAX]),
            ..Self::default()
        }
    }

    pub(in crate::nodes) fn topics(&self) -> impl Iterator<Item = &'static str> {
        self.shares.iter().map(|it| it.topic)
    }

    /// The configs that make a topic the queue that it is in this run; none for other topics.
    pub(in crate::nodes) fn configs_of(&self, topic: &str) -> Vec<(&'static str, &'static str)> {
        let mut queues = self
            .shares
            .iter()
            .filter(|it| it.policy.kind == Kind::Queue);
        let Some(queue) = queues.find(|it| it.topic == topic) else {
            return Vec::new();
        };
        let mut configs = vec![("queue.enable", "true")];
        if queue.policy.order == Order::Key {
            configs.push(("queue.order", "key"));
        }
        configs.extend(self.retention);
        configs
    }
}

fn queue(topic: &'static str, policy: Policy, destination: Option<&'static str>) -> SharePartition {
    SharePartition {
        topic,
        partition: 0,
        group: topic,
        policy,
        destination,
        checker: match policy.order {
            Order::None => Checker::default(),
            Order::Key => Checker::ordered_per_key().with_ids(),
        },
        rate: None,
        log_start: 0,
        progress: None,
        mover_busy_until: Time::default(),
    }
}

/// It has no dead letters.
fn retrying_queue(topic: &'static str, random: &mut Random) -> SharePartition {
    let policy = Policy {
        on_failure: OnFailure::Retry,
        ..vary(Policy::QUEUE, random)
    };
    queue(topic, policy, None)
}

fn plain_group(random: &mut Random) -> SharePartition {
    let mut policy = Policy {
        has_delays: true,
        ..vary(Policy::PLAIN, random)
    };
    let destination = random.pick(&[None, Some(DELAYED_LETTERS)]);
    match destination {
        Some(_) => policy.on_failure = OnFailure::DeadLetter,
        // No client can tell a job that was dropped after unanswered deliveries from one that was lost.
        None => policy.deliveries_max = 10_000,
    }
    SharePartition {
        group: "plain",
        ..queue(DELAYED, policy, destination)
    }
}

fn vary(policy: Policy, random: &mut Random) -> Policy {
    Policy {
        deliveries_max: random.pick(&[1, 3, 5]),
        backoff: Backoff {
            first: Duration::from_millis(random.pick(&[0, 50, 500])),
            max: Duration::from_secs(2),
        },
        lock_duration: Duration::from_secs(random.pick(&[1, 3])),
        held_max: random.pick(&[3, 20, policy.held_max]),
        ..policy
    }
}

/// Mostly so small that a few hundred jobs reach them.
fn limits(random: &mut Random) -> QueueLimits {
    if random.per_mille(200) {
        return QueueLimits::DEFAULT;
    }
    let jobs_max = random.pick(&[12, 24, 96]);
    QueueLimits {
        jobs_max,
        jobs_guaranteed: 4,
        ready_max: jobs_max / 6,
        timetable_jobs: jobs_max / 6,
        timetables_max: random.pick(&[4, QueueLimits::DEFAULT.timetables_max]),
    }
}
