//! The response to [`Request::Health`](crate::messages::Request::Health).

use super::{Finding, Subject};
use crate::backup::{BackupReport, RestoredTopics};
use crate::messages::{ClockReport, CorruptReplica, LostPartitions, SlowDisk};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(into = "Message")]
pub struct NodeReport {
    pub node: i32,
    /// All that the node can judge alone.
    pub findings: Vec<Finding>,
    #[serde(flatten)]
    pub facts: Facts,
}

/// Releases before 0.5.0 do not read findings, and would take each node for healthy. They report each entry of `mirrors` as a problem.
const NOTICE_FOR_OLDER_RELEASES: &str =
    "a node runs a release that this program is too old to check; use the program of that release";

/// A [`NodeReport`] as it is sent. Version 0.5.0 cannot decode one without the three lists, but ignores their content.
#[derive(Serialize)]
struct Message {
    node: i32,
    findings: Vec<Finding>,
    #[serde(flatten)]
    facts: Facts,
    corrupt: [(); 0],
    lost: [(); 0],
    mirrors: [&'static str; 1],
}

impl From<NodeReport> for Message {
    fn from(report: NodeReport) -> Self {
        Self {
            node: report.node,
            findings: report.findings,
            facts: report.facts,
            corrupt: [],
            lost: [],
            mirrors: [NOTICE_FOR_OLDER_RELEASES],
        }
    }
}

/// The input of the rules that compare nodes.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Facts {
    /// The nodes from which it receives no heartbeats.
    pub unreachable: BTreeSet<i32>,
    /// Partitions as `topic/number` whose replica here knows no leader. Other nodes may still name this one.
    pub leaderless: BTreeSet<String>,
    /// The `min.insync.replicas` of the topics that the caller may describe, where it is more than a majority of three.
    pub min_in_sync: BTreeMap<String, u32>,
    pub hidden: Hidden,
    /// The values of the settings that should be the same on all nodes.
    pub settings: BTreeMap<String, String>,
    pub backup: Option<BackupReport>,
    /// The location of the cluster's backup, if this node lacks the setting.
    pub abandoned_backup: Option<String>,
    pub restored: RestoredTopics,
}

/// The numbers of the problems in topics and transactions that the caller may not describe.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hidden {
    /// Partitions of the whole cluster.
    pub leaderless: usize,
    pub under_replicated: usize,
    /// Transactions that the node coordinates.
    pub overdue: usize,
}

impl NodeReport {
    fn subjects(&self) -> impl Iterator<Item = &Subject> {
        self.findings.iter().map(|finding| &finding.subject)
    }

    pub fn slow_disk(&self) -> Option<&SlowDisk> {
        self.subjects().find_map(|subject| match subject {
            Subject::Disk(disk) => Some(disk),
            _ => None,
        })
    }

    pub fn clock(&self) -> Option<ClockReport> {
        self.subjects().find_map(|subject| match subject {
            Subject::Clock(clock) => Some(*clock),
            _ => None,
        })
    }

    pub fn corrupt(&self) -> impl Iterator<Item = &CorruptReplica> {
        self.subjects().flat_map(|subject| match subject {
            Subject::Corruption(replicas) => replicas.as_slice(),
            _ => &[],
        })
    }

    pub fn lost(&self) -> impl Iterator<Item = &LostPartitions> {
        self.subjects().flat_map(|subject| match subject {
            Subject::Losses(partitions) => partitions.as_slice(),
            _ => &[],
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::disks;
    use serde_json::{Value, json};

    /// Version 0.5.0 requires each field that is not null here.
    fn report_for_0_5_0() -> Value {
        json!({
            "node": 1,
            "findings": [],
            "unreachable": [],
            "leaderless": [],
            "min_in_sync": {},
            "hidden": { "leaderless": 0, "under_replicated": 0, "overdue": 0 },
            "settings": {},
            "backup": null,
            "abandoned_backup": null,
            "restored": {
                "unfinished": { "count": 0, "names": [] },
                "suspended": { "count": 0, "names": [] },
            },
            "corrupt": [],
            "lost": [],
            "mirrors": [NOTICE_FOR_OLDER_RELEASES],
        })
    }

    #[test]
    fn report_has_the_fields_that_version_0_5_0_requires() {
        let mut report = NodeReport {
            node: 1,
            ..NodeReport::default()
        };
        assert_eq!(json!(report), report_for_0_5_0());
        report.facts.backup = Some(BackupReport::default());
        assert_eq!(json!(report)["backup"]["awaits_upgrade"], false);
    }

    #[test]
    fn finding_that_version_0_5_0_also_sends_in_a_list_counts_once() {
        let replicas = [CorruptReplica::default()];
        let mut message = report_for_0_5_0();
        message["findings"] = json!(disks::corrupt(1, &replicas));
        message["corrupt"] = json!(replicas);
        message["mirrors"] = json!(["Expired. Renew it"]);
        message["slow"] = Value::Null;
        message["clock"] = Value::Null;
        let report: NodeReport = serde_json::from_value(message).unwrap();
        assert_eq!((report.findings.len(), report.corrupt().count()), (1, 1));
    }
}
