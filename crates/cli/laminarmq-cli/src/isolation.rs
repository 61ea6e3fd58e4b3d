//! `--isolation-level`: the records of transactions that a command reads.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use clap::Args;
use laminarmq_client::{Client, ClientError, Isolation, Topic, clock};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless};

use crate::BrokerArgs;

/// How long a copy or an export waits for open transactions. Those of a running program usually end sooner.
const TRANSACTION_WAIT: Duration = Duration::from_secs(5);
const TRANSACTION_POLL_PAUSE: Duration = Duration::from_millis(200);

/// The isolation level, for every command that reads records.
#[derive(Debug, Clone, Args)]
pub(super) struct IsolationArgs {
    /// read_committed skips aborted transactions, and stops before open ones; read_uncommitted reads both
    #[arg(
        long,
        value_name = "LEVEL",
        default_value = "read_committed",
        value_parser = parse
    )]
    isolation_level: Isolation,
}

impl IsolationArgs {
    /// Creates a client for `brokers` that reads with this isolation level.
    pub(super) async fn connect(&self, brokers: &BrokerArgs) -> Result<Client, Failure> {
        brokers.connect_with(self.isolation_level).await
    }
}

fn parse(text: &str) -> Result<Isolation, String> {
    let name = text.trim().to_ascii_lowercase().replace('-', "_");
    match name.strip_prefix("read_").unwrap_or(&name) {
        "committed" => Ok(Isolation::ReadCommitted),
        "uncommitted" => Ok(Isolation::ReadUncommitted),
        _ => Err(String::from("use read_committed or read_uncommitted")),
    }
}

/// The offsets that `client` cannot read because of open transactions, by partition.
async fn held_back(
    client: &Client,
    topic: &Topic,
) -> Result<BTreeMap<i32, Range<i64>>, ClientError> {
    if client.options().isolation == Isolation::ReadUncommitted {
        return Ok(BTreeMap::new());
    }
    client.unstable_offsets(&topic.name, &topic.numbers()).await
}

/// Warns of each partition of `topic` that ends early for `client`, because it has an open transaction.
pub(super) async fn warn_of_open_transactions(
    client: &Client,
    topic: &Topic,
) -> Result<(), ClientError> {
    warn(topic, &held_back(client, topic).await?);
    Ok(())
}

/// Waits briefly until all records that `topic` has now can be read. Warns of the partitions in which they cannot, and returns them.
pub(super) async fn await_open_transactions(
    client: &Client,
    topic: &Topic,
) -> Result<Vec<i32>, ClientError> {
    let deadline = clock::now() + TRANSACTION_WAIT;
    let mut unstable = held_back(client, topic).await?;
    while !unstable.is_empty() && clock::now() < deadline {
        clock::pause(TRANSACTION_POLL_PAUSE).await;
        let later = held_back(client, topic).await?;
        unstable.retain(|partition, offsets| {
            offsets.start = later.get(partition).map_or(offsets.end, |held| held.start);
            !offsets.is_empty()
        });
    }
    warn(topic, &unstable);
    Ok(unstable.into_keys().collect())
}

/// Fails if `what`, a copy or an export, has stopped at open transactions in these partitions.
pub(super) fn check_complete(what: &str, open_transactions: &[i32]) -> Result<(), Failure> {
    if open_transactions.is_empty() {
        return Ok(());
    }
    let what = format_args!("the {what} is incomplete: it has stopped at an open transaction");
    Err(Failure::failed(what).hint(
        "run the same command again after that has ended; `laminarmq transaction list` shows it",
    ))
}

fn warn(topic: &Topic, unstable: &BTreeMap<i32, Range<i64>>) {
    for (partition, offsets) in unstable {
        output::warn(
            Harmless::Found,
            format_args!(
                "partition {partition} of `{}` has an open transaction: offsets {} to {} are not read; \
             run the same command again after it has ended",
                topic.name,
                offsets.start,
                offsets.end - 1
            ),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_in_the_usual_spellings() {
        for text in [
            "read_committed",
            "READ_COMMITTED",
            "read-committed",
            "committed",
        ] {
            assert_eq!(parse(text), Ok(Isolation::ReadCommitted));
        }
        for text in ["read_uncommitted", "Read-Uncommitted", "uncommitted"] {
            assert_eq!(parse(text), Ok(Isolation::ReadUncommitted));
        }
        parse("serializable").expect_err("no level of Kafka");
    }
}
