//! Finds the offsets for which positions stand. Each position is resolved separately for every partition.

use std::collections::{BTreeMap, BTreeSet};

use laminarmq_query::{Bounds, Lookups, Position};

use crate::{Admin, ClientError, Isolation, Partial, Reply, Topic};

/// Reads records, which a command and a node do within different limits of memory.
pub trait Records: Sync {
    /// The offset from which each partition has `count` records. Empty if the user may not read them: offsets count then.
    fn starts_of_last<'a>(
        &'a self,
        topic: &'a str,
        partitions: Vec<(i32, Bounds)>,
        count: i64,
        isolation: Isolation,
    ) -> Reply<'a, BTreeMap<i32, i64>>;
}

/// The partitions in `named`, or all partitions if it is empty; in ascending order.
pub fn choose(topic: &Topic, named: &[i32]) -> Result<Vec<i32>, ClientError> {
    if named.is_empty() {
        return Ok(topic.numbers());
    }
    let chosen = BTreeSet::from_iter(named.iter().copied());
    let mut numbers = chosen.iter().copied();
    match numbers.find(|number| topic.partition(*number).is_none()) {
        None => Ok(chosen.into_iter().collect()),
        Some(partition) => Err(ClientError::NoSuchPartition {
            topic: topic.name.clone(),
            partition,
            count: topic.partitions.len(),
        }),
    }
}

/// For operations that delete or skip the records before a position. Aborted records must not take the place of those that are kept.
pub fn isolation_for(position: Position) -> Isolation {
    match position {
        Position::BeforeEnd(1..) => Isolation::ReadCommitted,
        _ => Isolation::ReadUncommitted,
    }
}

/// Fetches what [`Position::resolve`] needs for each of `positions`. Fails if no leader responds.
pub async fn look_up(
    admin: &Admin,
    records: &dyn Records,
    topic: &str,
    partitions: &[i32],
    positions: &[Position],
    isolation: Isolation,
) -> Result<Partial<(Bounds, Lookups)>, ClientError> {
    let known = look_up_any(admin, records, topic, partitions, positions, isolation).await?;
    match known.missing.values().next() {
        Some(error) if known.found.is_empty() => Err(error.clone()),
        _ => Ok(known),
    }
}

/// As [`look_up`], but all partitions may be missing.
pub(crate) async fn look_up_any(
    admin: &Admin,
    records: &dyn Records,
    topic: &str,
    partitions: &[i32],
    positions: &[Position],
    isolation: Isolation,
) -> Result<Partial<(Bounds, Lookups)>, ClientError> {
    // Another isolation costs a request for metadata.
    let admin = if admin.options().isolation == isolation {
        admin.clone()
    } else {
        admin.with_isolation(isolation)
    };
    let spans = admin.known_bounds(topic, partitions).await;
    let mut bounds = Vec::new();
    let mut found = BTreeMap::new();
    for (partition, (start, end)) in spans.found {
        let end = end.max(start);
        bounds.push((partition, Bounds { start, end }));
        found.insert(partition, (Bounds { start, end }, Lookups::new()));
    }
    let responding = Vec::from_iter(found.keys().copied());
    for &position in positions {
        let offsets: BTreeMap<i32, i64> = match position {
            Position::Time(time) => {
                let offsets = admin.offsets_at(topic, &responding, time).await?;
                let offsets = offsets.into_iter();
                offsets
                    .filter_map(|(partition, offset)| Some((partition, offset?)))
                    .collect()
            }
            Position::BeforeEnd(count) => {
                let counting = records.starts_of_last(topic, bounds.clone(), count, isolation);
                counting.await?
            }
            _ => continue,
        };
        for (partition, (_, lookups)) in &mut found {
            lookups.extend(offsets.get(partition).map(|offset| (position, *offset)));
        }
    }
    Ok(Partial {
        found,
        missing: spans.missing,
    })
}
