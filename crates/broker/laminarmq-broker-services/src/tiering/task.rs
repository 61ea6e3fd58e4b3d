//! Makes the requests that the cache asks for. It has a thread of its own, because it also decrypts the blocks.

use super::cache::{Finding, Request};
use super::damage::DamageReport;
use super::limits::{
    BLOCK_BYTES, LATENCY_AT_START, REPEAT_DELAY_MIN, REPEAT_FACTOR, REPEATS_MAX, REQUEST_TIME_MAX,
    REQUEST_TIME_PER_MIB, SMALL_RUN_BYTES_MAX, SMALL_RUNS_WAIT_MAX, TICK,
};
use super::{OpenReaderError, Position, TOO_SLOW, Tiering, disk_room};
use crate::NodeContext;
use futures_util::StreamExt;
use futures_util::future::Either;
use futures_util::stream::FuturesUnordered;
use laminarmq_backup::{BackupError, Extent};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::base::supervisor::Work;
use laminarmq_replica::{Offset, Tier};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ops::Range;
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

#[inline(never)]
pub fn run(node: Arc<NodeContext>) -> Work {
    Box::pin(async move {
        let mut stopping = node.stopping.clone();
        let downloader = Downloader::new(&node.tiering);
        tokio::select! {
            _ = stopping.wait_for(|stop| *stop) => {}
            never = downloader.run() => match never {},
            never = disk_room::keep(&node) => match never {},
        }
    })
}

/// Why a request has failed.
#[derive(Debug, thiserror::Error)]
enum RequestError {
    #[error(transparent)]
    Backup(#[from] BackupError),
    #[error(transparent)]
    Open(#[from] OpenReaderError),
    #[error("{TOO_SLOW}")]
    Timeout,
}

impl RequestError {
    /// If the cause is the object with `position` and not the store: the offset up to which it is known to be unreadable.
    fn damage_end(&self, position: Position) -> Option<Offset> {
        match self {
            Self::Backup(BackupError::TierDamaged { end, .. }) => Some(*end),
            Self::Backup(BackupError::TierNeedsKey(_) | BackupError::Newer(_)) => {
                Some(position.offset.next())
            }
            Self::Backup(_) | Self::Open(_) | Self::Timeout => None,
        }
    }
}

struct Downloader<'a> {
    tiering: &'a Tiering,
    /// The blocks of the entries that wait for their download.
    extents: Mutex<BTreeMap<Position, Vec<Extent>>>,
    /// The moving average of the duration of downloads.
    latency: Mutex<Duration>,
    repeats: Semaphore,
}

/// The right to repeat a request, with the memory for its result.
struct Repeat<'a> {
    tiering: &'a Tiering,
    bytes: u64,
    _permit: SemaphorePermit<'a>,
}

impl Drop for Repeat<'_> {
    fn drop(&mut self) {
        self.tiering.cache().end_repeat(self.bytes);
    }
}

impl<'a> Downloader<'a> {
    fn new(tiering: &'a Tiering) -> Self {
        Self {
            tiering,
            extents: Mutex::default(),
            latency: Mutex::new(LATENCY_AT_START),
            repeats: Semaphore::new(REPEATS_MAX),
        }
    }

    async fn run(&self) -> Infallible {
        let tiering = self.tiering;
        let mut running = FuturesUnordered::new();
        let mut next_tick = Duration::ZERO;
        loop {
            let now = tiering.env.monotonic();
            if now >= next_tick {
                self.expire(now);
                next_tick = now + TICK;
            }
            while let Some(request) = self.next_request(now) {
                running.push(match request {
                    Request::Locate {
                        position,
                        tier,
                        max_bytes,
                    } => Either::Left(self.locate(position, tier, max_bytes)),
                    Request::Download(position) => {
                        let extents = lock(&self.extents).remove(&position);
                        Either::Right(self.download(position, extents.expect("it was located")))
                    }
                });
            }
            let is_idle = tiering.cache().is_empty();
            tokio::select! {
                Some(()) = running.next() => {}
                () = tiering.changed.notified() => {}
                () = pause(next_tick.saturating_sub(now)), if !is_idle => {}
            }
        }
    }

    fn next_request(&self, now: Duration) -> Option<Request> {
        self.tiering.cache().next_request(now)
    }

    fn expire(&self, now: Duration) {
        let tiering = self.tiering;
        let mut cache = tiering.cache();
        let groups = cache.expire(now, |group| tiering.start_of(group));
        lock(&self.extents).retain(|position, _| cache.awaits_download(*position));
        drop(cache);
        groups.into_iter().for_each(|group| tiering.wake(group, ..));
    }

    async fn locate(&self, position: Position, tier: Arc<Tier>, max_bytes: u64) {
        let attempt = || async {
            let reader = self.tiering.reader()?;
            Ok(reader.locate(&tier, position.offset, max_bytes).await?)
        };
        let first = match self.request(0, attempt).await {
            Ok(extent) => extent,
            Err(error) => return self.fail(position, error),
        };
        let mut extents = self.small_runs_after(position, &tier, &first).await;
        extents.insert(0, first);
        let mut cache = self.tiering.cache();
        if let Some(limit) = cache.limit_after(position) {
            let count = extents.partition_point(|extent| extent.offsets().start < limit);
            extents.truncate(count.max(1));
            extents
                .iter_mut()
                .for_each(|extent| extent.end_before(limit));
        }
        if let Some(start) = cache.located(position, offsets_of(&extents), bytes_of(&extents)) {
            if extents.len() > 1 {
                cache.mark_wide(start);
            }
            lock(&self.extents).insert(start, extents);
        }
    }

    /// Those that fill a block together with the first one. One at a time, they would wait for the latency of the store.
    async fn small_runs_after(
        &self,
        position: Position,
        tier: &Tier,
        first: &Extent,
    ) -> Vec<Extent> {
        let limit = {
            let cache = self.tiering.cache();
            cache
                .limit_after(position)
                .filter(|_| !cache.is_suspect(position))
        };
        let (Some(limit), Ok(reader)) = (limit, self.tiering.reader()) else {
            return Vec::new();
        };
        if first.bytes() > SMALL_RUN_BYTES_MAX {
            return Vec::new();
        }
        let offsets = first.offsets().end..limit.min(tier.end);
        let locating = reader.locate_small_runs(tier, offsets, BLOCK_BYTES - first.bytes());
        timeout(SMALL_RUNS_WAIT_MAX, locating)
            .await
            .unwrap_or_default()
    }

    async fn download(&self, position: Position, extents: Vec<Extent>) {
        let tiering = self.tiering;
        let bytes = bytes_of(&extents);
        let attempt = || async {
            let reader = tiering.reader()?;
            let began = tiering.env.monotonic();
            tiering
                .requests
                .fetch_add(extents.len() as u64, Ordering::Relaxed);
            let blocks = reader.download_all(&extents).await?;
            let duration = tiering.env.monotonic().saturating_sub(began);
            let mut latency = lock(&self.latency);
            *latency = (*latency * 7 + duration) / 8;
            Ok(blocks)
        };
        match self.request(bytes, attempt).await {
            Ok(blocks) => {
                tiering.downloaded_bytes.fetch_add(bytes, Ordering::Relaxed);
                let now = tiering.env.monotonic();
                tiering.cache().downloaded(position, blocks.into(), now);
                tiering.wake(position.group, offsets_of(&extents));
            }
            Err(error) => self.fail(position, error),
        }
    }

    /// Makes a request whose result has this size, and a second one if the first is slow. The earlier result counts.
    async fn request<T, F>(&self, bytes: u64, attempt: impl Fn() -> F) -> Result<T, RequestError>
    where
        F: Future<Output = Result<T, RequestError>>,
    {
        let delay = (*lock(&self.latency) * REPEAT_FACTOR).max(REPEAT_DELAY_MIN);
        let repeating = async {
            pause(delay).await;
            let _repeat = loop {
                match self.begin_repeat(bytes) {
                    Some(repeat) => break repeat,
                    None => pause(TICK).await,
                }
            };
            attempt().await
        };
        let mebibytes = u32::try_from(bytes >> 20).unwrap_or(u32::MAX);
        let time_max = REQUEST_TIME_MAX + REQUEST_TIME_PER_MIB * mebibytes;
        let first = pin!(attempt());
        let repeating = pin!(repeating);
        let result = timeout(time_max, futures_util::future::select(first, repeating)).await;
        result.map_or(Err(RequestError::Timeout), |either| either.factor_first().0)
    }

    fn begin_repeat(&self, bytes: u64) -> Option<Repeat<'_>> {
        let tiering = self.tiering;
        let permit = self.repeats.try_acquire().ok()?;
        let has_space = tiering.cache().begin_repeat(bytes, tiering.env.monotonic());
        has_space.then(|| Repeat {
            tiering,
            bytes,
            _permit: permit,
        })
    }

    fn fail(&self, position: Position, error: RequestError) {
        let tiering = self.tiering;
        let local_start = tiering.cache().local_start(position);
        let error = match (error, local_start) {
            (RequestError::Backup(error), Some(start)) => error.ending_before(start).into(),
            (error, _) => error,
        };
        tiering.errors.fetch_add(1, Ordering::Relaxed);
        let reason = match &error {
            RequestError::Backup(error) => tiering.describe_failure(position.group, error),
            RequestError::Open(_) | RequestError::Timeout => error.to_string(),
        };
        let now = tiering.env.monotonic();
        let damage_end = error.damage_end(position);
        let finding = tiering
            .cache()
            .failed(position, reason.clone(), damage_end, now);
        if finding == Finding::New {
            tiering.log_failure(position, &reason);
        }
        if finding != Finding::Known
            && let Some(end) = damage_end
            && let RequestError::Backup(error) = error
        {
            tiering
                .damage
                .add(position.group, DamageReport { end, error });
        }
        tiering.wake(position.group, position.offset..);
    }
}

/// The extents are consecutive, and at least one.
fn offsets_of(extents: &[Extent]) -> Range<Offset> {
    extents[0].offsets().start..extents[extents.len() - 1].offsets().end
}

fn bytes_of(extents: &[Extent]) -> u64 {
    extents.iter().map(Extent::bytes).sum()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder panics")
}
