//! Removes expired offsets of groups without members, and groups that have no offsets left.

use super::Coordinator;
use crate::groups::Now;
use crate::groups::command::Change;
use crate::groups::record::{CommittedOffset, OffsetKey};
use crate::groups::state::Stored;
use crate::host::ProposalToken;

/// Maximum number of keys per command. It keeps commands far below their size limit.
const KEYS_PER_COMMAND: usize = 8192;

impl<R> Coordinator<R> {
    /// Removes expired offsets. Groups with uncommitted proposals are skipped: otherwise an offset
    /// could be deleted right after its commit is acknowledged.
    pub(super) fn expire(&mut self, now: Now) {
        let busy = self.host.subjects();
        let retention = i64::try_from(self.config.offsets_retention.as_millis());
        let retention = retention.unwrap_or(i64::MAX);
        let mut expired = Vec::new();
        for (name, stored) in self.state.groups() {
            // An expired share group would start again at the latest record.
            if busy.contains(name)
                || stored.share.is_some()
                || self.is_in_use(name)
                || self.participation.pending.has_group(name)
            {
                continue;
            }
            let old = old_offsets(stored, now, retention);
            if old.len() == stored.offsets.len() {
                expired.push((name.to_owned(), None));
            } else if !old.is_empty() {
                expired.push((name.to_owned(), Some(old)));
            }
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
            let (group, keys) = (group.to_owned(), keys.to_vec());
            self.host.propose(Change::RemoveOffsets { group, keys })
        });
        parts.last()
    }
}

/// Returns the expired offsets of a group without members. The retention time starts at the commit, or
/// when the group became empty if that is later.
fn old_offsets(stored: &Stored, now: Now, retention_ms: i64) -> Vec<OffsetKey> {
    let empty_since = stored.since_ms().unwrap_or(i64::MIN);
    let is_old = |offset: &CommittedOffset| {
        let since = offset.committed_ms.max(empty_since);
        now.expiry_ms.saturating_sub(since) >= offset.retention_ms.unwrap_or(retention_ms)
    };
    let offsets = stored.offsets.iter();
    offsets
        .filter(|(_, offset)| is_old(offset))
        .map(|(key, _)| *key)
        .collect()
}
