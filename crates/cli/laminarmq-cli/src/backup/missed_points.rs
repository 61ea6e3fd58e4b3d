//! Warns after a deletion that has not got its restore point.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use laminarmq_client::{Client, clock};
use laminarmq_control::backup::BackupRequest;
use laminarmq_control::messages::Request;
use laminarmq_text::output::{self, Harmless};
use tokio::time::timeout;

/// A node that hangs delays the command by at most this time.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// Runs the deletion of records of these topics, and then warns of each one that the backup may lack.
pub(crate) async fn watch<T>(
    client: &Client,
    topics: &[&str],
    deletion: impl Future<Output = T>,
) -> T {
    let began = clock::now();
    let result = deletion.await;
    let missed = ask_nodes(client, clock::now() - began)
        .await
        .unwrap_or_default();
    for topic in topics.iter().filter(|topic| missed.contains(**topic)) {
        output::warn(
            Harmless::Decided,
            format_args!(
                "the backup may lack the latest deleted records of `{topic}`, because it has written no point in time; \
             see `laminarmq backup status`"
            ),
        );
    }
    result
}

/// `None`: the broker is a Kafka, or does not respond.
async fn ask_nodes(client: &Client, duration: Duration) -> Option<BTreeSet<String>> {
    let began = clock::now();
    if !client.has_control().await.ok()? {
        return None;
    }
    let nodes = client.cluster().await.ok()?.nodes;
    let within = duration + (clock::now() - began) + WAIT_MAX;
    let within_ms = u64::try_from(within.as_millis()).unwrap_or(u64::MAX);
    let request = Request::Backup(BackupRequest::MissedPoints { within_ms });
    let ask = |node| timeout(WAIT_MAX, client.control_at::<Vec<String>>(node, &request));
    let in_time = join_all(nodes.iter().map(ask)).await.into_iter().flatten();
    Some(in_time.filter_map(Result::ok).flatten().collect())
}
