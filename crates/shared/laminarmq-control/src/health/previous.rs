//! The form of a [`NodeReport`] on the network, which version 0.4.0 reads and writes too.
//!
//! That version has a field for each kind of finding. Each problem of a node is a problem for the other version as well:
//!
//! - Disks and clocks, on which commands act, are in their fields, and have the same texts in both versions.
//! - Version 0.4.0 gets all other problems in `mirrors`, the only field that it prints as it is.
//! - Its own other problems keep their kinds, and are quoted.

use super::{Facts, Finding, Kind, NodeReport, Subject, disks};
use crate::messages::{ClockReport, CorruptReplica, LostPartitions, SlowDisk};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

const QUOTED: [(&str, Kind); 6] = [
    ("connection_limit", Kind::ConnectionLimit),
    ("long_waits", Kind::WaitingRequests),
    ("growth", Kind::FillingDisk),
    ("full_shares", Kind::FullShare),
    ("queues", Kind::Queue),
    ("tiers", Kind::TieredStorage),
];

#[derive(Serialize, Deserialize)]
pub(super) struct Message {
    node: i32,
    /// `None` from version 0.4.0.
    findings: Option<Vec<Finding>>,
    #[serde(flatten)]
    facts: Facts,
    slow: Option<SlowDisk>,
    corrupt: Vec<CorruptReplica>,
    lost: Vec<LostPartitions>,
    clock: Option<ClockReport>,
    mirrors: Vec<String>,
    #[serde(flatten)]
    others: Map<String, Value>,
}

impl From<NodeReport> for Message {
    fn from(report: NodeReport) -> Self {
        let sentences = (report.findings.iter())
            .filter(|finding| finding.is_problem() && needs_sentence(&finding.subject))
            .map(|finding| finding.to_string().trim_end_matches('.').to_owned());
        Self {
            node: report.node,
            slow: report.slow_disk().cloned(),
            corrupt: report.corrupt().cloned().collect(),
            lost: report.lost().cloned().collect(),
            clock: report.clock(),
            mirrors: sentences.collect(),
            others: Map::new(),
            findings: Some(report.findings),
            facts: report.facts,
        }
    }
}

/// The oldest job is no problem by itself.
fn needs_sentence(subject: &Subject) -> bool {
    !matches!(
        subject,
        Subject::Disk(_)
            | Subject::Corruption(_)
            | Subject::Losses(_)
            | Subject::Clock(_)
            | Subject::OldestJob
    )
}

impl From<Message> for NodeReport {
    fn from(mut message: Message) -> Self {
        Self {
            node: message.node,
            findings: (message.findings.take()).unwrap_or_else(|| message.translate()),
            facts: message.facts,
        }
    }
}

impl Message {
    fn translate(&self) -> Vec<Finding> {
        let node = self.node;
        let mut found = disks::corrupt(node, &self.corrupt);
        found.extend(disks::lost(node, &self.lost));
        found.extend(self.slow.clone().map(|disk| disks::slow(node, disk)));
        found.extend(self.clock.map(|clock| clock.finding(node)));
        if self.others.get("lacks_inodes") == Some(&Value::Bool(true)) {
            found.push(disks::without_inodes(node));
        }
        let step = "`laminarmq mirror status` shows the state of each topic";
        found
            .extend((self.mirrors.iter()).map(|summary| Finding::new(Kind::Mirror, summary, step)));
        for (field, kind) in QUOTED {
            let items = match self.others.get(field) {
                None | Some(Value::Null) => continue,
                Some(Value::Array(items)) => items.as_slice(),
                Some(item) => std::slice::from_ref(item),
            };
            found.extend(items.iter().map(|item| quote(node, field, kind, item)));
        }
        found
    }
}

fn quote(node: i32, field: &str, kind: Kind, item: &Value) -> Finding {
    let subject = match item["cause"]["kind"].as_str() {
        Some("oldest_job") => Subject::OldestJob,
        Some("no_room") => Subject::Space,
        _ => Subject::Whole,
    };
    let summary = format!("node {node} has version 0.4.0, and reports in `{field}`: {item}");
    let step = "run `laminarmq cluster health` of that version, which names the next step";
    Finding::new(kind, summary, step).at(node).about(subject)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn version_0_4_0_gets_each_problem_once_and_no_reminder() {
        let findings = vec![
            disks::corrupt(1, &[CorruptReplica::default()]).remove(0),
            Finding::new(Kind::Certificate, "expired", "renew it"),
            Finding::new(Kind::Certificate, "expires", "renew it").problem_if(false),
            Finding::new(Kind::Queue, "old", "finish it").about(Subject::OldestJob),
        ];
        let report = NodeReport {
            findings,
            ..NodeReport::default()
        };
        let message = json!(report);
        assert_eq!(message["mirrors"], json!(["Expired. Renew it"]));
        assert_eq!(message["corrupt"].as_array().unwrap().len(), 1);
        let decoded: NodeReport = serde_json::from_value(message).unwrap();
        assert_eq!(json!(decoded.findings), json!(report.findings));
    }

    #[test]
    fn each_problem_of_version_0_4_0_keeps_its_kind() {
        let stalled = json!({ "subject": "queue q/0", "cause": { "kind": "full" } });
        let slow = json!({ "is_hung": true, "operation": "a sync", "seconds": 9 });
        let lost = json!({ "topic": "t", "partitions": [0], "loss": "end" });
        let clock = json!({ "doubt": "unconfirmed", "wall_ms": 0, "held_partitions": 1 });
        for (field, value, kind) in [
            ("slow", slow, Kind::SlowDisk),
            ("corrupt", json!([CorruptReplica::default()]), Kind::Corrupt),
            ("lost", json!([lost]), Kind::LostRecords),
            ("clock", clock, Kind::Clock),
            ("lacks_inodes", json!(true), Kind::FullDisk),
            ("mirrors", json!(["stopped"]), Kind::Mirror),
            ("queues", json!([stalled]), Kind::Queue),
            ("full_shares", json!(["groups"]), Kind::FullShare),
            ("connection_limit", json!({}), Kind::ConnectionLimit),
            ("long_waits", json!([{}]), Kind::WaitingRequests),
            ("tiers", json!([{}]), Kind::TieredStorage),
        ] {
            let mut message = json!(NodeReport::default());
            message["findings"] = Value::Null;
            message[field] = value;
            let report: NodeReport = serde_json::from_value(message).unwrap();
            let found = report.findings.iter();
            let found = Vec::from_iter(found.map(|finding| (finding.kind, finding.is_problem())));
            assert_eq!(found, [(kind, true)], "{field}");
        }
    }
}
