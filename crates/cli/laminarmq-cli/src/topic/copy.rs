//! `laminarmq topic copy`.

mod copier;
mod plan;

use clap::Args;
use laminarmq_client::ClientError;
use laminarmq_control::queues::DEAD_LETTER_PREFIX;
use laminarmq_query::quoting::{shell_flag, shell_word};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{Out, human};
use serde_json::json;

use self::copier::End;
use self::plan::{Clusters, Copied, Plan};
use crate::brokers::TargetArgs;
use crate::interrupt::Interrupt;
use crate::isolation::{IsolationArgs, check_complete};
use crate::registry::{RegistryArgs, TargetRegistryArgs};
use crate::transfer::{LossArgs, Outcome, PartArgs, copy_group, queue_parts};
use crate::{BrokerArgs, JsonArgs};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq topic copy orders orders-2
  laminarmq topic copy orders orders --to-brokers 10.0.0.5:9092
  laminarmq topic copy orders orders -b kafka:9092 --to-brokers 127.0.0.1:9092     from Kafka

Keys, values, headers, timestamps and compression are kept. If both topics have the same number of
partitions, each record keeps its partition; otherwise its key selects one. A missing target is
created like the source. Committed records that exist at the start of the command are copied; they
get new offsets. Configs of the target that would reject or change a record are suspended until the
end. Old records do not expire in a new target until `laminarmq backup resume-expiry`; an existing
one rejects records that are older than its retention.

Run the same command again to continue after an interruption, or to copy the records that are new
since then: none is lost or repeated. This needs the same number of partitions. From a compacted
topic, records may be repeated after a crash. The command fails if the source has another history
than the copy, as after a restore, if it has deleted records before they were copied, or if an open
transaction holds back records.

The target gets the schemas of the records, with the same ids. A queue gets the settings, the
unfinished jobs, the dead letters and the schedules of another one; the schedules are paused. The
command fails if the target cannot get one of these parts, until --without leaves it out.";

#[derive(Debug, Args)]
pub(crate) struct CopyArgs {
    /// Source topic
    #[arg(value_name = "FROM")]
    from: String,
    /// Destination topic; created if missing
    #[arg(value_name = "TO")]
    to: String,
    #[command(flatten)]
    target: TargetArgs,
    /// Copy even if the destination topic already has records
    #[arg(long)]
    append: bool,
    /// From a queue to a queue, also copy the finished jobs, which workers then run again
    #[arg(long)]
    all_jobs: bool,
    #[command(flatten)]
    parts: PartArgs,
    #[command(flatten)]
    losses: LossArgs,
    #[command(flatten)]
    isolation: IsolationArgs,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(crate) json: JsonArgs,
    #[command(flatten)]
    registry: RegistryArgs,
    #[command(flatten)]
    to_registry: TargetRegistryArgs,
}

/// What a queue has got besides its jobs.
#[derive(Default)]
struct Carried {
    dead_letters: u64,
    schedules: Vec<String>,
}

pub(super) async fn run(args: &CopyArgs) -> Result<(), Failure> {
    let mut interrupt = Interrupt::listen()?;
    if !args.target.is_given() && args.from == args.to {
        let what = "a topic cannot be copied to itself";
        return Err(Failure::usage(what).hint("name another, or another cluster with --to-brokers"));
    }
    let source = args.isolation.connect(&args.brokers).await?;
    let target = match args.target.connect().await? {
        Some(target) => target,
        None => args.brokers.connect().await?,
    };
    let clusters = Clusters {
        args,
        source: &source,
        target: &target,
    };
    let plan = Box::pin(Plan::make(clusters, &args.from, &args.to, &args.parts)).await?;
    let letter_target = format!("{DEAD_LETTER_PREFIX}{}", args.to);
    let letter_parts = args.parts.of_dead_letters();
    let letters = match plan.dead_letters().await? {
        Some(topic) => {
            Some(Box::pin(Plan::make(clusters, &topic, &letter_target, &letter_parts)).await?)
        }
        None => None,
    };
    let config = plan.description.config.clone();
    let copied = Box::pin(plan.run(&mut interrupt)).await?;
    let mut carried = Carried::default();
    let carrying = async {
        if let Some(letters) = letters {
            queue_parts::add_former_names(&target, &args.to, &args.from, &config.configs).await?;
            let copied = Box::pin(letters.run(&mut interrupt)).await?;
            carried.dead_letters = copied.outcome.summary.records();
            check(
                copied,
                &format!("{DEAD_LETTER_PREFIX}{}", args.from),
                &letter_target,
            )?;
        }
        if let Some(queue) = &config.queue {
            carried.schedules = queue.copy_schedules(&target, &args.to, &args.parts).await?;
        }
        Ok::<_, Failure>(())
    };
    let of_queue = if copied.is_clean() {
        carrying.await
    } else {
        drop(carrying);
        Ok(())
    };
    let printed = report(args, &copied, &carried, of_queue.is_ok());
    check(copied, &args.from, &args.to)
        .and(of_queue)
        .and(printed)
}

fn report(
    args: &CopyArgs,
    copied: &Copied,
    carried: &Carried,
    has_all_parts: bool,
) -> Result<(), Failure> {
    let summary = &copied.outcome.summary;
    let mut out = Out::stdout();
    if args.json.json {
        let mut object = json!({
            "from": args.from,
            "to": args.to,
            "records": summary.records(),
            "refused": summary.refused_count,
            "dead_letters": carried.dead_letters,
            "schedules": carried.schedules,
            "complete": copied.is_clean() && has_all_parts && copied.open_transactions.is_empty(),
            "open_transactions": copied.open_transactions,
        });
        copied.losses.add_to(&mut object);
        out.json(&object)?;
    } else {
        let records = human::plural(summary.records(), "record");
        let letters = match carried.dead_letters {
            0 => String::new(),
            count => format!(", and {}", human::plural(count, "dead letter")),
        };
        out.line(format_args!(
            "copied {records} of `{}` to `{}`{letters}",
            args.from, args.to
        ))?;
    }
    out.flush()
}

/// Fails if the copy is incomplete.
fn check(copied: Copied, from: &str, to: &str) -> Result<(), Failure> {
    failure((from, to), copied.outcome, copied.end, copied.is_resumable).map_or(Ok(()), Err)?;
    check_complete("copy", &copied.open_transactions)
}

/// The reason why the copy is incomplete.
fn failure(
    (from, to): (&str, &str),
    outcome: Outcome,
    end: End,
    is_resumable: bool,
) -> Option<Failure> {
    let Outcome { summary, failure } = outcome;
    if failure.is_some() {
        return failure;
    }
    let again = if is_resumable {
        String::from("run the same command again to continue")
    } else {
        format!("`{to}` has a part of the records: copy to a new topic")
    };
    if let Some(unwritten) = summary.failures.first() {
        let what = format_args!("the copy is incomplete: {}", unwritten.error);
        return Some(Failure::failed(what).hint(again));
    }
    if let Some(refused) = summary.refused.first() {
        let count = human::plural(summary.refused_count, "record");
        let what = format_args!("{count} of `{from}` rejected: {}", refused.error);
        return Some(Failure::failed(what).hint(match end {
            End::Source => "all others are copied",
            _ => "the copy is incomplete",
        }));
    }
    let what = match end {
        End::Source => return None,
        End::Doubtful(failure) => return Some(failure),
        End::Interrupted => String::from("interrupted: the copy is incomplete"),
        End::Unread(error @ ClientError::OtherHistory { .. }) if is_resumable => {
            return Some(Failure::failed(error).hint(format_args!(
                "copy to a new topic, since `{to}` may have records that the source has lost; or, to add all records \
                 again, run `laminarmq group delete {group} {topic}` at the destination, then this command \
                 with --append",
                group = shell_word(copy_group(from)),
                topic = shell_flag("--topic", to),
            )));
        }
        End::Unread(error) => format!("the copy is incomplete: {error}"),
        End::Unwritten => String::from("the copy is incomplete"),
    };
    Some(Failure::failed(what).hint(again))
}
