//! `laminarmq topic restore`: starts a restore in the brokers, and follows it.

use clap::Args;
use laminarmq_client::clock;
use laminarmq_control::messages::{Remaining, Request};
use laminarmq_control::restores::{NewRestore, RestorePlan, RestoreProgress, RestoreRequest};
use laminarmq_control::topic_parts::TopicPart;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless, human};
use serde_json::json;

use super::skipped_groups::SkippedGroups;
use crate::backup::{PointArgs, time_text};
use crate::moves::{self, Control, Meter, POLL_INTERVAL};
use crate::{BrokerArgs, JsonArgs, names};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq topic restore orders               a deleted topic with its groups, or a queue with its dead letters
  laminarmq topic restore orders --at @-2h --as orders-before
  laminarmq topic restore orders --dry-run

If the backup has several topics of that name, as after a producer has created a deleted one again,
--point or --at must say which one is meant.

A group that has members, or has committed in the meantime, is moved only after a question. If one is left
without its offsets, the command names it and exits with 1.

The brokers read their backup themselves, and go on after Ctrl-C. Repeat the command to follow them again,
or delete the new topic to cancel. For a file of `topic export`, use `topic import`.";

#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    /// Name of the topic or the queue in the backup
    #[arg(value_name = "NAME", value_parser = names::topic)]
    name: String,
    /// Name of the new topic, which must not exist [default: the same]
    #[arg(long = "as", value_name = "NEW", value_parser = names::topic)]
    target: Option<String>,
    #[command(flatten)]
    point: PointArgs,
    /// Restore the offsets of consumer groups under a new name too
    #[arg(long)]
    groups: bool,
    /// Do not restore the offsets of consumer groups
    #[arg(long, conflicts_with = "groups")]
    no_groups: bool,
    /// Go on if these parts cannot be restored: schemas or dead-letters
    #[arg(long, value_name = "PART", value_delimiter = ',')]
    without: Vec<TopicPart>,
    /// Do not ask before a group loses offsets that it has committed in the new topic
    #[arg(short, long)]
    yes: bool,
    /// Only show what would be restored
    #[arg(long)]
    dry_run: bool,
    /// Return once the restore has started
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(crate) json: JsonArgs,
}

impl RestoreArgs {
    fn target(&self) -> &str {
        self.target.as_ref().unwrap_or(&self.name)
    }

    fn request(&self) -> Request {
        Request::Restore(RestoreRequest::Start(NewRestore {
            source: self.name.clone(),
            target: self.target().to_owned(),
            history: self.point.history.map(|it| it.0),
            point: self.point.point,
            at_ms: self.point.at,
            allows_partial: self.point.allow_partial,
            with_groups: self.groups || (self.target() == self.name && !self.no_groups),
            without: self.without.clone(),
            dry_run: self.dry_run,
        }))
    }
}

pub(super) async fn run(args: &RestoreArgs) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    let mut control = Control::open(&client).await?;
    let plan: RestorePlan = control.call(args.request()).await?;
    for warning in &plan.warnings {
        output::warn(Harmless::Decided, warning);
    }
    let mut text = describe(args, &plan);
    let mut skipped = SkippedGroups::new(args.yes);
    let waits = !args.dry_run && !args.no_wait;
    if waits {
        output::note(text);
        let progress = follow(&mut control, &plan).await?;
        skipped
            .settle(&mut control, args.target(), plan.topic_id, progress)
            .await?;
        for letters in &plan.dead_letters {
            let request = Request::Restore(RestoreRequest::Progress(letters.topic_id));
            let progress = control.call(request).await?;
            skipped
                .settle(&mut control, &letters.topic, letters.topic_id, progress)
                .await?;
        }
        text = format!(
            "restored topic `{}`; nothing in it expires until `laminarmq backup resume-expiry`",
            args.target()
        );
    }
    let value = json!({
        "topic": args.target(),
        "source": args.name,
        "restored": waits || plan.is_complete,
        "history": plan.history,
        "point": plan.point,
        "time_ms": plan.time_ms,
        "partitions": plan.partitions,
        "incomplete_partitions": plan.incomplete_partitions,
        "replicas": plan.replicas,
        "bytes": plan.bytes,
        "tier_bytes": plan.tier_bytes,
        "schemas": plan.schemas,
        "dead_letters": dead_letters(&plan),
        "skipped_groups": skipped.reasons(),
        "warnings": plan.warnings,
    });
    let printed = moves::print(args.json.json, &value, text);
    skipped.finish().and(printed)
}

fn dead_letters(plan: &RestorePlan) -> Vec<&str> {
    let topics = plan.dead_letters.iter();
    topics.map(|letters| letters.topic.as_str()).collect()
}

fn describe(args: &RestoreArgs, plan: &RestorePlan) -> String {
    let verb = match (plan.continues, args.dry_run) {
        (true, _) if plan.is_complete => "only skipped groups are left of",
        (true, _) => "still restoring",
        (false, true) => "would restore",
        (false, false) => "restoring",
    };
    let counts = [
        (plan.partitions, "partition"),
        (plan.incomplete_partitions, "incomplete one"),
        (plan.replicas, "replica"),
        (plan.schemas, "missing schema"),
    ];
    let counts = counts
        .iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, noun)| human::plural(*count as u64, noun));
    let tiered = match plan.tier_bytes {
        0 => String::new(),
        bytes => format!("; {} in its tier stay in the backup", human::bytes(bytes)),
    };
    let letters = match dead_letters(plan).join("` and `") {
        names if names.is_empty() => names,
        names => format!("; with the dead letters in `{names}`"),
    };
    format!(
        "{verb} topic `{}` from point {} of {}: {}, {}{tiered}{letters}",
        args.target(),
        plan.point,
        time_text(plan.time_ms),
        human::bytes(plan.bytes),
        Vec::from_iter(counts).join(", ")
    )
}

async fn follow(control: &mut Control, plan: &RestorePlan) -> Result<RestoreProgress, Failure> {
    let mut meter = Meter::labelled("restoring");
    loop {
        let request = Request::Restore(RestoreRequest::Progress(plan.topic_id));
        let progress: RestoreProgress = control.call(request).await?;
        if progress.is_complete {
            return Ok(progress);
        }
        if let Some(reason) = progress.failure {
            return Err(Failure::failed(format_args!("the restore has paused on {reason}"))
                .hint("the node tries again later, or when you repeat this command; delete the new topic to cancel"));
        }
        meter.show(Remaining {
            partitions: plan.partitions.saturating_sub(progress.copied.len()) as u64,
            bytes: plan.bytes.saturating_sub(progress.bytes),
            blocked: 0,
        });
        clock::pause(POLL_INTERVAL).await;
    }
}
