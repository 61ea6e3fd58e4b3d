//! `laminarmq queue redrive`.

use std::pin::pin;
use std::time::Duration;

use laminarmq_client::clock;
use laminarmq_control::queues::{QueueAction, QueueError, RedriveStep};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Out, human};
use serde_json::json;

use super::target::{Queue, Target};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq queue peek dlq.mails      look at the dead letters first
  laminarmq queue redrive mails

Each becomes a new job at the end of the queue, with all of its deliveries. Jobs that fail again
meanwhile stay among the dead letters. An interrupted redrive loses none, and may send some twice.";

/// A step takes about two seconds unless the queue rejects jobs.
const STALL_REPORTED_AFTER: Duration = Duration::from_secs(5);

pub(super) async fn run(target: &Target) -> Result<(), Failure> {
    let queue = target.connect().await?;
    let mut total = RedriveStep::default();
    let ended = queue.explain(move_all(&queue, &mut total).await).await;
    let moved = human::plural(total.moved, "dead letter");
    ended.map_err(|failure| match total.moved {
        0 => failure,
        _ => failure.also(format_args!(
            "moved {moved} before that; repeat the command for the rest"
        )),
    })?;
    let mut out = Out::stdout();
    if target.json.json {
        out.json(&json!({ "queue": queue.name, "moved": total.moved, "skipped": total.skipped }))?;
    } else {
        out.line(format_args!("moved {moved} to queue `{}`", queue.name))?;
    }
    out.flush()?;
    let Some(reason) = total.skip_reason else {
        return Ok(());
    };
    let skipped = human::plural(total.skipped, "dead letter");
    Err(Failure::failed(format_args!("{skipped} could not be moved")).hint(reason))
}

async fn move_all(queue: &Queue, total: &mut RedriveStep) -> Result<(), QueueError> {
    let mut cursor = None;
    loop {
        let step = move_some(queue, cursor).await?;
        total.moved = total.moved.saturating_add(step.moved);
        total.skipped = total.skipped.saturating_add(step.skipped);
        total.skip_reason = step.skip_reason.or(total.skip_reason.take());
        cursor = step.next;
        if cursor.is_none() {
            return Ok(());
        }
    }
}

async fn move_some(queue: &Queue, cursor: Option<String>) -> Result<RedriveStep, QueueError> {
    let mut moving = pin!(queue.change(QueueAction::Redrive { cursor }));
    tokio::select! {
        step = &mut moving => return step,
        () = clock::pause(STALL_REPORTED_AFTER) => {}
    }
    output::note(format_args!(
        "waiting for queue `{}`; `laminarmq queue describe` shows its problems",
        queue.name
    ));
    moving.await
}
