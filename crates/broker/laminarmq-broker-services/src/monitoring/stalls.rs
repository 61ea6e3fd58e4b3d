//! Finds the partitions in which a group has unread records and does not commit.

use laminarmq_broker_node::cluster::control::usage::StalledPartition;
use laminarmq_core::groups::{GroupLag, PartitionLag};
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Debug, Clone, Copy)]
struct Stall {
    partition: i32,
    committed: Option<u64>,
    /// On the monotonic clock.
    since: Duration,
}

/// By group and topic, in the order of the partitions.
#[derive(Debug, Default)]
pub(super) struct Stalls {
    groups: BTreeMap<String, BTreeMap<String, Vec<Stall>>>,
    /// Whether a partition can end with a transaction marker.
    pub(super) has_transactions: bool,
}

impl Stalls {
    /// Watches at most `limit` partitions.
    pub(super) fn observe(&mut self, groups: &[GroupLag], now: Duration, mut limit: usize) {
        let mut next = BTreeMap::<_, BTreeMap<_, _>>::new();
        for group in groups {
            for (topic, partitions) in &group.topics {
                let stall = |(partition, lag): (i32, &PartitionLag)| {
                    let known = self.find(&group.group, topic, partition, lag);
                    let new = Stall {
                        partition,
                        committed: lag.committed,
                        since: now,
                    };
                    known.or(self.is_behind(lag).then_some(new))
                };
                let stalls = Vec::from_iter((0..).zip(partitions).filter_map(stall).take(limit));
                limit -= stalls.len();
                if !stalls.is_empty() {
                    let topics = next.entry(group.group.clone()).or_default();
                    topics.insert(topic.clone(), stalls);
                }
            }
        }
        self.groups = next;
    }

    /// Checks against the current lag, so that a commit ends a stall at once.
    pub(super) fn of(&self, group: &GroupLag, now: Duration) -> Vec<StalledPartition> {
        let mut stalled = Vec::new();
        for (topic, partitions) in &group.topics {
            stalled.extend((0..).zip(partitions).filter_map(|(partition, lag)| {
                let stall = self.find(&group.group, topic, partition, lag)?;
                Some(StalledPartition {
                    topic: topic.clone(),
                    partition,
                    seconds: now.saturating_sub(stall.since).as_secs(),
                })
            }));
        }
        stalled
    }

    /// The stall that was seen earlier, if it lasts. It does while the end offset is unknown.
    fn find(&self, group: &str, topic: &str, partition: i32, lag: &PartitionLag) -> Option<Stall> {
        let stalls = self.groups.get(group)?.get(topic)?;
        let index = stalls.binary_search_by_key(&partition, |stall| stall.partition);
        let stall = stalls[index.ok()?];
        let lasts = lag.unread.is_none() || self.is_behind(lag);
        (lasts && stall.committed == lag.committed).then_some(stall)
    }

    /// Many clients commit the offset after their last record, which leaves the marker of its transaction unread.
    fn is_behind(&self, lag: &PartitionLag) -> bool {
        let markers = u64::from(self.has_transactions && lag.committed.is_some());
        lag.unread.is_some_and(|unread| unread > markers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes the committed offset and the unread records of each partition, at each second.
    fn stalled(has_transactions: bool, seconds: &[&[(u64, u64)]]) -> Vec<(i32, u64)> {
        let mut stalls = Stalls {
            has_transactions,
            ..Stalls::default()
        };
        let mut found = Vec::new();
        for (second, partitions) in (0..).zip(seconds) {
            let lags = partitions.iter().map(|&(committed, unread)| PartitionLag {
                committed: Some(committed),
                after_commit: Some(unread),
                unread: Some(unread),
            });
            let group = GroupLag {
                group: "group".to_owned(),
                members: 1,
                is_share_group: false,
                topics: BTreeMap::from([("topic".to_owned(), lags.collect())]),
            };
            let now = Duration::from_secs(second);
            found = stalls.of(&group, now);
            stalls.observe(&[group], now, 10);
        }
        Vec::from_iter(found.iter().map(|stall| (stall.partition, stall.seconds)))
    }

    #[test]
    fn only_partition_with_unread_records_and_no_commit_is_stalled() {
        let seconds: [&[_]; 3] = [
            &[(1, 9), (5, 0), (5, 2), (5, 0)],
            &[(2, 90), (5, 0), (5, 3), (5, 4)],
            &[(3, 900), (5, 0), (5, 4), (5, 4)],
        ];
        assert_eq!(stalled(false, &seconds), [(2, 2), (3, 1)]);
    }

    #[test]
    fn last_transaction_marker_is_no_stall() {
        let seconds: [&[_]; 2] = [&[(5, 1), (5, 2)]; 2];
        assert_eq!(stalled(true, &seconds), [(1, 1)]);
        assert_eq!(stalled(false, &seconds), [(0, 1), (1, 1)]);
    }
}
