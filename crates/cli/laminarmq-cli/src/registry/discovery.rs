//! Finds the registry of the brokers. Another cluster's registry has the same ids for other
//! schemas, so no address is used before it has named the right cluster.

use std::net::SocketAddr;
use std::sync::Arc;

use laminarmq_client::{BrokerAddress, Client, ClientOptions};
use laminarmq_control::messages::Request;
use laminarmq_text::failure::Failure;
use serde_json::Value;

use super::client::{Registry, RegistryError};
use crate::bootstrap::is_this_machine;
use crate::brokers::control;

pub(super) const DEFAULT_PORT: u16 = 8080;

/// Prepares the client for an address.
type Open = Arc<dyn Fn(&BrokerAddress) -> Result<Registry, Failure> + Send + Sync>;

pub(super) async fn find(client: &Client, open: Open) -> Result<Registry, Failure> {
    let cluster = client.cluster().await?;
    let nodes = Nodes {
        addresses: cluster.nodes.into_iter().map(|node| node.address).collect(),
        cluster_id: cluster.id,
        options: client.options().clone(),
        open,
    };
    find_among(client, Arc::new(nodes)).await
}

struct Nodes {
    addresses: Vec<BrokerAddress>,
    cluster_id: Option<String>,
    options: ClientOptions,
    open: Open,
}

/// Its caller blocks the runtime of the command, so it needs another.
fn find_again(nodes: Arc<Nodes>) -> Option<Registry> {
    let search = move || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .ok()?;
        runtime.block_on(async {
            let client = Client::connect(&nodes.addresses, nodes.options.clone())
                .await
                .ok()?;
            find_among(&client, nodes).await.ok()
        })
    };
    std::thread::Builder::new()
        .spawn(search)
        .ok()?
        .join()
        .ok()?
}

async fn find_among(client: &Client, nodes: Arc<Nodes>) -> Result<Registry, Failure> {
    let broker = client.any().await?.broker().clone();
    let mut failures = Vec::new();
    for address in candidates(client, &broker).await? {
        let mut registry = (nodes.open)(&address)?;
        let why = match cluster_id(&registry) {
            Ok(Some(id)) if Some(&id) == nodes.cluster_id.as_ref() => {
                registry.find_again = Some(Box::new(move || find_again(Arc::clone(&nodes))));
                return Ok(registry);
            }
            Ok(Some(_)) => "belongs to another cluster than",
            Ok(None) => "does not confirm that it belongs to",
            Err(error) if error.is_rejected_login() => return Err(error.into()),
            Err(error) => {
                failures.push(error.into());
                continue;
            }
        };
        let message = format!("the server at {} {why} the broker {broker}", registry.url);
        failures
            .push(Failure::failed(message).hint("name the schema registry with --registry URL"));
    }
    Err(failures.into_iter().next().expect("there is a candidate"))
}

/// The most likely first.
async fn candidates(
    client: &Client,
    broker: &BrokerAddress,
) -> Result<Vec<BrokerAddress>, Failure> {
    let with_port = |port| BrokerAddress {
        port,
        ..broker.clone()
    };
    let bound: SocketAddr = match control::call(client, broker, &Request::ApiAddress).await {
        Ok(Some(bound)) => bound,
        Ok(None) => {
            let message = format!("the broker {broker} serves no schema registry");
            return Err(Failure::failed(message)
                .hint("start it with an HTTP port and --http-api true, or use --registry URL"));
        }
        // Another product.
        Err(_) => return Ok(vec![with_port(DEFAULT_PORT)]),
    };
    let mut candidates = vec![with_port(bound.port())];
    let is_reachable = !bound.ip().is_loopback() || is_this_machine(broker);
    if !bound.ip().is_unspecified() && is_reachable {
        candidates.push(BrokerAddress {
            host: bound.ip().to_string(),
            port: bound.port(),
        });
    }
    // A container or a proxy may publish the port under this number.
    candidates.push(with_port(DEFAULT_PORT));
    candidates.dedup();
    Ok(candidates)
}

fn cluster_id(registry: &Registry) -> Result<Option<String>, RegistryError> {
    match registry.get::<Value>("v1/metadata/id") {
        Ok(body) => {
            let id = body.pointer("/scope/clusters/kafka-cluster");
            Ok(id.and_then(Value::as_str).map(str::to_owned))
        }
        Err(error) if matches!(error.status, Some(403 | 404)) && error.code.is_none() => Ok(None),
        Err(error) => Err(error),
    }
}
