//! Reports the disk space that a deletion returns.
//!
//! It never makes the command fail: the broker may be a Kafka, and deletions are how an operator frees a full disk.

use std::collections::BTreeMap;
use std::time::Duration;

use laminarmq_client::Client;
use laminarmq_control::messages::Request;
use laminarmq_control::usage::{Deletion, FreedSpace, UsageRequest};
use laminarmq_text::output::{self, human};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::brokers::control;
use crate::disks;

/// The part of a request that its deletions may take, in bytes.
const REQUEST_BYTES_MAX: usize = 60 << 10;

/// A node that hangs delays the deletion by at most this time.
const WAIT_MAX: Duration = Duration::from_secs(3);

/// Smaller amounts are not worth a line.
const REPORTED_BYTES_MIN: u64 = 1 << 20;

/// The sums over the nodes that respond, by topic.
#[derive(Default)]
pub(super) struct FreedByTopic(BTreeMap<String, FreedSpace>);

impl FreedByTopic {
    /// Call it before the deletion.
    pub(super) async fn ask(client: &Client, deletions: &[Deletion]) -> Self {
        let asking = timeout(WAIT_MAX, Self::ask_nodes(client, deletions));
        asking.await.ok().flatten().unwrap_or_default()
    }

    async fn ask_nodes(client: &Client, deletions: &[Deletion]) -> Option<Self> {
        if !control::is_available(client).await.ok()? {
            return None;
        }
        let nodes = client.cluster().await.ok()?.nodes;
        let mut sums = Self::default();
        let longest = deletions
            .iter()
            .map(|deletion| json!(deletion).to_string().len() + 1)
            .max()?;
        for some in deletions.chunks((REQUEST_BYTES_MAX / longest).max(1)) {
            let request = Request::Usage(UsageRequest::FreedBy(some.to_vec()));
            let responses =
                disks::ask_each::<BTreeMap<String, FreedSpace>>(client, &nodes, &request).await;
            for (topic, space) in responses.into_values().flatten().flatten() {
                *sums.0.entry(topic).or_default() += space;
            }
        }
        Some(sums)
    }

    /// Null if it is unknown.
    pub(super) fn json(&self, topic: &str) -> Value {
        json!(self.0.get(topic))
    }

    /// Writes to stderr, so that the output of the command is the same with every broker.
    pub(super) fn report(&self, topic: &str, is_dry_run: bool) {
        let (frees, stay) = if is_dry_run {
            ("would free", "would stay")
        } else {
            ("frees", "stay")
        };
        let space = self.0.get(topic).copied().unwrap_or_default();
        let amount = |bytes: u64| (bytes >= REPORTED_BYTES_MIN).then(|| human::bytes(bytes));
        if let Some(bytes) = amount(space.freed_bytes) {
            output::note(format_args!("this {frees} {bytes} on the disks"));
        }
        if space.remote_records > 0 {
            output::note(format_args!(
                "the space of {} in tiered storage returns when the restore points from before the deletion have expired",
                human::plural(space.remote_records, "record")
            ));
        }
        if let Some(bytes) = amount(space.shared_bytes) {
            output::note(format_args!(
                "{bytes} {stay} on the disks until more records of their segments are deleted"
            ));
        }
        if let Some(bytes) = amount(space.held_bytes) {
            output::warn(format_args!(
                "{bytes} of `{topic}` {stay} on the disks, because a hard link or another program holds the files; remove the link, or end that program"
            ));
        }
        if let Some(bytes) = amount(space.unstable_bytes) {
            output::warn(format_args!(
                "{bytes} of `{topic}` {stay} on the disks until an open transaction has ended; see `laminarmq transaction list`"
            ));
        }
        if let Some(bytes) = amount(space.waiting_bytes) {
            output::warn(format_args!(
                "{bytes} of `{topic}` {stay} on the disks, because there is no room to copy the rest of their segments; trim more, or free other space"
            ));
        }
    }
}
