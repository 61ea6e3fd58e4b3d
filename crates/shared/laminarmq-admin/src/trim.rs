//! Deletes the records before a position. All partitions are checked before one is changed.
//!
//! A new leader learns the end of its partition with its first commit, which full disks can prevent. Such a partition is *blocked*. It is
//! trimmed too, if the position needs none of its offsets.

use std::collections::BTreeMap;
use std::slice;
use std::time::Duration;

use laminarmq_control::losses::OffsetGaps;
use laminarmq_control::usage::Deletion;
use laminarmq_query::{Bounds, Lookups, Mistake, Position};
use serde::{Deserialize, Serialize};

use crate::losses::{Contents, JobLoss};
use crate::positions::{self, Records};
use crate::{Admin, Attempts, ClientError, Compacted, Isolation, Missing, Partial, Topic, clock};

/// The time in which a blocked leader deletes the records without a commit, and its followers catch up.
const BLOCKED_WAIT_MAX: Duration = Duration::from_secs(40);

/// Stands for the end of a partition in DeleteRecords.
const HIGH_WATERMARK: i64 = -1;

#[derive(Debug, thiserror::Error)]
pub enum TrimError {
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error("partition {partition} {mistake}")]
    Mistake { partition: i32, mistake: Mistake },
    /// Another trim would not help: the leader has inherited batches that may be acknowledged, so a majority must store them first.
    #[error(transparent)]
    StillBlocked(ClientError),
}

#[derive(Debug, Clone, Copy)]
pub struct Trim<'a> {
    /// Empty: all.
    pub partitions: &'a [i32],
    /// The first record that stays.
    pub to: Position,
    pub compacted: Compacted,
}

#[derive(Debug, Clone)]
pub struct TrimPlan {
    pub topic: Topic,
    /// Also those that lose nothing.
    pub partitions: Vec<PartitionTrim>,
    /// The first offset that each blocked partition keeps, or -1 for its end. Their records are not counted.
    pub blocked: BTreeMap<i32, i64>,
    /// The partitions that are left out.
    pub missing: BTreeMap<i32, ClientError>,
    /// `None`: the topic is no queue.
    pub jobs: Option<JobLoss>,
    compacted: Compacted,
}

#[derive(Debug, Clone)]
pub struct PartitionTrim {
    pub partition: i32,
    pub before: Bounds,
    /// The new log start offset.
    pub start: i64,
    gaps: OffsetGaps,
}

/// All that a plan deletes.
#[derive(Debug, Serialize, Deserialize)]
pub struct TrimExtent {
    id: String,
    /// As [`TrimPlan::blocked`], for all partitions.
    starts: BTreeMap<i32, i64>,
}

pub async fn plan_trim(
    admin: &Admin,
    records: &dyn Records,
    topic: &Topic,
    trim: Trim<'_>,
) -> Result<TrimPlan, TrimError> {
    let Trim { to, compacted, .. } = trim;
    let chosen = positions::choose(topic, trim.partitions)?;
    admin.check_trim(&topic.name, compacted).await?;
    let isolation = positions::isolation_for(to);
    let mut known =
        positions::look_up_any(admin, records, &topic.name, &chosen, &[to], isolation).await?;
    let mut starts = Vec::new();
    for (&partition, (bounds, found)) in &known.found {
        let checked = to.check(*bounds, found, clock::wall_ms());
        checked.map_err(|mistake| TrimError::Mistake { partition, mistake })?;
        starts.push((partition, *bounds, to.resolve(*bounds, found)));
    }
    let blocked = take_blocked(&mut known.missing, to);
    if starts.is_empty()
        && blocked.is_empty()
        && let Some(error) = known.missing.values().next()
    {
        return Err(error.clone().into());
    }
    let contents = Contents::fetch(admin, slice::from_ref(topic)).await;
    Ok(TrimPlan {
        missing: known.missing,
        compacted,
        ..TrimPlan::new(topic, starts, blocked, &contents)
    })
}

/// Trims each topic to its present end, so records that arrive later are kept. Blocked partitions are missing.
pub async fn plan_emptying(admin: &Admin, topics: &[Topic]) -> Result<Vec<TrimPlan>, ClientError> {
    let admin = admin.with_isolation(Isolation::ReadUncommitted);
    let contents = Contents::fetch(&admin, topics).await;
    let mut plans = Vec::new();
    for topic in topics {
        admin.check_trim(&topic.name, Compacted::Trim).await?;
        let spans = admin.known_bounds(&topic.name, &topic.numbers()).await;
        let mut starts = Vec::new();
        for (partition, (start, end)) in spans.found {
            starts.push((partition, Bounds { start, end }, end));
        }
        plans.push(TrimPlan {
            missing: spans.missing,
            ..TrimPlan::new(topic, starts, BTreeMap::new(), &contents)
        });
    }
    Ok(plans)
}

fn take_blocked(missing: &mut BTreeMap<i32, ClientError>, to: Position) -> BTreeMap<i32, i64> {
    let offset = match to {
        Position::At(offset @ 0..) => offset,
        Position::End => HIGH_WATERMARK,
        _ => return BTreeMap::new(),
    };
    let blocked = missing.extract_if(.., |_, error| error.is_leader_blocked());
    blocked.map(|(partition, _)| (partition, offset)).collect()
}

/// The deleted offsets outside of large gaps. They can include records that compaction has removed.
pub fn deleted(partitions: &[PartitionTrim]) -> u64 {
    let counts = partitions.iter().map(PartitionTrim::deleted);
    counts.fold(0, u64::saturating_add)
}

impl PartitionTrim {
    pub fn deleted(&self) -> u64 {
        self.gaps.records_between(self.before.start, self.start)
    }
}

impl TrimPlan {
    /// `starts` has the bounds and the new start of each partition.
    fn new(
        topic: &Topic,
        starts: Vec<(i32, Bounds, i64)>,
        blocked: BTreeMap<i32, i64>,
        contents: &Contents,
    ) -> Self {
        let partitions = starts
            .into_iter()
            .map(|(partition, before, start)| PartitionTrim {
                partition,
                before,
                start,
                gaps: contents.gaps(&topic.name, partition),
            });
        let mut plan = Self {
            topic: topic.clone(),
            partitions: partitions.collect(),
            blocked,
            missing: BTreeMap::new(),
            jobs: None,
            compacted: Compacted::Trim,
        };
        let starts = plan.extent().starts;
        plan.jobs = contents.jobs(&topic.name, |partition| {
            starts.get(&partition).copied().map(rank)
        });
        plan
    }

    /// For [`freed_space`](crate::losses::freed_space).
    pub fn deletions(&self) -> Vec<Deletion> {
        let deletion = |trim: &PartitionTrim| Deletion::Records {
            topic: self.topic.name.clone(),
            partition: trim.partition,
            before: trim.start.max(0).unsigned_abs(),
        };
        self.partitions.iter().map(deletion).collect()
    }

    pub fn extent(&self) -> TrimExtent {
        let mut starts = self.blocked.clone();
        for trim in &self.partitions {
            starts.insert(trim.partition, trim.start);
        }
        TrimExtent {
            id: self.topic.id.to_string(),
            starts,
        }
    }

    /// Leaves out the records that an earlier plan does not delete. [`Self::jobs`] becomes an upper bound.
    pub fn limit_to(&mut self, shown: &TrimExtent) -> Result<(), ClientError> {
        self.topic.check_id(&shown.id)?;
        let planned = deleted(&self.partitions);
        for trim in &mut self.partitions {
            let limit = shown.starts.get(&trim.partition).copied().unwrap_or(0);
            if limit == HIGH_WATERMARK {
                let what = format!("partition {} accepts records again", trim.partition);
                return Err(ClientError::PlanOutdated { what });
            }
            trim.start = trim.start.min(limit).max(trim.before.start);
        }
        self.blocked.retain(|partition, start| {
            let limit = shown.starts.get(partition).copied().unwrap_or(0);
            *start = std::cmp::min_by_key(*start, limit, |offset| rank(*offset));
            *start != 0
        });
        if let Some(jobs) = &mut self.jobs {
            let limited = deleted(&self.partitions);
            if limited < planned {
                jobs.count = jobs.count.map(|count| count.min(limited));
                jobs.is_exact = false;
            }
        }
        Ok(())
    }

    /// Returns the partitions that have their new start or a later one, and the errors of the others. The bounds of a blocked partition
    /// are those after its first trim. Fails if no partition was trimmed.
    pub async fn apply(&self, admin: &Admin) -> Result<Partial<PartitionTrim>, TrimError> {
        let name = &self.topic.name;
        let present = admin.topic(name, Missing::Refuse).await?;
        present.check_id(&self.topic.id.to_string())?;
        let mut trimmed = self.unblock(admin).await?;
        let mut below = BTreeMap::new();
        for trim in &self.partitions {
            trimmed.found.insert(trim.partition, trim.clone());
        }
        for trim in trimmed.found.values() {
            if trim.start > trim.before.start {
                below.insert(trim.partition, trim.start);
            }
        }
        if below.is_empty() {
            // A trim without effect needs the same right as any other.
            let first = trimmed.found.values().next();
            below.extend(first.map(|trim| (trim.partition, trim.before.start)));
        }
        let starts = admin.delete_records(name, &below, self.compacted).await;
        for (partition, start) in starts.found {
            if let Some(trim) = trimmed.found.get_mut(&partition) {
                trim.start = start;
            }
        }
        for (partition, error) in starts.missing {
            trimmed.found.remove(&partition);
            trimmed.missing.insert(partition, error);
        }
        if trimmed.found.is_empty()
            && let Some(error) = trimmed.missing.values().next()
        {
            return Err(error.clone().into());
        }
        trimmed.missing.extend(self.missing.clone());
        Ok(trimmed)
    }

    /// Trims the blocked partitions, and plans the rest: their leaders have deleted only what they knew to be committed.
    async fn unblock(&self, admin: &Admin) -> Result<Partial<PartitionTrim>, TrimError> {
        let name = &self.topic.name;
        let mut below = self.blocked.clone();
        let mut attempts = Attempts::quietly_within(BLOCKED_WAIT_MAX);
        while !below.is_empty() {
            let mut starts = admin.delete_records(name, &below, self.compacted).await;
            for partition in starts.found.keys() {
                below.remove(partition);
            }
            match starts.missing.pop_first() {
                Some((_, error)) if error.is_leader_blocked() => {
                    let waited = attempts.again(error).await;
                    waited.map_err(TrimError::StillBlocked)?;
                }
                Some((_, error)) => return Err(error.into()),
                None => {}
            }
        }
        let numbers = Vec::from_iter(self.blocked.keys().copied());
        let admin = admin.with_isolation(Isolation::ReadUncommitted);
        let spans = admin.known_bounds(name, &numbers).await;
        let mut rest = Partial {
            found: BTreeMap::new(),
            missing: spans.missing,
        };
        for (partition, (start, end)) in spans.found {
            let Some(&offset) = self.blocked.get(&partition) else {
                continue;
            };
            let before = Bounds { start, end };
            let trim = PartitionTrim {
                partition,
                before,
                start: Position::At(rank(offset)).resolve(before, &Lookups::new()),
                gaps: OffsetGaps::default(),
            };
            rest.found.insert(partition, trim);
        }
        Ok(rest)
    }
}

/// The end is after all offsets.
fn rank(offset: i64) -> i64 {
    if offset == HIGH_WATERMARK {
        i64::MAX
    } else {
        offset
    }
}

#[cfg(test)]
mod tests {
    use laminarmq_kafka::Uuid;

    use super::*;

    /// Trims partitions with these ends completely.
    fn plan(ends: &[(i32, i64)], blocked: &[i32]) -> TrimPlan {
        let topic = Topic {
            name: String::from("t"),
            id: Uuid::ZERO,
            internal: false,
            partitions: Vec::new(),
        };
        let starts = ends
            .iter()
            .map(|&(partition, end)| (partition, Bounds { start: 0, end }, end));
        let blocked = blocked.iter().map(|&partition| (partition, HIGH_WATERMARK));
        TrimPlan::new(
            &topic,
            starts.collect(),
            blocked.collect(),
            &Contents::default(),
        )
    }

    #[test]
    fn later_records_and_partitions_are_kept_also_if_they_are_blocked() {
        let shown = plan(&[(0, 3), (1, 5)], &[2]).extent();
        let mut later = plan(&[(0, 103), (3, 9)], &[1, 2, 4]);
        later.limit_to(&shown).expect("the same topic");
        let starts = BTreeMap::from([(0, 3), (1, 5), (2, HIGH_WATERMARK), (3, 0)]);
        assert_eq!(later.extent().starts, starts);
    }

    #[test]
    fn end_of_a_blocked_partition_does_not_stand_for_a_later_one() {
        let shown = plan(&[], &[0]).extent();
        let limited = plan(&[(0, 7)], &[]).limit_to(&shown);
        assert!(matches!(limited, Err(ClientError::PlanOutdated { .. })));
    }
}
