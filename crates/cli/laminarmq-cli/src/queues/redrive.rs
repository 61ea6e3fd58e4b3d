//! `laminarmq queue redrive`.

use clap::Args;
use std::pin::pin;
use std::time::Duration;

use laminarmq_client::clock;
use laminarmq_control::queues::{JobId, QueueAction, QueueError, RedriveStep};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Out, human};
use serde_json::json;

use super::target::{Queue, Target};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq queue peek dlq.mails      look at the dead letters first
  laminarmq queue redrive mails
  laminarmq queue redrive mails 0-3   only this letter, as `peek` names it

Each becomes a new job at the end of the queue, with all of its deliveries. Jobs that fail again
meanwhile stay among the dead letters. An interrupted redrive loses none, and may send some twice.";

/// A step takes about two seconds unless the queue rejects jobs.
const STALL_REPORTED_AFTER: Duration = Duration::from_secs(5);

#[derive(Debug, Args)]
pub(crate) struct RedriveArgs {
    #[command(flatten)]
    pub(super) target: Target,
    /// Partition and offset of each dead letter to move, such as 0-3 [default: all]
    #[arg(value_name = "LETTER", help_heading = None)]
    letters: Vec<JobId>,
}

pub(super) async fn run(RedriveArgs { target, letters }: &RedriveArgs) -> Result<(), Failure> {
    let queue = target.connect().await?;
    let mut total = RedriveStep::default();
    let ended = if letters.is_empty() {
        move_all(&queue, &mut total).await
    } else {
        move_selected(&queue, letters, &mut total).await
    };
    let ended = queue.explain(ended).await;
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

async fn move_selected(
    queue: &Queue,
    letters: &[JobId],
    total: &mut RedriveStep,
) -> Result<(), QueueError> {
    for letter in letters {
        let skip_reason = match queue
            .change::<RedriveStep>(QueueAction::RedriveLetter(*letter))
            .await
        {
            Err(QueueError::Job(refusal)) => Some(refusal.to_string()),
            result => result?.skip_reason,
        };
        if let Some(reason) = skip_reason {
            total.skipped += 1;
            total.skip_reason = Some(format!("letter {letter}: {reason}"));
        } else {
            total.moved += 1;
        }
    }
    Ok(())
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
