//! Follows the offsets of consumer groups. They get no leader epoch, because those of the source mean nothing in the target.

use std::collections::BTreeMap;

use futures_util::{StreamExt, stream};
use laminarmq_client::{
    AnnotatedOffsets, Client, ClientError, Committer, Coordinator, ListedGroup, SHARE, clock,
};
use laminarmq_control::mirrors::{CLIENT_ID, Direction, Remark};
use laminarmq_kafka::ErrorCode;

use super::context::{Duty, Mirror};
use super::hold::Hold;
use super::limits::{DELAY_NOTED_MS, OFFSET_AGE_MAX_MS, QUERIES_AT_ONCE, RETRY_PAUSE};
use crate::gaps::Gaps;

/// What this process has last committed for each group, and when.
#[derive(Default)]
pub(super) struct Committed(BTreeMap<String, (AnnotatedOffsets, i64)>);

/// How the clients of the target use a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Usage {
    None,
    HadMembers,
    HasMembers,
}

impl Usage {
    pub(super) fn of(listed: Option<&ListedGroup>) -> Self {
        match listed {
            Some(group) if group.has_members() == Some(true) => Self::HasMembers,
            Some(group) if !group.protocol_type.is_empty() => Self::HadMembers,
            _ => Self::None,
        }
    }
}

/// Fails if a coordinator does not respond.
pub(super) async fn list(client: &Client) -> Result<BTreeMap<String, ListedGroup>, Hold> {
    let listed = client.groups().await?;
    if !listed.coverage.is_complete() {
        return Err(Hold::Unavailable(format!(
            "cannot list the groups of {}",
            Gaps::of_list(&listed.coverage).names()
        )));
    }
    Ok(listed
        .groups
        .into_iter()
        .map(|group| (group.name.clone(), group))
        .collect())
}

/// The offsets in `wanted` that are ahead of those in `present`.
pub(super) fn ahead_of(wanted: &AnnotatedOffsets, present: &AnnotatedOffsets) -> AnnotatedOffsets {
    let mut ahead = wanted.clone();
    ahead.retain(|topic, offsets| {
        let present = |partition: &i32| Some(present.get(topic)?.get(partition)?.0);
        offsets.retain(|partition, (offset, _)| Some(*offset) > present(partition));
        !offsets.is_empty()
    });
    ahead
}

pub(super) async fn follow(
    mirror: &Mirror,
    committed: &mut Committed,
) -> Result<Vec<Remark>, Hold> {
    if mirror.live_topics().is_empty() {
        return Ok(Vec::new());
    }
    let mut groups = list(&mirror.source.client).await?;
    groups.retain(|name, group| group.protocol_type != SHARE && mirror.groups.has(name));
    // A group that the source has deleted is read too, so that its offsets are removed.
    let deleted = committed
        .0
        .keys()
        .filter(|name| !groups.contains_key(*name));
    let reads = stream::iter(groups.keys().chain(deleted).cloned()).map(|name| async move {
        let offsets = Coordinator::shared(&mirror.source.client, &name, CLIENT_ID)
            .committed_with_metadata(None)
            .await;
        (name, offsets)
    });
    let read: Vec<_> = reads.buffered(QUERIES_AT_ONCE).collect().await;
    await_records(mirror, mirror.now_ms()).await;
    let in_target = list(&mirror.target.client).await?;
    committed.0.retain(|name, _| in_target.contains_key(name));
    let copies = stream::iter(read).map(|(name, offsets)| {
        let usage = Usage::of(in_target.get(&name));
        let before = committed.0.get(&name);
        async move {
            (
                async { copy(mirror, &name, offsets?, usage, before).await }.await,
                name,
            )
        }
    });
    let results: Vec<_> = copies.buffered(QUERIES_AT_ONCE).collect().await;
    let mut remarks = Vec::new();
    let mut failure = None;
    for (result, name) in results {
        match result {
            Ok(Outcome::Unchanged) => {}
            Ok(Outcome::Committed(offsets)) if offsets.is_empty() => {
                committed.0.remove(&name);
            }
            Ok(Outcome::Committed(offsets)) => {
                committed.0.insert(name, (offsets, mirror.now_ms()));
            }
            Ok(Outcome::InUse) | Err(ClientError::GroupInUse(_)) => remarks.push(Remark::note(
                format!("the offsets of group `{name}` are not mirrored, because it has had members in the target; if that was a \
                 trial, delete the group there"),
            )),
            // A promotion has begun.
            Err(error) if error.code() == Some(ErrorCode::POLICY_VIOLATION) => {
                failure = Some(Hold::Unavailable(error.to_string()));
            }
            Err(error) => failure = Some(error.into()),
        }
    }
    failure.map_or(Ok(remarks), Err)
}

/// Waits until the target has all records that the source had when the offsets were read.
async fn await_records(mirror: &Mirror, read_ms: i64) {
    loop {
        let behind = mirror
            .followed
            .borrow()
            .iter()
            .find_map(|(name, followed)| match *followed.topic.loss.borrow() {
                // It gets no further records.
                Some(Hold::Deleted) => None,
                Some(_) => Some(format!("`{name}`")),
                None => followed
                    .partitions
                    .iter()
                    .find(|partition| !partition.has_passed(read_ms))
                    .map(ToString::to_string),
            });
        match behind {
            None if mirror.scanned_ms.get() > read_ms => {
                return mirror.record(Duty::GroupWait, Ok(Vec::new()));
            }
            Some(partition) if mirror.now_ms() - read_ms > DELAY_NOTED_MS => {
                let text = format!("the offsets of groups wait for the records of {partition}");
                mirror.record(Duty::GroupWait, Ok(vec![Remark::note(text)]));
            }
            _ => {}
        }
        clock::pause(RETRY_PAUSE).await;
    }
}

enum Outcome {
    Unchanged,
    Committed(AnnotatedOffsets),
    InUse,
}

async fn copy(
    mirror: &Mirror,
    group: &str,
    mut offsets: AnnotatedOffsets,
    usage: Usage,
    before: Option<&(AnnotatedOffsets, i64)>,
) -> Result<Outcome, ClientError> {
    let direction = |topic: &String| {
        let followed = mirror.followed.borrow();
        let topic = &followed.get(topic)?.topic;
        topic.is_live().then_some(topic.source.direction)
    };
    offsets.retain(|topic, _| direction(topic).is_some());
    // Before a reverse mirror, all groups have had members.
    let is_reverse = offsets
        .keys()
        .any(|topic| direction(topic) == Some(Direction::Reverse));
    if usage == Usage::HasMembers || (usage == Usage::HadMembers && !is_reverse) {
        return Ok(if offsets.is_empty() {
            Outcome::Unchanged
        } else {
            Outcome::InUse
        });
    }
    if before
        .is_some_and(|(old, at_ms)| *old == offsets && mirror.now_ms() - at_ms < OFFSET_AGE_MAX_MS)
    {
        return Ok(Outcome::Unchanged);
    }
    let coordinator = Coordinator::shared(&mirror.target.client, group, CLIENT_ID);
    for (topic, old) in before
        .iter()
        .flat_map(|(old, _)| old)
        .filter(|(topic, _)| direction(topic).is_some())
    {
        let is_removed = |partition: &i32| {
            offsets
                .get(topic)
                .is_none_or(|new| !new.contains_key(partition))
        };
        let removed = Vec::from_iter(old.keys().copied().filter(is_removed));
        if !removed.is_empty() {
            coordinator.forget_offsets(topic, &removed).await?;
        }
    }
    if !offsets.is_empty() {
        coordinator
            .commit_with_metadata(&Committer::Outsider, &offsets)
            .await?;
    }
    Ok(Outcome::Committed(offsets))
}
