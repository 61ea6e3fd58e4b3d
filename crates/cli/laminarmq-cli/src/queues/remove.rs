//! `laminarmq queue purge` and `laminarmq queue delete`. Both show the jobs and ask, unless it is known that there are none.
//! Without `--yes`, they remove no job that they have not shown.

use std::slice;

use clap::Args;
use laminarmq_admin::queues;
use laminarmq_control::queues::{
    Counts, DeadLetters, Purged, QueueAction, QueueDescription, QueueError, RemovedIds,
};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::{self, Harmless, Out, human};
use serde_json::json;

use super::describe;
use super::target::Target;
use crate::backup::missed_points;
use crate::confirm::ConfirmArgs;

pub(super) const PURGE_EXAMPLES: &str = "\
Examples:
  laminarmq queue purge mails              show the numbers of jobs, and ask
  laminarmq queue purge dlq.mails --yes    remove the dead letters of `mails`
  laminarmq queue purge mails --free-ids   so that jobs with the same ids can be sent at once

It removes ready, held, delayed and failed jobs, but none that arrives while it asks. Workers are
not stopped, and dead letters stay.";

pub(super) const DELETE_EXAMPLES: &str = "\
Examples:
  laminarmq queue delete mails             asks if it has unfinished jobs, dead letters or schedules
  laminarmq queue delete mails --keep-dead-letters --yes

`dlq.NAME` stays if another queue uses it. Deleted jobs cannot be recovered. If jobs or dead letters
arrive while it asks, it deletes nothing.";

#[derive(Debug, Args)]
pub(crate) struct PurgeArgs {
    /// Let new jobs have the ids of the removed ones at once; also of those that were cancelled or purged before
    #[arg(long, alias = "free-id")]
    free_ids: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    pub(super) target: Target,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Keep the queue `dlq.NAME`
    #[arg(long)]
    keep_dead_letters: bool,
    /// Succeed if the queue does not exist
    #[arg(long)]
    if_exists: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    pub(super) target: Target,
}

pub(super) async fn purge(args: &PurgeArgs) -> Result<(), Failure> {
    let queue = args.target.connect().await?;
    let ids = RemovedIds::free_if(args.free_ids);
    let name = &queue.name;
    let admin = &queue.client.cluster;
    let planned = queue.explain(queues::plan_purge(admin, name).await).await?;
    let described = planned.queue;
    let unfinished = described.counts.map(Counts::unfinished);
    let jobs = amount(unfinished, "unfinished job");
    if described.counts.is_some_and(|counts| counts.is_estimate) {
        output::note("the number of jobs is an estimate");
    }
    let has_nothing_to_do = unfinished == Some(0) && !args.confirm.yes && !args.free_ids;
    let confirm = ConfirmArgs {
        yes: args.confirm.yes || has_nothing_to_do,
        ..args.confirm
    };
    let mut out = Out::stdout();
    let freeing = if args.free_ids {
        ", and free the ids of all removed jobs"
    } else {
        ""
    };
    let question = format!("Remove {jobs} of queue `{name}`{freeing}?");
    let decision = confirm.decide(
        &plan(&described, &jobs),
        &question,
        args.target.json,
        &mut out,
    )?;
    let purged = if decision.applies() && !has_nothing_to_do {
        let bounds = (!args.confirm.yes).then_some(planned.bounds);
        let purge = queues::purge(admin, name, bounds, ids);
        let purged = missed_points::watch(admin, &[name], purge).await;
        queue.explain(purged).await?
    } else {
        Purged::default()
    };
    let removed = purged.jobs.unfinished();
    let freed_ids = if args.free_ids { purged.id_count } else { 0 };
    let taken_ids = purged.id_count - freed_ids;
    if args.target.json.json {
        out.json(&json!({
            "queue": name,
            "purged": decision.applies(),
            "unfinished": unfinished,
            "removed": removed,
            "taken_ids": taken_ids,
            "freed_ids": freed_ids,
        }))?;
    } else if decision.applies() {
        let freed = args
            .free_ids
            .then(|| format!(", and freed {}", human::plural(freed_ids, "id")));
        let removed = human::plural(removed, "job");
        out.line(format_args!(
            "removed {removed} of queue `{name}`{}",
            freed.unwrap_or_default()
        ))?;
        if taken_ids > 0 {
            output::note(format_args!(
                "the queue keeps {} until the id window ends; repeat the command with --free-ids to send such jobs again now, which also removes the jobs that were sent since",
                human::plural(taken_ids, "id")
            ));
        }
    }
    decision.finish("remove these jobs", &mut out)
}

pub(super) async fn delete(args: &DeleteArgs) -> Result<(), Failure> {
    let queue = args.target.connect().await?;
    let mut out = Out::stdout();
    let name = &queue.name;
    let admin = &queue.client.cluster;
    let dead_letters = if args.keep_dead_letters {
        DeadLetters::Keep
    } else {
        DeadLetters::Delete
    };
    let planned = match queues::plan_deletion(admin, name, dead_letters).await {
        Err(QueueError::Unknown) if args.if_exists => {
            if args.target.json.json {
                out.json(&json!({ "queue": name, "deleted": false }))?;
            } else {
                out.line(format_args!("there is no queue `{name}`"))?;
            }
            return out.flush();
        }
        result => queue.explain(result).await?,
    };
    let unfinished = planned.unfinished();
    let dead = planned.dead;
    for source in &planned.queue.sources {
        output::warn(
            Harmless::Decided,
            format_args!("queue `{source}` needs `{name}` for its dead letters"),
        );
    }
    let jobs = contents(&planned);
    let schedules = planned.queue.schedules;
    let is_empty = unfinished == Some(0) && dead == Some(0) && schedules == 0;
    let confirm = ConfirmArgs {
        yes: args.confirm.yes || is_empty,
        ..args.confirm
    };
    let question = format!("Delete queue `{name}` with {jobs}?");
    let decision = confirm.decide(
        &plan(&planned.queue, &jobs),
        &question,
        args.target.json,
        &mut out,
    )?;
    if decision.applies() {
        let deletion = async {
            if args.confirm.yes {
                queue
                    .change(QueueAction::Delete(planned.bounds.dead_letters))
                    .await
            } else {
                planned.bounds.apply(admin, name).await
            }
        };
        let deleted = missed_points::watch(admin, &[name], deletion).await;
        queue.explain(deleted).await?;
    }
    if args.target.json.json {
        out.json(&json!({ "queue": name, "deleted": decision.applies(), "unfinished": unfinished, "dead": dead, "schedules": schedules }))?;
    } else if decision.applies() {
        out.line(format_args!("deleted queue `{name}`"))?;
    }
    decision.finish("delete the queue", &mut out)
}

/// What goes with a queue.
fn contents(planned: &queues::DeletionPlan) -> String {
    let jobs = amount(planned.unfinished(), "unfinished job");
    let letters = amount(planned.dead, "dead letter");
    match planned.queue.schedules as u64 {
        0 => format!("{jobs} and {letters}"),
        count => format!("{jobs}, {letters} and {}", human::plural(count, "schedule")),
    }
}

fn amount(count: Option<u64>, noun: &str) -> String {
    count.map_or_else(
        || format!("an unknown number of {noun}s"),
        |count| human::plural(count, noun),
    )
}

fn plan(queue: &QueueDescription, jobs: &str) -> Page {
    let mut plan = Page::default();
    plan.line(format_args!("{jobs} to remove"));
    plan.table(describe::table(slice::from_ref(queue)));
    plan
}
