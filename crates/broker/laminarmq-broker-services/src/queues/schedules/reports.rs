//! What the runners of this node share with its requests: the state of their schedules, and the jobs that users ask for.

use laminarmq_kafka::Uuid;
use laminarmq_replica::Offset;
use laminarmq_replica::queues::SchedulePosition;
use laminarmq_types::ShardError;
use laminarmq_types::queues::schedules::Schedule;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// Maximum number of requests for jobs that wait for the runner of a queue.
const RUNS_MAX: usize = 64;

/// The monotonic time of the first failure, and the last error.
type Problem = (Duration, String);

#[derive(Debug, Default)]
pub(crate) struct ScheduleReports(Mutex<BTreeMap<Uuid, QueueReport>>);

#[derive(Debug)]
pub(super) struct QueueReport {
    pub(super) schedules: BTreeMap<Arc<str>, Report>,
    runs: mpsc::Sender<RunRequest>,
}

/// Asks for a job outside of the due times. If it is dropped without a reply, it has had no effect.
#[derive(Debug)]
pub(super) struct RunRequest {
    pub(super) name: Arc<str>,
    pub(super) schedule: Box<Schedule>,
    pub(super) reply: oneshot::Sender<Result<Offset, ShardError>>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Report {
    /// The due time of its last job, in milliseconds since the Unix epoch.
    pub(super) last_run_ms: Option<i64>,
    pub(super) skipped: u64,
    pub(super) problem: Option<Problem>,
}

impl ScheduleReports {
    pub(super) fn lock(&self) -> MutexGuard<'_, BTreeMap<Uuid, QueueReport>> {
        self.0.lock().expect("no holder panics")
    }

    fn update(&self, topic: Uuid, name: &Arc<str>, change: impl FnOnce(&mut Report)) {
        if let Some(queue) = self.lock().get_mut(&topic) {
            change(queue.schedules.entry(Arc::clone(name)).or_default());
        }
    }

    /// A runner calls it at its start, and [`Self::remove_queue`] at its end.
    pub(super) fn add_queue(&self, topic: Uuid) -> mpsc::Receiver<RunRequest> {
        let (runs, requests) = mpsc::channel(RUNS_MAX);
        let schedules = BTreeMap::new();
        self.lock().insert(topic, QueueReport { schedules, runs });
        requests
    }

    /// Lets the runner of a queue make a job now. Returns its offset, after the commit.
    pub(crate) async fn run(
        &self,
        topic: Uuid,
        name: &str,
        schedule: Box<Schedule>,
    ) -> Result<Offset, ShardError> {
        let (reply, result) = oneshot::channel();
        let name = name.into();
        let runs = self.lock().get(&topic).map(|queue| queue.runs.clone());
        let sent = runs.ok_or(ShardError::NotLeader)?.try_send(RunRequest {
            name,
            schedule,
            reply,
        });
        sent.map_err(|_| ShardError::NotAvailable)?;
        result.await.unwrap_or(Err(ShardError::NotLeader))
    }

    pub(super) fn record_position(
        &self,
        topic: Uuid,
        name: &Arc<str>,
        position: Option<SchedulePosition>,
    ) {
        let position = position.unwrap_or_default();
        self.update(topic, name, |report| {
            report.last_run_ms = position.last_job.map(|job| job.due_ms);
            report.skipped = position.skipped;
        });
    }

    /// A further problem keeps the time of the first.
    pub(super) fn record_problem(&self, topic: Uuid, name: &Arc<str>, problem: Option<Problem>) {
        self.update(topic, name, |report| {
            let since = report.problem.take().map(|(since, _)| since);
            report.problem = problem.map(|(now, text)| (since.unwrap_or(now), text));
        });
    }

    pub(super) fn problem_of(&self, topic: Uuid, name: &str) -> Option<String> {
        let queues = self.lock();
        let (_, text) = queues.get(&topic)?.schedules.get(name)?.problem.as_ref()?;
        Some(text.clone())
    }

    pub(super) fn remove(&self, topic: Uuid, name: &str) {
        if let Some(queue) = self.lock().get_mut(&topic) {
            queue.schedules.remove(name);
        }
    }

    pub(super) fn remove_queue(&self, topic: Uuid) {
        self.lock().remove(&topic);
    }
}
