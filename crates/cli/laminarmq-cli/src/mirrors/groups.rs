//! Follows the offsets of consumer groups. They get no leader epoch, because those of the source mean nothing in the target.

use std::collections::BTreeMap;

use futures_util::{StreamExt, stream};
use laminarmq_client::{
    AnnotatedOffsets, Client, ClientError, Committer, Coordinator, ListedGroup, SHARE,
};
use laminarmq_control::mirrors::{CLIENT_ID, Remark};
use laminarmq_kafka::ErrorCode;

use super::context::Mirror;
use super::duties::Duty;
use super::hold::Hold;
use super::limits::{OFFSET_AGE_MAX_MS, QUERIES_AT_ONCE};
use super::wait::await_records;
use crate::gaps::Gaps;

/// What this process knows of each group from its earlier passes.
#[derive(Default)]
pub(super) struct Known(BTreeMap<String, Before>);

#[derive(Default, Clone)]
struct Before {
    /// What it has last committed, and when.
    committed: Option<(AnnotatedOffsets, i64)>,
    /// The offsets in the source, when the group was first found empty and ahead in the target.
    left_at: Option<AnnotatedOffsets>,
}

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

pub(super) async fn follow(mirror: &Mirror, known: &mut Known) -> Result<Vec<Remark>, Hold> {
    if mirror.live_topics().is_empty() {
        return Ok(Vec::new());
    }
    let mut groups = list(&mirror.source.client).await?;
    groups.retain(|name, group| group.protocol_type != SHARE && mirror.groups.has(name));
    // A group that the source has deleted is read too, so that its offsets are removed.
    let deleted = known.0.keys().filter(|name| !groups.contains_key(*name));
    let reads = stream::iter(groups.keys().chain(deleted).cloned()).map(|name| async move {
        let offsets = Coordinator::shared(&mirror.source.client, &name, CLIENT_ID)
            .committed_with_metadata(None)
            .await;
        (name, offsets)
    });
    let read: Vec<_> = reads.buffered(QUERIES_AT_ONCE).collect().await;
    await_records(mirror, Duty::Groups, read.iter().map(|(name, _)| name)).await;
    let in_target = list(&mirror.target.client).await?;
    known.0.retain(|name, _| in_target.contains_key(name));
    let copies = stream::iter(read).map(|(name, offsets)| {
        let mut group = Group {
            mirror,
            usage: Usage::of(in_target.get(&name)),
            is_active_in_source: Usage::of(groups.get(&name)) == Usage::HasMembers,
            before: known.0.get(&name).cloned().unwrap_or_default(),
            name,
        };
        async move { (async { group.copy(offsets?).await }.await, group) }
    });
    let results: Vec<_> = copies.buffered(QUERIES_AT_ONCE).collect().await;
    let mut remarks = Vec::new();
    let mut failure = None;
    for (result, Group { name, before, .. }) in results {
        match result {
            Ok(remark) => remarks.extend(remark),
            Err(error) => failure = Some(hold_of(error)),
        }
        if before.committed.is_some() || before.left_at.is_some() {
            known.0.insert(name, before);
        } else {
            known.0.remove(&name);
        }
    }
    failure.map_or(Ok(remarks), Err)
}

/// For a change of the offsets in the target.
pub(super) fn hold_of(error: ClientError) -> Hold {
    // A promotion has begun, or a member has just joined. The next pass knows that.
    if error.code() == Some(ErrorCode::POLICY_VIOLATION)
        || matches!(error, ClientError::GroupInUse(_))
    {
        Hold::Unavailable(error.to_string())
    } else {
        error.into()
    }
}

struct Group<'a> {
    mirror: &'a Mirror,
    name: String,
    usage: Usage,
    is_active_in_source: bool,
    before: Before,
}

impl Group<'_> {
    fn is_live(&self, topic: &str) -> bool {
        let followed = self.mirror.followed.borrow();
        followed.get(topic).is_some_and(|it| it.topic.is_live())
    }

    fn coordinator(&self) -> Coordinator {
        Coordinator::shared(&self.mirror.target.client, &self.name, CLIENT_ID)
    }

    /// Returns why the group does not follow.
    async fn copy(&mut self, mut offsets: AnnotatedOffsets) -> Result<Option<Remark>, ClientError> {
        offsets.retain(|topic, _| self.is_live(topic));
        if self.usage != Usage::None {
            if offsets.is_empty() {
                self.before = Before::default();
                return Ok(None);
            }
            if let Some(remark) = self.conflict(&offsets).await? {
                return Ok(Some(remark));
            }
        }
        let now_ms = self.mirror.now_ms();
        let committed = self.before.committed.as_ref();
        if committed
            .is_none_or(|(old, at_ms)| *old != offsets || now_ms - at_ms >= OFFSET_AGE_MAX_MS)
        {
            self.commit(&offsets).await?;
            self.before = Before {
                committed: (!offsets.is_empty()).then_some((offsets, now_ms)),
                left_at: None,
            };
        }
        Ok(None)
    }

    /// Of a group that has had members in both clusters, the progress in the target is only replaced if the group has moved in the
    /// source since.
    async fn conflict(
        &mut self,
        offsets: &AnnotatedOffsets,
    ) -> Result<Option<Remark>, ClientError> {
        let name = &self.name;
        let mut present = self.coordinator().committed_with_metadata(None).await?;
        present.retain(|topic, present| {
            present.retain(|partition, _| {
                offsets
                    .get(topic)
                    .is_some_and(|it| it.contains_key(partition))
            });
            !present.is_empty()
        });
        if self.usage == Usage::HasMembers {
            self.before = Before::default();
            let text = format!(
                "the offsets of group `{name}` are not mirrored, because it has members in the target; stop them, or add \
                 --exclude-groups GROUP"
            );
            let is_in_both = self.is_active_in_source || !ahead_of(offsets, &present).is_empty();
            return Ok(Some(if is_in_both {
                Remark::problem(text)
            } else {
                Remark::note(text)
            }));
        }
        self.before
            .committed
            .take_if(|(committed, _)| *committed != present);
        if self.before.committed.is_some()
            || ahead_of(&present, offsets).is_empty()
            || self.before.left_at.get_or_insert_with(|| offsets.clone()) != offsets
        {
            return Ok(None);
        }
        Ok(Some(Remark::problem(format!(
            "the offsets of group `{name}` are not mirrored, because it has had members in the target, and has read further there; if \
             that was a trial, run `laminarmq group delete GROUP` in the target; if it has moved, add --exclude-groups GROUP"
        ))))
    }

    async fn commit(&self, offsets: &AnnotatedOffsets) -> Result<(), ClientError> {
        let coordinator = self.coordinator();
        let before = self.before.committed.iter().flat_map(|(old, _)| old);
        for (topic, old) in before.filter(|(topic, _)| self.is_live(topic)) {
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
                .commit_with_metadata(&Committer::Outsider, offsets)
                .await?;
        }
        Ok(())
    }
}
