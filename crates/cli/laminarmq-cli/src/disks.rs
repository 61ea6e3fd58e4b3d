//! Asks nodes about their disks.

use super::gaps::Gaps;
use laminarmq_text::failure::Failure;
use std::collections::BTreeMap;
use std::ops::Range;

use laminarmq_client::{Client, Node};
use laminarmq_control::health::NodeReport;
use laminarmq_control::messages::{ControlError, Request};
use serde::de::DeserializeOwned;
use tokio::task::JoinSet;

use super::brokers::control;

/// The response of each node.
pub(super) type Reports = BTreeMap<i32, Result<NodeReport, ControlError>>;

pub(super) async fn reports(client: &Client, nodes: &[Node]) -> Reports {
    ask_each(client, nodes, &Request::Health).await
}

/// Sends a request to all of these nodes at the same time.
pub(super) async fn ask_each<T: DeserializeOwned + Send + 'static>(
    client: &Client,
    nodes: &[Node],
    request: &Request,
) -> BTreeMap<i32, Result<T, ControlError>> {
    let mut asking = JoinSet::new();
    for node in nodes {
        let client = client.clone();
        let node = node.clone();
        let request = request.clone();
        asking.spawn(async move {
            (
                node.id,
                control::call(&client, &node.address, &request).await,
            )
        });
    }
    asking.join_all().await.into_iter().collect()
}

/// The reports of all nodes that respond, for a command that acts on their `subject`. It fails if the caller lacks the right.
pub(super) async fn permitted_reports(
    client: &Client,
    subject: &str,
) -> Result<(Vec<(Node, NodeReport)>, Gaps), Failure> {
    control::require(client, &format!("report {subject}")).await?;
    let nodes = client.cluster().await?.nodes;
    let mut results = reports(client, &nodes).await;
    let mut found = Vec::new();
    let mut gaps = Gaps::default();
    for node in nodes {
        match results.remove(&node.id).expect("each node was asked") {
            Ok(report) => found.push((node, report)),
            Err(ControlError::Denied(reason)) => return Err(Failure::failed(reason)),
            Err(error) => gaps.node(node.id, &error),
        }
    }
    Ok((found, gaps))
}

/// Names lost records by their first and last offsets.
pub(super) fn lost_text(lost: &[Range<u64>]) -> String {
    let text = |range: &Range<u64>| match range.end - 1 {
        last if last == range.start => last.to_string(),
        last => format!("{} to {last}", range.start),
    };
    let ranges: Vec<_> = lost.iter().filter(|it| !it.is_empty()).map(text).collect();
    match &ranges[..] {
        [] => String::from("no records, only internal entries"),
        [one] if !one.contains(' ') => format!("offset {one}"),
        _ => format!("offsets {}", ranges.join(", ")),
    }
}

/// The form of lost records in JSON. Ends are exclusive, as all end offsets are.
pub(super) fn lost_json(lost: &[Range<u64>]) -> serde_json::Value {
    let range =
        |it: &Range<u64>| serde_json::json!({ "start_offset": it.start, "end_offset": it.end });
    lost.iter().map(range).collect()
}
