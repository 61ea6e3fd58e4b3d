//! Decides whether the journal saves time: if several logs are being written, or if the appends are so short that their second write
//! costs less than the hand-over to a thread that may write files.

use laminarmq_broker_node::limits::journal::{
    BUSY_LOGS_MIN, LINGER_HANDOVERS, SHORT_COPY_BYTES_MAX,
};
use laminarmq_replica::GroupId;

#[derive(Default)]
pub(super) struct BusyLogs {
    /// The logs of the latest jobs, newest first.
    recent: [Option<GroupId>; BUSY_LOGS_MIN - 1],
    /// The number of hand-overs for which the journal stays in use.
    linger: usize,
}

impl BusyLogs {
    /// Counts a hand-over with jobs of these logs, whose copies have these sizes.
    pub(super) fn need_journal(&mut self, copies: impl Iterator<Item = (GroupId, usize)>) -> bool {
        self.linger = self.linger.saturating_sub(1);
        for (group, bytes) in copies {
            let known = self
                .recent
                .iter()
                .position(|slot| slot.is_none_or(|recent| recent == group));
            if known.is_none() || bytes <= SHORT_COPY_BYTES_MAX {
                self.linger = LINGER_HANDOVERS;
            }
            let replaced = known.unwrap_or(self.recent.len() - 1);
            self.recent[..=replaced].rotate_right(1);
            self.recent[0] = Some(group);
        }
        self.linger > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn three_logs_are_many_also_if_they_never_wait_together() {
        let mut logs = BusyLogs::default();
        let mut journaled = |count: u64| {
            let groups = (0..count).map(GroupId).cycle().take(300);
            groups
                .filter(|it| logs.need_journal([(*it, SHORT_COPY_BYTES_MAX + 1)].into_iter()))
                .count()
        };
        assert_eq!([2, 3, 1].map(&mut journaled), [0, 298, LINGER_HANDOVERS]);
    }
}
