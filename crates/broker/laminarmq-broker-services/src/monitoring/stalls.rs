//! Finds the partitions in which a group has unread records and does not commit.

use laminarmq_broker_node::cluster::control::usage::{GroupStalls, StalledPartition};
use laminarmq_coordinator::groups::{GroupLag, PartitionLag};
use std::collections::BinaryHeap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

#[derive(Debug, Clone, Copy)]
struct Stall {
    /// See [`key_of`].
    key: u64,
    /// On the monotonic clock.
    since: Duration,
}

/// It needs 24 bytes for each watched partition, and up to 64 during [`Self::observe`].
#[derive(Debug, Default)]
pub(super) struct Stalls {
    /// In the order of their keys.
    watched: Vec<Stall>,
    /// The free places go to the keys from this one on, so that the partitions take turns.
    next_key: u64,
    /// Whether the last observation had room for all partitions with unread records.
    is_complete: bool,
    /// Whether a partition can end with a transaction marker.
    pub(super) has_transactions: bool,
}

impl Stalls {
    /// Watches at most `limit` partitions. A stall keeps its place while it lasts.
    pub(super) fn observe(&mut self, groups: &[GroupLag], now: Duration, limit: usize) {
        let mut lasting = Vec::with_capacity(self.watched.len());
        // The distances from `next_key` of the nearest partitions that have no place.
        let mut nearest = BinaryHeap::new();
        let mut waiting = 0;
        for group in groups {
            for (topic, partition, lag) in partitions(group).filter(|(.., lag)| self.may_last(lag))
            {
                let key = key_of(&group.group, topic, partition, lag);
                if let Some(stall) = self.find(key) {
                    lasting.push(stall);
                } else if self.is_behind(lag) {
                    waiting += 1;
                    nearest.push(key.wrapping_sub(self.next_key));
                    if nearest.len() > limit {
                        nearest.pop();
                    }
                }
            }
        }
        self.watched = lasting;
        let mut admitted = nearest.into_sorted_vec();
        admitted.truncate(limit.saturating_sub(self.watched.len()));
        self.is_complete = admitted.len() == waiting;
        self.admit(&admitted, now);
    }

    /// Takes ascending distances from `next_key`.
    fn admit(&mut self, distances: &[u64], since: Duration) {
        let first_key = self.next_key;
        self.watched.reserve_exact(distances.len());
        for distance in distances {
            let key = first_key.wrapping_add(*distance);
            self.watched.push(Stall { key, since });
            self.next_key = key.wrapping_add(1);
        }
        self.watched.sort_unstable_by_key(|stall| stall.key);
    }

    /// Checks against the current lag, so that a commit ends a stall at once.
    pub(super) fn of(&self, group: &GroupLag, now: Duration) -> GroupStalls {
        let mut stalls = GroupStalls {
            partitions: Vec::new(),
            is_complete: true,
        };
        for (topic, partition, lag) in partitions(group).filter(|(.., lag)| self.may_last(lag)) {
            match self.find(key_of(&group.group, topic, partition, lag)) {
                Some(stall) => stalls.partitions.push(StalledPartition {
                    topic: topic.to_owned(),
                    partition,
                    seconds: now.saturating_sub(stall.since).as_secs(),
                }),
                None => stalls.is_complete &= self.is_complete || !self.is_behind(lag),
            }
        }
        stalls
    }

    fn find(&self, key: u64) -> Option<Stall> {
        let index = self.watched.binary_search_by_key(&key, |stall| stall.key);
        Some(self.watched[index.ok()?])
    }

    /// A stall also lasts while the end offset is unknown.
    fn may_last(&self, lag: &PartitionLag) -> bool {
        lag.unread.is_none() || self.is_behind(lag)
    }

    /// Many clients commit the offset after their last record, which leaves the marker of its transaction unread.
    fn is_behind(&self, lag: &PartitionLag) -> bool {
        let markers = u64::from(self.has_transactions && lag.committed.is_some());
        lag.unread.is_some_and(|unread| unread > markers)
    }
}

fn partitions(group: &GroupLag) -> impl Iterator<Item = (&str, i32, &PartitionLag)> {
    group.topics.iter().flat_map(|(topic, lags)| {
        let numbered = (0..).zip(lags);
        numbered.map(move |(partition, lag)| (topic.as_str(), partition, lag))
    })
}

/// A hash, so that the memory does not depend on the names. It includes the committed offset, so a commit ends a stall.
fn key_of(group: &str, topic: &str, partition: i32, lag: &PartitionLag) -> u64 {
    let mut hasher = DefaultHasher::new();
    (group, topic, partition, lag.committed).hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    /// Takes the committed offset and the unread records of each partition.
    fn group(name: &str, partitions: &[(u64, u64)]) -> GroupLag {
        let lags = partitions.iter().map(|&(committed, unread)| PartitionLag {
            committed: Some(committed),
            after_commit: Some(unread),
            unread: Some(unread),
        });
        GroupLag {
            group: name.to_owned(),
            members: 1,
            is_share_group: false,
            topics: BTreeMap::from([("topic".to_owned(), lags.collect())]),
        }
    }

    /// Takes the partitions at each second.
    fn stalled(has_transactions: bool, seconds: &[&[(u64, u64)]]) -> Vec<(i32, u64)> {
        let mut stalls = Stalls {
            has_transactions,
            ..Stalls::default()
        };
        let mut found = Vec::new();
        for (second, partitions) in (0..).zip(seconds) {
            let group = group("group", partitions);
            let now = Duration::from_secs(second);
            found = stalls.of(&group, now).partitions;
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

    #[test]
    fn stall_among_many_busy_partitions_is_found_and_keeps_its_start() {
        let (mut stalls, stuck) = (Stalls::default(), group("stuck", &[(5, 9); 3]));
        for second in 0..1000 {
            let groups = [group("busy", &[(second, 9); 100]), stuck.clone()];
            stalls.observe(&groups, Duration::from_secs(second), 10);
            assert!(stalls.watched.capacity() <= 10);
        }
        let found = stalls.of(&stuck, Duration::from_secs(1000));
        assert!(found.is_complete);
        assert_eq!(found.partitions.len(), 3);
        assert!(found.partitions.iter().all(|stall| stall.seconds > 950));
    }

    #[test]
    fn group_without_a_place_is_unknown_unless_it_has_read_everything() {
        let (mut stalls, now) = (Stalls::default(), Duration::ZERO);
        let groups = [
            group("late", &[(5, 9)]),
            group("done", &[(5, 0)]),
            group("early", &[(5, 9); 2]),
        ];
        stalls.observe(&groups[2..], now, 2);
        stalls.observe(&groups, now, 2);
        let known = groups.each_ref().map(|lag| stalls.of(lag, now).is_complete);
        assert_eq!(known, [false, true, true]);
        stalls.observe(&groups[..2], now, 2);
        assert!(stalls.of(&groups[0], now).is_complete);
    }
}
