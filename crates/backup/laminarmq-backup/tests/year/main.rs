//! The agent of a backup alone, for a year, with a point every hour. The clock jumps while nothing is in progress.
//!
//! ```text
//! clock       the timers
//! node        the logs and the metadata of a single node, as its agent sees them
//! store       the objects, and what the store does during a fault
//! faults      which fault comes when, and what the operator does about it
//! checker     what must hold after each hour
//! scenarios   single faults that the schedule does not have
//! ```
//!
//! `cargo test` runs each fault once. With `LAMINARMQ_LONG=1` and `--profile sim`, it runs 12 seeds of a whole year, from `LAMINARMQ_SEED` on.

mod checker;
mod clock;
mod faults;
mod node;
mod random;
mod scenarios;
mod store;
mod task;

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures_util::future::join3;
use laminarmq_backup::{Agent, Bucket, Config, run_holds, run_leader, run_uploads};

use self::checker::Checker;
use self::checker::YearReport;
use self::clock::Clock;
use self::faults::{Fault, Schedule};
use self::node::Node;
use self::random::Random;
use self::store::FaultyStore;
use self::task::Task;

/// A rule that was violated.
type Broken = String;

const HOUR: Duration = Duration::from_hours(1);
const DAY: Duration = Duration::from_hours(24);

#[test]
fn backup_stays_restorable_and_bounded_under_faults() {
    let first = std::env::var("LAMINARMQ_SEED").map_or(1, |seed| seed.parse().expect("a number"));
    let (seeds, days) = match std::env::var_os("LAMINARMQ_LONG") {
        Some(_) => (12, 365),
        None => (1, 0),
    };
    for seed in first..first + seeds {
        match run(seed, days) {
            Ok(report) => println!("seed {seed}: {report:?}"),
            Err(broken) => panic!("{broken}"),
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder panics")
}

/// Simulates at least `days` days. It continues until each kind of fault has ended, and the checker has searched the store for deleted entries.
fn run(seed: u64, days: u32) -> Result<YearReport, Broken> {
    let mut year = Year::new(seed);
    for hour in 1.. {
        if hour > 24 * days && year.schedule.has_had_all() && year.checker.report.searches > 0 {
            break;
        }
        let fault = year.schedule.fault;
        year.run_hour(hour)
            .map_err(|broken| format!("seed {seed}, hour {hour}, fault {fault:?}: {broken}"))?;
    }
    year.checker.finish(&year.store, &year.node)
}

struct Year {
    random: Random,
    config: Config,
    clock: Arc<Clock>,
    node: Arc<Node>,
    store: Arc<FaultyStore>,
    agent: Arc<Agent>,
    task: Task<'static>,
    schedule: Schedule,
    checker: Checker,
}

impl Year {
    fn new(seed: u64) -> Self {
        let mut random = Random::new(seed);
        let config = Config {
            location: "simulated".to_owned(),
            cluster_id: "year".to_owned(),
            interval: HOUR,
            retention: Some(DAY * random.pick(&[1, 3, 7])),
            block_bytes: random.pick(&[4_000, 16_000]),
            concurrent_writes: 4,
            tail_age: DAY,
            upload_time: Duration::from_secs(600),
        };
        let clock = Arc::new(Clock::default());
        let node = Arc::new(Node::new(Arc::clone(&clock), random.fork()));
        let store = Arc::new(FaultyStore::new(Arc::clone(&clock), random.fork()));
        let (agent, task) = start(&node, &store, &config);
        Self {
            checker: Checker::new(&config),
            schedule: Schedule::new(&config),
            random,
            config,
            clock,
            node,
            store,
            agent,
            task,
        }
    }

    fn run_hour(&mut self, hour: u32) -> Result<(), Broken> {
        self.follow_schedule()?;
        self.node.run_clients(self.schedule.fault == Fault::None);
        let end = HOUR * hour;
        // Half of the restarts interrupt the round at the beginning of the hour.
        let has_restart = self
            .random
            .per_mille(if self.schedule.fault == Fault::None {
                5
            } else {
                40
            });
        let mut steps_to_restart = has_restart.then(|| self.random.below(20));
        loop {
            self.task.run();
            self.checker.check_changes(&self.store, &self.node)?;
            if steps_to_restart == Some(0) {
                self.restart();
            }
            steps_to_restart = steps_to_restart.and_then(|steps| steps.checked_sub(1));
            if !self.clock.advance(end) {
                break;
            }
        }
        if steps_to_restart.is_some() {
            self.restart();
        }
        self.checker
            .check_hour(&self.store, &self.node, &self.agent, &self.schedule)
    }

    fn restart(&mut self) {
        self.checker.report.restarts += 1;
        (self.agent, self.task) = start(&self.node, &self.store, &self.config);
        lock(&self.node.state).holds = Some(Default::default());
        self.task.run();
    }
}

fn start(
    node: &Arc<Node>,
    store: &Arc<FaultyStore>,
    config: &Config,
) -> (Arc<Agent>, Task<'static>) {
    let bucket = Bucket {
        store: store.clone(),
        cipher: None,
    };
    let agent = Arc::new(Agent::new(node.clone(), bucket, config.clone()));
    let running = Arc::clone(&agent);
    let task = Task::new(async move {
        join3(
            run_holds(&running),
            run_leader(&running),
            run_uploads(&running),
        )
        .await;
    });
    (agent, task)
}
