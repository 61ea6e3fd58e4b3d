//! The local and remote sizes of partitions, which Kafka's protocol does not tell. A Kafka reports none.

use std::collections::{BTreeMap, BTreeSet};

use laminarmq_control::messages::Request;
use laminarmq_control::usage::{LogUsage, UsageRequest};
use serde::de::DeserializeOwned;

use crate::Admin;

#[derive(Debug, Default)]
pub struct Usage<K> {
    /// Of the partitions whose leaders respond.
    pub found: BTreeMap<K, LogUsage>,
    /// The nodes that have not responded.
    pub silent: BTreeSet<i32>,
}

/// By the numbers of the partitions.
pub async fn usage_of_partitions(admin: &Admin, topic: &str) -> Usage<i32> {
    let request = UsageRequest::Partitions(topic.to_owned());
    // While its leader changes, two nodes may report a partition.
    ask_nodes(admin, request, |known, part| *known = part).await
}

/// The sums of the topics from the first of `names` to the last, if they contain `search`.
pub async fn usage_of_range(admin: &Admin, names: &[&str], search: &str) -> Usage<String> {
    let Some((first, last)) = names.iter().min().zip(names.iter().max()) else {
        return Usage::default();
    };
    let request = UsageRequest::Topics {
        first: (*first).to_owned(),
        last: (*last).to_owned(),
        search: search.to_owned(),
    };
    ask_nodes(admin, request, |sum, part| *sum += part).await
}

/// The sums of these topics, and perhaps of others.
pub async fn usage_of_topics(admin: &Admin, names: &[&str]) -> BTreeMap<String, LogUsage> {
    usage_of_range(admin, names, "").await.found
}

async fn ask_nodes<K: DeserializeOwned + Ord + Default>(
    admin: &Admin,
    request: UsageRequest,
    merge: fn(&mut LogUsage, LogUsage),
) -> Usage<K> {
    let request = Request::Usage(request);
    let responses = admin.control_all::<BTreeMap<K, LogUsage>>(&request).await;
    let mut usage = Usage::<K>::default();
    for (node, response) in responses.unwrap_or_default() {
        let Ok(parts) = response else {
            usage.silent.insert(node);
            continue;
        };
        for (key, part) in parts {
            merge(usage.found.entry(key).or_default(), part);
        }
    }
    usage
}
