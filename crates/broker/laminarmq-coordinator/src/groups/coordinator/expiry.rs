//! Removes expired offsets of groups without members, and groups that have no offsets left.
//!
//! While the expiry of a topic is suspended, its offsets are committed again after half of their retention. So the other half is left
//! when it is resumed, whichever node is the coordinator then.

use super::Coordinator;
use crate::groups::command::Change;
use crate::groups::record::{CommittedOffset, OffsetKey};
use crate::groups::restored::offset_changes;
use crate::groups::state::Stored;
use laminarmq_metadata::host::ProposalToken;
use laminarmq_types::time::Now;

/// Maximum number of keys per command. It keeps commands far below their size limit.
const KEYS_PER_COMMAND: usize = 8192;

/// After so many commands, a round renews the offsets of no further group.
const RENEWALS_MAX: usize = 1024;

#[derive(Default)]
struct Due {
    old: Vec<OffsetKey>,
    renewed: Vec<(OffsetKey, CommittedOffset)>,
}

impl<R> Coordinator<R> {
    /// Removes expired offsets. Groups with uncommitted proposals are skipped: otherwise an offset
    /// could be deleted right after its commit is acknowledged.
    pub(super) fn expire(&mut self, now: Now) {
        let busy = self.host.subjects();
        let retention = i64::try_from(self.config.offsets_retention.as_millis());
        let retention = retention.unwrap_or(i64::MAX);
        let mut expired = Vec::new();
        let mut renewals = Vec::new();
        for (name, stored) in self.state.groups() {
            // An expired share group would start again at the latest record.
            if busy.contains(name)
                || stored.share.is_some()
                || self.is_in_use(name)
                || self.participation.pending.has_group(name)
            {
                continue;
            }
            let Due { old, renewed } = self.due_offsets(stored, now, retention);
            // The others follow in the next rounds.
            if renewals.len() < RENEWALS_MAX {
                renewals.extend(offset_changes(name, &renewed));
            }
            if old.len() == stored.offsets.len() {
                expired.push((name.to_owned(), None));
            } else if !old.is_empty() {
                expired.push((name.to_owned(), Some(old)));
            }
        }
        for change in renewals {
            self.host.propose(change);
        }
        for (group, old) in expired {
            match old {
                None => {
                    tracing::info!(group, "deleting an expired group and its offsets");
                    self.remove_group(group);
                }
                Some(keys) => {
                    self.remove_offsets(&group, &keys);
                }
            }
        }
    }

    /// For a group without members. The retention time starts at the commit, or when the group became empty if that is later.
    fn due_offsets(&self, stored: &Stored, now: Now, retention_ms: i64) -> Due {
        let empty_since = stored.since_ms().unwrap_or(i64::MIN);
        let mut due = Due::default();
        for (&key, offset) in &stored.offsets {
            let age_ms = now
                .expiry_ms
                .saturating_sub(offset.committed_ms.max(empty_since));
            let retention_ms = offset.retention_ms.unwrap_or(retention_ms);
            if age_ms >= retention_ms / 2 && self.catalog.is_expiry_suspended(key.topic) {
                due.renewed.push((
                    key,
                    CommittedOffset {
                        committed_ms: now.wall_ms,
                        ..offset.clone()
                    },
                ));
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
