//! `laminarmq transaction`: the open transactions, which hold back consumers with `read_committed`.

use std::time::Duration;

use clap::{Args, Subcommand};
use laminarmq_admin::{Abort, TransactionCoordinator, TransactionPhase};
use laminarmq_client::clock;
use laminarmq_control::health;
use laminarmq_kafka::messages::describe_transactions::TransactionState;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{Out, human};
use serde_json::{Value, json};

use super::confirm::ConfirmArgs;
use super::gaps::Gaps;
use super::{BrokerArgs, JsonArgs};

const LIST_EXAMPLES: &str = "\
Examples:
  laminarmq transaction list
  laminarmq transaction list --json | jq -r '.[] | select(.age_seconds > 60) | .transactional_id'

Consumers with read_committed wait at the oldest open transaction of a partition. A transaction is
aborted when its age reaches its timeout, or when a producer with its transactional id starts.";

const DESCRIBE_EXAMPLES: &str = "\
Examples:
  laminarmq transaction describe billing-1
  laminarmq transaction describe billing-1 --json | jq -r '.partitions[]'

An id without an open transaction has no age and no partitions.";

const ABORT_EXAMPLES: &str = "\
Examples:
  laminarmq transaction abort billing-1
  laminarmq transaction abort billing-1 --yes

Consumers with read_committed skip its records and continue. Its producer is fenced, and usually
has to be restarted. A commit is never undone, even one that arrives at the same moment: if the
producer still runs, the result of its commit is what counts.";

/// Maximum number of partitions in a line of text.
const PARTITIONS_SHOWN: usize = 8;

#[derive(Debug, Subcommand)]
pub(super) enum TransactionCommand {
    /// List the open transactions, the oldest first
    #[command(after_help = LIST_EXAMPLES, visible_alias = "ls")]
    List(ListArgs),
    /// Show a transactional id: its producer, and the state and partitions of its transaction
    #[command(after_help = DESCRIBE_EXAMPLES, aliases = ["info", "show"])]
    Describe(IdArgs),
    /// Abort the open transaction of a transactional id, and fence its producer
    #[command(after_help = ABORT_EXAMPLES)]
    Abort(AbortArgs),
}

#[derive(Debug, Args)]
pub(super) struct ListArgs {
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    json: JsonArgs,
}

#[derive(Debug, Args)]
pub(super) struct IdArgs {
    /// The transactional id
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    id: String,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    json: JsonArgs,
}

#[derive(Debug, Args)]
pub(super) struct AbortArgs {
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    target: IdArgs,
}

impl TransactionCommand {
    pub(super) fn json(&self) -> bool {
        match self {
            Self::List(args) => args.json.json,
            Self::Describe(args) => args.json.json,
            Self::Abort(args) => args.target.json.json,
        }
    }
}

/// A transactional id with its transaction, which only `describe` shows after it has ended.
#[derive(Debug)]
pub(super) struct Open {
    coordinator: i32,
    state: TransactionState,
    age: Duration,
}

impl Open {
    pub(super) fn all(found: Vec<(i32, TransactionState)>) -> Vec<Self> {
        let open = |(coordinator, state)| Self::new(coordinator, state);
        found.into_iter().map(open).collect()
    }

    fn new(coordinator: i32, state: TransactionState) -> Self {
        Self {
            coordinator,
            age: millis(clock::wall_ms().saturating_sub(state.transaction_start_time_ms)),
            state,
        }
    }

    async fn fetch(coordinator: &TransactionCoordinator) -> Result<Self, Failure> {
        let state = coordinator.describe().await?;
        Ok(Self::new(coordinator.node().await?.id, state))
    }

    /// `None` if no transaction is open.
    fn age_seconds(&self) -> Option<u64> {
        TransactionPhase::is_open(&self.state).then_some(self.age.as_secs())
    }

    fn page(&self) -> Page {
        let partitions = Some(self.partitions().join(" ")).filter(|it| !it.is_empty());
        let mut page = Page::default();
        for (name, value) in [
            ("transactional id", self.state.transactional_id.clone()),
            ("state", self.state.transaction_state.clone()),
            ("coordinator", self.coordinator.to_string()),
            ("producer", self.state.producer_id.to_string()),
            ("epoch", self.state.producer_epoch.to_string()),
            (
                "age",
                human::or_dash(self.age_seconds().map(human::elapsed)),
            ),
            ("timeout", human::elapsed(self.timeout().as_secs())),
            ("partitions", human::or_dash(partitions)),
        ] {
            page.line(format_args!("{name:18}{value}"));
        }
        page
    }

    fn timeout(&self) -> Duration {
        millis(self.state.transaction_timeout_ms.into())
    }

    fn is_overdue(&self) -> bool {
        health::is_overdue(self.age, self.timeout())
    }

    fn partitions(&self) -> Vec<String> {
        let topics = self.state.topics.iter();
        let all = topics.flat_map(|topic| {
            topic
                .partitions
                .iter()
                .map(|number| format!("{}/{number}", topic.topic))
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
            "age_seconds": self.age_seconds(),
            "timeout_ms": self.state.transaction_timeout_ms,
            "overdue": self.age_seconds().is_some() && self.is_overdue(),
            "partitions": self.partitions(),
        })
    }
}

fn millis(count: i64) -> Duration {
    Duration::from_millis(u64::try_from(count).unwrap_or(0))
}

pub(super) async fn run(command: TransactionCommand) -> Result<(), Failure> {
    match command {
        TransactionCommand::List(args) => list(&args).await,
        TransactionCommand::Describe(args) => describe(&args).await,
        TransactionCommand::Abort(args) => abort(&args.target, args.confirm).await,
    }
}

async fn list(args: &ListArgs) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    let (found, coverage) = client.all_transactions().await?;
    let all = Open::all(found);
    let mut out = Out::stdout();
    if args.json.json {
        out.json(&all.iter().map(Open::json).collect())?;
    } else {
        out.table(&table(&all))?;
    }
    out.flush()?;
    // Other nodes take over the transactions of one that is down.
    if coverage.is_complete() {
        return Ok(());
    }
    Gaps::of_list(&coverage).report("the list is incomplete")
}

async fn describe(args: &IdArgs) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    let found = Open::fetch(&TransactionCoordinator::of(&client, &args.id)).await?;
    let mut out = Out::stdout();
    if args.json.json {
        out.json(&found.json())?;
    } else {
        found.page().print(&mut out)?;
    }
    out.flush()
}

async fn abort(args: &IdArgs, confirm: ConfirmArgs) -> Result<(), Failure> {
    let id = &args.id;
    let client = args.brokers.connect().await?;
    let coordinator = TransactionCoordinator::of(&client, id);
    let found = Open::fetch(&coordinator).await?;
    require_undecided(&found.state)?;
    let mut out = Out::stdout();
    let question = "Abort this transaction, and fence its producer?";
    let decision = confirm.decide(&found.page(), question, args.json, &mut out)?;
    if decision.applies() && coordinator.abort(&found.state).await? == Abort::TooLate {
        let what = format_args!("the transaction of `{id}` has ended in the meantime");
        return Err(Failure::failed(what).hint("`laminarmq transaction list` lists the open ones"));
    }
    if args.json.json {
        let mut object = found.json();
        object["aborted"] = json!(decision.applies());
        out.json(&object)?;
    } else if decision.applies() {
        out.line("aborted the transaction, and fenced its producer")?;
    }
    decision.finish("abort the transaction", &mut out)
}

fn require_undecided(state: &TransactionState) -> Result<(), Failure> {
    let reason = match TransactionPhase::of(state) {
        TransactionPhase::Undecided => return Ok(()),
        TransactionPhase::Idle => "has no open transaction",
        TransactionPhase::Committed => "has committed its last transaction",
        TransactionPhase::Aborted => "has aborted its last transaction",
    };
    let hint = if TransactionPhase::is_open(state) {
        "it ends once all its partitions accept writes; see `laminarmq cluster health`"
    } else {
        "`laminarmq transaction list` lists the open ones"
    };
    let what = format_args!("nothing to abort: `{}` {reason}", state.transactional_id);
    Err(Failure::failed(what).hint(hint))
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
