//! The local and remote sizes of partitions, which Kafka's protocol does not tell.
//!
//! They never make a command fail: the broker may be a Kafka.

use std::collections::BTreeMap;
use std::time::Duration;

use laminarmq_client::{Client, Setting};
use laminarmq_control::messages::Request;
use laminarmq_control::usage::{LogUsage, UsageRequest};
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use crate::brokers::control;
use crate::disks;

pub(crate) const ENABLE: &str = "remote.storage.enable";

/// A node that hangs delays a command by at most this time.
const WAIT_MAX: Duration = Duration::from_secs(3);

pub(crate) fn is_enabled(settings: &[Setting]) -> bool {
    let mut settings = settings.iter();
    settings.any(|setting| setting.name == ENABLE && setting.value.as_deref() == Some("true"))
}

/// The partitions of a topic whose leaders respond, by their numbers.
pub(crate) async fn of_partitions(client: &Client, topic: &str) -> BTreeMap<i32, LogUsage> {
    let parts = ask_nodes(client, UsageRequest::Partitions(topic.to_owned())).await;
    parts.into_iter().collect()
}

/// The sums over the partitions whose leaders respond, for the topics from the first of these names to the last.
pub(crate) async fn of_topics(client: &Client, names: &[&str]) -> BTreeMap<String, LogUsage> {
    let mut sums = BTreeMap::<String, LogUsage>::new();
    let Some((first, last)) = names.iter().min().zip(names.iter().max()) else {
        return sums;
    };
    let request = UsageRequest::Topics {
        first: (*first).to_owned(),
        last: (*last).to_owned(),
        search: String::new(),
    };
    for (name, part) in ask_nodes(client, request).await {
        *sums.entry(name).or_default() += part;
    }
    sums
}

async fn ask_nodes<K>(client: &Client, request: UsageRequest) -> Vec<(K, LogUsage)>
where
    K: DeserializeOwned + Ord + Send + 'static,
{
    let asking = async {
        if !control::is_available(client).await.ok()? {
            return None;
        }
        let nodes = client.cluster().await.ok()?.nodes;
        let request = Request::Usage(request);
        let responses = disks::ask_each::<BTreeMap<K, LogUsage>>(client, &nodes, &request).await;
        Some(responses.into_values().flatten().flatten().collect())
    };
    let parts = timeout(WAIT_MAX, asking).await;
    parts.ok().flatten().unwrap_or_default()
}
