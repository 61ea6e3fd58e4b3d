//! Reads and writes the state of the share groups in the partitions that this node leads.

use super::checks::find;
use super::steps::in_time;
use crate::RequestContext;
use crate::partitions::PartitionService;
use crate::security::access::{Cluster, Group, Permit, Topic, op};
use laminarmq::FileEnv;
use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_control::messages::ControlError;
use laminarmq_control::mirrors::shares::{
    self, Encoded, LedgerState, ShareState, TimetableSummary,
};
use laminarmq_control::mirrors::{MirrorSource, PartitionId};
use laminarmq_replica::queues::{
    DueJob, Endings, IdList, Ledger, Note, ShareChange, ShareStep, Stage, Timetable,
};
use laminarmq_replica::{LogIndex, Offset, Term};
use laminarmq_shard::queues::{Answer, MirrorAnswer, MirrorRequest};
use laminarmq_shard::{Input, QueueInput};
use laminarmq_types::ShardError;

/// More than the largest ledger or list of ids takes in JSON.
const CHANGE_BYTES_MAX: usize = 8 << 20;

async fn ask(
    context: RequestContext<'_>,
    partition: PartitionId,
    request: MirrorRequest,
) -> Result<MirrorAnswer<FileEnv>, ControlError> {
    let image = context.node.image();
    let service = PartitionService::new(context, &image);
    let group = service.group(
        &find(&image, partition.topic_id)?.topic.name,
        partition.number,
    );
    let input = |group, reply| Input::Queue(group, Box::new(QueueInput::Mirror(request, reply)));
    match in_time(async { service.send(group, input).await.result().await }).await? {
        Answer::Mirror(answer) => Ok(*answer),
        _ => unreachable!("the answer matches its request"),
    }
}

fn permit_to_read(context: RequestContext<'_>, partition: PartitionId) -> Result<(), ControlError> {
    let image = context.node.image();
    let name = &find(&image, partition.topic_id)?.topic.name;
    context.permit(op::Read, Topic(name))?;
    // Without its ledger, a queue would look as if no job was finished.
    if image.queue(name).is_some() {
        context.permit(op::Describe, Group(name))?;
    }
    Ok(())
}

/// It has only the groups that the caller may describe.
pub(super) async fn describe(
    context: RequestContext<'_>,
    partition: PartitionId,
    details_from: Option<u64>,
) -> Result<ShareState, ControlError> {
    permit_to_read(context, partition)?;
    let request = MirrorRequest::Snapshot(Offset(details_from.unwrap_or(u64::MAX)));
    let MirrorAnswer::Snapshot(snapshot) = ask(context, partition, request).await? else {
        unreachable!("the answer matches its request");
    };
    let has_details = details_from.is_some();
    let ledgers = snapshot.ledgers.iter();
    let ledgers =
        ledgers.filter(|(group, _)| context.may(op::Describe, Group(&***group)).is_some());
    Ok(ShareState {
        term: snapshot.term.get(),
        end: snapshot.end.get(),
        ledgers: ledgers
            .map(|(group, it)| {
                (
                    group.to_string(),
                    state_of(it, snapshot.with_workers.contains(group), has_details),
                )
            })
            .collect(),
        id_count: snapshot.id_count as u64,
        ids_end: snapshot.ids_end.get(),
        id_removals: snapshot.id_removals as u64,
        ids: if has_details {
            Encoded::of(&snapshot.ids.encode())
        } else {
            Encoded::default()
        },
    })
}

fn state_of(ledger: &Ledger, has_workers: bool, has_details: bool) -> LedgerState {
    let unread = ledger.notes.range(ledger.cursor..);
    let cancelled = unread.filter(|(_, note)| **note == Note::Cancelled).count() as u64;
    let mut jobs = ledger.jobs.values();
    let timetables = ledger.timetables.iter().map(|(index, timetable)| {
        let summary = TimetableSummary {
            first_offset: timetable.offsets.start.get(),
            end_offset: timetable.offsets.end.get(),
            remaining: timetable.remaining,
            first_due_ms: timetable.first_due_ms,
            last_due_ms: timetable.last_due_ms,
        };
        (index.get(), summary)
    });
    LedgerState {
        updated: ledger.updated.get(),
        finished: ledger.cursor.get().saturating_sub(ledger.unfinished()) + cancelled,
        deliveries: jobs.clone().map(|job| u64::from(job.deliveries)).sum(),
        has_workers: has_workers || jobs.any(|job| matches!(job.stage, Stage::Held(..))),
        jobs: if has_details {
            Encoded::of(&ledger.encode_jobs())
        } else {
            Encoded::default()
        },
        endings: if has_details {
            Encoded::of(&ledger.endings.encode())
        } else {
            Encoded::default()
        },
        timetables: timetables.collect(),
    }
}

pub(super) async fn read_timetable(
    context: RequestContext<'_>,
    partition: PartitionId,
    term: u32,
    index: u64,
    remaining: u32,
) -> Result<Encoded, ControlError> {
    permit_to_read(context, partition)?;
    let request = MirrorRequest::Timetable(Term(term), LogIndex(index));
    let MirrorAnswer::Timetable(plan) = ask(context, partition, request).await? else {
        unreachable!("the answer matches its request");
    };
    let read = blocking(move || plan.read()).await;
    let read = read.ok_or_else(|| ControlError::unavailable(ShardError::Closing))?;
    let entry = read.map_err(ControlError::unavailable)?.pop();
    let last = entry.and_then(|entry| {
        let mut jobs = DueJob::decode_list(&entry.value)?;
        Some(jobs.split_off(jobs.len().checked_sub(remaining as usize)?))
    });
    let last = last
        .ok_or_else(|| ControlError::unavailable("the entry has no such list of delayed jobs"))?;
    Ok(Encoded::of(&DueJob::encode_list(last)))
}

pub(super) async fn write(
    context: RequestContext<'_>,
    _: Permit<op::Alter, Cluster>,
    partition: PartitionId,
    source: &MirrorSource,
    term: u32,
    json: &[u8],
) -> Result<u64, ControlError> {
    if find(&context.node.image(), partition.topic_id)?
        .settings
        .mirror
        .as_ref()
        != Some(source)
    {
        return Err(ControlError::unavailable("the mirror is in another phase"));
    }
    let change =
        (json.len() <= CHANGE_BYTES_MAX).then(|| decode(serde_json::from_slice(json).ok()?));
    let invalid =
        || ControlError::refused("the state of the share groups is invalid; check the versions");
    let step = ShareStep {
        generation: source.generation,
        term: Term(term),
        change: change.flatten().ok_or_else(invalid)?,
    };
    match ask(context, partition, MirrorRequest::Step(step)).await? {
        MirrorAnswer::Written(index) => Ok(index.get()),
        _ => unreachable!("the answer matches its request"),
    }
}

fn decode(change: shares::ShareChange) -> Option<ShareChange> {
    Some(match change {
        shares::ShareChange::Timetable(list) => {
            ShareChange::Timetable(DueJob::decode_list(&list.bytes()?)?)
        }
        shares::ShareChange::Ledger {
            group,
            expected,
            jobs,
            endings,
            timetables,
        } => ShareChange::Ledger {
            group: group.into(),
            expected: expected.map(LogIndex),
            ledger: match jobs {
                Some(jobs) => Some(Ledger {
                    timetables: timetables.into_iter().map(timetable_of).collect(),
                    endings: Endings::decode(&endings.bytes()?)?,
                    ..Ledger::decode_jobs(&jobs.bytes()?)?
                }),
                None => None,
            },
        },
        shares::ShareChange::Ids { ids, compared, .. } => {
            let compared = Offset(compared.start)..Offset(compared.end);
            ShareChange::Ids(compared, IdList::decode(&ids.bytes()?)?)
        }
    })
}

fn timetable_of((index, summary): (u64, TimetableSummary)) -> (LogIndex, Timetable) {
    let timetable = Timetable {
        remaining: summary.remaining,
        first_due_ms: summary.first_due_ms,
        last_due_ms: summary.last_due_ms,
        offsets: Offset(summary.first_offset)..Offset(summary.end_offset),
    };
    (LogIndex(index), timetable)
}
