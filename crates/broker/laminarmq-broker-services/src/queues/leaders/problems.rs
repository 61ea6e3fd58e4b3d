//! Says why the jobs of a partition that this node leads do not move as expected.

use super::local::LocalGroup;
use crate::queues::limits::SLOW_TRANSACTION_MS;
use laminarmq_shard::PartitionStatus;
use laminarmq_shard::queues::Progress;
use laminarmq_types::ShardError;

pub(super) fn problems(
    group: &LocalGroup<'_>,
    partition: i32,
    progress: &Progress,
    status: &PartitionStatus,
) -> Vec<String> {
    let stall = progress
        .stall
        .map(|stall| format!("no further jobs are taken up, because {stall}"));
    let all = [
        stall,
        open_transaction(group, progress, status),
        dead_letters(group, partition, progress),
        rejection(group, progress),
        lack_of_ids(progress),
        other_group(group, partition, progress),
    ];
    all.into_iter().flatten().collect()
}

fn open_transaction(
    group: &LocalGroup<'_>,
    progress: &Progress,
    status: &PartitionStatus,
) -> Option<String> {
    let started_ms = status.oldest_transaction?.transaction.started_ms;
    let open_ms = group.node.time.now().present_ms.saturating_sub(started_ms);
    let text = "an open transaction delays all later jobs; see `laminarmq transaction list`";
    (progress.delayed > 0 && open_ms >= SLOW_TRANSACTION_MS).then(|| text.to_owned())
}

fn dead_letters(group: &LocalGroup<'_>, partition: i32, progress: &Progress) -> Option<String> {
    if progress.failed == 0 {
        return None;
    }
    let reports = group.node.queues.reports.latest();
    let key = (&*group.topic.topic.name, partition, &*group.name);
    let report = reports.iter().find(|report| report.key() == key)?;
    let error = report.dead_letter_error.as_ref()?;
    Some(format!("dead letters cannot be stored: {error}"))
}

fn rejection(group: &LocalGroup<'_>, progress: &Progress) -> Option<String> {
    let settings = &group.topic.settings.queue;
    if !settings.is_declared || progress.unfinished() == 0 {
        return None;
    }
    if !settings.takes_dead_letters && group.node.is_disk_kept_for_jobs() {
        return Some(ShardError::NoRoomForJobs.to_string());
    }
    let text = "new jobs are rejected, because the unfinished ones fill the queue; let workers finish them, or raise the limit with `laminarmq queue alter --max-bytes`";
    progress.is_full.then(|| text.to_owned())
}

fn lack_of_ids(progress: &Progress) -> Option<String> {
    let text = "jobs with new ids are rejected, because it can remember no more; shorten the window with `laminarmq queue alter --id-window`";
    progress.is_out_of_ids.then(|| text.to_owned())
}

/// Notices workers with a wrong `group.id`. It does not name their group, which the caller may not be allowed to describe.
fn other_group(group: &LocalGroup<'_>, partition: i32, progress: &Progress) -> Option<String> {
    if progress.ready == 0 || progress.totals.delivered > 0 {
        return None;
    }
    let reports = group.node.queues.reports.latest();
    let mut others = reports.iter().filter(|report| {
        report.partition == partition && report.topic == *group.name && report.group != group.name
    });
    let text = "only another share group takes its records, which finishes no job; workers need the name of the queue as their group.id";
    others
        .any(|it| it.progress.totals.delivered > 0)
        .then(|| text.to_owned())
}
