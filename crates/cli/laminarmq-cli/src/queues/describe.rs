//! `laminarmq queue list` and `laminarmq queue describe`. A number that a leader has not reported is never shown as 0.

use std::slice;
use std::time::Duration;

use clap::Args;
use laminarmq_control::queues::{Counts, Order, PartitionProgress, QueueDescription, QueuePolicy};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{self, Harmless, Out, human};
use serde_json::{Value, json};

use super::client::QueueClient;
use super::target::Target;
use super::times;
use crate::gaps::Gaps;
use crate::values::quantity;
use crate::{BrokerArgs, JsonArgs};

pub(super) const LIST_EXAMPLES: &str = "\
Examples:
  laminarmq queue list
  laminarmq queue list --json | jq -r '.[] | select(.dead > 0) | .queue'

`laminarmq queue describe --help` explains the columns. RATE, BURST and SCHEDULES appear if a queue
has them.";

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq queue describe mails
  laminarmq queue describe mails --json | jq .unfinished

Ready jobs wait for a worker, or for an earlier job with their key. Held ones have a worker, and
delayed ones wait for their time or for a retry. Failed jobs are moving to the dead letters, and
dead ones have arrived there.
A note says if the numbers are estimates, as in a very long queue.";

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

pub(super) async fn list(args: &ListArgs) -> Result<(), Failure> {
    let client = QueueClient::new(args.brokers.connect().await?).await?;
    let queues = laminarmq_admin::queues::list(&client.cluster).await;
    let queues =
        queues.map_err(|error| Failure::failed(format_args!("cannot list the queues: {error}")))?;
    let mut out = Out::stdout();
    if args.json.json {
        out.json(&queues.iter().map(queue_json).collect())?;
    } else {
        out.table(&table_with(&queues, &optional_columns(&queues)))?;
    }
    out.flush()?;
    report_problems(&queues, args.json)
}

pub(super) async fn run(target: &Target) -> Result<(), Failure> {
    let queue = target.connect().await?.describe().await?;
    let mut out = Out::stdout();
    if target.json.json {
        out.json(&queue_json(&queue))?;
    } else {
        page(&queue).print(&mut out)?;
    }
    out.flush()?;
    report_problems(slice::from_ref(&queue), target.json)
}

/// Fails if a partition is missing.
fn report_problems(queues: &[QueueDescription], json: JsonArgs) -> Result<(), Failure> {
    let mut gaps = Gaps::default();
    for queue in queues {
        for problem in queue.problems.iter().filter(|_| !json.json) {
            output::warn(
                Harmless::Found,
                format_args!("queue `{}`: {problem}", queue.name),
            );
        }
        if !json.json {
            print_notes(queue);
        }
        let silent = (0..)
            .zip(&queue.partitions)
            .filter(|(_, progress)| progress.is_none());
        gaps.silent_leaders(&queue.name, silent.map(|(partition, _)| partition));
    }
    gaps.report("the numbers of jobs are incomplete")
}

fn print_notes(queue: &QueueDescription) {
    let name = &queue.name;
    if queue.policy.is_paused {
        let end = pause_end(&queue.policy);
        output::note(format_args!(
            "queue `{name}` is paused{end}; `laminarmq queue resume {name}` continues it"
        ));
    }
    if queue.counts.is_some_and(|counts| counts.is_estimate) {
        output::note(format_args!("the numbers of queue `{name}` are estimates"));
    }
}

/// Empty unless the pause ends by itself.
fn pause_end(policy: &QueuePolicy) -> String {
    let end = policy.paused_until_ms.map(times::in_utc);
    end.map(|time| format!(" until {time}")).unwrap_or_default()
}

/// A heading, and the cell of a queue that has a value for it.
type Column = (&'static str, fn(&QueueDescription) -> Option<String>);

/// Those for which at least one of the queues has a value.
fn optional_columns(queues: &[QueueDescription]) -> Vec<Column> {
    let mut columns: Vec<Column> = vec![
        ("RATE", |queue| Some(queue.policy.rate?.to_string())),
        ("BURST", |queue| Some(queue.policy.burst?.to_string())),
        ("SCHEDULES", |queue| {
            (queue.schedules > 0).then(|| queue.schedules.to_string())
        }),
    ];
    columns.retain(|(_, cell)| queues.iter().any(|queue| cell(queue).is_some()));
    columns
}

pub(super) fn table(queues: &[QueueDescription]) -> Table {
    table_with(queues, &[])
}

fn table_with(queues: &[QueueDescription], further: &[Column]) -> Table {
    let mut columns = vec![
        ("QUEUE", Align::Left),
        ("READY", Align::Right),
        ("HELD", Align::Right),
        ("DELAYED", Align::Right),
        ("FAILED", Align::Right),
        ("DEAD", Align::Right),
        ("OLDEST", Align::Right),
    ];
    columns.extend(further.iter().map(|(heading, _)| (*heading, Align::Right)));
    let mut table = Table::new(&columns);
    for queue in queues {
        let counts = by_state(queue.counts).map(|(_, count)| human::or_dash(count));
        let mut cells = vec![queue.name.clone()];
        cells.extend(counts);
        cells.extend([human::or_dash(queue.dead), oldest(queue)]);
        cells.extend(further.iter().map(|(_, cell)| human::or_dash(cell(queue))));
        table.row(cells);
    }
    table
}

fn by_state(counts: Option<Counts>) -> [(&'static str, Option<u64>); 4] {
    [
        ("ready", counts.map(|counts| counts.ready)),
        ("held", counts.map(|counts| counts.held)),
        ("delayed", counts.map(|counts| counts.delayed)),
        ("failed", counts.map(|counts| counts.failed)),
    ]
}

fn oldest(queue: &QueueDescription) -> String {
    human::or_dash(queue.oldest_age_ms.map(|age| human::elapsed(age / 1000)))
}

fn page(queue: &QueueDescription) -> Page {
    let mut page = Page::default();
    page.table(table(slice::from_ref(queue)));
    page.line("");
    let size = [
        ("schedules", queue.schedules.to_string()),
        ("partitions", queue.partitions.len().to_string()),
        ("replicas", queue.replicas.to_string()),
    ];
    for (name, value) in policy_lines(&queue.policy).into_iter().chain(size) {
        page.line(format_args!("{name:16}{value}"));
    }
    page
}

pub(super) fn policy_lines(policy: &QueuePolicy) -> [(&'static str, String); 14] {
    let time = |millis| quantity::exact_duration(Duration::from_millis(millis));
    let or_unlimited = |limit: Option<String>| limit.unwrap_or_else(|| String::from("unlimited"));
    let order = match policy.order {
        Order::None => "none",
        Order::Key => "key",
    };
    let paused = match policy.paused_until_ms {
        _ if !policy.is_paused => String::from("no"),
        Some(end_ms) => format!("until {}", times::in_utc(end_ms)),
        None => String::from("yes"),
    };
    [
        (
            "max deliveries",
            or_unlimited(policy.deliveries_max.map(|max| max.to_string())),
        ),
        ("backoff", time(policy.backoff_ms)),
        ("max backoff", time(policy.backoff_max_ms)),
        ("lease", time(policy.lease_ms)),
        ("order", order.to_owned()),
        ("max delay", human::or_dash(policy.delay_max_ms.map(time))),
        (
            "max bytes",
            or_unlimited(policy.bytes_max.map(quantity::exact_bytes)),
        ),
        (
            "max held",
            or_unlimited(policy.held_max.map(|max| max.to_string())),
        ),
        ("rate", or_unlimited(policy.rate.map(String::from))),
        ("burst", human::or_dash(policy.burst)),
        ("id window", human::or_dash(policy.id_window_ms.map(time))),
        ("partitioner", human::or_dash(policy.partitioner.as_ref())),
        ("paused", paused),
        (
            "dead letters",
            human::or_dash(policy.dead_letter_topic.as_ref()),
        ),
    ]
}

fn queue_json(queue: &QueueDescription) -> Value {
    let policy = &queue.policy;
    let partitions = queue.partitions.iter().enumerate();
    let partitions =
        partitions.map(|(partition, progress)| partition_json(partition, progress.as_ref()));
    let object = json!({
        "queue": queue.name,
        "dead": queue.dead,
        "oldest_age_ms": queue.oldest_age_ms,
        "max_deliveries": policy.deliveries_max,
        "backoff_ms": policy.backoff_ms,
        "max_backoff_ms": policy.backoff_max_ms,
        "lease_ms": policy.lease_ms,
        "order": policy.order,
        "max_delay_ms": policy.delay_max_ms,
        "max_bytes": policy.bytes_max,
        "max_held": policy.held_max,
        "rate": policy.rate,
        "burst": policy.burst,
        "id_window_ms": policy.id_window_ms,
        "partitioner": policy.partitioner,
        "paused": policy.is_paused,
        "paused_until_ms": policy.paused_until_ms,
        "schedules": queue.schedules,
        "dead_letter_topic": policy.dead_letter_topic,
        "replicas": queue.replicas,
        "partitions": partitions.collect::<Value>(),
        "problems": queue.problems,
    });
    with_counts(object, queue.counts)
}

fn partition_json(partition: usize, progress: Option<&PartitionProgress>) -> Value {
    let object = json!({
        "partition": partition,
        "start_offset": progress.map(|progress| progress.start_offset),
        "end_offset": progress.map(|progress| progress.end_offset),
    });
    with_counts(object, progress.map(|progress| progress.counts))
}

fn with_counts(mut object: Value, counts: Option<Counts>) -> Value {
    for (state, count) in by_state(counts) {
        object[state] = count.into();
    }
    object["estimated"] = counts.is_some_and(|counts| counts.is_estimate).into();
    object["unfinished"] = counts.map(Counts::unfinished).into();
    object
}
