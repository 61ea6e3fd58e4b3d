//! Commits the tier of a partition, and decides which local records are evicted.

use crate::ShardTypeConfig;
use crate::partition::{Partition, Waiting, next};
use crate::reclaim::{bytes_before, freed_bytes};
use crate::retention::{RetentionTime, Since};
use crate::tiering::state::EvictableState;
use crate::watched_trims::TrimCause;
use laminarmq::SegmentInfo;
use laminarmq_replica::{Damage, LogIndex, Offset, TierChange, Token, TrimProposed, TrimTo};
use laminarmq_types::ShardError;
use laminarmq_types::ids::NodeId;
use laminarmq_types::limits::{EVICTED_PART, FULL_ROLL_BYTES_MIN, SHORTAGE_ROLL_BYTES_MIN};
use laminarmq_types::retention::Retention;
use laminarmq_types::tiering::{Eviction, LocalRetention, SecuredTier, TierCheck, TierReport};

impl<O: ShardTypeConfig> Partition<O> {
    /// Returns whether that is news.
    pub(crate) fn secure_tier(&mut self, secured: SecuredTier) -> bool {
        let is_first = !std::mem::replace(&mut self.has_heard_tiers, true);
        let ends_wait = is_first && self.replica.is_tiered();
        if self.tiering.is_none() && secured == SecuredTier::default() {
            return ends_wait;
        }
        let tiering = self.tiering.get_or_insert_default();
        tiering.evictable = None;
        std::mem::replace(&mut tiering.secured, secured) != secured || ends_wait
    }

    /// Returns whether the status of the partition may have changed. The retention reads the evictable bytes from that.
    pub(crate) fn limit_evictions(&mut self, check: &TierCheck) -> bool {
        let had_only_copy = self.has_only_copy();
        self.doubtful_tier_end = check.doubtful_end(self.group);
        self.replica.tier().is_some() && self.has_only_copy() != had_only_copy
    }

    /// Whether the disks may have the only copy of records that the tier should have.
    fn has_only_copy(&self) -> bool {
        self.replica.local_start_offset() < self.doubtful_tier_end
    }

    fn secured(&self) -> SecuredTier {
        self.tiering
            .as_ref()
            .map(|tiering| tiering.secured)
            .unwrap_or_default()
    }

    fn secured_end(&self) -> Offset {
        self.replica
            .tier()
            .map(|tier| self.secured().end_in(tier))
            .unwrap_or_default()
    }

    pub(crate) fn set_local_retention(&mut self, local: LocalRetention) {
        if local != self.local_retention() {
            self.tiering.get_or_insert_default().local = local;
        }
    }

    fn local_retention(&self) -> LocalRetention {
        self.tiering
            .as_ref()
            .map(|tiering| tiering.local)
            .unwrap_or_default()
    }

    /// Offsets must not count as deleted or lost while a corrupt checkpoint, or the last point, may have them in its tier.
    pub(crate) fn check_tier_is_known(&self) -> Result<(), ShardError> {
        let is_corrupt = self.local_retention().is_tiered && self.replica.may_lack_tier();
        if is_corrupt || self.has_lost_tier() || self.awaits_tier_at(Offset(0)) {
            return Err(ShardError::NotAvailable);
        }
        Ok(())
    }

    /// Whether the last point may have records from this offset on that both the log and its tier lack.
    pub(crate) fn awaits_tier_at(&self, offset: Offset) -> bool {
        let loss_end = self.replica.loss_end();
        let secured = self.secured().after_loss(loss_end);
        if self.has_lost_tier() {
            return offset < secured.end();
        }
        if self.has_unknown_end() {
            // An empty partition is more likely new, so only readers beyond its end wait.
            return loss_end > Offset(0) || offset > Offset(0);
        }
        if offset >= loss_end {
            return false;
        }
        let tier_end = self.replica.tier().map(|tier| tier.end).unwrap_or_default();
        let local_start = self.replica.local_start_offset();
        if self.has_heard_tiers {
            tier_end.max(local_start).max(offset) < secured.end().min(loss_end)
        } else {
            // A log that begins after its loss has had its tier since, even if the retention has emptied that.
            tier_end < loss_end && local_start <= loss_end
        }
    }

    /// Whether a mirror may lack any later offsets of the last point, which has not been announced yet.
    pub(crate) fn has_unknown_end(&self) -> bool {
        !self.has_heard_tiers && self.replica.may_end_before_tier()
    }

    /// Whether the last point has a later revision of the tier than the log.
    fn has_lost_tier(&self) -> bool {
        self.secured().is_lost_in(self.replica.tier_revision())
    }

    /// Whether the tier of the last point may still replace the present one, and would bring back the records that this trim deletes.
    pub(crate) fn would_undo(&self, trim: TrimTo) -> bool {
        let TrimTo::Offset(start) = trim else {
            return false;
        };
        (self.has_lost_tier() || !self.has_heard_tiers)
            && self.awaits_tier_at(Offset(start.get().saturating_sub(1)))
    }

    /// The first entry that must stay on the disk. `None`: nothing may be evicted.
    fn eviction_limit(&self) -> Option<LogIndex> {
        if self.has_only_copy() {
            return None;
        }
        let limit = self.replica.eviction_limit(self.secured_end()).ok()??;
        // Entries without records may follow the last point, and the next one may be reading them. A hold at 0 only awaits a point.
        let held = self.first_held().filter(|held| *held > LogIndex(0));
        Some(held.map_or(limit, |held| held.min(limit)))
    }

    /// The size of the local entries before this one.
    pub(crate) fn bytes_before(&self, index: LogIndex) -> u64 {
        let log = self.replica.log();
        let segments = log
            .segments()
            .take_while(|segment| segment.base_index < index.get());
        segments
            .map(|segment| bytes_before(log, index.get(), &segment))
            .sum()
    }

    pub(crate) fn evictable_bytes(&mut self) -> u64 {
        let Some(state) = self.evictable_state() else {
            return 0;
        };
        let known = self.tiering.as_ref().and_then(|tiering| tiering.evictable);
        let bytes = match known {
            Some((measured, bytes)) if measured == state => return bytes,
            _ => self
                .eviction_limit()
                .map_or(0, |limit| self.bytes_before(limit)),
        };
        self.tiering.get_or_insert_default().evictable = Some((state, bytes));
        bytes
    }

    /// Whether [`Self::evictable_bytes`] need not read the index.
    pub(crate) fn knows_evictable_bytes(&self) -> bool {
        let known = self.tiering.as_ref().and_then(|tiering| tiering.evictable);
        self.evictable_state()
            .is_none_or(|state| known.is_some_and(|(measured, _)| measured == state))
    }

    /// `None`: nothing may be evicted.
    fn evictable_state(&self) -> Option<EvictableState> {
        let tier = self.replica.tier().filter(|_| !self.has_only_copy())?;
        let log = self.replica.log();
        let sealed = log.segments().next().filter(|first| !first.is_write);
        Some(EvictableState {
            tier_revision: tier.revision,
            start_index: log.start_index(),
            first_segment_bytes: sealed.map(|first| first.store_bytes),
        })
    }

    /// `None`: its log cannot be read.
    pub(crate) fn report_tier(&mut self) -> Option<TierReport> {
        let deletable_bytes = self.evictable_bytes();
        let replica = &self.replica;
        let evictable_bytes = freed_bytes(replica.log(), deletable_bytes, self.first_unstable());
        let committed = replica.committed_tier().ok()?;
        let next_offset = replica
            .tier()
            .map_or(replica.local_start_offset(), |tier| tier.end);
        let (first_pending, _) = replica
            .visible_start_after(TrimTo::Offset(next_offset))
            .ok()?;
        let write_segment = replica.log().segments().last()?;
        let bytes = self.bytes();
        Some(TierReport {
            tier: committed
                .map(|committed| committed.tier)
                .unwrap_or_default(),
            leads: replica.leads_in_full()
                && replica.is_watermark_known()
                && !replica.may_lack_tier(),
            has_leader: replica.leader().is_some(),
            local_start: replica.local_start_offset(),
            next_offset,
            last_stable_offset: replica.last_stable_offset(),
            pending_bytes: bytes.saturating_sub(self.bytes_before(first_pending)),
            has_pending_segment: first_pending.get() < write_segment.base_index,
            evictable_bytes,
            pinned_bytes: bytes.saturating_sub(evictable_bytes),
            has_only_copy: replica.tier().is_some() && self.has_only_copy(),
            awaits_tier: self.awaits_tier_at(Offset(0)),
            has_unknown_end: self.has_unknown_end(),
        })
    }

    /// The caller learns the outcome from the next reports.
    pub(crate) fn change_tier(&mut self, change: &TierChange, token: &mut Token) {
        // The checkpoint is the way to free a full disk, so it must not wait behind batches.
        if let Err(error) = self.replica.change_tier(change, next(token)) {
            self.replica.abandon_unwritten_data();
            tracing::debug!(group = %self.group, %error, "cannot change the tier of a partition, retrying in the next round");
        }
    }

    /// Evicts the entries before `first`, as far as that is allowed.
    fn evict_before(&mut self, first: LogIndex, token: &mut Token) {
        let Some(first) = self.eviction_limit().map(|limit| limit.min(first)) else {
            return;
        };
        self.watch_trim(TrimTo::Index(first), TrimCause::Retention);
        let this = next(token);
        match self
            .replica
            .propose_eviction(first, self.secured_end(), this)
        {
            Ok(TrimProposed::Queued) => self.waiting.insert(this, Waiting::Answered),
            Ok(TrimProposed::Already) => {}
            // The next check tries again.
            Err(_) => drop(self.replica.abandon_unwritten_data()),
        }
    }

    /// For the evictions that no nearly full disk needs.
    fn evict_if_store_works(&mut self, first: LogIndex, token: &mut Token) {
        if !self.store.is_failing {
            self.evict_before(first, token);
        }
    }

    /// Frees space for a node, if this replica leads and that node has one. Returns whether the partition has work to do.
    pub(crate) fn evict_for(
        &mut self,
        node: NodeId,
        eviction: Eviction,
        token: &mut Token,
    ) -> bool {
        let members = self.replica.members();
        let mut replicas = members.voters.iter().chain(&members.learners);
        if self.replica.tier().is_none()
            || !self.replica.is_leader()
            || !replicas.any(|replica| NodeId::of(*replica) == Some(node))
        {
            return false;
        }
        let limit = self.eviction_limit().unwrap_or_default();
        let bases = self
            .replica
            .log()
            .segments()
            .skip(1)
            .map(|segment| LogIndex(segment.base_index));
        let starts = Vec::from_iter(bases.take_while(|base| *base <= limit));
        let oldest = starts.get(starts.len().saturating_sub(1) / EVICTED_PART);
        match (eviction, oldest) {
            (Eviction::All, _) => self.evict_before(limit, token),
            (Eviction::Bytes(bytes), _) => {
                let index = starts.partition_point(|start| self.bytes_before(*start) < bytes);
                self.evict_before(starts.get(index).copied().unwrap_or(limit), token);
            }
            (Eviction::Oldest, Some(first)) => self.evict_if_store_works(*first, token),
            (Eviction::Oldest, None) => {}
        }
        self.roll_for_eviction(node);
        true
    }

    /// Seals the only segment, so that it is uploaded and deleted as a whole. On a full disk, that leaves the files of an empty partition.
    fn roll_for_eviction(&mut self, node: NodeId) {
        let first = self.replica.log().segments().next();
        let Some(only) = first.filter(|first| first.is_write) else {
            return;
        };
        let replica = &self.replica;
        // A roll and its eviction leave this state, so their own entries cause no further one.
        if replica.start_index().get() == only.base_index
            && replica.local_start_offset() == replica.high_watermark()
        {
            return;
        }
        // Only a full node names as few partitions as have room to roll on it.
        let is_urgent = only.store_bytes > FULL_ROLL_BYTES_MIN
            && self.is_full(node)
            && self.first_unstable().is_none();
        if is_urgent || only.store_bytes >= SHORTAGE_ROLL_BYTES_MIN {
            self.replica.roll_now();
        }
    }

    /// Lets a new replica copy only what the tier lacks, unless the topic says what stays on the disks.
    pub(crate) fn evict_for_new_replica(&mut self, token: &mut Token) {
        if !self.local_retention().has_limits() {
            self.evict_if_store_works(LogIndex(u64::MAX), token);
        }
    }

    /// Lets consumers read the tier in place of corrupt local records, which no other replica can repair. It also evicts a log that has
    /// continued after a loss, because a repair of the tier would take its gaps for the records of a lost object.
    pub(crate) fn evict_if_damaged(&mut self, token: &mut Token) {
        let has_no_copy = |damage: Damage| damage.has_no_copy || self.replica.is_only_member();
        let has_gaps =
            self.replica.is_leader() && self.replica.local_start_offset() < self.replica.loss_end();
        if has_gaps || self.replica.damage().is_some_and(has_no_copy) {
            self.evict_if_store_works(LogIndex(u64::MAX), token);
        }
    }

    /// Evicts the segments that exceed the local limits. An eviction writes to all replicas, so it is left to a node with a full disk,
    /// which asks only as many partitions as it has space for.
    pub(crate) fn apply_local_retention(
        &mut self,
        segments: &[SegmentInfo],
        time: &RetentionTime,
        since: Since,
        token: &mut Token,
    ) {
        let local = self.local_retention();
        if !local.has_limits() || !self.replica.is_leader() || !self.all_replicas_have_room() {
            return;
        }
        let rules = Retention {
            age_ms: local.age_ms,
            bytes: local.bytes,
            ..Retention::default()
        };
        match self.sightings.plan(segments, time, since, &rules).trim {
            Some(TrimTo::Index(first)) => self.evict_if_store_works(first, token),
            Some(TrimTo::HighWatermark) => self.evict_if_store_works(LogIndex(u64::MAX), token),
            Some(TrimTo::Offset(_)) | None => {}
        }
    }

    /// The number of the first pages of the tier whose records have all expired.
    pub(crate) fn expired_pages(&self, age_ms: Option<u64>, time: &RetentionTime) -> usize {
        let Some((tier, age_ms)) = self.replica.tier().zip(age_ms) else {
            return 0;
        };
        let oldest_ms = time.now_ms.saturating_sub_unsigned(age_ms);
        let pages = tier.pages.iter();
        pages
            .take_while(|page| page.summary.dated_ms < oldest_ms)
            .count()
    }

    /// The age limit for local segments. Their deletion also deletes the records before them, so it waits until those have expired.
    pub(crate) fn age_limit_after_tier(
        &self,
        age_ms: Option<u64>,
        time: &RetentionTime,
    ) -> Option<u64> {
        let local_start = self.replica.local_start_offset();
        let Some(tier) = self.replica.tier().filter(|tier| tier.start < local_start) else {
            return age_ms;
        };
        let oldest_ms = time.now_ms.saturating_sub_unsigned(age_ms?);
        let summaries = tier.pages.iter().map(|page| &page.summary);
        let mut remote = summaries.take_while(|summary| summary.offsets.start < local_start);
        age_ms.filter(|_| remote.all(|summary| summary.dated_ms < oldest_ms))
    }
}
