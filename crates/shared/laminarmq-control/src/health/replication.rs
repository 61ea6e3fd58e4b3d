//! Describes the topics that have fewer replicas than they should.

use crate::backup::TopicSample;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ReplicationReport {
    /// Topics that are due further replicas, and are being copied or about to be.
    pub copying: TopicSample,
    /// Topics that are due further replicas, and wait for one of `awaited_nodes`.
    pub waiting: TopicSample,
    /// The size of one copy of the partitions that wait.
    pub waiting_bytes: u64,
    /// Nodes that lack space, or take no partitions now.
    pub awaited_nodes: BTreeSet<u32>,
    /// Topics with one or two replicas, of which it was not recorded whether someone chose that. They get only a reminder.
    pub older: TopicSample,
    /// The replication factor that new topics get.
    pub default: usize,
}

impl ReplicationReport {
    /// Returns the summary and the next step of each problem.
    pub(super) fn problems(&self) -> Vec<(String, &'static str)> {
        let mut problems = Vec::new();
        if self.waiting.count > 0 {
            let nodes = Vec::from_iter(self.awaited_nodes.iter().map(u32::to_string));
            let summary = format!(
                "topics that lack replicas until node {} is available and has space for {} MiB: {}",
                nodes.join(" or "),
                self.waiting_bytes.div_ceil(1 << 20),
                self.waiting
            );
            let step = "add space or a node, or start the nodes that are down; to do with fewer replicas, choose their number with \
                        `laminarmq topic alter-replication`";
            problems.push((summary, step));
        }
        if self.copying.count > 0 {
            let summary = format!(
                "topics that lack replicas until they are copied to further nodes: {}",
                self.copying
            );
            problems.push((summary, "wait with `laminarmq cluster health --wait 10m`"));
        }
        problems
    }

    /// Returns the summary and the next step.
    pub(super) fn reminder(&self) -> Option<(String, String)> {
        let Self { older, default, .. } = self;
        if older.count == 0 {
            return None;
        }
        // A shell leaves all characters of topic names alone, but a name may look like a flag.
        let has_dash = older.names.iter().any(|name| name.starts_with('-'));
        let names = older.names.join(" ");
        let step = match names.as_str() {
            "" => "repeat the check as an administrator".to_owned(),
            _ if has_dash => {
                format!("run `laminarmq topic alter-replication -r {default} -- {names}`")
            }
            _ => format!("run `laminarmq topic alter-replication {names} -r {default}`"),
        };
        let summary = format!(
            "older topics with one replica or two, which do not survive the loss of a node: {older}"
        );
        Some((summary, step))
    }
}
