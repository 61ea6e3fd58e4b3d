//! `laminarmq cluster connections`: the clients that are connected to each node.

use std::time::Duration;

use futures_util::future::join_all;
use laminarmq_client::{Client, ClientError, Node};
use laminarmq_control::messages::{ClientConnection, ConnectionPage, Request};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::human::elapsed;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{Out, human};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::gaps::Gaps;
use super::{BrokerArgs, JsonArgs};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq cluster connections
  laminarmq cluster connections --json | jq -r '.[].client_id' | sort | uniq -c

The list includes the connection of this command, but not those between nodes. Clients report their
id and software themselves. IN and OUT are the bytes that the node has received and sent.";

/// The reason why the connections of a node are missing.
#[derive(Debug, thiserror::Error)]
enum ListError {
    #[error(transparent)]
    Request(#[from] ClientError),
    #[error("no response within {} s", .0.as_secs())]
    Timeout(Duration),
    #[error("its address leads to node {0}")]
    OtherNode(i32),
}

pub(super) async fn run(brokers: &BrokerArgs, format: JsonArgs) -> Result<(), Failure> {
    let client = brokers.connect().await?;
    if !client.has_control().await? {
        let what = "the broker cannot list connections: it is not laminarmq";
        return Err(Failure::failed(what)
            .hint("`laminarmq group describe GROUP` lists the members of a group"));
    }
    let nodes = client.cluster().await?.nodes;
    let mut connections = Vec::new();
    let mut gaps = Gaps::default();
    let lists = join_all(nodes.iter().map(|node| list_briefly(&client, node))).await;
    for (node, listed) in nodes.iter().map(|node| node.id).zip(lists) {
        match listed {
            Ok(listed) => connections.extend(listed.into_iter().map(|it| (node, it))),
            // All nodes have the same users and ACLs.
            Err(ListError::Request(error)) if error.is_denied() => {
                return Err(Failure::failed(error));
            }
            Err(error) => gaps.node(node, &error),
        }
    }
    let mut out = Out::stdout();
    if format.json {
        out.json(&connections.iter().map(connection_json).collect())?;
    } else {
        out.table(&table(&connections))?;
    }
    out.flush()?;
    gaps.report("the list is incomplete")
}

/// Waits for at most the timeout of a query.
async fn list_briefly(client: &Client, node: &Node) -> Result<Vec<ClientConnection>, ListError> {
    let patience = client.options().query_timeout;
    let page = async |request: Request| client.control_at::<ConnectionPage>(node, &request).await;
    let listed = timeout(patience, list(node.id, page)).await;
    listed.unwrap_or(Err(ListError::Timeout(patience)))
}

/// Returns the connections of a node, oldest first.
async fn list(
    node: i32,
    ask: impl AsyncFn(Request) -> Result<ConnectionPage, ClientError>,
) -> Result<Vec<ClientConnection>, ListError> {
    let mut connections = Vec::new();
    let mut before = None;
    loop {
        let request = Request::Connections { before };
        let page = ask(request).await?;
        if page.node != node {
            return Err(ListError::OtherNode(page.node));
        }
        connections.extend(page.connections);
        before = page.next;
        if before.is_none() {
            connections.reverse();
            return Ok(connections);
        }
    }
}

fn connection_json((node, it): &(i32, ClientConnection)) -> Value {
    json!({
        "node": node,
        "peer": it.peer,
        "local": it.local,
        "listener": it.listener,
        "protocol": it.protocol,
        "principal": it.principal,
        "client_id": it.client_id,
        "software_name": it.software_name,
        "software_version": it.software_version,
        "age_seconds": it.age_seconds,
        "idle_seconds": it.idle_seconds,
        "requests": it.requests,
        "bytes_in": it.bytes_in,
        "bytes_out": it.bytes_out,
    })
}

fn table(connections: &[(i32, ClientConnection)]) -> Table {
    let columns = [
        ("NODE", Align::Right),
        ("PEER", Align::Left),
        ("LISTENER", Align::Left),
        ("CLIENT-ID", Align::Left),
        ("SOFTWARE", Align::Left),
        ("VERSION", Align::Left),
        ("AGE", Align::Right),
        ("IDLE", Align::Right),
        ("REQUESTS", Align::Right),
        ("IN", Align::Right),
        ("OUT", Align::Right),
        ("PRINCIPAL", Align::Left),
    ];
    let is_named = |connection: &ClientConnection| {
        connection
            .principal
            .as_ref()
            .is_some_and(|principal| principal != "User:ANONYMOUS")
    };
    let has_principals = connections.iter().any(|(_, it)| is_named(it));
    let count = columns.len() - usize::from(!has_principals);
    let mut table = Table::new(&columns[..count]);
    let text = |text: Option<&str>| {
        text.filter(|text| !text.is_empty())
            .unwrap_or("-")
            .to_owned()
    };
    for (node, it) in connections {
        let cells = [
            node.to_string(),
            it.peer.to_string(),
            it.listener.clone().unwrap_or_else(|| it.local.to_string()),
            text(it.client_id.as_deref()),
            text(it.software_name.as_deref()),
            text(it.software_version.as_deref()),
            elapsed(it.age_seconds),
            elapsed(it.idle_seconds),
            it.requests.to_string(),
            human::bytes(it.bytes_in),
            human::bytes(it.bytes_out),
            text(it.principal.as_deref()),
        ];
        table.row(cells.into_iter().take(count));
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_their_two_largest_units() {
        let texts = [0, 59, 200, 3600, 86_399, 190_800].map(elapsed);
        assert_eq!(texts, ["0s", "59s", "3m20s", "1h0m", "23h59m", "2d5h"]);
    }

    #[tokio::test]
    async fn a_wrong_address_is_named() {
        let of_other = async |_: Request| {
            Ok(ConnectionPage {
                node: 2,
                connections: Vec::new(),
                next: None,
            })
        };
        let error = list(1, of_other).await.unwrap_err();
        assert_eq!(error.to_string(), "its address leads to node 2");
    }
}
