//! `kafka-log-dirs --describe`.

use clap::Args;
use laminarmq_client::ClientError;
use laminarmq_kafka::messages::DescribeLogDirsRequest;
use laminarmq_kafka::messages::describe_log_dirs::DescribeLogDirsResult;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{Out, shown};
use serde::Serialize;

use super::{joined, nodes};
use crate::BrokerArgs;
use crate::gaps::Gaps;

#[derive(Debug, Args)]
pub(super) struct LogDirsArgs {
    /// Describe the directories
    #[arg(long)]
    describe: bool,
    /// Only these topics
    #[arg(long, value_name = "TOPIC", value_delimiter = ',')]
    topic_list: Vec<String>,
    /// Only these nodes; also --broker-list
    #[arg(long, value_name = "ID", value_delimiter = ',')]
    node_list: Vec<i32>,
    #[command(flatten)]
    brokers: BrokerArgs,
}

/// The fields are in the order of Kafka's script, because its output is also read with `grep`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Broker {
    broker: i32,
    log_dirs: Vec<Directory>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Directory {
    partitions: Vec<Replica>,
    error: Option<String>,
    log_dir: String,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Replica {
    partition: String,
    size: i64,
    offset_lag: i64,
    is_future: bool,
}

pub(super) async fn run(args: &LogDirsArgs) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    let mut brokers = Vec::new();
    let mut gaps = Gaps::default();
    for node in nodes(&client, &args.node_list).await? {
        match client
            .ask_node(&node, &DescribeLogDirsRequest { topics: None })
            .await
        {
            Ok(response) if response.error_code.is_none() => {
                let directories = response
                    .results
                    .into_iter()
                    .map(|it| directory(it, &args.topic_list));
                brokers.push(Broker {
                    broker: node.id,
                    log_dirs: directories.collect(),
                });
            }
            Ok(response) => {
                let error = ClientError::refused(
                    "cannot describe its directories",
                    response.error_code,
                    None,
                );
                gaps.node(node.id, &error);
            }
            Err(error) => gaps.node(node.id, &error),
        }
    }
    let mut out = Out::stdout();
    // Scripts skip these two lines by their number.
    out.line("Querying brokers for log directories information")?;
    out.line(format_args!(
        "Received log directory information from brokers {}",
        joined(brokers.iter().map(|it| it.broker))
    ))?;
    let brokers = serde_json::to_string(&brokers).expect("numbers and strings");
    out.line(format_args!(
        r#"{{"brokers":{},"version":1}}"#,
        shown::json(&brokers)
    ))?;
    out.flush()?;
    gaps.report("the list is incomplete")
}

fn directory(directory: DescribeLogDirsResult, wanted: &[String]) -> Directory {
    let topics = directory.topics.iter();
    let topics = topics.filter(|topic| wanted.is_empty() || wanted.contains(&topic.name));
    let partitions = topics.flat_map(|topic| {
        topic.partitions.iter().map(|partition| Replica {
            partition: format!("{}-{}", topic.name, partition.partition_index),
            size: partition.partition_size,
            offset_lag: partition.offset_lag,
            is_future: partition.is_future_key,
        })
    });
    let code = directory.error_code;
    Directory {
        partitions: partitions.collect(),
        error: (!code.is_none()).then(|| code.to_string()),
        log_dir: directory.log_dir,
    }
}
