//! Parts of a result that are missing because nodes are down. The command shows the rest and names
//! the missing parts.

use std::collections::BTreeMap;
use std::fmt::{self, Display};

use laminarmq_admin::Coverage;
use laminarmq_client::ClientError;
use laminarmq_text::failure::Failure;
use serde_json::{Value, json};

const BLOCKED_LEADER_HINT: &str = "if `laminarmq cluster health` reports full disks, lower the retention, or run \
    `laminarmq topic trim` with an offset or `--to end`";

/// The failure of a command that has got this error from all partitions.
pub(super) fn failure(error: ClientError) -> Failure {
    if error.is_leader_blocked() {
        Failure::from(error).hint(BLOCKED_LEADER_HINT)
    } else {
        error.into()
    }
}

/// Why a partition is missing.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Reason {
    NoCoordinator,
    NoLeader,
    SilentLeader,
    BlockedLeader,
    Other(String),
}

impl Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoCoordinator => "no coordinator",
            Self::NoLeader => "no leader",
            Self::SilentLeader => "no response from a leader",
            Self::BlockedLeader => "the new leader has not committed yet",
            Self::Other(text) => text,
        })
    }
}

/// The missing parts of a result.
#[derive(Debug, Default)]
pub(super) struct Gaps {
    /// Partitions by topic and reason.
    partitions: BTreeMap<(String, Reason), Vec<i32>>,
    /// Nodes that do not respond, with the reason.
    nodes: BTreeMap<i32, String>,
}

impl Gaps {
    /// Those of a list of groups or transactions.
    pub(super) fn of_list(coverage: &Coverage) -> Self {
        let mut gaps = Self::default();
        for (node, error) in &coverage.silent {
            gaps.node(*node, error);
        }
        if let Some(partitions) = coverage.uncoordinated.clone().filter(|it| !it.is_empty()) {
            let key = (coverage.topic.to_owned(), Reason::NoCoordinator);
            gaps.partitions.insert(key, partitions);
        }
        gaps
    }

    pub(super) fn partitions(&mut self, topic: &str, missing: BTreeMap<i32, ClientError>) {
        for (partition, error) in missing {
            let reason = match error {
                ClientError::NoLeader { .. } => Reason::NoLeader,
                error if error.is_leader_blocked() => Reason::BlockedLeader,
                error => Reason::Other(error.to_string()),
            };
            let named = self.partitions.entry((topic.to_owned(), reason));
            named.or_default().push(partition);
        }
    }

    /// Partitions for which another node has asked in vain.
    pub(super) fn silent_leaders(
        &mut self,
        topic: &str,
        partitions: impl IntoIterator<Item = i32>,
    ) {
        for partition in partitions {
            let key = (topic.to_owned(), Reason::SilentLeader);
            self.partitions.entry(key).or_default().push(partition);
        }
    }

    pub(super) fn node(&mut self, node: i32, reason: &impl Display) {
        self.nodes.insert(node, reason.to_string());
    }

    fn has_blocked_leaders(&self) -> bool {
        self.partitions
            .keys()
            .any(|(_, reason)| *reason == Reason::BlockedLeader)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.partitions.is_empty() && self.nodes.is_empty()
    }

    /// `partitions 0 2 of `orders` (no leader); node 3 (cannot reach b:9092)`
    pub(super) fn names(&self) -> String {
        let partitions = self.partitions.iter().map(|((topic, reason), numbers)| {
            let noun = match numbers.len() {
                1 => "partition",
                _ => "partitions",
            };
            let numbers: Vec<_> = numbers.iter().map(i32::to_string).collect();
            format!("{noun} {} of `{topic}` ({reason})", numbers.join(" "))
        });
        let nodes = self.nodes.iter();
        let nodes = nodes.map(|(node, reason)| format!("node {node} ({reason})"));
        partitions.chain(nodes).collect::<Vec<_>>().join("; ")
    }

    fn json(&self) -> Value {
        let partitions = self
            .partitions
            .iter()
            .flat_map(|((topic, reason), numbers)| {
                numbers.iter().map(move |partition| {
                json!({ "topic": topic, "partition": partition, "reason": reason.to_string() })
            })
            });
        let nodes = self.nodes.iter();
        let nodes = nodes.map(|(node, reason)| json!({ "node": node, "reason": reason }));
        Value::Array(partitions.chain(nodes).collect())
    }

    /// Returns a failure if any part is missing. `what` describes the result, as in "the list is
    /// incomplete".
    pub(super) fn report(self, what: &str) -> Result<(), Failure> {
        if self.is_empty() {
            return Ok(());
        }
        let failure = Failure::failed(format_args!("{what}, without {}", self.names()));
        let mut reasons = self.partitions.keys().map(|(_, reason)| reason);
        let hint =
            if self.nodes.is_empty() && reasons.all(|reason| *reason == Reason::NoCoordinator) {
                "`laminarmq cluster health` says why there is no leader"
            } else if self.has_blocked_leaders() {
                BLOCKED_LEADER_HINT
            } else {
                "start the nodes that are down; `laminarmq cluster health` names them"
            };
        Err(failure.hint(hint).detail("missing", self.json()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_partitions_and_nodes_are_listed_as_text_and_json() {
        let mut gaps = Gaps::default();
        gaps.report("incomplete").expect("nothing is missing");
        gaps = Gaps::default();
        let no_leader = |partition| ClientError::NoLeader {
            topic: String::from("t"),
            partition,
        };
        gaps.partitions("t", [0, 2].map(|p| (p, no_leader(p))).into());
        gaps.node(3, &ClientError::NoSuchGroup(String::from("g")));
        let failure = gaps.report("incomplete").expect_err("gaps");
        let text = failure.render(false).expect("a text");
        let want = "error: incomplete, without partitions 0 2 of `t` (no leader); node 3 (there is no group `g`): ";
        assert!(text.starts_with(want), "{text}");
        let json: Value =
            serde_json::from_str(&failure.render(true).expect("a text")).expect("JSON");
        assert_eq!(json["missing"][1]["partition"], 2);
        assert_eq!(json["missing"][2]["node"], 3);
    }
}
