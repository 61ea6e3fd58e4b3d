//! Reads the records that only the tier of a partition has (`docs/adr/0048-tiered-storage.md`).
//!
//! Readers look into a cache, and never send a request for blocks themselves. A miss has the [`task`] download them, which
//! wakes the fetches that watch the partition. So a download outlives its fetch, and local partitions never wait for the store.

mod cache;
mod damage;
mod disk_room;
mod failures;
pub(crate) mod health;
pub(crate) mod job_scans;
mod jobs;
mod limits;
pub mod metrics;
mod position;
mod readers;
mod search;
pub mod task;

pub use failures::TierFailure;
pub(crate) use limits::SEARCH_WAIT_MAX;
pub use limits::SEARCHES_MAX;
pub(crate) use search::search;

use cache::{Blocks, Cache, Found, Source};
use damage::DamageReports;
use failures::Failure;
use laminarmq::FileEnv;
use laminarmq_backup::{BackupError, TierReader};
use laminarmq_broker_node::base::env::Env;
use laminarmq_broker_node::base::routing::{Router, Waiter};
use laminarmq_broker_node::config::{BackupConfig, Memory};
use laminarmq_metadata::Image;
use laminarmq_replica::{FetchPlan, GroupId, Offset, Tier, TierBlock};
use laminarmq_types::ShardError;
use limits::{FILL_WAIT_MAX, PAGES_DIVISOR};
use position::Position;
use std::fmt;
use std::ops::{Range, RangeBounds};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::timeout;

const NO_BACKUP: &str = "the records are only in the backup, but this node was started without one; restart it with --backup";
const TOO_SLOW: &str =
    "the store of the backup has not returned the records in time; retry, and check the store";

/// The reads of this node from the tiers, since its start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TierCounters {
    pub downloaded_bytes: u64,
    /// Requests for blocks, including the repeats of slow ones.
    pub requests: u64,
    pub errors: u64,
    /// The present size of the cache, with the downloads in progress.
    pub cache_bytes: u64,
    pub cache_bytes_max: u64,
}

/// Why this node cannot open the store for its reads.
#[derive(Debug, thiserror::Error)]
enum OpenReaderError {
    #[error("{NO_BACKUP}")]
    NoBackup,
    #[error("{0}")]
    Location(&'static str),
    #[error(transparent)]
    Bucket(#[from] laminarmq_bucket::OpenError),
}

/// What the cache had for a plan.
#[derive(Debug, Clone, Default)]
pub(crate) enum Filling {
    /// The plan does not read a tier.
    #[default]
    Local,
    /// The plan now has these offsets.
    Filled(Range<Offset>),
    /// The partition's watch reports when it is worth asking again.
    Waiting,
    /// As [`Self::Waiting`], but the last attempt has failed.
    Failed(String),
}

impl Filling {
    /// Whether the plan still lacks its batches.
    pub(crate) fn is_pending(&self) -> bool {
        matches!(self, Self::Waiting | Self::Failed(_))
    }
}

/// The state of this node's reads from the tiers.
pub struct Tiering {
    env: Env,
    router: Arc<Router>,
    image: watch::Receiver<Arc<Image>>,
    backup: BackupConfig,
    page_bytes: usize,
    block_bytes: u64,
    cache: Mutex<Cache>,
    /// Tells the task that the cache may have a request for it.
    changed: Notify,
    /// It is opened by the first read, since most nodes with a backup never need its threads.
    reader: Mutex<Option<Arc<TierReader>>>,
    pub(crate) damage: DamageReports,
    searches: Semaphore,
    downloaded_bytes: AtomicU64,
    requests: AtomicU64,
    errors: AtomicU64,
}

impl fmt::Debug for Tiering {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tiering").finish_non_exhaustive()
    }
}

impl Tiering {
    pub fn new(
        backup: &BackupConfig,
        memory: &Memory,
        env: Env,
        router: Arc<Router>,
        image: watch::Receiver<Arc<Image>>,
    ) -> Self {
        let page_bytes = memory.tier_bytes / PAGES_DIVISOR;
        let block_bytes = (memory.tier_bytes - page_bytes) as u64;
        Self {
            env,
            router,
            image,
            backup: backup.clone(),
            page_bytes,
            block_bytes,
            cache: Mutex::new(Cache::new(block_bytes)),
            changed: Notify::new(),
            reader: Mutex::new(None),
            damage: DamageReports::default(),
            searches: Semaphore::new(SEARCHES_MAX),
            downloaded_bytes: AtomicU64::new(0),
            requests: AtomicU64::new(0),
            errors: AtomicU64::new(0),
        }
    }

    /// The records that readers have asked for in vain. A damaged object is listed until it can be read or is no longer needed, and
    /// an outage of the store while it lasts.
    pub fn failures(&self) -> Vec<TierFailure> {
        let mut cache = self.cache();
        let now = self.env.monotonic();
        cache.failures.expire(now, |group| self.start_of(group));
        cache.failures.report()
    }

    pub fn counters(&self) -> TierCounters {
        TierCounters {
            downloaded_bytes: self.downloaded_bytes.load(Ordering::Relaxed),
            requests: self.requests.load(Ordering::Relaxed),
            errors: self.errors.load(Ordering::Relaxed),
            cache_bytes: self.cache().bytes(),
            cache_bytes_max: self.block_bytes,
        }
    }

    /// Waits, for a bounded time, until a plan that reads a tier has its first batches. It may then cover fewer offsets than were
    /// requested. Other plans stay as they are.
    pub async fn fill(&self, plan: &mut FetchPlan<FileEnv>) -> Result<(), ShardError> {
        let Some(read) = plan.tier_read() else {
            return Ok(());
        };
        let position = Position {
            group: plan.group,
            offset: read.offsets.start,
        };
        let source = self.source(position, &read.tier);
        let waiting = timeout(FILL_WAIT_MAX, self.wait(position, &source, read.max_bytes));
        let ready = waiting.await.map_err(|_| unavailable(TOO_SLOW))??;
        let end = plan.fill_from_tier(blocks_from(&ready, position.offset));
        self.served(plan.group, position.offset..end, plan.bytes);
        Ok(())
    }

    /// Fills a plan that reads a tier if the cache has its first block, and otherwise demands that block. The caller reports with
    /// [`Self::served`] if a response gets the batches.
    pub(crate) fn try_fill(&self, plan: &mut FetchPlan<FileEnv>) -> Filling {
        let Some(read) = plan.tier_read() else {
            return Filling::Local;
        };
        let position = Position {
            group: plan.group,
            offset: read.offsets.start,
        };
        match self.find(position, &self.source(position, &read.tier), read.max_bytes) {
            Found::Ready(ready) => {
                let end = plan.fill_from_tier(blocks_from(&ready, position.offset));
                Filling::Filled(position.offset..end)
            }
            Found::Waiting => Filling::Waiting,
            Found::Failed(reason) => Filling::Failed(reason),
        }
    }

    /// Records that a reader has got these offsets, which frees their blocks and extends its read-ahead.
    pub(crate) fn served(&self, group: GroupId, offsets: Range<Offset>, bytes: u64) {
        let from = Position {
            group,
            offset: offsets.start,
        };
        let now = self.env.monotonic();
        self.cache().served(from, offsets.end, bytes, now);
        self.changed.notify_one();
    }

    fn find(&self, position: Position, source: &Source, max_bytes: u64) -> Found {
        let now = self.env.monotonic();
        if self.backup.location.is_none() {
            return self.fail_without_backup(position, source);
        }
        let found = self.cache().find(position, source, max_bytes, now);
        if !matches!(found, Found::Ready(_)) {
            self.changed.notify_one();
        }
        found
    }

    fn fail_without_backup(&self, position: Position, source: &Source) -> Found {
        self.record_failure(Failure {
            group: position.group,
            offsets: position.offset..source.end,
            reason: NO_BACKUP.to_owned(),
            is_damage: false,
            source: source.clone(),
            tried_at: self.env.monotonic(),
        });
        Found::Failed(NO_BACKUP.to_owned())
    }

    /// The text of a failed read. After a loss, the tier also serves local records, which the advice to trim must spare.
    fn describe_failure(&self, group: GroupId, error: &BackupError) -> String {
        let status = self.router.route(group).map(|route| route.watch.status());
        match status.filter(|status| status.local_start_offset < status.first_local_read) {
            Some(status) => error
                .clone()
                .ending_before(status.local_start_offset)
                .to_string(),
            None => error.to_string(),
        }
    }

    /// Returns whether its cause is new.
    fn record_failure(&self, failure: Failure) -> bool {
        self.errors.fetch_add(1, Ordering::Relaxed);
        let position = Position {
            group: failure.group,
            offset: failure.offsets.start,
        };
        let reason = failure.reason.clone();
        let is_new = self.cache().failures.insert(failure);
        if is_new {
            self.log_failure(position, &reason);
        }
        self.changed.notify_one();
        is_new
    }

    /// Waits until the cache has the block with `position`, or its download has failed.
    async fn wait(
        &self,
        position: Position,
        source: &Source,
        max_bytes: u64,
    ) -> Result<Vec<Blocks>, ShardError> {
        loop {
            let route = self.router.route(position.group);
            let route = route.ok_or(ShardError::NotLeader)?;
            let version = route.watch.version();
            match self.find(position, source, max_bytes) {
                Found::Ready(ready) => return Ok(ready),
                Found::Failed(reason) => return Err(ShardError::TierUnavailable(reason)),
                Found::Waiting => {}
            }
            let mut waiter = Waiter::new();
            waiter.watch_download(0, route, version, Some(position.offset));
            waiter.changed().await;
        }
    }

    fn source(&self, position: Position, tier: &Arc<Tier>) -> Source {
        let route = self.router.route(position.group);
        let first_local = route.map(|route| route.watch.status().first_local_read);
        // The status may be older than the plan.
        let end = first_local.filter(|start| *start > position.offset);
        Source {
            tier: Arc::clone(tier),
            end: end.map_or(tier.end, |end| end.min(tier.end)),
        }
    }

    /// Reads have a bucket of their own, so that they cannot delay uploads.
    fn reader(&self) -> Result<Arc<TierReader>, OpenReaderError> {
        let mut reader = self.reader.lock().expect("no holder panics");
        if let Some(reader) = &*reader {
            return Ok(Arc::clone(reader));
        }
        let location = self.backup.parsed_location();
        let location = location.map_err(OpenReaderError::Location)?;
        let location = location.ok_or(OpenReaderError::NoBackup)?;
        let bucket = laminarmq_bucket::open(&location, self.backup.key_file.as_deref(), None)?;
        let opened = Arc::new(TierReader::new(bucket, self.page_bytes));
        Ok(Arc::clone(reader.insert(opened)))
    }

    fn log_failure(&self, position: Position, reason: &str) {
        let image = Arc::clone(&self.image.borrow());
        let place = image.topics().find_map(|topic| {
            let mut partitions = topic.topic.partitions.iter();
            let number = partitions.position(|partition| partition.group == position.group)?;
            Some((topic.topic.name.as_str(), number))
        });
        // Otherwise the topic was deleted meanwhile.
        if let Some((topic, partition)) = place {
            tracing::error!(
                topic,
                partition,
                offset = %position.offset,
                error = reason,
                "cannot read records from the tier; consumers wait at this offset and retry; see `laminarmq cluster health`"
            );
        }
    }

    fn start_of(&self, group: GroupId) -> Option<Offset> {
        Some(self.router.route(group)?.watch.status().start_offset)
    }

    fn wake(&self, group: GroupId, offsets: impl RangeBounds<Offset>) {
        if let Some(route) = self.router.route(group) {
            route.watch.wake_for_download(offsets);
        }
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock().expect("no holder panics")
    }
}

/// The blocks from the one with `offset` on, as long as each continues the one before it.
fn blocks_from(ready: &[Blocks], offset: Offset) -> impl Iterator<Item = &TierBlock> {
    let mut end = None;
    ready
        .iter()
        .flat_map(|blocks| blocks.iter())
        .skip_while(move |block| block.offsets.end <= offset)
        .take_while(move |block| {
            let before = end.replace(block.offsets.end);
            before.is_none_or(|before| before == block.offsets.start)
        })
}

fn unavailable(reason: &str) -> ShardError {
    ShardError::TierUnavailable(reason.to_owned())
}
