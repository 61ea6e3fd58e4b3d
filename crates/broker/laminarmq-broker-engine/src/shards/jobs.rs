//! The threads that read stored entries for other replicas and for share groups, and repair corrupt segments, so that no shard waits for that.

use crate::queue::Queue;
use laminarmq::FileEnv;
use laminarmq_broker_node::base::failure::FailStop;
use laminarmq_broker_node::base::routing::Router;
use laminarmq_broker_node::base::supervisor::spawn_blocking_thread;
use laminarmq_broker_node::limits::{DISK_JOBS_LEN, READ_THREADS};
use laminarmq_replica::{DiskJob, GroupId};
use laminarmq_shard::queues::ReadJob;
use laminarmq_shard::{Input, QueueInput};
use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;

/// A job, and the shard that receives its result.
struct Job {
    shard: usize,
    group: GroupId,
    work: Work,
}

pub(super) enum Work {
    OfReplica(DiskJob<FileEnv>),
    OfShareGroup(ReadJob<FileEnv>),
}

/// The pending jobs. A repair may take minutes, so short reads have threads of their own.
pub struct DiskJobs {
    reads: Queue<Job>,
    repairs: Queue<Job>,
}

impl DiskJobs {
    pub fn new() -> Arc<Self> {
        Arc::new(Self {
            reads: Queue::new(DISK_JOBS_LEN),
            repairs: Queue::new(DISK_JOBS_LEN),
        })
    }

    pub(super) fn submit(&self, shard: usize, group: GroupId, work: Work) {
        let queue = match &work {
            Work::OfReplica(job) if job.is_long() => &self.repairs,
            Work::OfReplica(_) | Work::OfShareGroup(_) => &self.reads,
        };
        queue.push(Job { shard, group, work });
    }

    /// Starts the threads. They end after [`Self::close`].
    pub fn start(
        self: &Arc<Self>,
        router: &Arc<Router>,
        failure: &FailStop,
    ) -> io::Result<Vec<JoinHandle<()>>> {
        let spawn = |name, queue_of: fn(&Self) -> &Queue<Job>| {
            let jobs = Arc::clone(self);
            let router = Arc::clone(router);
            spawn_blocking_thread(name, failure, move || run(queue_of(&jobs), &router))
        };
        let readers =
            (0..READ_THREADS).map(|number| spawn(format!("read-{number}"), |shared| &shared.reads));
        readers
            .chain([spawn("repair".to_owned(), |it| &it.repairs)])
            .collect()
    }

    /// Drops the pending jobs, once the shards are closed.
    pub fn close(&self) {
        for queue in [&self.reads, &self.repairs] {
            queue.close();
            drop(queue.pop_all());
        }
    }
}

impl std::fmt::Debug for DiskJobs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DiskJobs").finish_non_exhaustive()
    }
}

fn run(queue: &Queue<Job>, router: &Router) {
    let probe = router.disk.probe("reading a log", None);
    while let Some(Job { shard, group, work }) = queue.pop() {
        let result = match work {
            Work::OfReplica(job) if job.is_long() => Input::JobDone(group, job.run()),
            Work::OfReplica(job) => Input::JobDone(group, probe.during(|| job.run())),
            Work::OfShareGroup(job) => Input::Queue(
                group,
                Box::new(QueueInput::Read(probe.during(|| job.run()))),
            ),
        };
        router.send_result(shard, result);
    }
}
