//! Reads and moves the positions of schedules in a partition that this node leads.

use crate::partitions::PartitionService;
use crate::{NodeContext, RequestContext};
use laminarmq::FileEnv;
use laminarmq_control::queues::JobId;
use laminarmq_control::queues::schedules::{LastRun, ScheduleProgress};
use laminarmq_control::queues::shares::ScheduleState;
use laminarmq_metadata::{Image, TopicImage};
use laminarmq_replica::queues::{IdHash, PositionChange};
use laminarmq_shard::queues::schedules::ScheduleStatus;
use laminarmq_shard::queues::{Answer, ScheduleRequest};
use laminarmq_types::ShardError;
use laminarmq_types::queues::schedules::{PARTITION, key_of};

/// The partition that has the jobs and the positions of the schedules of a queue.
#[derive(Clone, Copy)]
pub(crate) struct Home<'a> {
    pub(crate) node: &'a NodeContext,
    pub(crate) image: &'a Image,
    pub(crate) queue: &'a TopicImage,
}

impl<'a> Home<'a> {
    pub(super) fn name(self) -> &'a str {
        &self.queue.topic.name
    }

    pub(super) fn service(self) -> PartitionService<'a> {
        PartitionService::new(RequestContext::internal(self.node), self.image)
    }

    async fn ask(self, request: ScheduleRequest) -> Result<Answer<FileEnv>, ShardError> {
        let pending = self.service().schedules(self.name(), request).await;
        pending.result().await
    }

    pub(super) async fn keys(self) -> Result<Vec<IdHash>, ShardError> {
        match self.ask(ScheduleRequest::Keys).await? {
            Answer::ScheduleKeys(keys) => Ok(keys),
            _ => unreachable!("the answer matches its request"),
        }
    }

    pub(super) async fn read(self, keys: Vec<IdHash>) -> Result<Vec<ScheduleStatus>, ShardError> {
        let queue = self.name().into();
        match self.ask(ScheduleRequest::Read { queue, keys }).await? {
            Answer::Schedules(statuses) => Ok(statuses),
            _ => unreachable!("the answer matches its request"),
        }
    }

    pub(super) async fn make_moves(self, moves: Vec<PositionChange>) -> Result<(), ShardError> {
        if moves.is_empty() {
            return Ok(());
        }
        self.ask(ScheduleRequest::Move(moves)).await.map(drop)
    }

    /// Serves the request of any node for the states of schedules.
    pub(crate) async fn states(self, names: &[String]) -> Result<Vec<ScheduleState>, ShardError> {
        let statuses = self.read(names.iter().map(|name| key_of(name)).collect());
        let state = |(name, status): (&String, ScheduleStatus)| {
            let position = status.position.unwrap_or_default();
            let last_run = position.last_job.map(|job| LastRun {
                job: JobId {
                    partition: PARTITION,
                    offset: job.offset.get().cast_signed(),
                },
                due_ms: job.due_ms,
                is_unfinished: status.is_busy,
            });
            ScheduleState {
                since_ms: status.position.map(|position| position.since_ms),
                progress: ScheduleProgress {
                    done_ms: position.done_ms,
                    last_run,
                    skipped: position.skipped,
                },
                early_ms: position.early.map(|early| (early.first_ms, early.last_ms)),
                problem: (self.node.queues.schedules).problem_of(self.queue.topic.id, name),
            }
        };
        Ok(names.iter().zip(statuses.await?).map(state).collect())
    }
}
