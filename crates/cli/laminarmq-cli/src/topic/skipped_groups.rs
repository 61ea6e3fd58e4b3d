//! Asks whether the groups that a restore has skipped get their offsets, and fails the command if one is left without them.

use std::collections::{BTreeMap, BTreeSet};

use laminarmq_control::messages::Request;
use laminarmq_control::restores::{GroupMove, RestoreProgress, RestoreRequest};
use laminarmq_query::quoting::{shell_flag, shell_operand};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless, human};

use crate::confirm;
use crate::moves::Control;

pub(super) struct SkippedGroups {
    /// The answer to all questions, from `--yes`.
    moves_all: bool,
    /// The groups that are left without their offsets, with the reasons.
    reasons: BTreeMap<String, String>,
    /// For each topic with such groups, the command that moves them.
    commands: BTreeSet<String>,
}

impl SkippedGroups {
    pub(super) fn new(moves_all: bool) -> Self {
        Self {
            moves_all,
            reasons: BTreeMap::new(),
            commands: BTreeSet::new(),
        }
    }

    /// Moves those of the skipped groups of a restored topic for which the user agrees.
    pub(super) async fn settle(
        &mut self,
        control: &mut Control,
        topic: &str,
        topic_id: [u8; 16],
        mut progress: RestoreProgress,
    ) -> Result<(), Failure> {
        // A response names only the first groups, so each move may reveal another one.
        let mut settled = BTreeSet::new();
        while let Some((group, reason)) = next_group(&progress, &settled) {
            settled.insert(group.clone());
            output::warn(
                Harmless::Fails,
                format_args!("the group {group:?} did not get its offsets in `{topic}`: {reason}"),
            );
            let question = format!(
                "Move {group:?} to its offsets at the restore point? Stop its consumers first."
            );
            if self.moves_all || confirm::ask(&question) {
                let group = group.clone();
                let request = RestoreRequest::MoveGroup(GroupMove { topic_id, group });
                progress = control.call(Request::Restore(request)).await?;
            }
            let Some(reason) = progress.skipped_groups.get(&group) else {
                output::note(format_args!("moved the group {group:?}"));
                continue;
            };
            self.reasons.insert(group, reason.clone());
            self.commands.extend(command_to_move(topic, &progress));
        }
        Ok(())
    }

    pub(super) fn reasons(&self) -> &BTreeMap<String, String> {
        &self.reasons
    }

    pub(super) fn finish(&self) -> Result<(), Failure> {
        if self.reasons.is_empty() {
            return Ok(());
        }
        let groups = self.reasons.iter();
        let named = Vec::from_iter(groups.map(|(group, reason)| format!("{group:?} ({reason})")));
        let failure = Failure::failed(format_args!(
            "the records are restored, but not the offsets of {}: {}",
            human::plural(named.len() as u64, "group"),
            named.join(", ")
        ));
        let commands = Vec::from_iter(self.commands.iter().cloned()).join(" and ");
        Err(failure.hint(format_args!(
            "to move a group to them, stop its consumers, and run {commands}; if a node has restarted since, its log has the offsets for `laminarmq group seek`"
        )))
    }
}

fn next_group(progress: &RestoreProgress, settled: &BTreeSet<String>) -> Option<(String, String)> {
    let mut groups = progress.skipped_groups.iter();
    let (group, reason) = groups.find(|(group, _)| !settled.contains(*group))?;
    Some((group.clone(), reason.clone()))
}

fn command_to_move(topic: &str, progress: &RestoreProgress) -> Option<String> {
    let source = &progress.groups_source.as_ref()?.name;
    let target = if source == topic {
        String::new()
    } else {
        format!(" {}", shell_flag("--as", topic))
    };
    Some(format!(
        "`laminarmq topic restore --yes{target} {}`",
        shell_operand(source)
    ))
}
