//! The last offsets of groups, at a planned promotion.

use laminarmq_client::{AnnotatedOffsets, CLIENT_ID, Committer, Coordinator};

use super::source_state::{Offsets, SourceState, start_in};
use crate::mirrors::context::Mirror;
use crate::mirrors::groups::{self, Usage, ahead_of};
use crate::mirrors::hold::Hold;
use crate::mirrors::shares::starts_of;

/// The offsets that the groups of the target get.
#[derive(Default)]
pub(super) struct GroupPlan {
    commits: Vec<(String, AnnotatedOffsets)>,
    pub(super) warnings: Vec<String>,
}

/// Warns of the offsets that only the target has.
pub(super) async fn stale_groups(
    mirror: &Mirror,
    state: &SourceState,
) -> Result<Option<String>, Hold> {
    let is_in_source = |group: &str, topic: &str, partition: i32| {
        state
            .groups
            .get(group)
            .is_some_and(|it| it.get(topic, partition).is_some())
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

/// A group that has had members in the target only moves forward.
pub(super) async fn plan_groups(mirror: &Mirror, state: &SourceState) -> Result<GroupPlan, Hold> {
    let in_target = groups::list(&mirror.target.client).await?;
    let mut plan = GroupPlan::default();
    for (name, offsets) in &state.groups {
        let usage = Usage::of(in_target.get(name));
        let due = match offsets {
            // Jobs are copied also while workers wait in the target.
            Offsets::Share(_) if mirror.copies_jobs() => continue,
            Offsets::Share(_) => AnnotatedOffsets::new(),
            Offsets::Consumer(wanted) if usage == Usage::None => wanted.clone(),
            Offsets::Consumer(wanted) => {
                let mut present = Coordinator::shared(&mirror.target.client, name, CLIENT_ID)
                    .committed_with_metadata(None)
                    .await?;
                present.retain(|topic, _| state.ends.contains_key(topic));
                if !ahead_of(&present, wanted).is_empty() {
                    plan.warnings.push(format!(
                        "group `{name}` has read further in the destination, and stays there; if that was a \
                         trial, delete the group there first"
                    ));
                }
                match ahead_of(wanted, &present) {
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

pub(super) async fn commit_offsets(mirror: &Mirror, state: &SourceState) -> Result<(), Hold> {
    for (group, offsets) in plan_groups(mirror, state).await?.commits {
        let coordinator = Coordinator::shared(&mirror.target.client, &group, CLIENT_ID);
        coordinator
            .commit_with_metadata(&Committer::Outsider, &offsets)
            .await?;
    }
    Ok(())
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
