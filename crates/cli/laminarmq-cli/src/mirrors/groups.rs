//! Follows the offsets of consumer groups. They get no leader epoch, because those of the source mean nothing in the target.

use std::collections::BTreeMap;

use futures_util::{StreamExt, stream};
use laminarmq_admin::ListedGroup;
use laminarmq_client::{AnnotatedOffsets, Client, ClientError, Committer, Coordinator, SHARE};
use laminarmq_control::mirrors::{CLIENT_ID, Remark};
use laminarmq_kafka::ErrorCode;

use super::context::Mirror;
use super::duties::Duty;
use super::hold::Hold;
use super::limits::{OFFSET_AGE_MAX_MS, QUERIES_AT_ONCE};
use super::names::quoted;
use super::selection::Selection;
use super::wait::await_records;
use crate::gaps::Gaps;

/// What this process knows of each group from its earlier passes.
#[derive(Default)]
pub(super) struct Known(BTreeMap<String, Before>);

#[derive(Default, Clone)]
struct Before {
    /// The last committed offsets, and the time of that commit.
    committed: Option<(AnnotatedOffsets, i64)>,
    /// The offsets in the source, when the group was first found empty and ahead in the target.
    left_at: Option<AnnotatedOffsets>,
}

/// How the clients of the target use a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Usage {
    None,
    HadConsumers,
    HasMembers,
}

impl Usage {
    pub(super) fn of(listed: Option<&ListedGroup>) -> Self {
        match listed {
            Some(group) if group.has_members() == Some(true) => Self::HasMembers,
            Some(group) if !group.protocol_type.is_empty() => Self::HadConsumers,
            _ => Self::None,
        }
    }

    /// Also counts a consumer that was no member. Its offsets of a mirrored topic have a leader epoch, unlike those of the mirror.
    pub(super) async fn with_commits(
        self,
        group: &Coordinator,
        is_mirrored: impl Fn(&str) -> bool,
    ) -> Result<Self, ClientError> {
        if self != Self::None {
            return Ok(self);
        }
        let mut commits = group.commits(None).await?;
        commits.retain(|topic, _| is_mirrored(topic));
        let mut offsets = commits.values().flat_map(BTreeMap::values);
        let has_epoch = offsets.any(|(at, _)| at.leader_epoch.is_some());
        Ok(if has_epoch { Self::HadConsumers } else { self })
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
    let mut read: BTreeMap<_, _> = reads.buffered(QUERIES_AT_ONCE).collect().await;
    await_records(mirror, Duty::Groups, read.keys()).await;
    let in_target = list(&mirror.target.client).await?;
    known.0.retain(|name, _| in_target.contains_key(name));
    for (name, group) in &in_target {
        if group.protocol_type != SHARE
            && mirror.groups.has(name)
            && Usage::of(Some(group)) != Usage::HasMembers
        {
            read.entry(name.clone())
                .or_insert_with(|| Ok(AnnotatedOffsets::new()));
        }
    }
    let copies = stream::iter(read).map(|(name, offsets)| {
        let mut group = Group {
            mirror,
            usage: Usage::of(in_target.get(&name)),
            is_active_in_source: Usage::of(groups.get(&name)) == Usage::HasMembers,
            before: known.0.get(&name).cloned().unwrap_or_default(),
            has_own_offsets: false,
            name,
        };
        async move { (async { group.copy(offsets?).await }.await, group) }
    });
    let results: Vec<_> = copies.buffered(QUERIES_AT_ONCE).collect().await;
    let own = results.iter().filter(|(_, group)| group.has_own_offsets);
    let mut remarks =
        Vec::from_iter(about_own_offsets(own.map(|(_, group)| &group.name)).map(Remark::note));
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

/// The offsets of idle groups in the target for which the source has none, by group.
pub(super) async fn own_offsets(
    target: &Client,
    selected: &Selection,
    is_mirrored: impl Fn(&str) -> bool,
    is_in_source: impl Fn(&str, &str, i32) -> bool,
) -> Result<BTreeMap<String, AnnotatedOffsets>, Hold> {
    let mut found = BTreeMap::new();
    for (name, group) in list(target).await? {
        if group.protocol_type == SHARE
            || Usage::of(Some(&group)) == Usage::HasMembers
            || !selected.has(&name)
        {
            continue;
        }
        let mut own = Coordinator::shared(target, &name, CLIENT_ID)
            .committed_with_metadata(None)
            .await?;
        own.retain(|topic, offsets| {
            offsets.retain(|partition, _| !is_in_source(&name, topic, *partition));
            is_mirrored(topic) && !offsets.is_empty()
        });
        if !own.is_empty() {
            found.insert(name, own);
        }
    }
    Ok(found)
}

/// Nothing shows whether they are of a consumer of the target, or were deleted in the source while no mirror ran.
pub(super) fn about_own_offsets<'a>(
    groups: impl IntoIterator<Item = &'a String>,
) -> Option<String> {
    let names = quoted(groups);
    (!names.is_empty()).then(|| {
        format!(
            "these groups have offsets only in the destination: {names}; if that was a trial, or the source has deleted them, run \
             `laminarmq group delete GROUP` there"
        )
    })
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
    /// Whether the target has offsets for which the source has none.
    has_own_offsets: bool,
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
        if let Some((committed, _)) = &mut self.before.committed {
            let followed = self.mirror.followed.borrow();
            committed.retain(|topic, _| followed.get(topic).is_some_and(|it| it.topic.is_live()));
        }
        let present = self.read_target(&offsets).await?;
        if offsets.is_empty() && (present.is_empty() || self.usage == Usage::HasMembers) {
            self.before = Before::default();
            return Ok(None);
        }
        if !ahead_of(&present, &offsets).is_empty() {
            let is_mirrored = |topic: &str| present.contains_key(topic);
            self.usage = self
                .usage
                .with_commits(&self.coordinator(), is_mirrored)
                .await?;
        }
        if let Some(remark) = self.conflict(&offsets, &present) {
            return Ok(Some(remark));
        }
        let now_ms = self.mirror.now_ms();
        let committed = self.before.committed.as_ref();
        if present != offsets
            || committed.is_none_or(|(_, at_ms)| now_ms - at_ms >= OFFSET_AGE_MAX_MS)
        {
            self.commit(&offsets, &present).await?;
            self.before = Before {
                committed: (!offsets.is_empty()).then_some((offsets, now_ms)),
                left_at: None,
            };
        }
        Ok(None)
    }

    /// The offsets of the target that the source has too, or that this process has committed.
    async fn read_target(
        &mut self,
        wanted: &AnnotatedOffsets,
    ) -> Result<AnnotatedOffsets, ClientError> {
        let mut present = self.coordinator().committed_with_metadata(None).await?;
        present.retain(|topic, _| self.is_live(topic));
        let count = |offsets: &AnnotatedOffsets| offsets.values().map(BTreeMap::len).sum::<usize>();
        let all = count(&present);
        let committed = self.before.committed.as_ref();
        present.retain(|topic, present| {
            present.retain(|partition, offset| {
                wanted
                    .get(topic)
                    .is_some_and(|it| it.contains_key(partition))
                    || committed.and_then(|(it, _)| it.get(topic)?.get(partition)) == Some(offset)
            });
            !present.is_empty()
        });
        self.has_own_offsets = count(&present) < all && self.usage != Usage::HasMembers;
        Ok(present)
    }

    /// Of a group that has had consumers in both clusters, the progress in the target is only replaced if the group has moved in the
    /// source since.
    fn conflict(
        &mut self,
        offsets: &AnnotatedOffsets,
        present: &AnnotatedOffsets,
    ) -> Option<Remark> {
        let name = &self.name;
        if self.usage == Usage::HasMembers {
            self.before = Before::default();
            let text = format!(
                "the offsets of group `{name}` are not mirrored, because it has members in the target; stop them, or add \
                 --exclude-groups GROUP"
            );
            let is_in_both = self.is_active_in_source || !ahead_of(offsets, present).is_empty();
            return Some(if is_in_both {
                Remark::problem(text)
            } else {
                Remark::note(text)
            });
        }
        let follows = self.usage == Usage::None
            || self
                .before
                .committed
                .as_ref()
                .is_some_and(|(committed, _)| committed == present)
            || ahead_of(present, offsets).is_empty()
            || self.before.left_at.get_or_insert_with(|| offsets.clone()) != offsets;
        (!follows).then(|| {
            Remark::problem(format!(
                "the offsets of group `{name}` are not mirrored, because it has read further in the target; \
                 if that was a trial, run `laminarmq group delete GROUP` in the target; if it has moved, add --exclude-groups GROUP"
            ))
        })
    }

    async fn commit(
        &self,
        offsets: &AnnotatedOffsets,
        present: &AnnotatedOffsets,
    ) -> Result<(), ClientError> {
        let coordinator = self.coordinator();
        for (topic, old) in present {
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
