//! Decides when to flush automatically, and when to preallocate blocks.

use super::{FlushPolicy, Log};
use crate::env::{LogFile, SegmentEnv};
use crate::error::AppendError;
use crate::limits::{
    WRITE_AHEAD_AFTER_SYNCS, WRITE_AHEAD_BELOW_BYTES, WRITE_AHEAD_PIECE, WRITE_AHEAD_STEP_MAX,
    WRITE_AHEAD_STEP_MIN, WRITE_AHEAD_SYNCS,
};
use crate::segment::Segment;

/// Statistics of the appends since the start of the last sync, and of earlier syncs.
#[derive(Debug, Default)]
pub(super) struct FlushScheduler {
    records: u64,
    bytes: u64,
    /// By the environment's clock. It is kept only for a policy that depends on it.
    synced_ms: i64,
    /// Number of consecutive syncs with few appended bytes.
    small_syncs: u32,
    /// Bytes appended before the last sync.
    sync_bytes: u64,
}

impl FlushScheduler {
    pub(super) fn starting(now_ms: i64) -> Self {
        Self {
            synced_ms: now_ms,
            ..Self::default()
        }
    }

    pub(super) fn appended(&mut self, records: u64, bytes: u64) {
        self.records += records;
        self.bytes += bytes;
    }

    /// Records the start of a sync of the whole log.
    #[inline]
    pub(super) fn syncing(&mut self, policy: FlushPolicy, now_ms: impl FnOnce() -> i64) {
        let is_small = self.bytes < WRITE_AHEAD_BELOW_BYTES;
        self.small_syncs = if is_small {
            self.small_syncs.saturating_add(1)
        } else {
            0
        };
        self.sync_bytes = self.bytes;
        (self.records, self.bytes) = (0, 0);
        if matches!(policy, FlushPolicy::Every { ms: Some(_), .. }) {
            self.synced_ms = now_ms();
        }
    }

    /// The last sync went to a journal, for which preallocated blocks of the store have no use.
    pub(super) fn journaled(&mut self) {
        self.small_syncs = 0;
    }

    fn is_due(&self, policy: FlushPolicy, now_ms: impl FnOnce() -> i64) -> bool {
        let FlushPolicy::Every { records, bytes, ms } = policy else {
            return false;
        };
        let reached = |limit: Option<u64>, value: u64| limit.is_some_and(|limit| value >= limit);
        reached(records, self.records)
            || reached(bytes, self.bytes)
            || ms.is_some_and(|ms| {
                let passed = now_ms().saturating_sub(self.synced_ms);
                u64::try_from(passed).is_ok_and(|passed| passed >= ms)
            })
    }
}

/// Returns the position up to which a store that will have `aim` bytes is preallocated, if `sync_bytes` are
/// appended before each sync. It is a fraction of the length, so that little is wasted in short stores, but enough
/// for several syncs, in whole units.
fn ahead_of(aim: u64, sync_bytes: u64) -> u64 {
    let some_syncs = sync_bytes.saturating_mul(WRITE_AHEAD_SYNCS);
    let step = (some_syncs.max(aim / 8)).clamp(WRITE_AHEAD_STEP_MIN, WRITE_AHEAD_STEP_MAX);
    let end = aim + step;
    end - end % WRITE_AHEAD_PIECE as u64
}

impl<E: SegmentEnv> Log<E> {
    /// Changes [`LogOptions::write_ahead`](crate::LogOptions::write_ahead), for example while the disk is nearly full. Blocks that are
    /// preallocated already stay.
    pub fn set_write_ahead(&mut self, write_ahead: bool) {
        self.options.write_ahead = write_ahead;
    }

    /// Whether an automatic sync is due by [`FlushPolicy`].
    pub(super) fn is_flush_due(&self) -> bool {
        self.flush_scheduler
            .is_due(self.options.flush, || self.env.now_ms())
    }

    /// Runs an automatic sync.
    pub(super) async fn flush(&mut self) -> Result<(), AppendError> {
        match self.sync().await {
            Ok(()) => Ok(()),
            Err(_) => Err(self.poisoned.expect("a failed sync stops the log").into()),
        }
    }

    /// Whether to preallocate space in the write segment for an append that ends at `aim`. True if small syncs
    /// follow each other, or if the storage asks for it; never for a storage in memory, where preallocation has no
    /// benefit.
    #[inline]
    pub(super) fn is_write_ahead_due(&self, segment: &Segment<E::File>, aim: u64) -> bool {
        let store = &segment.files.store;
        self.options.write_ahead
            && !E::File::IN_MEMORY
            && (self.flush_scheduler.small_syncs >= WRITE_AHEAD_AFTER_SYNCS || store.wants_room())
            && store.reserved() < aim
    }

    /// Preallocates that space. A failure only costs speed.
    pub(super) async fn write_ahead(&mut self, aim: u64) {
        // Blocks beyond the size at which the segment is rolled would never be overwritten.
        let ahead = ahead_of(aim, self.flush_scheduler.sync_bytes);
        let end = ahead.min(self.options.segment_bytes.max(aim));
        let store = &mut self.write_segment_mut().files.store;
        if let Err(error) = store.reserve(end).await {
            tracing::debug!(%error, "cannot preallocate blocks");
            self.flush_scheduler.small_syncs = 0; // delays the next attempt
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_policy_is_due_at_the_first_of_its_limits() {
        let mut scheduler = FlushScheduler::starting(1000);
        let policy = FlushPolicy::Every {
            records: Some(10),
            bytes: Some(500),
            ms: Some(50),
        };
        scheduler.appended(9, 499);
        assert!(!scheduler.is_due(policy, || 1049));
        assert!(scheduler.is_due(policy, || 1050));
        assert!(!scheduler.is_due(FlushPolicy::OnRequest, || i64::MAX));
        assert!(
            !scheduler.is_due(policy, || i64::MIN),
            "a clock that was set back"
        );
        scheduler.appended(1, 0);
        assert!(scheduler.is_due(policy, || 1000));
        scheduler.syncing(policy, || 1001);
        assert!(!scheduler.is_due(policy, || 1050));
        scheduler.appended(1, 500);
        assert!(scheduler.is_due(policy, || 1001));
    }

    #[test]
    fn only_small_syncs_in_a_row_count() {
        let mut scheduler = FlushScheduler::default();
        for _ in 0..WRITE_AHEAD_AFTER_SYNCS {
            scheduler.appended(1, 10);
            scheduler.syncing(FlushPolicy::OnRequest, || 0);
        }
        assert_eq!(scheduler.small_syncs, WRITE_AHEAD_AFTER_SYNCS);
        scheduler.appended(1, WRITE_AHEAD_BELOW_BYTES);
        scheduler.syncing(FlushPolicy::OnRequest, || 0);
        assert_eq!(scheduler.small_syncs, 0);
    }

    #[test]
    fn steps_grow_with_the_store() {
        assert_eq!(ahead_of(0, 10), WRITE_AHEAD_STEP_MIN);
        assert_eq!(ahead_of(4 << 20, 10), (4 << 20) + (512 << 10));
        assert_eq!(ahead_of(1 << 40, 10), (1 << 40) + WRITE_AHEAD_STEP_MAX);
    }

    #[test]
    fn preallocation_grows_with_the_bytes_per_sync() {
        assert_eq!(ahead_of(0, 4096), 4096 * WRITE_AHEAD_SYNCS);
        assert_eq!(ahead_of(4 << 20, 4000), (4 << 20) + (512 << 10));
        assert_eq!(ahead_of(0, u64::MAX), WRITE_AHEAD_STEP_MAX);
        let mut scheduler = FlushScheduler::default();
        scheduler.appended(2, 300);
        scheduler.syncing(FlushPolicy::OnRequest, || 0);
        scheduler.appended(1, 10);
        assert_eq!(scheduler.sync_bytes, 300);
    }

    #[test]
    fn preallocation_ends_at_a_chunk_boundary_after_the_target() {
        for aim in (0..300_000).step_by(997) {
            let end = ahead_of(aim, 10);
            assert!(end.is_multiple_of(WRITE_AHEAD_PIECE as u64), "{aim}");
            let step = aim..=aim + WRITE_AHEAD_STEP_MIN;
            assert!(step.contains(&end), "{aim} to {end}");
        }
    }
}
