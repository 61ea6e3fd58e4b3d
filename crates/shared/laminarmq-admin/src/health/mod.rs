//! The health of a cluster, for `cluster health` and `GET /v1/cluster` alike.
//!
//! Each node judges itself, and returns its findings. This module collects them, and adds those of the rules that compare nodes. The
//! cluster is healthy if all findings are reminders. Of Apache Kafka, it sees only nodes, partitions and transactions.

mod addresses;
mod backup;
mod hint;
mod links;
mod observation;
mod observe;
mod restarts;
mod rules;

pub use addresses::SharedAddress;
pub use observation::Observation;

use crate::{Admin, ClientError};
use laminarmq_control::health::{Finding, Kind, Subject};
use schemars::JsonSchema;
use serde::Serialize;

#[derive(Debug)]
pub struct Health {
    pub seen: Observation,
    /// The worst first.
    findings: Vec<Finding>,
}

impl Health {
    pub async fn check(admin: &Admin) -> Result<Self, ClientError> {
        Ok(Self::of(observe::cluster(admin).await?))
    }

    /// Asks only for the reports of the nodes, which suffice for the backup. It may lack problems of other kinds.
    pub async fn of_backup(admin: &Admin) -> Result<Self, ClientError> {
        Ok(Self::of(observe::reports(admin).await?))
    }

    fn of(seen: Observation) -> Self {
        let mut findings = rules::apply(&seen);
        findings.sort_by_key(|finding| finding.kind);
        Self { seen, findings }
    }

    pub fn is_healthy(&self) -> bool {
        self.problems().next().is_none()
    }

    pub fn problems(&self) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(|finding| finding.is_problem())
    }

    /// What an operator must not forget, although the cluster is healthy with it.
    pub fn reminders(&self) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(|finding| !finding.is_problem())
    }
}

/// A problem or a reminder.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "Finding")]
pub struct FindingView {
    /// Such as `node_down` or `full_disk`.
    #[schemars(with = "String")]
    kind: Kind,
    summary: String,
    next_step: String,
    /// The node that has found it or that it is about, or null if it concerns the cluster.
    node: Option<i32>,
    /// Some of the partitions that it is about, as `topic/number`.
    partitions: Vec<String>,
}

impl FindingView {
    pub fn list<'a>(findings: impl Iterator<Item = &'a Finding>) -> Vec<Self> {
        let view = |finding: &Finding| Self {
            kind: finding.kind,
            summary: finding.summary.clone(),
            next_step: finding.next_step.clone(),
            node: finding.node,
            partitions: match &finding.subject {
                Subject::Partitions(names) => names.clone(),
                _ => Vec::new(),
            },
        };
        findings.map(view).collect()
    }
}

fn join(items: impl IntoIterator<Item = impl ToString>, separator: &str) -> String {
    Vec::from_iter(items.into_iter().map(|item| item.to_string())).join(separator)
}

#[cfg(test)]
mod tests;
