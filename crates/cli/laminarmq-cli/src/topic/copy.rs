//! `laminarmq topic copy`.

use std::collections::BTreeMap;

use clap::Args;
use laminarmq_client::{
    Assignment, CheckedConsumer, Client, ClientError, Delivery, Isolation, Missing, Stopped, Topic,
    copied, record_digest,
};
use laminarmq_query::quoting::{shell_flag, shell_word};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::progress::{Progress, Unit};
use laminarmq_text::output::{self, Out, human};
use serde_json::json;

use crate::brokers::TargetArgs;
use crate::interrupt::Interrupt;
use crate::isolation::{IsolationArgs, await_open_transactions, check_complete};
use crate::topic_config::TopicConfig;
use crate::transfer::finished_jobs::{self, ALL_JOBS, UnfinishedJobs};
use crate::transfer::{
    Item, Losses, Now, Origin, Outcome, Reading, Route, Source, Transfer, copy_group,
    find_or_create,
};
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
than the copy, as after a restore, or if an open transaction holds back records.

A queue gets only the unfinished jobs of another one. The command fails if finished jobs are
between them.";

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
    isolation: IsolationArgs,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(crate) json: JsonArgs,
}

/// The reason why a copy ended.
enum End {
    /// The end of the source topic.
    Source,
    Interrupted,
    /// Reading failed.
    Unread(ClientError),
    /// Writing failed; the outcome has the reason.
    Unwritten,
}

/// A copy in progress.
struct Copier {
    /// The source.
    topic: String,
    transfer: Transfer,
    losses: Losses,
    /// Number of records that were read.
    records: u64,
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
    let from = source.topic(&args.from, Missing::Refuse).await?;
    let config = TopicConfig::of(&source, &from).await?;
    let open_transactions = await_open_transactions(&source, &from).await?;
    let mut bounds = source.bounds(&from.name, &from.numbers()).await?;
    let skips_finished = !args.all_jobs
        && finished_jobs::is_queue(&config)
        && finished_jobs::takes_jobs(&target, &args.to).await?;
    if skips_finished {
        bounds = unfinished_bounds(&source, &from.name, &bounds).await?;
    }
    let (to, suspension) = find_or_create(&target, &args.to, Some(&config)).await?;
    let route = Route {
        client: &target,
        topic: &to,
        suspension,
        source: Source {
            group: copy_group(&from.name),
            id: crc_fast::crc32_iscsi(&from.id.0),
            starts: bounds.iter().map(|(p, (start, _))| (*p, *start)).collect(),
            reading: reading(&source, &config),
        },
        origin: Origin::Topic(Some(&config)),
        append: args.append,
    };
    let transfer = Transfer::open(route).await?;
    let assignments = assign(&transfer, &bounds);
    let total = assignments.iter().map(|a| a.to.unwrap_or(a.from) - a.from);
    let total = total.filter(|count| *count > 0).sum::<i64>();
    let mut copier = Copier::new(transfer, &from.name, &config, skips_finished);
    let progress = Progress::new("copying", Unit::Records, total.unsigned_abs());
    let end = copier
        .copy_all(&source, &assignments, &mut interrupt, &progress)
        .await;
    let is_resumable = copier.transfer.is_resumable();
    let is_read = matches!(end, End::Source);
    let outcome = copier.transfer.finish(is_read).await;
    progress.finish();
    if is_read && outcome.is_clean() && copier.records > 0 {
        note_other_offsets(&target, &to, &assignments).await;
    }
    let mut object = json!({
        "from": args.from,
        "to": args.to,
        "records": outcome.summary.records(),
        "refused": outcome.summary.refused_count,
        "complete": is_read && outcome.is_clean() && open_transactions.is_empty(),
        "open_transactions": open_transactions,
    });
    copier.losses.add_to(&mut object);
    report(args, &outcome, &object)?;
    failure(args, outcome, end, is_resumable).map_or(Ok(()), Err)?;
    check_complete("copy", &open_transactions)
}

/// Narrows the bounds of a queue to its unfinished jobs.
async fn unfinished_bounds(
    source: &Client,
    queue: &str,
    bounds: &BTreeMap<i32, (i64, i64)>,
) -> Result<BTreeMap<i32, (i64, i64)>, Failure> {
    let jobs = UnfinishedJobs::find(source, queue, bounds).await;
    let jobs = jobs.map_err(|error| Failure::from(error).also(ALL_JOBS))?;
    if let Some(partition) = jobs.mixed_partition {
        let what = format_args!(
            "partition {partition} of queue `{queue}` has finished jobs between its unfinished ones"
        );
        return Err(Failure::failed(what).hint(format_args!(
            "let the older jobs finish, or use `laminarmq topic restore --as`, which keeps all outcomes; {ALL_JOBS}"
        )));
    }
    if jobs.bounds != *bounds {
        output::note(format_args!(
            "the finished jobs of `{queue}` are left out; {ALL_JOBS}"
        ));
    }
    Ok(jobs.bounds)
}

/// The records within these bounds that are not copied yet.
fn assign(transfer: &Transfer, bounds: &BTreeMap<i32, (i64, i64)>) -> Vec<Assignment> {
    let assignments = bounds.iter().map(|(&partition, &(start, end))| Assignment {
        partition,
        from: transfer.position(partition).unwrap_or(start),
        to: Some(end),
    });
    assignments.collect()
}

/// Says so if the partitions of a complete copy do not end where those of the source did.
async fn note_other_offsets(target: &Client, copy: &Topic, copied: &[Assignment]) {
    let Ok(bounds) = target.bounds(&copy.name, &copy.numbers()).await else {
        return;
    };
    let ends = bounds.values().map(|(_, end)| Some(*end));
    if !ends.eq(copied.iter().map(|assignment| assignment.to)) {
        output::note(format_args!(
            "the offsets of the copy `{}` differ from those of the source, so stored offsets do not apply to it; \
             for the same name and partitions in another cluster, `laminarmq group copy` translates those of groups, \
             and `laminarmq mirror run` keeps all offsets",
            copy.name
        ));
    }
}

fn reading(source: &Client, config: &TopicConfig) -> Reading {
    match source.options().isolation {
        _ if config.cleanup().compacts => Reading::Compacted,
        Isolation::ReadCommitted => Reading::Committed,
        Isolation::ReadUncommitted => Reading::Uncommitted,
    }
}

impl Copier {
    /// With `skips_finished`, the gaps since the last run are finished jobs, and no loss.
    fn new(transfer: Transfer, topic: &str, config: &TopicConfig, skips_finished: bool) -> Self {
        let mut losses = Losses::new(topic, "copied", config.cleanup(), transfer.read_ms());
        for (partition, offsets) in transfer.gaps().into_iter().filter(|_| !skips_finished) {
            losses.gap(partition, offsets);
        }
        Self {
            topic: topic.to_owned(),
            transfer,
            losses,
            records: 0,
        }
    }

    async fn copy_all(
        &mut self,
        source: &Client,
        assignments: &[Assignment],
        interrupt: &mut Interrupt,
        progress: &Progress,
    ) -> End {
        let checked = tokio::select! {
            () = interrupt.wait() => Err(End::Interrupted),
            checked = self.check_ages(source, assignments) => checked,
        };
        if let Err(end) = checked {
            return end;
        }
        let landmarks = self.transfer.landmarks();
        let opened = tokio::select! {
            () = interrupt.wait() => return End::Interrupted,
            opened = CheckedConsumer::open(source, &self.topic, assignments, &landmarks) => opened,
        };
        let mut consumer = match opened {
            Ok(consumer) => consumer,
            Err(error) => return End::Unread(error),
        };
        // Positions of earlier versions get their landmarks even if there are no new records.
        for &Assignment { partition, .. } in assignments {
            self.transfer
                .set_landmark(partition, consumer.landmark(partition));
        }
        loop {
            let delivery = tokio::select! {
                biased;
                () = interrupt.wait() => return End::Interrupted,
                delivery = consumer.next() => delivery,
            };
            let delivery = match delivery {
                None => return self.end_of_source(assignments),
                Some(Err(error)) => return End::Unread(error),
                Some(Ok(delivery)) => delivery,
            };
            if let Err(end) = self.write(&delivery).await {
                return end;
            }
            let landmark = consumer.landmark(delivery.partition);
            self.transfer.set_landmark(delivery.partition, landmark);
            progress.set(self.records);
        }
    }

    /// Stops the copy before its first write if a partition begins with a record that is too old for the target. An old record after a
    /// newer one is found when its turn comes.
    async fn check_ages(&mut self, source: &Client, assignments: &[Assignment]) -> Result<(), End> {
        let now = Now::read();
        // The next records of a killed run are in the target already.
        let oldest_ms = self.transfer.oldest_ms(now);
        let Some(oldest_ms) = oldest_ms.filter(|_| !self.transfer.is_behind()) else {
            return Ok(());
        };
        let partitions = Vec::from_iter(assignments.iter().map(|assignment| assignment.partition));
        let retained = source.offsets_at(&self.topic, &partitions, oldest_ms).await;
        let retained = retained.map_err(End::Unread)?;
        // These ranges may have only markers, aborted records and gaps.
        let older = Vec::from_iter(assignments.iter().filter_map(|assignment| {
            let first_retained = retained.get(&assignment.partition).copied().flatten();
            let to = first_retained.into_iter().chain(assignment.to).min();
            (to > Some(assignment.from)).then_some(Assignment { to, ..*assignment })
        }));
        if older.is_empty() {
            return Ok(());
        }
        let opened = CheckedConsumer::open(source, &self.topic, &older, &BTreeMap::new()).await;
        let mut consumer = opened.map_err(End::Unread)?;
        while let Some(delivery) = consumer.next().await {
            for record in delivery.map_err(End::Unread)?.records_with_codec() {
                let (record, _) = record.map_err(End::Unread)?;
                let checked = self.transfer.check_age(record.timestamp, now);
                checked.map_err(|Stopped| End::Unwritten)?;
            }
        }
        Ok(())
    }

    /// The source must have had all records that a killed run has written.
    fn end_of_source(&self, assignments: &[Assignment]) -> End {
        match assignments
            .iter()
            .find(|it| self.transfer.written(it.partition) > 0)
        {
            Some(short) => self.other_history(short.partition, short.to.unwrap_or(short.from)),
            None => End::Source,
        }
    }

    fn other_history(&self, partition: i32, offset: i64) -> End {
        End::Unread(ClientError::OtherHistory {
            topic: self.topic.clone(),
            partition,
            offset,
        })
    }

    async fn write(&mut self, delivery: &Delivery) -> Result<(), End> {
        let now = Now::read();
        self.losses.check(delivery);
        for record in delivery.records_with_codec() {
            let (record, codec) = record.map_err(End::Unread)?;
            let expected = self.transfer.expected_digest(delivery.partition);
            if expected.is_some_and(|digest| digest != record_digest(&record)) {
                return Err(self.other_history(delivery.partition, record.offset));
            }
            self.losses.check_headers(&record);
            self.records += 1;
            let names = copied::header_names(&record);
            let headers = copied::headers(&record, &names);
            let item = Item {
                record: copied::record(&record, &headers),
                codec,
                partition: delivery.partition,
                next: record.offset + 1,
                tag: self.records,
            };
            let pushed = self.transfer.push(&item, now).await;
            pushed.map_err(|Stopped| End::Unwritten)?;
        }
        // Markers and aborted records at the end would look like a gap once the source deletes them.
        self.transfer.skip_to(delivery.partition, delivery.next);
        Ok(())
    }
}

fn report(args: &CopyArgs, outcome: &Outcome, object: &serde_json::Value) -> Result<(), Failure> {
    let mut out = Out::stdout();
    if args.json.json {
        out.json(object)?;
    } else {
        let records = human::plural(outcome.summary.records(), "record");
        out.line(format_args!(
            "copied {records} of `{}` to `{}`",
            args.from, args.to
        ))?;
    }
    out.flush()
}

/// The reason why the copy is incomplete.
fn failure(args: &CopyArgs, outcome: Outcome, end: End, is_resumable: bool) -> Option<Failure> {
    let Outcome { summary, failure } = outcome;
    if failure.is_some() {
        return failure;
    }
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
        return Some(Failure::failed(what).hint(again));
    }
    if let Some(refused) = summary.refused.first() {
        let count = human::plural(summary.refused_count, "record");
        let what = format_args!("{count} of `{}` rejected: {}", args.from, refused.error);
        return Some(Failure::failed(what).hint(match end {
            End::Source => "all others are copied",
            _ => "the copy is incomplete",
        }));
    }
    let what = match end {
        End::Source => return None,
        End::Interrupted => String::from("interrupted: the copy is incomplete"),
        End::Unread(error @ ClientError::OtherHistory { .. }) if is_resumable => {
            return Some(Failure::failed(error).hint(format_args!(
                "copy to a new topic, since `{to}` may have records that the source has lost; or, to add all records \
                 again, run `laminarmq group delete {group} {topic}` at the destination, then this command \
                 with --append",
                to = args.to,
                group = shell_word(copy_group(&args.from)),
topic = shell_flag("--topic", &args.to),
            )));
        }
        End::Unread(error) => format!("the copy is incomplete: {error}"),
        End::Unwritten => String::from("the copy is incomplete"),
    };
    Some(Failure::failed(what).hint(again))
}
