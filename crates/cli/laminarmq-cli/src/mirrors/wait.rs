//! Keeps the state of groups behind the records.

use laminarmq_client::clock;
use laminarmq_control::mirrors::{Remark, Severity};

use super::context::{Followed, Mirror, Role};
use super::duties::Duty;
use super::hold::Hold;
use super::limits::{DELAY_NOTED_MS, RETRY_PAUSE};
use super::names::quoted;

/// Waits until the target has all records that the source has now. Any of them may be the output of what `groups` have consumed.
pub(super) async fn await_records<'a>(
    mirror: &Mirror,
    duty: Duty,
    groups: impl IntoIterator<Item = &'a String>,
) {
    let read_ms = mirror.now_ms();
    let groups = quoted(groups);
    // A promotion has copied all records before.
    if groups.is_empty() || mirror.role == Role::Promoter {
        return;
    }
    let state = match duty {
        Duty::Groups => "offsets of groups",
        _ => "jobs of queues and share groups",
    };
    loop {
        let behind = mirror
            .followed
            .borrow()
            .values()
            .filter_map(|it| first_behind(it, read_ms))
            .min();
        let is_done = behind.is_none() && mirror.scanned_ms.get() > read_ms;
        let remark = behind
            .filter(|_| mirror.now_ms() - read_ms > DELAY_NOTED_MS)
            .map(|(severity, name)| Remark {
                severity,
                text: format!(
                    "the {state} wait for the records of {name}, which holds back {groups}"
                ),
                is_outage: false,
            });
        mirror.duties.borrow_mut().set_wait(duty, remark);
        if is_done {
            return;
        }
        clock::pause(RETRY_PAUSE).await;
    }
}

/// Names the topic or one of its partitions. It is a problem if that has stopped.
fn first_behind(
    Followed { topic, partitions }: &Followed,
    read_ms: i64,
) -> Option<(Severity, String)> {
    match *topic.loss.borrow() {
        // The source has none of their records any more.
        Some(Hold::Deleted | Hold::Recreated) => None,
        Some(_) => Some((Severity::Problem, format!("`{}`", topic.name))),
        None => {
            let behind = partitions
                .iter()
                .filter(|partition| !partition.has_passed(read_ms));
            let first = behind.min_by_key(|partition| !partition.has_stopped())?;
            let severity = if first.has_stopped() {
                Severity::Problem
            } else {
                Severity::Note
            };
            Some((severity, first.to_string()))
        }
    }
}
