//! Asks nodes about their disks.

use super::gaps::Gaps;
use laminarmq_text::failure::Failure;
use std::ops::Range;

use futures_util::future::join_all;
use laminarmq_client::{Client, ClientError, Node};
use laminarmq_control::health::NodeReport;
use laminarmq_control::messages::Request;

use super::brokers::control;

/// Asks these nodes at the same time, and returns their responses in the same order.
pub(super) async fn reports(
    client: &Client,
    nodes: &[Node],
) -> Vec<Result<NodeReport, ClientError>> {
    let request = Request::Health;
    join_all(nodes.iter().map(|node| client.control_at(node, &request))).await
}

/// The reports of all nodes that respond, for a command that acts on their `subject`. It fails if the caller lacks the right.
pub(super) async fn permitted_reports(
    client: &Client,
    subject: &str,
) -> Result<(Vec<(Node, NodeReport)>, Gaps), Failure> {
    control::require(client, &format!("report {subject}")).await?;
    let nodes = client.cluster().await?.nodes;
    let results = reports(client, &nodes).await;
    let mut found = Vec::new();
    let mut gaps = Gaps::default();
    for (node, result) in nodes.into_iter().zip(results) {
        match result {
            Ok(report) => found.push((node, report)),
            Err(error) if error.is_denied() => return Err(Failure::failed(error)),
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
