//! Sends the lag and the remarks of a run to the nodes of the target, and prints new remarks.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use laminarmq_client::clock;
use laminarmq_control::mirrors::{
    ITEMS_MAX, MirrorRequest, REMARKS_MAX, Remark, RunReport, SILENCE_MAX, TopicReport,
};
use laminarmq_text::output::{self, Harmless};
use tokio::time::timeout;

use super::context::{Followed, Mirror};
use super::limits::{DELAY_NOTED_MS, REPORT_INTERVAL, RETRY_PAUSE};
use super::partition::Partition;
use crate::values::quantity::exact_duration;

/// Maximum number of remarks on the partitions of a topic.
const NAMED_PARTITIONS_MAX: usize = 3;

/// A mirror that catches up within this time needs no note.
const CATCHING_UP_NOTED_MS: i64 = 1000;
const CATCHING_UP: &str = "topics have not caught up yet; until a first copy is complete, BEHIND counts from its start, and older \
    records and all offsets of groups are missing";

/// Never returns.
pub(super) async fn run(mirror: &Mirror, lag_max: Duration) {
    let mut printed = BTreeSet::new();
    loop {
        let report = of_run(mirror, lag_max);
        let remarks: BTreeSet<_> = all_remarks(&report).cloned().collect();
        for remark in remarks.difference(&printed) {
            if remark.is_problem() {
                output::warn(Harmless::Retried, &remark.text);
            } else {
                output::note(&remark.text);
            }
        }
        if printed.iter().any(Remark::is_problem) && !remarks.iter().any(Remark::is_problem) {
            output::note("the problems of the mirror have ended");
        }
        printed = remarks;
        send(mirror, report, SILENCE_MAX / 4).await;
        clock::pause(REPORT_INTERVAL).await;
    }
}

/// Keeps a new mirror from counting as silent before its first report.
pub(super) async fn announce(mirror: &Mirror, topic_id: [u8; 16]) {
    let report = RunReport {
        topics: vec![(topic_id, TopicReport::default())],
        remarks: Vec::new(),
    };
    send(mirror, report, RETRY_PAUSE).await;
}

/// A node that gets no reports says so in its health.
async fn send(mirror: &Mirror, mut report: RunReport, wait: Duration) {
    report.remarks.sort();
    report.remarks.truncate(REMARKS_MAX);
    let parts = Vec::from_iter(report.topics.chunks(ITEMS_MAX).map(|topics| {
        let part = RunReport {
            topics: topics.to_vec(),
            remarks: report.remarks.clone(),
        };
        [Bytes::from(
            serde_json::to_vec(&part).expect("plain fields always serialise"),
        )]
    }));
    let nodes = mirror.target.client.known_nodes();
    let sends = nodes.values().map(|node| async {
        for part in &parts {
            mirror
                .target
                .call::<()>(node, MirrorRequest::Report, part)
                .await
                .ok()?;
        }
        Some(())
    });
    drop(timeout(wait, join_all(sends)).await);
}

pub(super) fn all_remarks(report: &RunReport) -> impl Iterator<Item = &Remark> {
    report
        .topics
        .iter()
        .flat_map(|(_, topic)| &topic.remarks)
        .chain(&report.remarks)
}

pub(super) fn of_run(mirror: &Mirror, lag_max: Duration) -> RunReport {
    let followed = mirror.followed.borrow();
    let promoted = mirror.promoted.borrow();
    let (duties, now_ms) = (mirror.duties.borrow(), mirror.now_ms());
    let active = followed.values().map(|followed| {
        let mut report = of_topic(followed, lag_max, now_ms);
        let state_ms = duties
            .oldest()
            .0
            .unwrap_or(i64::MIN)
            .max(followed.topic.inherited_ms);
        report.lag_ms = report.lag_ms.max((now_ms - state_ms).max(0).unsigned_abs());
        (followed.topic.target_id, report)
    });
    let watched = promoted.iter().map(|view| {
        (
            view.topic_id,
            TopicReport {
                lag_records: Some(0),
                ..TopicReport::default()
            },
        )
    });
    let mut report = RunReport {
        topics: active.chain(watched).collect(),
        remarks: duties.remarks(now_ms),
    };
    if !followed.is_empty() && !all_remarks(&report).any(Remark::is_problem) {
        report
            .remarks
            .extend(duties.excess_lag(lag_max, mirror.started_ms(), now_ms));
    }
    report
}

/// Its lag is that of the records.
fn of_topic(
    Followed { topic, partitions }: &Followed,
    lag_max: Duration,
    now_ms: i64,
) -> TopicReport {
    let complete_ms = partitions
        .iter()
        .map(|partition| partition.complete_ms())
        .min();
    let lag_ms = (now_ms - complete_ms.unwrap_or(now_ms))
        .max(0)
        .unsigned_abs();
    let mut remarks = match &*topic.loss.borrow() {
        Some(loss) => vec![Remark::problem(format!(
            "the mirror of `{}` has stopped: {loss}",
            topic.name
        ))],
        None => of_partitions(partitions, now_ms),
    };

    let lag_records: Option<u64> = partitions
        .iter()
        .map(|partition| partition.lag_records())
        .sum();
    // The time in the bookmark of an idle partition is old until the first fetch.
    let is_measured = partitions
        .iter()
        .any(|partition| now_ms - partition.added_ms > DELAY_NOTED_MS);
    if Duration::from_millis(lag_ms) > lag_max
        && is_measured
        && !remarks.iter().any(Remark::is_problem)
    {
        remarks.push(Remark::problem(format!(
            "the mirror of `{}` is more than {} behind its source",
            topic.name,
            exact_duration(lag_max)
        )));
    }
    let is_catching_up = |it: &Rc<Partition>| {
        !it.has_caught_up()
            && it.lag_records() > Some(0)
            && now_ms - it.added_ms > CATCHING_UP_NOTED_MS
    };
    if remarks.is_empty() && partitions.iter().any(is_catching_up) {
        remarks.push(Remark::note(CATCHING_UP.to_owned()));
    }
    TopicReport {
        lag_records: lag_records.filter(|_| topic.is_live()),
        lag_ms,
        remarks,
    }
}

/// Of the partitions that have the same trouble, only the first is named.
fn of_partitions(partitions: &[Rc<Partition>], now_ms: i64) -> Vec<Remark> {
    let mut by_cause = BTreeMap::new();
    for partition in partitions {
        if let Some(remark) = of_partition(partition, now_ms) {
            let cause = partition
                .progress
                .borrow()
                .trouble
                .as_ref()
                .map(|trouble| trouble.hold.to_string());
            by_cause.entry((remark.severity, cause)).or_insert(remark);
        }
    }
    by_cause.into_values().take(NAMED_PARTITIONS_MAX).collect()
}

fn of_partition(partition: &Partition, now_ms: i64) -> Option<Remark> {
    let progress = partition.progress.borrow();
    if let Some(trouble) = progress
        .trouble
        .as_ref()
        .filter(|_| !partition.is_finished())
    {
        return trouble.remark(&format!("the mirror of {partition}"), now_ms);
    }
    let offset = progress.position?.end;
    (progress.awaits_transaction && now_ms - partition.complete_ms() > DELAY_NOTED_MS).then(|| {
        Remark::note(format!(
            "the mirror of {partition} waits for a transaction that is open at offset {offset} of the source; \
             `laminarmq transaction list` shows it there"
        ))
    })
}
