//! Copies the start offsets of share groups.

use std::collections::BTreeSet;

use laminarmq_admin::ShareOffsets;
use laminarmq_client::{CLIENT_ID, Client, ClientError, Coordinator, Missing, TopicOffsets};
use laminarmq_control::mirrors::{self, Remark};

use super::{Scope, Starts};
use crate::mirrors::context::{Mirror, Role};
use crate::mirrors::duties::Duty;
use crate::mirrors::groups::{about_own_offsets, hold_of};
use crate::mirrors::hold::Hold;
use crate::mirrors::wait::await_records;

/// The offsets of a share group in the topics that are wanted. Fails if a leader does not respond.
pub(in crate::mirrors) async fn starts_of(
    client: &Client,
    group: &str,
    is_wanted: impl Fn(&str) -> bool,
) -> Result<ShareOffsets, ClientError> {
    let coordinator = Coordinator::shared(client, group, CLIENT_ID);
    let read = async || {
        let mut offsets = match coordinator.share_offsets().await {
            Err(ClientError::NoSuchGroup(_)) => ShareOffsets::default(),
            other => other?,
        };
        offsets.start.retain(|topic, _| is_wanted(topic));
        let missing = offsets.missing.iter().filter(|(topic, _)| is_wanted(topic));
        let error = missing
            .flat_map(|(_, errors)| errors.values())
            .next()
            .cloned();
        error.map_or(Ok(offsets), Err)
    };
    // The start that Kafka reports may be before finished records. Without unfinished ones, it is at least an earlier end.
    let mut ends = TopicOffsets::new();
    for topic in read().await?.start.into_keys() {
        let numbers = client.topic(&topic, Missing::Refuse).await?.numbers();
        let bounds = client.bounds(&topic, &numbers).await?;
        ends.insert(
            topic,
            bounds
                .into_iter()
                .map(|(number, (_, end))| (number, end))
                .collect(),
        );
    }
    let mut offsets = read().await?;
    for (topic, starts) in &mut offsets.start {
        for (number, start) in starts {
            let of = |all: &TopicOffsets| all.get(topic)?.get(number).copied();
            if of(&offsets.unfinished) == Some(0) {
                *start = of(&ends).unwrap_or(0).max(*start);
            }
        }
    }
    Ok(offsets)
}

/// For a source whose jobs are not copied.
pub(super) async fn follow(
    mirror: &Mirror,
    wanted: &Starts,
    present: &Starts,
) -> Result<Vec<Remark>, Hold> {
    let is_due = |group: &str, topic: &str| {
        present.get(group).and_then(|it| it.get(topic)) != wanted[group].get(topic)
    };
    let in_use = set(mirror, wanted, is_due).await?.into_iter().map(|group| {
        Remark::problem(format!(
            "the start offsets of share group `{group}` are not mirrored, because it has members in the target; stop them, or add \
             --exclude-groups GROUP"
        ))
    });
    Ok(in_use.collect())
}

/// Tells the coordinators of the target which topics their groups have. Members there do that themselves.
pub(super) async fn register(
    mirror: &Mirror,
    scope: &Scope<'_>,
    wanted: &Starts,
    present: &Starts,
) -> Result<(), Hold> {
    let is_new = |group: &str, topic: &str| {
        !scope.is_own(group, topic) && present.get(group).is_none_or(|it| !it.contains_key(topic))
    };
    set(mirror, wanted, is_new).await.map(drop)
}

/// Deletes the offsets that the source had `before`, and has deleted. Names the groups that have others only in the target.
pub(super) async fn forget(
    mirror: &Mirror,
    scope: &Scope<'_>,
    before: &mut Starts,
    wanted: &Starts,
    present: &Starts,
) -> Result<Option<Remark>, Hold> {
    let has = |starts: &Starts, group: &str, topic: &str| {
        starts.get(group).is_some_and(|it| it.contains_key(topic))
    };
    let mut own = BTreeSet::new();
    for (group, topics) in present {
        let coordinator = Coordinator::shared(&mirror.target.client, group, CLIENT_ID);
        for topic in topics
            .keys()
            .filter(|topic| !has(wanted, group, topic) && !scope.is_own(group, topic))
        {
            if has(before, group, topic) && Scope::of(mirror).topics.contains(topic) {
                match coordinator.forget_share_offsets(topic).await {
                    Ok(()) => continue,
                    Err(ClientError::GroupInUse(_)) => {}
                    Err(error) => return Err(error.into()),
                }
            }
            own.insert(group);
        }
    }
    before.clone_from(wanted);
    Ok(about_own_offsets(own).map(Remark::note))
}

/// Returns the groups that have members in the target.
async fn set(
    mirror: &Mirror,
    wanted: &Starts,
    is_due: impl Fn(&str, &str) -> bool,
) -> Result<Vec<String>, Hold> {
    let mut due = wanted.clone();
    due.retain(|group, starts| {
        starts.retain(|topic, _| is_due(group, topic));
        !starts.is_empty()
    });
    await_records(mirror, Duty::Shares, due.keys()).await;
    // A topic may have been promoted meanwhile.
    let live = Scope::of(mirror).topics;
    due.retain(|_, starts| {
        starts.retain(|topic, _| live.contains(topic));
        !starts.is_empty()
    });
    // The target rejects the id of a runner once a promotion has begun.
    let client_id = match mirror.role {
        Role::Runner(_) => mirrors::CLIENT_ID,
        Role::Promoter => CLIENT_ID,
    };
    let mut in_use = Vec::new();
    let mut failure = None;
    for (group, starts) in due {
        match Coordinator::shared(&mirror.target.client, &group, client_id)
            .set_share_offsets(&starts)
            .await
        {
            Ok(()) => {}
            Err(ClientError::GroupInUse(_)) => in_use.push(group),
            Err(error) => failure = Some(hold_of(error)),
        }
    }
    failure.map_or(Ok(in_use), Err)
}
