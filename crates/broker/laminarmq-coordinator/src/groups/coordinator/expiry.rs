//! Removes expired offsets of groups without members and of topics that a group has left, and groups that have no offsets left.
//!
//! By default, an offset that has reached its retention stays until its partition has deleted the record at it. If the groups approach
//! their limits, those that are kept only for that reason go, beginning with the one that has been idle for longest.
//!
//! While the expiry of a topic is suspended, its offsets are committed again after half of their retention. So the other half is left
//! when it is resumed, whichever node is the coordinator then.

use super::Coordinator;
use crate::groups::abandoned::{Abandoned, LeftTopics};
use crate::groups::command::Change;
use crate::groups::record::{CommittedOffset, LogStarts, OffsetKey};
use crate::groups::restored::offset_changes;
use crate::groups::state::{Stored, group_size};
use laminarmq_metadata::host::ProposalToken;
use laminarmq_types::limits::GROUPS_PER_PARTITION_MAX;
use laminarmq_types::time::Now;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Maximum number of keys per command. It keeps commands far below their size limit.
const KEYS_PER_COMMAND: usize = 8192;

/// After so many commands, a round renews the offsets of no further group.
const RENEWALS_MAX: usize = 1024;

/// Idle groups are evicted until the groups use at most this many tenths of their limits. The rest is for new groups until the next round.
const EVICTION_TENTHS: u64 = 8;

#[derive(Default)]
struct Due {
    old: Vec<OffsetKey>,
    /// The number of offsets that stay only because of their records.
    overdue: usize,
    renewed: Vec<(OffsetKey, CommittedOffset)>,
}

impl<R> Coordinator<R> {
    pub fn set_log_starts(&mut self, starts: Arc<LogStarts>) {
        self.log_starts = starts;
    }

    /// Removes expired offsets. Those that may have uncommitted proposals are skipped: otherwise an offset could be deleted right
    /// after its commit is acknowledged.
    pub(super) fn expire(&mut self, now: Now) {
        let busy = self.host.subjects();
        let mut abandoned = Abandoned::default();
        let mut expired = Vec::new();
        let mut renewals = Vec::new();
        let mut evictable = Vec::new();
        for (name, stored) in self.state.groups() {
            // An expired share group would start again at the latest record.
            if stored.share.is_some() {
                continue;
            }
            let is_busy = busy.contains(name);
            let is_running = self.is_in_use(name);
            let Due {
                old,
                overdue,
                renewed,
            } = if is_running {
                let left = self.left_topics(name, stored, is_busy, now);
                let due = self.due_in_left_topics(name, stored, &left, is_busy, now);
                abandoned.insert(name, left);
                due
            } else if is_busy || self.participation.pending.has_group(name) {
                continue;
            } else {
                let empty_since = stored.since_ms().unwrap_or(i64::MIN);
                self.due_offsets(stored, now, |_| Some(empty_since))
            };
            // The others follow in the next rounds.
            if renewals.len() < RENEWALS_MAX {
                renewals.extend(offset_changes(name, &renewed));
            }
            if old.len() == stored.offsets.len() && !is_running {
                expired.push((name.to_owned(), None));
                continue;
            }
            if old.len() + overdue == stored.offsets.len() && !is_running {
                evictable.push((name, stored));
            }
            if !old.is_empty() {
                expired.push((name.to_owned(), Some(old)));
            }
        }
        let evicted = self.choose_evictions(evictable);
        expired.retain(|(group, _)| !evicted.contains(group));
        self.abandoned = abandoned;
        for change in renewals {
            self.host.propose(change);
        }
        for group in evicted {
            tracing::info!(
                group,
                "deleting an idle group and its offsets, because the groups approach their limit"
            );
            self.remove_group(group);
        }
        for (group, old) in expired {
            match old {
                None => {
                    tracing::info!(group, "deleting an expired group and its offsets");
                    self.remove_group(group);
                }
                Some(keys) => {
                    tracing::info!(group, offsets = keys.len(), "deleting expired offsets");
                    self.remove_offsets(&group, &keys);
                }
            }
        }
    }

    fn choose_evictions(&self, mut idle: Vec<(&str, &Stored)>) -> BTreeSet<String> {
        let excess = |used: u64, limit: u64| used.saturating_sub(limit / 10 * EVICTION_TENTHS);
        let mut groups = excess(self.state.len() as u64, GROUPS_PER_PARTITION_MAX as u64);
        let mut bytes = excess(self.memory().bytes, self.config.state_bytes);
        let mut evicted = BTreeSet::new();
        if groups == 0 && bytes == 0 {
            return evicted;
        }
        idle.sort_by_cached_key(|(_, stored)| {
            let commits = stored.offsets.values().map(|offset| offset.committed_ms);
            commits.chain(stored.since_ms()).max()
        });
        for (name, stored) in idle {
            if groups == 0 && bytes == 0 {
                break;
            }
            let size = group_size(name)
                + stored
                    .offsets
                    .values()
                    .map(CommittedOffset::size)
                    .sum::<u64>();
            groups = groups.saturating_sub(1);
            bytes = bytes.saturating_sub(size);
            evicted.insert(name.to_owned());
        }
        evicted
    }

    /// Whether an offset outlasts its retention. A retention that the client has asked for is exact.
    fn has_record(&self, key: OffsetKey, offset: &CommittedOffset) -> bool {
        self.config.keeps_offsets_with_records
            && offset.retention_ms.is_none()
            && self
                .log_starts
                .get(&key)
                .is_none_or(|start| *start <= offset.offset)
    }

    /// For a group with members. One that commits all the time is busy in every round, so that alone must not keep its offsets.
    fn due_in_left_topics(
        &self,
        name: &str,
        stored: &Stored,
        left: &LeftTopics,
        is_busy: bool,
        now: Now,
    ) -> Due {
        let group = Arc::from(name);
        self.due_offsets(stored, now, |key| {
            let since_ms = *left.get(&key.topic)?;
            let may_change = is_busy && !self.was_abandoned(name, key.topic)
                || self.participation.pending.has(&group, key);
            (!may_change).then_some(since_ms)
        })
    }

    /// The retention time starts at the commit, or at `unused_since` if that is later. An offset stays if that returns `None`.
    fn due_offsets(
        &self,
        stored: &Stored,
        now: Now,
        unused_since: impl Fn(OffsetKey) -> Option<i64>,
    ) -> Due {
        let retention_ms = i64::try_from(self.config.offsets_retention.as_millis());
        let retention_ms = retention_ms.unwrap_or(i64::MAX);
        let mut due = Due::default();
        for (&key, offset) in &stored.offsets {
            let Some(since_ms) = unused_since(key) else {
                continue;
            };
            let age_ms = now
                .expiry_ms
                .saturating_sub(offset.committed_ms.max(since_ms));
            let retention_ms = offset.retention_ms.unwrap_or(retention_ms);
            if age_ms >= retention_ms / 2 && self.catalog.is_expiry_suspended(key.topic) {
                due.renewed.push((
                    key,
                    CommittedOffset {
                        committed_ms: now.wall_ms,
                        ..offset.clone()
                    },
                ));
            } else if age_ms >= retention_ms && self.has_record(key, offset) {
                due.overdue += 1;
            } else if age_ms >= retention_ms {
                due.old.push(key);
            }
        }
        due
    }

    /// Proposes to remove a group. Its offsets are removed by name first, so that readers of the log get a tombstone for each.
    pub(super) fn remove_group(&mut self, group: String) -> ProposalToken {
        let stored = self.state.group(&group).into_iter();
        let keys: Vec<_> = stored
            .flat_map(|it| it.offsets.keys().copied())
            .chain(self.participation.pending.keys_of(&group))
            .collect();
        self.remove_offsets(&group, &keys);
        self.host.propose(Change::RemoveGroup { group })
    }

    /// Proposes to remove offsets; returns `None` if there are none to remove.
    pub(super) fn remove_offsets(
        &mut self,
        group: &str,
        keys: &[OffsetKey],
    ) -> Option<ProposalToken> {
        let parts = keys.chunks(KEYS_PER_COMMAND).map(|keys| {
            self.delete_pending(group, keys);
            let group = group.to_owned();
            let keys = keys.to_vec();
            self.host.propose(Change::RemoveOffsets { group, keys })
        });
        parts.last()
    }
}
