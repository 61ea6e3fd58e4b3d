//! Gives the share groups of a restored partition their unfinished jobs, and its jobs their ids. It replaces what an earlier attempt has written.

use super::target::Target;
use crate::topic_restore::{Archive, RestoreError};
use laminarmq_backup::Entry;
use laminarmq_metadata::TopicImage;
use laminarmq_replica::import::ImportStep;
use laminarmq_replica::queues::{Amendment, Change, DueJob, Endings, JobIds, Ledger, Update};
use laminarmq_replica::{EntryKind, GroupId, LogIndex};
use laminarmq_types::ShardError;
use std::collections::BTreeMap;
use std::sync::Arc;

type Ledgers = BTreeMap<Arc<str>, Ledger>;

/// `old_log` has the ledgers. The target must have all records, because a timetable follows those of its jobs.
pub(super) async fn restore(
    archive: &Archive,
    old_log: GroupId,
    mut ledgers: Ledgers,
    topic: &TopicImage,
    target: &Target<'_>,
) -> Result<(), RestoreError> {
    if topic.settings.queue.is_declared {
        let name = topic.topic.name.as_str();
        let own = ledgers.remove(archive.topic.as_str());
        ledgers.remove(name);
        ledgers.extend(own.map(|it| (name.into(), it)));
    }
    for (group, ledger) in &ledgers {
        let amendment = Amendment {
            cursor: ledger.cursor,
            jobs: ledger
                .jobs
                .iter()
                .map(|(offset, job)| (*offset, Some(job.released())))
                .collect(),
            notes: ledger
                .notes
                .iter()
                .map(|(offset, note)| (*offset, Some(note.copied())))
                .collect(),
            endings: Endings::NONE.changes_to(&ledger.endings),
            ..Amendment::default()
        };
        update(target, group, Change::Start(ledger.cursor)).await?;
        update(target, group, Change::Amend(amendment)).await?;
    }
    copy_timetables(archive, old_log, &ledgers, target).await
}

pub(super) async fn restore_ids(ids: &JobIds, target: &Target<'_>) -> Result<(), ShardError> {
    if ids.count() == 0 {
        return Ok(());
    }
    update(target, &Arc::default(), Change::Ids(ids.replacement())).await
}

async fn copy_timetables(
    archive: &Archive,
    old_log: GroupId,
    ledgers: &Ledgers,
    target: &Target<'_>,
) -> Result<(), RestoreError> {
    let mut missing = BTreeMap::new();
    for (group, ledger) in ledgers {
        missing.extend(
            ledger
                .timetables
                .iter()
                .map(|(index, it)| (*index, (group, it.remaining))),
        );
    }
    let Some(&first) = missing.keys().next() else {
        return Ok(());
    };
    let mut download = archive.download(&[(old_log, first)].into());
    while !missing.is_empty()
        && let Some((_, entries)) = download.next().await?
    {
        for entry in entries {
            let index = LogIndex(entry.record.index);
            if let Some(&(group, remaining)) = missing.get(&index)
                && let Some(scheduled) = last_jobs(&entry, remaining)
                && scheduled
                    .iter()
                    .all(|job| job.offset < ledgers[group].cursor)
            {
                let amendment = Amendment {
                    cursor: ledgers[group].cursor,
                    scheduled,
                    ..Amendment::default()
                };
                update(target, group, Change::Amend(amendment)).await?;
                missing.remove(&index);
            }
        }
    }
    // As in the old partition, a group finds the jobs of a discarded timetable in their records.
    for (group, _) in missing.into_values() {
        update(target, group, Change::Start(ledgers[group].start_offset())).await?;
    }
    Ok(())
}

/// `None`: the entry is no such timetable.
fn last_jobs(entry: &Entry, count: u32) -> Option<Vec<DueJob>> {
    let record = Some(&entry.record).filter(|it| it.kind == EntryKind::Outcomes.as_u8())?;
    let mut scheduled = DueJob::decode_list(&record.value)?;
    Some(scheduled.split_off(scheduled.len().checked_sub(count as usize)?))
}

async fn update(target: &Target<'_>, group: &Arc<str>, change: Change) -> Result<(), ShardError> {
    target
        .commit(ImportStep::Outcomes(Update {
            group: Arc::clone(group),
            change,
        }))
        .await
}
