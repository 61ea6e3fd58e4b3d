//! Moves the committed offsets of a group without members.

use std::collections::BTreeMap;

use laminarmq_query::{Bounds, Lookups, Mistake, Position};
use laminarmq_types::lag::read_position;
use serde::{Deserialize, Serialize};

use super::lag::MissingPartitions;
use crate::positions::{self, Records};
use crate::{
    Admin, ClientError, Committer, Coordinator, Missing, SHARE, Topic, TopicOffsets, clock,
};

#[derive(Debug, Clone, Copy)]
pub struct Reset<'a> {
    pub group: &'a str,
    /// Empty: those in which the group has offsets.
    pub topics: &'a [String],
    /// Empty: all, also those without a committed offset.
    pub partitions: &'a [i32],
    pub target: Target,
}

#[derive(Debug, Clone, Copy)]
pub enum Target {
    To(Position),
    /// The distance from the committed offset.
    By(i64),
}

#[derive(Debug, thiserror::Error)]
pub enum ResetError {
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error("`{0}` is a queue or a share group, and has no committed offsets")]
    ShareGroup(String),
    /// No topic was named either.
    #[error("group `{0}` has no offsets yet")]
    NoTopics(String),
    /// For [`Target::By`].
    #[error("group `{group}` has no offsets in `{topic}`")]
    NoOffsets { group: String, topic: String },
}

/// How the plan for a topic differs from what was requested.
#[derive(Debug)]
pub enum Remark {
    /// The topic was deleted, and its offsets stay.
    Deleted,
    /// The position was probably not meant in any partition. This is the first of them.
    Mistaken(i32, Mistake),
    /// See [`Position::as_time`].
    ReadAsTime,
    /// The partition lacks the offset, and its nearest end takes the place.
    Outside {
        partition: i32,
        bounds: Bounds,
        asked: i64,
    },
    /// These partitions have no offset that [`Target::By`] could move.
    WithoutOffset(Vec<i32>),
}

/// The change in one partition.
#[derive(Debug, Clone, Copy)]
pub struct OffsetMove {
    pub from: Option<i64>,
    pub to: i64,
    bounds: Bounds,
}

impl OffsetMove {
    /// By how many records the lag falls; negative if it grows. Deleted records count for neither.
    fn distance(&self) -> i64 {
        let Bounds { start, end } = self.bounds;
        read_position(Some(self.to), start, end) - read_position(self.from, start, end)
    }
}

#[derive(Debug, Default)]
pub struct ResetPlan {
    group: String,
    topics: Vec<Topic>,
    /// By topic and partition.
    pub moves: BTreeMap<(String, i32), OffsetMove>,
    /// Each with its topic.
    pub remarks: Vec<(String, Remark)>,
    /// Their offsets stay.
    pub missing: MissingPartitions,
}

/// What a plan for one topic has shown.
#[derive(Debug, Serialize, Deserialize)]
pub struct ShownMoves {
    topic_ids: Vec<String>,
    /// The old and the new offset of each partition.
    pub offsets: BTreeMap<i32, (Option<i64>, i64)>,
}

/// Fails if the coordinator would reject a commit from outside of the group.
pub async fn check_resettable(coordinator: &Coordinator) -> Result<(), ResetError> {
    match coordinator.describe().await {
        Ok(group) if group.protocol_type == SHARE => Err(ResetError::ShareGroup(group.name)),
        Ok(group) if !group.members.is_empty() => Err(ClientError::GroupInUse(group.name).into()),
        // A group is created by its first committed offset.
        Ok(_) | Err(ClientError::NoSuchGroup(_)) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

pub async fn plan_reset(
    admin: &Admin,
    records: &dyn Records,
    reset: Reset<'_>,
) -> Result<ResetPlan, ResetError> {
    let coordinator = Coordinator::of(admin, reset.group);
    check_resettable(&coordinator).await?;
    let committed = coordinator.committed(None).await?;
    let names = match reset.topics {
        [] => Vec::from_iter(committed.keys().cloned()),
        named => named.to_vec(),
    };
    if names.is_empty() {
        return Err(ResetError::NoTopics(reset.group.to_owned()));
    }
    let mut plan = ResetPlan {
        group: reset.group.to_owned(),
        ..ResetPlan::default()
    };
    for name in names {
        match admin.topic(&name, Missing::Refuse).await {
            Err(ClientError::NoSuchTopic(_)) if reset.topics.is_empty() => {
                plan.remarks.push((name, Remark::Deleted));
            }
            topic => {
                let topic = topic?;
                let (target, known) = plan.look_up(admin, records, &topic, reset).await?;
                plan.add(&name, target, known, committed.get(&name))?;
                plan.topics.push(topic);
            }
        }
    }
    Ok(plan)
}

/// The bounds of partitions, and the offsets that were looked up.
type Known = BTreeMap<i32, (Bounds, Lookups)>;

impl ResetPlan {
    /// Also returns the target that was meant.
    async fn look_up(
        &mut self,
        admin: &Admin,
        records: &dyn Records,
        topic: &Topic,
        reset: Reset<'_>,
    ) -> Result<(Target, Known), ClientError> {
        let name = &topic.name;
        let chosen = positions::choose(topic, reset.partitions)?;
        let mut target = reset.target;
        let to = match target {
            Target::To(to) => to,
            Target::By(_) => Position::End,
        };
        let isolation = positions::isolation_for(to);
        let mut known = positions::look_up(admin, records, name, &chosen, &[to], isolation).await?;
        self.remarks
            .extend(mistake(to, &known.found).map(|remark| (name.clone(), remark)));
        let as_time = to.as_time(known.found.values().map(|(bounds, _)| bounds.end));
        if let Some(time) = as_time {
            self.remarks.push((name.clone(), Remark::ReadAsTime));
            target = Target::To(time);
            known = positions::look_up(admin, records, name, &chosen, &[time], isolation).await?;
        }
        self.missing.insert(name.clone(), known.missing);
        Ok((target, known.found))
    }

    fn add(
        &mut self,
        topic: &str,
        target: Target,
        known: Known,
        committed: Option<&BTreeMap<i32, i64>>,
    ) -> Result<(), ResetError> {
        let count = known.len();
        let mut without_offset = Vec::new();
        for (partition, (bounds, found)) in known {
            let from = committed
                .and_then(|offsets| offsets.get(&partition))
                .copied();
            let position = match (target, from) {
                (Target::To(to), _) => to,
                (Target::By(by), Some(from)) => Position::At(from.saturating_add(by).max(0)),
                (Target::By(_), None) => {
                    without_offset.push(partition);
                    continue;
                }
            };
            let to = position.resolve(bounds, &found);
            if let Some(asked) = position.outside(to) {
                self.remarks.push((
                    topic.to_owned(),
                    Remark::Outside {
                        partition,
                        bounds,
                        asked,
                    },
                ));
            }
            self.moves.insert(
                (topic.to_owned(), partition),
                OffsetMove { from, to, bounds },
            );
        }
        if without_offset.len() == count {
            return Err(ResetError::NoOffsets {
                group: self.group.clone(),
                topic: topic.to_owned(),
            });
        }
        if !without_offset.is_empty() {
            self.remarks
                .push((topic.to_owned(), Remark::WithoutOffset(without_offset)));
        }
        Ok(())
    }

    /// The unread records that the group would not get. Never more than its lag.
    pub fn skipped(&self) -> i64 {
        let counts = self.moves.values().map(|change| change.distance().max(0));
        counts.fold(0, i64::saturating_add)
    }

    /// The records that the group would read again.
    pub fn repeated(&self) -> i64 {
        let counts = self
            .moves
            .values()
            .map(|change| (-change.distance()).max(0));
        counts.fold(0, i64::saturating_add)
    }

    /// For a plan of one topic.
    pub fn shown(&self) -> ShownMoves {
        let moves = self.moves.iter();
        let offsets = moves.map(|((_, partition), change)| (*partition, (change.from, change.to)));
        let topic_ids = self.topics.iter().map(|topic| topic.id.to_string());
        ShownMoves {
            topic_ids: topic_ids.collect(),
            offsets: offsets.collect(),
        }
    }

    /// Takes the partitions and the new offsets of an earlier plan of the same request, which may have been applied already.
    pub fn keep_to(&mut self, shown: &ShownMoves) -> Result<(), ClientError> {
        for (topic, id) in self.topics.iter().zip(&shown.topic_ids) {
            topic.check_id(id)?;
        }
        self.moves
            .retain(|(_, partition), _| shown.offsets.contains_key(partition));
        if self.moves.len() != shown.offsets.len() {
            return Err(ClientError::InvalidPlan);
        }
        for ((topic, partition), change) in &mut self.moves {
            let (from, to) = shown.offsets[partition];
            let has_committed = change.from != from && change.from != Some(to);
            if has_committed || !(0..=change.bounds.end).contains(&to) {
                let what =
                    format!("the offsets in partition {partition} of `{topic}` have changed");
                return Err(ClientError::PlanOutdated { what });
            }
            change.to = to;
        }
        Ok(())
    }

    pub async fn apply(&self, admin: &Admin) -> Result<(), ClientError> {
        let mut offsets = TopicOffsets::new();
        for ((topic, partition), change) in &self.moves {
            offsets
                .entry(topic.clone())
                .or_default()
                .insert(*partition, change.to);
        }
        let coordinator = Coordinator::of(admin, &self.group);
        coordinator.commit(&Committer::Outsider, &offsets).await
    }
}

/// Partitions differ in their lengths, so an offset that one of them has is no mistake.
fn mistake(position: Position, known: &Known) -> Option<Remark> {
    let now_ms = clock::wall_ms();
    let mut first = None;
    for (&partition, (bounds, found)) in known {
        let mistake = position.check(*bounds, found, now_ms).err()?;
        first.get_or_insert(Remark::Mistaken(partition, mistake));
    }
    first
}

#[cfg(test)]
mod tests {
    use super::*;

    /// For a partition with the offsets 20 to 39.
    fn plan(from: Option<i64>, to: Position) -> ResetPlan {
        let known = Known::from([(0, (Bounds { start: 20, end: 40 }, Lookups::new()))]);
        let committed = from.map(|offset| BTreeMap::from([(0, offset)]));
        let mut plan = ResetPlan::default();
        plan.add("t", Target::To(to), known, committed.as_ref())
            .expect("a position needs no offset");
        plan
    }

    #[test]
    fn only_records_in_the_log_are_skipped_or_repeated() {
        for (from, to, want) in [
            (Some(0), Position::End, [20, 0]),
            (Some(0), Position::Start, [0, 0]),
            (None, Position::At(25), [5, 0]),
            (Some(30), Position::At(0), [0, 10]),
            (Some(99), Position::Start, [0, 20]),
        ] {
            let plan = plan(from, to);
            assert_eq!(
                [plan.skipped(), plan.repeated()],
                want,
                "{from:?} to {to:?}"
            );
        }
    }

    #[test]
    fn a_shown_plan_holds_until_the_group_commits() {
        let shown = plan(Some(22), Position::At(30)).shown();
        let skipped = |from| {
            let mut later = plan(Some(from), Position::End);
            later.keep_to(&shown).ok().map(|()| later.skipped())
        };
        assert_eq!(
            [22, 30, 21, 35].map(skipped),
            [Some(8), Some(0), None, None]
        );
    }
}
