//! One thing that is wrong, or that an operator must not forget.

use super::{Kind, Severity};
use crate::messages::{ClockReport, CorruptReplica, LostPartitions, SlowDisk};
use serde::{Deserialize, Serialize};
use std::fmt::{self, Display};

/// Maximum number of partitions or transactions that a finding names in its summary.
pub const NAMED_MAX: usize = 5;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Finding {
    pub kind: Kind,
    pub severity: Severity,
    /// `None`: it concerns the cluster. Equal findings of several nodes then count once.
    pub node: Option<i32>,
    pub subject: Subject,
    /// A sentence.
    pub summary: String,
    /// A sentence.
    pub next_step: String,
}

/// What a finding is about, with the data that other rules and commands need of it.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Subject {
    /// The node or the cluster as a whole.
    Whole,
    /// Those that the summary names, as `topic/number`.
    Partitions(Vec<String>),
    /// The disk space of the node, which has run out.
    Space,
    /// The oldest job of a queue. It counts only beside a finding about [`Self::Space`], which may be that of another replica.
    OldestJob,
    /// Topics with too few replicas. Only the findings of the controller count, because its default applies.
    ReplicationFactors {
        awaits_nodes: bool,
    },
    Disk(SlowDisk),
    Corruption(Vec<CorruptReplica>),
    Losses(Vec<LostPartitions>),
    Clock(ClockReport),
    /// One of a later version.
    #[serde(untagged)]
    Other(serde_json::Value),
}

impl Finding {
    /// The texts get their capital and their full stop here.
    pub fn new(kind: Kind, summary: impl Display, next_step: impl Display) -> Self {
        Self {
            kind,
            severity: kind.severity(),
            node: None,
            subject: Subject::Whole,
            summary: sentence(summary),
            next_step: sentence(next_step),
        }
    }

    /// One finding for all of these partitions, if there are any.
    pub fn of_partitions(
        kind: Kind,
        title: impl Display,
        names: &[String],
        next_step: impl Display,
    ) -> Option<Self> {
        let summary = name_some(title, names)?;
        let named = names.iter().take(NAMED_MAX).cloned().collect();
        Some(Self::new(kind, summary, next_step).about(Subject::Partitions(named)))
    }

    #[must_use]
    pub fn at(mut self, node: i32) -> Self {
        self.node = Some(node);
        self
    }

    #[must_use]
    pub fn about(mut self, subject: Subject) -> Self {
        self.subject = subject;
        self
    }

    #[must_use]
    pub fn with_severity(mut self, severity: Severity) -> Self {
        self.severity = severity;
        self
    }

    /// Makes it a reminder unless `is_problem`.
    #[must_use]
    pub fn problem_if(self, is_problem: bool) -> Self {
        if is_problem {
            self
        } else {
            self.with_severity(Severity::Reminder)
        }
    }

    pub fn is_problem(&self) -> bool {
        self.severity != Severity::Reminder
    }
}

impl Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.summary, self.next_step)
    }
}

/// The title with the first names, if there are any.
pub fn name_some(title: impl Display, names: &[String]) -> Option<String> {
    let (named, others) = names.split_at(names.len().min(NAMED_MAX));
    match others.len() {
        _ if named.is_empty() => None,
        0 => Some(format!("{title}: {}", named.join(", "))),
        more => Some(format!("{title}: {}, {more} more", named.join(", "))),
    }
}

fn sentence(text: impl Display) -> String {
    let mut sentence = format!("{text}.");
    if let Some(first) = sentence.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    sentence
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_finding_of_a_later_version_keeps_its_texts_and_fails_health() {
        let later = json!({
            "kind": "new", "severity": "new", "node": 1, "subject": { "new": 1 }, "summary": "What.", "next_step": "How.",
        });
        let finding: Finding = serde_json::from_value(later).unwrap();
        assert_eq!(finding.severity, Severity::Critical);
        assert_eq!(finding.to_string(), "What. How.");
    }
}
