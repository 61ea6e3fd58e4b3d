//! What health checks ask about a cluster: `kafka-broker-api-versions`, `kafka-cluster` and Confluent's `cub`.

use std::time::Duration;

use clap::{Args, Subcommand};
use laminarmq_client::{Client, ClientError, Node, clock};
use laminarmq_kafka::ApiKey;
use laminarmq_kafka::messages::api_versions::ApiVersion;
use laminarmq_kafka::messages::{ApiVersionsRequest, DescribeClusterRequest};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::Out;

use crate::BrokerArgs;
use crate::bootstrap::RETRY_PAUSE;

#[derive(Debug, Subcommand)]
pub(super) enum ClusterCommand {
    /// Print the id of the cluster
    ClusterId(BrokerArgs),
}

#[derive(Debug, Subcommand)]
pub(super) enum CubCommand {
    /// Wait until the cluster has a number of brokers
    KafkaReady(ReadyArgs),
}

#[derive(Debug, Args)]
pub(super) struct ReadyArgs {
    /// Minimum number of brokers
    expected_brokers: usize,
    /// Seconds to wait
    timeout: u32,
    #[command(flatten)]
    brokers: BrokerArgs,
}

pub(super) async fn print_id(brokers: &BrokerArgs) -> Result<(), Failure> {
    let cluster = brokers.connect().await?.cluster().await?;
    let id = cluster
        .id
        .ok_or_else(|| Failure::failed("the cluster has no id"))?;
    let mut out = Out::stdout();
    out.line(format_args!("Cluster ID: {id}"))?;
    out.flush()
}

/// As in Kafka's script, only the bootstrap broker must respond: inside a container, an address that is advertised to the
/// host often leads nowhere.
pub(super) async fn print_api_versions(brokers: &BrokerArgs) -> Result<(), Failure> {
    let client = brokers.connect().await?;
    let mut out = Out::stdout();
    for node in live_brokers(&client).await? {
        let rack = node.rack.as_deref().unwrap_or("null");
        let title = format!("{} (id: {} rack: {rack})", node.address, node.id);
        match api_versions(&client, &node).await {
            Ok(apis) => {
                let lines: Vec<_> = apis.iter().map(api_line).collect();
                out.line(format_args!("{title} -> ("))?;
                out.bytes(format!("{}\n)\n", lines.join(",\n")).as_bytes())?;
            }
            Err(error) => out.line(format_args!("{title} -> ERROR: {error}"))?,
        }
    }
    out.flush()
}

async fn api_versions(client: &Client, node: &Node) -> Result<Vec<ApiVersion>, ClientError> {
    let request = ApiVersionsRequest {
        client_software_name: String::from("laminarmq"),
        client_software_version: String::from(env!("CARGO_PKG_VERSION")),
    };
    let response = client.ask_node(node, &request).await?;
    match response.error_code {
        code if code.is_none() => Ok(response.api_keys),
        code => Err(ClientError::refused("cannot list its APIs", code, None)),
    }
}

fn api_line(api: &ApiVersion) -> String {
    let name = ApiKey::try_from(api.api_key).map_or("UNKNOWN", ApiKey::name);
    format!(
        "\t{name}({}): {} to {}",
        api.api_key, api.min_version, api.max_version
    )
}

pub(super) async fn wait_until_ready(args: &ReadyArgs) -> Result<(), Failure> {
    let deadline = clock::now() + Duration::from_secs(args.timeout.into());
    loop {
        let result = check_ready(args).await;
        if matches!(result, Ok(()) | Err(Failure::Usage(_))) || clock::now() >= deadline {
            return result;
        }
        clock::pause(RETRY_PAUSE).await;
    }
}

/// Unlike Kafka, laminarmq also lists nodes that are down. On request, it marks them as fenced.
async fn live_brokers(client: &Client) -> Result<Vec<Node>, ClientError> {
    let mut nodes = client.cluster().await?.nodes;
    let request = DescribeClusterRequest {
        include_fenced_brokers: true,
        ..DescribeClusterRequest::default()
    };
    // Kafka before 4.0 does not know this request.
    if let Ok(response) = client.ask(&request).await {
        for fenced in response.brokers.iter().filter(|broker| broker.is_fenced) {
            nodes.retain(|node| node.id != fenced.broker_id);
        }
    }
    Ok(nodes)
}

async fn check_ready(args: &ReadyArgs) -> Result<(), Failure> {
    let found = live_brokers(&args.brokers.connect().await?).await?.len();
    let expected = args.expected_brokers;
    if found >= expected {
        return Ok(());
    }
    let failure = Failure::failed(format_args!(
        "the cluster has {found} of {expected} expected brokers"
    ));
    Err(failure.hint("`laminarmq cluster health` shows the state of the nodes"))
}
