//! Checks a group by what its members have received, without the state of its coordinator.

use laminarmq_coordinator::groups::{Answer, Catalog, OffsetKey, Partitions, Request};
use std::collections::BTreeMap;

use super::ConsumerCall;
use super::member::Member;
use crate::checkers::Broken;
use crate::clock::Time;

/// A member whose session may have expired does not count: it learns only later that it has lost its partitions.
pub(super) fn single_owners(members: &[Member], now: Time) -> Result<(), Broken> {
    let mut owners = BTreeMap::new();
    for (number, member) in members
        .iter()
        .enumerate()
        .filter(|(_, it)| now < it.session_end)
    {
        for key in &member.owned {
            if let Some(other) = owners.insert(key, number) {
                return Err(format!(
                    "{key:?} has two owners: the members {other} and {number}"
                ));
            }
        }
    }
    Ok(())
}

/// Returns the reason unless all members are in the group, and each partition of their topics belongs to one of its subscribers.
pub(super) fn incomplete(members: &[Member], topics: &dyn Catalog) -> Option<String> {
    let partitions_of = |member: &Member| {
        let shapes = member.topics.iter().filter_map(|it| topics.shape(it));
        Partitions::from_iter(shapes.flat_map(|it| {
            (0..).take(it.partitions).map(move |partition| OffsetKey {
                topic: it.id,
                partition,
            })
        }))
    };
    if let Some(number) = members
        .iter()
        .position(|it| !it.is_settled() || !it.owned.is_subset(&partitions_of(it)))
    {
        return Some(format!(
            "the group is not stable: member {number} does not have its assignment"
        ));
    }
    let owners = |key: &OffsetKey| members.iter().filter(|it| it.owned.contains(key)).count();
    let key = members
        .iter()
        .flat_map(partitions_of)
        .find(|key| owners(key) != 1)?;
    Some(format!(
        "the group is not stable: {key:?} has {} owners",
        owners(&key)
    ))
}

/// The offsets of commits ascend in the order of the requests.
#[derive(Default)]
pub(super) struct Offsets {
    /// The partition of each commit, by its offset.
    commits: BTreeMap<i64, OffsetKey>,
    acknowledged: BTreeMap<OffsetKey, Acknowledged>,
}

struct Acknowledged {
    offset: i64,
    term: u32,
    /// The number of the last request at that time.
    serial: i64,
}

impl Offsets {
    pub(super) fn sent(&mut self, number: i64, request: &Request) {
        if let Request::Commit(commit) = request {
            self.commits.insert(number, commit.offsets[0].key);
        }
    }

    /// Returns the number of offsets that were compared.
    pub(super) fn check(
        &mut self,
        call: ConsumerCall,
        serial: i64,
        answer: &Answer,
    ) -> Result<u64, Broken> {
        match answer {
            Answer::Commit(Ok(())) => {
                let new = Acknowledged {
                    offset: call.number,
                    term: call.term,
                    serial,
                };
                self.acknowledged.insert(self.commits[&call.number], new);
                Ok(0)
            }
            Answer::Fetch(Ok(found)) => {
                // A replaced coordinator may be stale, as a replaced leader may.
                let known = self
                    .acknowledged
                    .iter()
                    .filter(|(_, it)| it.term <= call.term && it.serial < call.number);
                let compare = |(key, least): (&OffsetKey, &Acknowledged)| {
                    let offset = found
                        .iter()
                        .find(|it| it.0 == *key)
                        .and_then(|it| Some(it.1.as_ref()?.offset));
                    match offset {
                        Some(offset)
                            if offset >= least.offset && self.commits.get(&offset) == Some(key) =>
                        {
                            Ok(1)
                        }
                        _ => Err(format!(
                            "the committed offset {} of {key:?} is lost: it is {offset:?}",
                            least.offset
                        )),
                    }
                };
                known.map(compare).sum()
            }
            _ => Ok(0),
        }
    }
}
