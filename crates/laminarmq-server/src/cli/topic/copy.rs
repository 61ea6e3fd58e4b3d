//! `laminarmq topic copy`.

use clap::Args;
use laminarmq_kafka::batch::Record;
use serde_json::json;

use crate::cli::interrupt::Interrupt;
use crate::cli::isolation::{IsolationArgs, warn_of_open_transactions};
use crate::cli::topic_config::TopicConfig;
use crate::cli::transfer::{Route, Transfer};
use crate::cli::{BrokerArgs, JsonArgs};
use crate::config::address::{self, Brokers};
use crate::failure::Failure;
use crate::output::progress::{Progress, Unit};
use crate::output::{Out, human};
use laminarmq_client::clock;
use laminarmq_client::{
    Assignment, Client, ClientError, ClientOptions, Consumer, Missing, Stopped, Summary, copied,
};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq topic copy orders orders-2
  laminarmq topic copy orders orders --to-brokers 10.0.0.5:9092
  laminarmq topic copy orders orders -b kafka:9092 --to-brokers 127.0.0.1:9092     from Kafka

Keys, values, headers and timestamps are kept. If both topics have the same number of partitions,
each record keeps its partition; otherwise its key selects one. A missing target is created like the
source. Records that exist at the start of the command are copied; they get new offsets.

Run the same command again to continue after an interruption, or to copy the records that are new
since then: none is lost or repeated. This needs the same number of partitions. From a compacted
topic, records may be repeated after an interruption.";

#[derive(Debug, Args)]
pub(in crate::cli) struct CopyArgs {
    /// Source topic
    #[arg(value_name = "FROM")]
    from: String,
    /// Destination topic; created if missing
    #[arg(value_name = "TO")]
    to: String,
    /// Brokers of the destination cluster [default: those of -b]
    #[arg(long, value_name = "HOST:PORT", value_parser = address::parse_brokers)]
    to_brokers: Option<Brokers>,
    /// Copy even if the destination topic already has records
    #[arg(long)]
    append: bool,
    #[command(flatten)]
    isolation: IsolationArgs,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(in crate::cli) json: JsonArgs,
}

#[expect(clippy::too_many_lines, reason = "older than the limit")]
pub(super) async fn run(args: &CopyArgs) -> Result<(), Failure> {
    let mut interrupt = Interrupt::listen()?;
    let source = args.isolation.connect(&args.brokers).await?;
    let target = match &args.to_brokers {
        Some(Brokers(brokers)) => Client::connect(brokers, ClientOptions::default()).await?,
        None => source.clone(),
    };
    if args.to_brokers.is_none() && args.from == args.to {
        let what = "a topic cannot be copied to itself";
        return Err(Failure::usage(what).hint("name another, or another cluster with --to-brokers"));
    }
    let from = source.topic(&args.from, Missing::Refuse).await?;
    let to = match target.topic(&args.to, Missing::Refuse).await {
        Err(ClientError::NoSuchTopic(_)) => {
            let config = TopicConfig::of(&source, &from).await?;
            config.create(&target, &args.to).await?
        }
        reported => reported?,
    };
    let ranges = source.bounds(&from.name, &from.numbers()).await?;
    warn_of_open_transactions(&source, &from).await?;
    let mut transfer = if from.partitions.len() == to.partitions.len() {
        let route = Route {
            client: &target,
            topic: &to,
            group: format!("laminarmq-copy-{}", from.name),
            source: crc_fast::crc32_iscsi(&from.id.0),
            starts: ranges.iter().map(|(p, (start, _))| (*p, *start)).collect(),
            append: args.append,
        };
        let mut transfer = Transfer::open(route).await?;
        if is_compacted(&source, &from.name).await? {
            transfer.repeat();
        }
        transfer
    } else {
        Transfer::by_key(&target, &to, args.append).await?
    };
    let assignments = ranges.iter().map(|(&partition, &(start, end))| {
        let from = transfer.start_at(partition, start);
        let to = Some(end);
        Assignment {
            partition,
            from,
            to,
        }
    });
    let assignments: Vec<_> = assignments.collect();
    let total = assignments.iter().map(|a| a.to.unwrap_or(a.from) - a.from);
    let total = total.filter(|count| *count > 0).sum::<i64>();
    let progress = Progress::new("copying", Unit::Records, total.unsigned_abs());
    let mut consumer = Consumer::open(&source, &from.name, &assignments);
    let mut read = 0;
    let end = loop {
        let step = async {
            let delivery = consumer.next().await.ok_or(End::Source)?;
            let delivery = delivery.map_err(End::Unread)?;
            for record in delivery.records() {
                let record = record.map_err(End::Unread)?;
                read += 1;
                let pushed = push(&mut transfer, delivery.partition, &record, read).await;
                pushed.map_err(|Stopped| End::Unwritten)?;
            }
            Ok(())
        };
        // A delivery may be abandoned in the middle: the positions are those of single records.
        let step = tokio::select! {
            () = interrupt.wait() => Err(End::Interrupted),
            step = step => step,
        };
        if let Err(end) = step {
            break end;
        }
        progress.set(read);
    };
    let is_resumable = transfer.is_resumable();
    // The positions stay: the next copy continues with new records.
    let summary = transfer.finish(false).await;
    progress.finish();
    report(args, &summary, end, is_resumable)
}

/// Whether superseded records of a topic are removed.
async fn is_compacted(client: &Client, topic: &str) -> Result<bool, ClientError> {
    let settings = client.topic_settings(topic).await?;
    let mut settings = settings.into_iter().flatten();
    let policy = settings.find(|setting| setting.name == "cleanup.policy");
    let policy = policy.and_then(|setting| setting.value);
    Ok(policy.is_some_and(|policy| policy.contains("compact")))
}

/// The reason why a copy ended.
enum End {
    /// The end of the source topic.
    Source,
    Interrupted,
    /// Reading failed.
    Unread(ClientError),
    /// Writing failed; the summary has the reason.
    Unwritten,
}

async fn push(
    transfer: &mut Transfer,
    partition: i32,
    record: &Record,
    tag: u64,
) -> Result<(), Stopped> {
    let names = copied::header_names(record);
    let headers = copied::headers(record, &names);
    let copied = copied::record(record, &headers);
    let next = record.offset + 1;
    let pushed = transfer.push(partition, next, &copied, tag, clock::now());
    pushed.await
}

fn report(args: &CopyArgs, summary: &Summary, end: End, is_resumable: bool) -> Result<(), Failure> {
    let mut out = Out::stdout();
    if args.json.json {
        out.json(&json!({
            "from": args.from,
            "to": args.to,
            "records": summary.records(),
            "refused": summary.refused_count,
            "complete": matches!(end, End::Source) && summary.failures.is_empty() && summary.refused_count == 0,
        }))?;
    } else {
        let records = human::plural(summary.records(), "record");
        out.line(format_args!(
            "copied {records} of `{}` to `{}`",
            args.from, args.to
        ))?;
    }
    out.flush()?;
    let again = if is_resumable {
        String::from("run the same command again to continue")
    } else {
        format!(
            "`{}` has a part of the records: copy to a new topic",
            args.to
        )
    };
    if let Some(unwritten) = summary.failures.first() {
        let what = format_args!("the copy is incomplete: {}", unwritten.error);
        return Err(Failure::failed(what).hint(again));
    }
    if let Some(refused) = summary.refused.first() {
        let count = human::plural(summary.refused_count, "record");
        let what = format_args!("{count} of `{}` rejected: {}", args.from, refused.error);
        return Err(Failure::failed(what).hint("all others are copied"));
    }
    let what = match end {
        End::Source => return Ok(()),
        End::Interrupted => String::from("interrupted: the copy is incomplete"),
        End::Unread(error) => format!("the copy is incomplete: {error}"),
        End::Unwritten => String::from("the copy is incomplete"),
    };
    Err(Failure::failed(what).hint(again))
}
