//! `laminarmq transaction`: the open transactions, which hold back consumers with `read_committed`.

use std::time::Duration;

use clap::{Args, Subcommand};
use laminarmq_client::clock;
use laminarmq_kafka::messages::describe_transactions::TransactionState;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{Out, human};
use serde_json::{Value, json};

use super::gaps::Gaps;
use super::{BrokerArgs, JsonArgs};

const LIST_EXAMPLES: &str = "\
Examples:
  laminarmq transaction list
  laminarmq transaction list --json | jq -r '.[] | select(.age_seconds > 60) | .transactional_id'

Consumers with read_committed wait at the oldest open transaction of a partition. A transaction is
aborted when its age reaches its timeout, or when a producer with its transactional id starts.";

/// A transaction that is open for this long after its timeout waits for a partition or a coordinator.
const OVERDUE_AFTER: Duration = Duration::from_secs(30);
/// Maximum number of partitions in a line of text.
const PARTITIONS_SHOWN: usize = 8;

#[derive(Debug, Subcommand)]
pub(super) enum TransactionCommand {
    /// List the open transactions, the oldest first
    #[command(after_help = LIST_EXAMPLES, visible_alias = "ls")]
    List(ListArgs),
}

#[derive(Debug, Args)]
pub(super) struct ListArgs {
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    json: JsonArgs,
}

impl TransactionCommand {
    pub(super) fn json(&self) -> bool {
        let Self::List(args) = self;
        args.json.json
    }
}

/// An open transaction.
#[derive(Debug)]
pub(super) struct Open {
    coordinator: i32,
    state: TransactionState,
    age: Duration,
}

impl Open {
    pub(super) fn all(found: Vec<(i32, TransactionState)>) -> Vec<Self> {
        let now_ms = clock::wall_ms();
        let open = |(coordinator, state): (i32, TransactionState)| Self {
            coordinator,
            age: millis(now_ms.saturating_sub(state.transaction_start_time_ms)),
            state,
        };
        found.into_iter().map(open).collect()
    }

    fn timeout(&self) -> Duration {
        millis(self.state.transaction_timeout_ms.into())
    }

    pub(super) fn is_overdue(&self) -> bool {
        self.age > self.timeout() + OVERDUE_AFTER
    }

    fn partitions(&self) -> Vec<String> {
        let topics = self.state.topics.iter();
        let all = topics.flat_map(|it| {
            it.partitions
                .iter()
                .map(|number| format!("{}/{number}", it.topic))
        });
        all.collect()
    }

    fn some_partitions(&self) -> String {
        let all = self.partitions();
        match all.split_at_checked(PARTITIONS_SHOWN) {
            Some((first, rest)) if !rest.is_empty() => {
                format!("{} and {} more", first.join(" "), rest.len())
            }
            _ => human::or_dash(Some(all.join(" ")).filter(|it| !it.is_empty())),
        }
    }

    /// A line for `cluster health`.
    pub(super) fn summary(&self) -> String {
        format!(
            "transaction {:?} of producer {} is open for {}{}, and holds back readers of {}",
            self.state.transactional_id,
            self.state.producer_id,
            human::elapsed(self.age.as_secs()),
            if self.is_overdue() {
                ", past its timeout"
            } else {
                ""
            },
            self.some_partitions()
        )
    }

    pub(super) fn json(&self) -> Value {
        json!({
            "transactional_id": self.state.transactional_id,
            "state": self.state.transaction_state,
            "producer_id": self.state.producer_id,
            "producer_epoch": self.state.producer_epoch,
            "coordinator": self.coordinator,
            "age_seconds": self.age.as_secs(),
            "timeout_ms": self.state.transaction_timeout_ms,
            "overdue": self.is_overdue(),
            "partitions": self.partitions(),
        })
    }
}

fn millis(count: i64) -> Duration {
    Duration::from_millis(u64::try_from(count).unwrap_or(0))
}

pub(super) async fn run(TransactionCommand::List(args): TransactionCommand) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    let found = client
        .transactions(&client.cluster().await?.nodes, None)
        .await;
    let (all, mut out) = (Open::all(found.transactions), Out::stdout());
    if args.json.json {
        out.json(&all.iter().map(Open::json).collect())?;
    } else {
        out.table(&table(&all))?;
    }
    out.flush()?;
    let mut gaps = Gaps::default();
    for (node, error) in &found.silent {
        gaps.node(*node, error);
    }
    gaps.report("the list is incomplete")
}

fn table(all: &[Open]) -> Table {
    let mut table = Table::new(&[
        ("TRANSACTIONAL-ID", Align::Left),
        ("STATE", Align::Left),
        ("PRODUCER", Align::Right),
        ("AGE", Align::Right),
        ("TIMEOUT", Align::Right),
        ("PARTITIONS", Align::Left),
    ]);
    for it in all {
        table.row([
            it.state.transactional_id.clone(),
            it.state.transaction_state.clone(),
            it.state.producer_id.to_string(),
            human::elapsed(it.age.as_secs()),
            human::elapsed(it.timeout().as_secs()),
            it.some_partitions(),
        ]);
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_kafka::messages::describe_transactions::TopicData;

    #[test]
    fn summary_names_the_producer_the_age_and_some_partitions() {
        let open = |seconds| Open {
            coordinator: 1,
            age: Duration::from_secs(seconds),
            state: TransactionState {
                transactional_id: "pay\n".to_owned(),
                producer_id: 7,
                transaction_timeout_ms: 60_000,
                topics: vec![TopicData {
                    topic: "t".to_owned(),
                    partitions: (0..10).collect(),
                }],
                ..TransactionState::default()
            },
        };
        assert!(!open(90).is_overdue());
        assert_eq!(
            open(91).summary(),
            "transaction \"pay\\n\" of producer 7 is open for 1m31s, past its timeout, and holds back readers of t/0 t/1 t/2 t/3 t/4 \
             t/5 t/6 t/7 and 2 more"
        );
    }
}
