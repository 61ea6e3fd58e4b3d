//! The last offsets of groups, at a promotion.

use std::collections::BTreeMap;

use clap::Args;
use laminarmq_admin::{Consent, Doubt};
use laminarmq_client::{AnnotatedOffsets, CLIENT_ID, Client, Committer, Coordinator, SHARE};
use laminarmq_control::mirrors::MirrorView;

use super::source_state::{Offsets, SourceState, start_in};
use crate::mirrors::context::Mirror;
use crate::mirrors::groups::{self, Usage, ahead_of};
use crate::mirrors::hold::Hold;
use crate::mirrors::names::quoted;
use crate::mirrors::shares::starts_of;

/// What becomes of a group that has read further in the target than in the source. Only the user knows whether that was a trial.
#[derive(Debug, Clone, Copy, Args)]
pub(super) struct TrialArgs {
    /// Give groups that have read further in the destination the offsets that they have in the source, as after a trial
    #[arg(long, conflicts_with_all = ["keep_offsets", "force"])]
    rewind: bool,
    /// Leave such groups where they are in the destination, because they have moved there
    #[arg(long)]
    keep_offsets: bool,
}

/// The offsets that the groups of the target get.
#[derive(Default)]
pub(super) struct GroupPlan {
    commits: Vec<(String, AnnotatedOffsets)>,
    /// The offsets that only the target has, and that it loses.
    removals: BTreeMap<String, AnnotatedOffsets>,
    /// The groups that have read further in the target.
    ahead: Vec<String>,
}

impl GroupPlan {
    /// Returns the warning about the groups that are ahead, if the user has said what becomes of them.
    pub(super) fn resolve(&self, args: TrialArgs) -> Result<Option<String>, Doubt> {
        let names = quoted(&self.ahead);
        if self.ahead.is_empty() {
            return Ok(None);
        }
        if args.rewind {
            return Ok(Some(format!(
                "these groups lose what they have read only in the destination: {names}"
            )));
        }
        let what = format_args!(
            "these groups have read further in the destination than in the source, and would skip records if that was a trial: {names}"
        );
        let doubt = Doubt::new(what, Consent::KeepOffsets)
            .remedy("add --rewind to give them the offsets of the source");
        doubt.resolve(args.keep_offsets).map(Some)
    }
}

/// The offsets that only the target has.
async fn own_offsets(
    mirror: &Mirror,
    state: &SourceState,
) -> Result<BTreeMap<String, AnnotatedOffsets>, Hold> {
    let is_in_source = |group: &str, topic: &str, partition: i32| {
        let offsets = state.groups.get(group);
        offsets.is_some_and(|offsets| offsets.get(topic, partition).is_some())
    };
    let is_promoted = |topic: &str| state.ends.contains_key(topic);
    groups::own_offsets(
        &mirror.target.client,
        &mirror.groups,
        is_promoted,
        is_in_source,
    )
    .await
}

/// Without `--rewind`, a group that has had consumers in the target only moves forward.
pub(super) async fn plan_groups(
    mirror: &Mirror,
    state: &SourceState,
    args: TrialArgs,
) -> Result<GroupPlan, Hold> {
    let in_target = groups::list(&mirror.target.client).await?;
    let own = own_offsets(mirror, state).await?;
    let mut plan = GroupPlan {
        ahead: own.keys().cloned().collect(),
        removals: if args.rewind { own } else { BTreeMap::new() },
        commits: Vec::new(),
    };
    for (name, offsets) in &state.groups {
        let coordinator = Coordinator::shared(&mirror.target.client, name, CLIENT_ID);
        let mut usage = Usage::of(in_target.get(name));
        if matches!(offsets, Offsets::Consumer(_)) && in_target.contains_key(name) {
            let is_promoted = |topic: &str| state.ends.contains_key(topic);
            usage = usage.with_commits(&coordinator, is_promoted).await?;
        }
        let due = match offsets {
            // Jobs are copied also while workers wait in the target.
            Offsets::Share(_) if mirror.copies_jobs() => continue,
            Offsets::Share(_) => AnnotatedOffsets::new(),
            Offsets::Consumer(wanted) if usage == Usage::None => wanted.clone(),
            Offsets::Consumer(wanted) => {
                let mut present = coordinator.committed_with_metadata(None).await?;
                present.retain(|topic, _| state.ends.contains_key(topic));
                let is_ahead = !ahead_of(&present, wanted).is_empty();
                if is_ahead && !plan.ahead.contains(name) {
                    plan.ahead.push(name.clone());
                }
                match ahead_of(wanted, &present) {
                    _ if is_ahead && args.rewind => wanted.clone(),
                    ahead if ahead.is_empty() => continue,
                    ahead => ahead,
                }
            }
        };
        if usage == Usage::HasMembers {
            return Err(Hold::Refused(format!(
                "group `{name}` cannot get its offsets, because it has members in the destination; stop them, or \
                 add --exclude-groups GROUP"
            )));
        }
        plan.commits
            .extend((!due.is_empty()).then(|| (name.clone(), due)));
    }
    Ok(plan)
}

pub(super) async fn commit_offsets(
    mirror: &Mirror,
    state: &SourceState,
    args: TrialArgs,
) -> Result<(), Hold> {
    let plan = plan_groups(mirror, state, args).await?;
    // A group may have been tried while the question was open.
    plan.resolve(args)
        .map_err(|doubt| Hold::Refused(format!("{doubt}: {}", doubt.hint())))?;
    let coordinator = |group| Coordinator::shared(&mirror.target.client, group, CLIENT_ID);
    for (group, own) in &plan.removals {
        for (topic, offsets) in own {
            let partitions = Vec::from_iter(offsets.keys().copied());
            coordinator(group)
                .forget_offsets(topic, &partitions)
                .await?;
        }
    }
    for (group, offsets) in &plan.commits {
        coordinator(group)
            .commit_with_metadata(&Committer::Outsider, offsets)
            .await?;
    }
    Ok(())
}

/// Without the source, any group that has had consumers in the target may be ahead. A list that cannot be read must not hold up a
/// forced promotion.
pub(super) async fn check_tried_groups(
    target: &Client,
    views: &[MirrorView],
    args: TrialArgs,
) -> Result<Option<String>, Doubt> {
    let mut tried = Vec::new();
    for (name, group) in groups::list(target).await.unwrap_or_default() {
        if group.protocol_type == SHARE {
            continue;
        }
        let coordinator = Coordinator::shared(target, &name, CLIENT_ID);
        let is_mirrored = |topic: &str| views.iter().any(|view| view.topic == topic);
        let usage = Usage::of(Some(&group))
            .with_commits(&coordinator, is_mirrored)
            .await;
        if !matches!(usage, Ok(Usage::HadConsumers)) {
            continue;
        }
        let offsets = coordinator.committed_with_metadata(None).await;
        if offsets
            .unwrap_or_default()
            .keys()
            .any(|topic| is_mirrored(topic))
        {
            tried.push(name);
        }
    }
    if tried.is_empty() {
        return Ok(None);
    }
    let what = format_args!(
        "these groups have had consumers in the destination, and would skip records if that was a trial: {}",
        quoted(&tried)
    );
    let doubt = Doubt::new(what, Consent::KeepOffsets).remedy("check their offsets with `laminarmq group describe`, and correct them with `laminarmq group seek`");
    doubt.resolve(args.keep_offsets).map(Some)
}

/// Moves share groups past the records that the source has deleted, and the target has kept.
pub(super) async fn skip_deleted_jobs(mirror: &Mirror, state: &SourceState) -> Result<(), Hold> {
    let target = &mirror.target.client;
    for (group, offsets) in &state.groups {
        let Offsets::Share(of_source) = offsets else {
            continue;
        };
        let mut due = starts_of(target, group, |topic| of_source.contains_key(topic))
            .await?
            .start;
        due.retain(|topic, starts| {
            starts.retain(|number, start| {
                let first = start_in(&state.starts, topic, *number);
                std::mem::replace(start, first) < first
            });
            !starts.is_empty()
        });
        if !due.is_empty() {
            Coordinator::shared(target, group, CLIENT_ID)
                .set_share_offsets(&due)
                .await?;
        }
    }
    Ok(())
}
