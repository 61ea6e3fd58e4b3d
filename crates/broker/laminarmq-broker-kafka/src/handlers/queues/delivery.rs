//! Reads the records of acquired jobs. Jobs that do not get into the response go back to their partition, and their delivery does not
//! count.

use super::acquire::{Acquired, bytes_of};
use super::error::PartitionError;
use super::member::Member;
use super::selection::{self, Selection};
use futures_util::future::join_all;
use laminarmq::FileEnv;
use laminarmq_broker_node::base::budget::{Account, Reservation};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::base::routing::Handover;
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::partitions::PartitionService;
use laminarmq_broker_services::queues::Excerpts;
use laminarmq_coordinator::groups::OffsetKey;
use laminarmq_metadata::Image;
use laminarmq_replica::{FetchPlan, Offset};
use laminarmq_shard::queues::{Acknowledgement, Atomicity, Jobs, Request};
use laminarmq_types::ShardError;
use laminarmq_types::queues::{Outcome, Run};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;
use tokio::time::timeout;

/// A client fetches again at once, and each attempt that gives its jobs back writes an entry to the log.
const FAILED_DOWNLOAD_PAUSE: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(super) struct Delivery {
    pub(super) selections: Vec<(OffsetKey, Selection)>,
    pub(super) failures: BTreeMap<OffsetKey, PartitionError>,
    pub(super) memory: Option<Reservation>,
}

impl Delivery {
    pub(super) fn job_count(&self) -> u64 {
        let runs = self
            .selections
            .iter()
            .flat_map(|(_, selection)| &selection.runs);
        runs.map(|run| run.offsets.end.0 - run.offsets.start.0)
            .sum()
    }

    pub(super) fn record_bytes(&self) -> u64 {
        let pieces = self.selections.iter().flat_map(|(_, it)| &it.pieces);
        pieces.map(|it| it.len() as u64).sum()
    }
}

#[derive(Clone, Copy)]
pub(super) struct JobReader<'a> {
    pub(super) context: RequestContext<'a>,
    pub(super) member: &'a Member,
    /// For the response.
    pub(super) account: &'a Account,
}

fn needs_download(jobs: &Jobs<FileEnv>) -> bool {
    jobs.reads.first().and_then(FetchPlan::tier_read).is_some()
}

impl JobReader<'_> {
    /// Only the jobs of the first partition may exceed `bytes_max`.
    pub(super) async fn read(self, mut acquired: Acquired, bytes_max: u64) -> Delivery {
        if acquired.jobs.iter().any(|(_, jobs)| needs_download(jobs)) {
            // Boxed, so that the future of all other fetches stays small.
            Box::pin(self.download(&mut acquired)).await;
        }
        let Acquired { jobs, failures } = acquired;
        let mut delivery = Delivery {
            failures,
            ..Delivery::default()
        };
        let mut fitting = Vec::new();
        let mut bytes = 0;
        for (key, jobs) in jobs {
            if fitting.is_empty() || bytes + bytes_of(&jobs) <= bytes_max {
                bytes += bytes_of(&jobs);
                fitting.push((key, jobs));
            } else {
                self.give_back(key, jobs.runs).await;
            }
        }
        if fitting.is_empty() {
            return delivery;
        }
        let image = self.context.node.image();
        delivery.memory = self.reserve(&image, bytes).await;
        for (key, jobs) in fitting {
            if delivery.memory.is_none() {
                self.give_back(key, jobs.runs).await;
                continue;
            }
            match self.select(&image, key, jobs.reads, &jobs.runs).await {
                Ok(mut selection) => {
                    self.report(key, std::mem::take(&mut selection.gaps), Outcome::Gap)
                        .await;
                    self.context.node.metrics.data.fetched(&selection.pieces);
                    delivery.selections.push((key, selection));
                }
                Err(error) => {
                    self.give_back(key, jobs.runs).await;
                    delivery.failures.insert(key, error.into());
                }
            }
        }
        delivery
    }

    /// Fills the reads of the tier within a quarter of the time of the locks, because a lock that expires counts as a delivery.
    async fn download(self, acquired: &mut Acquired) {
        let image = self.context.node.image();
        let service = PartitionService::new(self.context, &image);
        let wait = if acquired.jobs.iter().all(|(_, jobs)| needs_download(jobs)) {
            self.member.lock_duration(&image) / 4
        } else {
            // Local jobs do not wait. The downloads continue for the next fetch.
            Duration::ZERO
        };
        let downloads =
            (acquired.jobs.iter_mut()).map(|(_, jobs)| service.download_jobs(jobs, pause(wait)));
        let results = join_all(Vec::from_iter(downloads)).await;
        for ((key, jobs), result) in acquired.jobs.iter_mut().zip(results) {
            let left = result.unwrap_or_else(|error| {
                acquired.failures.insert(*key, error.into());
                std::mem::take(&mut jobs.runs)
            });
            self.give_back(*key, left).await;
        }
        acquired.jobs.retain(|(_, jobs)| !jobs.runs.is_empty());
        if acquired.jobs.is_empty() {
            pause(FAILED_DOWNLOAD_PAUSE).await;
        }
    }

    /// Waits for memory, but leaves the worker at least half of the time of its locks.
    async fn reserve(self, image: &Image, bytes: u64) -> Option<Reservation> {
        let taking = self.account.take(usize::try_from(bytes).ok()?);
        timeout(self.member.lock_duration(image) / 2, taking)
            .await
            .ok()
    }

    async fn select(
        self,
        image: &Image,
        key: OffsetKey,
        reads: Vec<FetchPlan<FileEnv>>,
        runs: &[Run],
    ) -> Result<Selection, ShardError> {
        let batches = PartitionService::new(self.context, image)
            .read_jobs_in_parts(reads)
            .await?;
        let selection = if selection::is_slow(&batches, runs) {
            let runs = runs.to_vec();
            let excerpts = Excerpts::new(self.context.node, key, &self.member.group);
            let job =
                move || selection::select(selection::narrow(batches, &runs, excerpts)?, &runs);
            self.context.node.run_batch_job(job).await?
        } else {
            selection::select(batches, runs)
        };
        selection.map_err(|error| ShardError::Unreadable(error.to_string()))
    }

    pub(super) async fn give_back(self, key: OffsetKey, runs: Vec<Run>) {
        let offsets = runs.into_iter().map(|it| it.offsets).collect();
        self.report(key, offsets, Outcome::Undelivered).await;
    }

    /// After a failure, the locks expire or have ended with their leader.
    async fn report(self, key: OffsetKey, offsets: Vec<Range<Offset>>, outcome: Outcome) {
        if offsets.is_empty() {
            return;
        }
        let node = self.context.node;
        let holder = self.member.holder;
        let acknowledgement = |offsets| Acknowledgement {
            reason: None,
            detail: None,
            holder,
            offsets,
            outcome,
        };
        let request = Request::Acknowledge(
            offsets.into_iter().map(acknowledgement).collect(),
            Atomicity::Each,
        );
        let context = RequestContext::internal(node);
        let mut handover = Handover::default();
        drop(
            self.member
                .ask(context, &node.image(), key, request, &mut handover),
        );
        handover.send(&node.router).await;
    }
}
