//! The lag of groups: the records that they have not read.
//!
//! The topics of a group are those in which it has a committed offset, or a member has a partition. All partitions of
//! these topics count; one without a committed offset counts with all its records. A share group finishes records in any order, so its
//! lag comes from the broker.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use laminarmq_kafka::Uuid;
use laminarmq_query::Bounds;
use laminarmq_types::lag::read_position;

use super::progress::Progress;
use crate::{Admin, ClientError, DescribedMember, Topic, clock};

/// Why partitions are not in a result, by topic and partition.
pub type MissingPartitions = BTreeMap<String, BTreeMap<i32, ClientError>>;

/// The topics of a group.
pub(super) fn topics_of<'a>(
    progress: &'a Progress,
    members: &'a [DescribedMember],
) -> impl Iterator<Item = &'a String> {
    let assigned = members.iter().flat_map(|member| member.assignment.keys());
    let missing = progress
        .share()
        .into_iter()
        .flat_map(|it| it.missing.keys());
    progress.offsets().keys().chain(assigned).chain(missing)
}

/// The existing topics of some groups, and the bounds of the partitions whose leaders respond.
pub(super) struct Logs {
    topics: BTreeMap<String, Topic>,
    bounds: BTreeMap<(String, i32), (i64, i64)>,
    pub(super) taken_at: Instant,
}

impl Logs {
    /// Queries each leader once.
    pub(super) async fn fetch(
        admin: &Admin,
        names: BTreeSet<&String>,
    ) -> Result<Self, ClientError> {
        let names = Vec::from_iter(names.into_iter().cloned());
        let topics = admin.topics_named(&names).await?;
        let taken_at = clock::now();
        let bounds = admin.all_bounds(&topics).await;
        let topics = topics.into_iter().map(|topic| (topic.name.clone(), topic));
        Ok(Self {
            topics: topics.collect(),
            bounds,
            taken_at,
        })
    }

    /// Waits for elections in the partitions with unknown bounds, and adds those that stay unknown to `missing`.
    pub(super) async fn complete(&mut self, admin: &Admin, missing: &mut MissingPartitions) {
        for (name, topic) in &self.topics {
            let mut unknown = topic.numbers();
            unknown.retain(|partition| !self.bounds.contains_key(&(name.clone(), *partition)));
            let bounds = admin.known_bounds(name, &unknown).await;
            missing
                .entry(name.clone())
                .or_default()
                .extend(bounds.missing);
            for (partition, bounds) in bounds.found {
                self.bounds.insert((name.clone(), partition), bounds);
            }
        }
    }

    /// The partitions of a group's topics, in order. Of a deleted topic, only those with an offset or a member remain.
    pub(super) fn rows(
        &self,
        progress: &Progress,
        members: &[DescribedMember],
    ) -> Vec<PartitionLag> {
        let committed = progress.offsets();
        let share = progress.share();
        let mut readers = BTreeMap::new();
        for member in members {
            for (topic, partitions) in &member.assignment {
                readers.extend(partitions.iter().map(|it| ((topic, *it), &member.id)));
            }
        }
        let mut places: BTreeSet<(&String, i32)> = readers.keys().copied().collect();
        for name in topics_of(progress, members).collect::<BTreeSet<_>>() {
            let existing = self.topics.get(name).into_iter().flat_map(Topic::numbers);
            let with_offset = committed.get(name).into_iter().flat_map(BTreeMap::keys);
            places.extend(existing.chain(with_offset.copied()).map(|it| (name, it)));
        }
        let row = |(topic, partition): (&String, i32)| {
            let is_missing = share
                .and_then(|share| share.missing.get(topic)?.get(&partition))
                .is_some();
            let bounds = self
                .bounds
                .get(&(topic.clone(), partition))
                .filter(|_| !is_missing);
            let existing = self.topics.get(topic).filter(|topic| {
                usize::try_from(partition).is_ok_and(|index| index < topic.partitions.len())
            });
            PartitionLag {
                topic: topic.clone(),
                topic_id: existing.map(|topic| topic.id),
                partition,
                committed: committed
                    .get(topic)
                    .and_then(|offsets| offsets.get(&partition))
                    .copied(),
                bounds: bounds.map(|&(start, end)| Bounds { start, end }),
                unfinished: share
                    .and_then(|share| share.unfinished.get(topic)?.get(&partition).copied()),
                member: readers
                    .get(&(topic, partition))
                    .filter(|_| share.is_none())
                    .map(|id| (*id).clone()),
            }
        };
        places.into_iter().map(row).collect()
    }
}

/// A partition of one of a group's topics.
#[derive(Debug, Clone)]
pub struct PartitionLag {
    pub topic: String,
    /// `None`: the partition was deleted, or the user may not describe its topic.
    topic_id: Option<Uuid>,
    pub partition: i32,
    pub committed: Option<i64>,
    /// `None`: the topic or the leader is missing.
    bounds: Option<Bounds>,
    /// The lag of a share group.
    pub unfinished: Option<i64>,
    /// Id of the member that reads the partition. In a share group, no member has it alone.
    pub member: Option<String>,
}

impl PartitionLag {
    pub fn end(&self) -> Option<i64> {
        self.bounds.map(|bounds| bounds.end)
    }

    /// The first offset that the group has not read, and that was not deleted.
    fn position(&self) -> Option<i64> {
        let Bounds { start, end } = self.bounds?;
        Some(read_position(self.committed, start, end))
    }

    pub fn lag(&self) -> Option<i64> {
        self.unfinished.or(Some(self.end()? - self.position()?))
    }

    /// False also if the user may not describe the topic.
    pub fn exists(&self) -> bool {
        self.topic_id.is_some()
    }

    /// Whether the partition exists, and its leader did not respond.
    pub fn is_unavailable(&self) -> bool {
        self.exists() && self.bounds.is_none()
    }

    /// `None` if the leader did not respond at one of the two times, or the topic was created again.
    pub fn change_since(&self, before: &Self) -> Option<LagChange> {
        let written = self.end()? - before.end()?;
        if self.topic_id != before.topic_id || written < 0 {
            return None;
        }
        let lag = self.lag()? - before.lag()?;
        let consumed = match self.committed {
            _ if self.unfinished.is_some() => written - lag,
            Some(committed) if self.committed != before.committed => {
                committed.min(self.end()?) - before.position()?
            }
            _ => 0,
        };
        Some(LagChange {
            written,
            consumed: consumed.max(0),
            lag,
        })
    }
}

/// The lag of a group; `None` if a leader has not responded.
pub(super) fn total(partitions: &[PartitionLag]) -> Option<i64> {
    let mut existing = partitions.iter().filter(|partition| partition.exists());
    existing.try_fold(0_i64, |sum, partition| {
        Some(sum.saturating_add(partition.lag()?))
    })
}

/// Numbers of records between two samples.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LagChange {
    /// Never negative.
    pub written: i64,
    /// Never negative: a reset to an earlier offset only changes the lag, and so does a deletion of records.
    pub consumed: i64,
    pub lag: i64,
}

impl LagChange {
    /// The sum of the known changes; `None` if there are none.
    pub fn total(changes: &[Option<Self>]) -> Option<Self> {
        let known = changes.iter().flatten();
        let sum = |of: fn(&Self) -> i64| known.clone().map(of).reduce(i64::saturating_add);
        Some(Self {
            written: sum(|it| it.written)?,
            consumed: sum(|it| it.consumed)?,
            lag: sum(|it| it.lag)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(start: i64, committed: Option<i64>, end: i64) -> PartitionLag {
        PartitionLag {
            topic: String::from("t"),
            topic_id: Some(Uuid([1; 16])),
            partition: 0,
            committed,
            bounds: Some(Bounds { start, end }),
            unfinished: None,
            member: None,
        }
    }

    fn change(before: &PartitionLag, now: &PartitionLag) -> Option<[i64; 3]> {
        let change = now.change_since(before)?;
        Some([change.written, change.consumed, change.lag])
    }

    #[test]
    fn lag_counts_the_records_that_can_be_read() {
        for (committed, lag) in [(Some(15), 5), (None, 10), (Some(3), 10), (Some(25), 0)] {
            assert_eq!(row(10, committed, 20).lag(), Some(lag), "{committed:?}");
        }
    }

    #[test]
    fn a_share_group_makes_progress_behind_a_slow_job() {
        let with = |end, unfinished| PartitionLag {
            unfinished: Some(unfinished),
            ..row(0, Some(0), end)
        };
        assert_eq!(with(50, 8).lag(), Some(8));
        assert_eq!(change(&with(50, 8), &with(70, 1)), Some([20, 27, -7]));
    }

    #[test]
    fn only_the_lag_changes_by_a_negative_number() {
        let before = row(0, Some(10), 50);
        for (case, now, want) in [
            ("reading", row(0, Some(40), 70), [20, 30, -10]),
            ("trimmed", row(50, Some(10), 50), [0, 0, -40]),
            ("reset", row(0, Some(0), 50), [0, 0, 10]),
            ("offset deleted", row(0, None, 50), [0, 0, 10]),
        ] {
            assert_eq!(change(&before, &now), Some(want), "{case}");
        }
        let (unread, first_commit) = (row(20, None, 50), row(20, Some(25), 50));
        assert_eq!(change(&unread, &first_commit), Some([0, 5, -5]));
    }

    #[test]
    fn another_log_or_a_missing_leader_has_no_change() {
        let before = row(0, Some(10), 50);
        let recreated = PartitionLag {
            topic_id: Some(Uuid([2; 16])),
            ..row(0, None, 90)
        };
        let leaderless = PartitionLag {
            bounds: None,
            ..before.clone()
        };
        for now in [&recreated, &leaderless, &row(0, Some(10), 20)] {
            assert_eq!(change(&before, now), None, "{now:?}");
        }
        assert_eq!(change(&leaderless, &before), None);
        let known = row(0, Some(40), 70).change_since(&before);
        let total = LagChange::total(&[known, None, known]).expect("two are known");
        assert_eq!([total.written, total.consumed, total.lag], [40, 60, -20]);
        assert_eq!(LagChange::total(&[None]), None);
    }

    #[test]
    fn assigned_topics_count_without_a_commit() {
        let logs = Logs {
            topics: BTreeMap::new(),
            bounds: BTreeMap::from([((String::from("t"), 1), (2, 9))]),
            taken_at: clock::now(),
        };
        let member = DescribedMember {
            id: String::from("m"),
            instance: None,
            client: String::new(),
            host: String::new(),
            assignment: BTreeMap::from([(String::from("t"), vec![1])]),
        };
        let rows = logs.rows(&Progress::Consumers(BTreeMap::new()), &[member]);
        let rows = rows
            .iter()
            .map(|it| (it.partition, it.lag(), it.member.as_deref()));
        assert_eq!(rows.collect::<Vec<_>>(), [(1, Some(7), Some("m"))]);
    }
}
