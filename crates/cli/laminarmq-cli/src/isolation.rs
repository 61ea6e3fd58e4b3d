//! `--isolation-level`: the records of transactions that a command reads.

use clap::Args;
use laminarmq_client::{Client, ClientError, Isolation, Topic};
use laminarmq_text::failure::Failure;
use laminarmq_text::output;

use crate::BrokerArgs;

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

/// Warns of each partition of `topic` that ends early for `client`, because it has an open transaction. Returns these
/// partitions.
pub(super) async fn warn_of_open_transactions(
    client: &Client,
    topic: &Topic,
) -> Result<Vec<i32>, ClientError> {
    if client.options().isolation == Isolation::ReadUncommitted {
        return Ok(Vec::new());
    }
    let unstable = client
        .unstable_offsets(&topic.name, &topic.numbers())
        .await?;
    for (partition, offsets) in &unstable {
        output::warn(format_args!(
            "partition {partition} of `{}` has an open transaction: offsets {} to {} are not read; \
             run the same command again after it has ended",
            topic.name,
            offsets.start,
            offsets.end - 1
        ));
    }
    Ok(unstable.into_keys().collect())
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
