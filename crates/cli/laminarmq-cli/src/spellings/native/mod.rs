//! Commands of other tools that no command of ours can stand for, mostly because scripts parse their output.
//!
//! They have a parser of their own, so that help, completion and suggestions do not offer them. The output has the
//! format of Kafka 4.3 and kcat 1.7; that of the API versions and of the quorum has fewer fields.

mod cluster;
mod configs;
mod groups;
mod log_dirs;
mod offsets;
mod quorum;
mod storage;
mod topics;

use clap::{Parser, Subcommand as _};
use laminarmq_client::{Client, Node};
use laminarmq_text::failure::Failure;

pub(super) use self::groups::KCAT_GROUP;
pub(super) use self::topics::{is_pattern, whole_names};
use super::Translated;
use crate::{BrokerArgs, on_client_runtime};

#[derive(Debug, Parser)]
#[command(name = "laminarmq")]
enum Native {
    /// List or describe topics, in the format of Kafka's script
    KafkaTopics(topics::TopicsArgs),
    /// List consumer groups, in the format of Kafka's script
    KafkaConsumerGroups(groups::ListArgs),
    /// Describe or alter configs, in the format of Kafka's script
    KafkaConfigs(configs::ConfigsArgs),
    /// Print an offset of each partition as TOPIC:PARTITION:OFFSET
    KafkaGetOffsets(offsets::GetOffsetsArgs),
    /// Print the size of each replica, in the format of Kafka's script
    KafkaLogDirs(log_dirs::LogDirsArgs),
    /// List the brokers with the versions of their APIs
    KafkaBrokerApiVersions(BrokerArgs),
    /// Print the id of the cluster, in the format of Kafka's script
    #[command(subcommand)]
    KafkaCluster(cluster::ClusterCommand),
    /// Describe the Raft group of the cluster metadata
    KafkaMetadataQuorum(quorum::QuorumArgs),
    /// The steps of a start script before it starts Kafka
    #[command(subcommand)]
    KafkaStorage(storage::StorageCommand),
    /// Wait for a cluster, as the tool in Confluent's images does
    #[command(subcommand)]
    Cub(cluster::CubCommand),
    /// Print the offsets of times, as `kcat -Q` does
    KcatQuery(offsets::QueryArgs),
}

/// Whether `name` is one of these commands.
pub(super) fn has(name: &str) -> bool {
    name == KCAT_GROUP || Native::has_subcommand(name)
}

/// Runs the command. `None`: it is none of these. `root` returns the definition of our own commands.
pub fn run(
    typed: &Translated,
    root: fn() -> clap::Command,
) -> Option<Result<Result<(), Failure>, clap::Error>> {
    let words = &typed.words;
    let name = words.get(1)?.to_str();
    let name = name.filter(|name| typed.is_foreign && has(name))?;
    if name == KCAT_GROUP {
        return Some(groups::consume_from(words, root()));
    }
    Some(Native::try_parse_from(words).map(|command| {
        on_client_runtime(async {
            match command {
                Native::KafkaTopics(args) => topics::run(&args).await,
                Native::KafkaConsumerGroups(args) => groups::list(&args).await,
                Native::KafkaConfigs(args) => configs::run(&args).await,
                Native::KafkaGetOffsets(args) => offsets::get(&args).await,
                Native::KafkaLogDirs(args) => log_dirs::run(&args).await,
                Native::KafkaBrokerApiVersions(brokers) => {
                    cluster::print_api_versions(&brokers).await
                }
                Native::KafkaCluster(cluster::ClusterCommand::ClusterId(brokers)) => {
                    cluster::print_id(&brokers).await
                }
                Native::KafkaMetadataQuorum(args) => quorum::run(&args).await,
                Native::KafkaStorage(command) => storage::run(&command),
                Native::Cub(cluster::CubCommand::KafkaReady(args)) => {
                    cluster::wait_until_ready(&args).await
                }
                Native::KcatQuery(args) => offsets::query(&args).await,
            }
        })
    }))
}

/// The nodes with these ids; all for none.
async fn nodes(client: &Client, ids: &[i32]) -> Result<Vec<Node>, Failure> {
    let mut nodes = client.cluster().await?.nodes;
    if let Some(id) = ids
        .iter()
        .find(|id| nodes.iter().all(|node| node.id != **id))
    {
        let failure = Failure::failed(format_args!("there is no node {id} that is up"));
        return Err(failure.hint("`laminarmq cluster info` lists the nodes"));
    }
    nodes.retain(|node| ids.is_empty() || ids.contains(&node.id));
    Ok(nodes)
}

/// `1,2,3`
fn joined(ids: impl IntoIterator<Item = i32>) -> String {
    let ids: Vec<_> = ids.into_iter().map(|id| id.to_string()).collect();
    ids.join(",")
}
