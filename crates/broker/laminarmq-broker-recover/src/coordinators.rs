//! Brings the recovered logs of the coordinators in line with those of the topics, which may be of another age.

use super::RecoveredPartition;
use super::candidate::Candidate;
use super::error::RecoverError;
use laminarmq_coordinator::groups::{
    self, EndOffsets, Gaps, LoweredOffset, OffsetKey, RecoveredGroups,
};
use laminarmq_coordinator::transactions;
use laminarmq_metadata::NewMetadata;
use laminarmq_replica::FinalEntry;
use laminarmq_types::topic_names::{GROUPS_TOPIC, TRANSACTIONS_TOPIC, is_internal};
use std::collections::BTreeMap;

/// Returns the commands to append to each log, and notes the lowered offsets at their partitions. `gaps` is set for a point of a backup.
pub(super) fn reconcile(
    metadata: &NewMetadata,
    partitions: &mut [RecoveredPartition],
    logs: &[Option<Candidate>],
    gaps: Option<&Gaps>,
    now_ms: i64,
) -> Result<Vec<Vec<FinalEntry>>, RecoverError> {
    let mut ends = EndOffsets::new();
    let mut places = BTreeMap::new();
    for (place, it) in partitions
        .iter()
        .enumerate()
        .filter(|(_, it)| !is_internal(&it.topic))
    {
        let key = offset_key(metadata, it);
        ends.insert(key, it.end_offset.cast_signed());
        places.insert(key, place);
    }
    let mut appended = Vec::new();
    let mut all_lowered = Vec::new();
    for (partition, log) in partitions.iter().zip(logs) {
        let commands = match (partition.topic.as_str(), log) {
            (TRANSACTIONS_TOPIC, Some(_)) => vec![transactions::recovered_command()],
            (GROUPS_TOPIC, Some(log)) => {
                let stored = read_groups(log)?;
                let (mut commands, lowered) = match gaps {
                    Some(gaps) => stored.restore(&ends, gaps, now_ms),
                    None => stored.lower(&ends),
                };
                all_lowered.extend(lowered);
                commands.push(groups::recovered_command(now_ms));
                commands
            }
            _ => Vec::new(),
        };
        appended.push(commands.into_iter().map(FinalEntry::command).collect());
    }
    for LoweredOffset {
        group,
        key,
        from,
        to,
    } in all_lowered
    {
        let note = match gaps.and_then(|it| it.get(&key)) {
            Some(gap) => format!(
                "group {group:?} was at offset {from}, after the end; it continues at {}",
                gap.end
            ),
            None => {
                format!("the offset of group {group:?} is lowered from {from} to the end, {to}")
            }
        };
        partitions[places[&key]].notes.push(note);
    }
    Ok(appended)
}

pub(super) fn offset_key(metadata: &NewMetadata, partition: &RecoveredPartition) -> OffsetKey {
    let topic = metadata
        .topic(&partition.topic)
        .expect("the plan has the topics of the metadata");
    OffsetKey {
        topic: topic.id,
        partition: partition.partition.cast_signed(),
    }
}

fn read_groups(log: &Candidate) -> Result<RecoveredGroups, RecoverError> {
    let mut groups = RecoveredGroups::default();
    log.for_each_command(|index, command| {
        groups.apply(command).map_err(|reason| RecoverError::Read {
            path: log.path.clone(),
            reason: format!("entry {index}: {reason}"),
        })
    })?;
    Ok(groups)
}
