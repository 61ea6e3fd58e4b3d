//! The requests of `laminarmq mirror`. [`MirrorRequest::List`] needs Describe on the cluster, those that read the state of share groups
//! Read on the topic, and the others Alter on the cluster.

pub mod shares;

pub use laminarmq_types::mirrors::{Direction, Freshness, MirrorSource, Phase};
pub use laminarmq_types::topic_names::{GRANTS_TOPIC, SCHEMAS_TOPIC};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Duration;

/// Commits of offsets with this client id are accepted only in [`Phase::Following`].
pub const CLIENT_ID: &str = "laminarmq-mirror";

/// Maximum number of partitions or topics in a request.
pub const ITEMS_MAX: usize = 100;

/// Why a partition takes no records while [`PartitionState::awaits_tier`] is set.
pub const AWAITS_TIER: &str = "the partition waits for the last restore point, which may have tiered records that it has lost; see `laminarmq backup status` of the destination";

/// Maximum number of [`Remark`]s on a topic, and on a whole run.
pub const REMARKS_MAX: usize = 10;

/// A mirror without a report for this long counts as not running.
pub const SILENCE_MAX: Duration = Duration::from_secs(20);

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum MirrorRequest {
    /// Returns a [`MirrorView`] of each topic that is or was a mirror, as the node knows it.
    List,
    /// Makes a topic a mirror, or moves it to its next phase. Returns its [`MirrorView`].
    SetSource {
        topic_id: [u8; 16],
        source: MirrorSource,
    },
    /// Returns a result with a [`PartitionState`] for each partition, which the node must lead.
    Describe(Vec<PartitionId>),
    /// Returns a result for each step, after its commit. The attachment of the request has their batches.
    Append(Vec<Step>),
    /// The attachment is a [`RunReport`] as JSON. The node keeps it in memory.
    Report,
    /// Returns the committed [`shares::ShareState`] of a partition, which the node must lead.
    DescribeShares {
        partition: PartitionId,
        /// If set, the state has the jobs, and the ids from this offset on.
        details_from: Option<u64>,
    },
    /// Returns the last `remaining` jobs of the list in an entry, as [`shares::Encoded`].
    ReadTimetable {
        partition: PartitionId,
        term: u32,
        index: u64,
        remaining: u32,
    },
    /// The attachment is a [`shares::ShareChange`] as JSON. Returns the index of its entry, after the commit.
    WriteShares {
        partition: PartitionId,
        /// The topic must have this config, so that a late request of a runner cannot follow that of a promotion.
        source: MirrorSource,
        term: u32,
    },
    /// The attachment is a list of [`CommittedTransaction`]s as JSON. Returns a result for each, which is unavailable unless the node
    /// coordinates it.
    StoreCommits,
    /// Makes a schedule of a mirrored queue that of its source; `None` deletes it. Returns nothing.
    CopySchedule {
        topic_id: [u8; 16],
        /// As in [`Self::WriteShares`].
        source: MirrorSource,
        name: String,
        schedule: Option<Box<crate::queues::schedules::Schedule>>,
    },
}

/// The last transaction of an id in the source. The target has all of its records.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CommittedTransaction {
    pub transactional_id: String,
    pub producer_id: i64,
    pub producer_epoch: i16,
    /// Whether the commit may have raised the epoch, as with KIP-890.
    pub may_be_bumped: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionId {
    pub topic_id: [u8; 16],
    pub number: i32,
}

/// What the log of a partition stores about its mirror.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    pub generation: u32,
    pub is_finished: bool,
    /// The end offset after the step.
    pub until: i64,
    pub bookmark: String,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PartitionState {
    pub term: u32,
    pub start: i64,
    pub end: i64,
    pub mark: Option<Mark>,
    /// Whether the end and the mark are committed.
    pub is_committed: bool,
    /// After a loss, the partition has got back the records before this offset from its tier, but not their marks.
    pub loss_end: i64,
    /// Whether it may still get such records back. It takes no others until then.
    pub awaits_tier: bool,
}

/// It has an effect only in this term and at this end.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Step {
    pub partition: PartitionId,
    pub term: u32,
    pub end: i64,
    pub mark: Mark,
    /// The records before this offset are deleted afterwards.
    pub start: i64,
    /// The size of its batches in the attachment.
    pub bytes: usize,
    /// Whether the sender copies the ids of jobs too. Only then does a queue take ids from these records, since nothing else
    /// corrects them.
    pub follows_ids: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RunReport {
    /// With their ids in the target.
    pub topics: Vec<([u8; 16], TopicReport)>,
    /// About groups, schemas and other things that belong to no single mirror.
    pub remarks: Vec<Remark>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct TopicReport {
    /// Counted in offsets. `None` until the ends of both clusters are known.
    pub lag_records: Option<u64>,
    /// The mirror has everything that the source had this long before the report.
    pub lag_ms: u64,
    pub remarks: Vec<Remark>,
}

/// Says what holds a mirror up, or what it leaves out.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Remark {
    pub severity: Severity,
    pub text: String,
    /// Whether it only says that a cluster has not responded.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_outage: bool,
}

/// The most severe is the first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// It fails health.
    Problem,
    Note,
}

impl Remark {
    pub fn problem(text: String) -> Self {
        Self {
            severity: Severity::Problem,
            text,
            is_outage: false,
        }
    }

    pub fn note(text: String) -> Self {
        Self {
            severity: Severity::Note,
            text,
            is_outage: false,
        }
    }

    pub fn is_problem(&self) -> bool {
        self.severity == Severity::Problem
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct MirrorView {
    pub topic: String,
    pub topic_id: [u8; 16],
    pub source: MirrorSource,
    pub is_queue: bool,
    /// Whether it is a queue, or takes dead letters.
    pub has_jobs: bool,
    /// Those of the last report.
    pub remarks_on_run: Vec<Remark>,
    /// The last one.
    pub report: Option<TopicReport>,
    /// The time since that report, or since the node has begun to expect one.
    pub silence_ms: u64,
}

/// The [`Phase`] of a mirror, with the reason if it does not follow its source.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MirrorState {
    NotRunning,
    Failing,
    InPhase(Phase),
}

impl MirrorState {
    pub const fn name(self) -> &'static str {
        match self {
            Self::NotRunning => "not-running",
            Self::Failing => "failing",
            Self::InPhase(phase) => phase.name(),
        }
    }
}

/// Each remark on these mirrors once, problems first.
pub fn distinct_remarks(views: &[MirrorView]) -> BTreeSet<Remark> {
    views.iter().flat_map(MirrorView::remarks).collect()
}

impl MirrorView {
    pub fn state(&self) -> MirrorState {
        let mut own = self.report.iter().flat_map(|report| &report.remarks);
        match self.source.phase {
            Phase::Following if self.is_silent() => MirrorState::NotRunning,
            Phase::Following if own.any(Remark::is_problem) => MirrorState::Failing,
            phase => MirrorState::InPhase(phase),
        }
    }

    /// The problems of the whole run count too.
    pub fn is_healthy(&self) -> bool {
        !self.remarks().iter().any(Remark::is_problem)
    }

    /// In offsets and in milliseconds. A promoted mirror has none.
    pub fn lag(&self) -> (Option<u64>, Option<u64>) {
        match (self.source.phase, &self.report) {
            (Phase::Promoted, _) | (_, None) => (None, None),
            (_, Some(report)) => (report.lag_records, self.lag_ms()),
        }
    }

    pub fn next_step(&self) -> &'static str {
        match self.state() {
            MirrorState::NotRunning => {
                "start `laminarmq mirror run` again, and it continues where it has stopped; if it is running, check that it \
                 reaches this node; if the source is lost, `laminarmq mirror promote --force --topics TOPIC` makes this an \
                 ordinary topic, without the records that it lacks"
            }
            MirrorState::InPhase(Phase::Promoting) => {
                "wait for `laminarmq mirror promote`, or run it again if it has ended"
            }
            _ if !self.is_healthy() => {
                "remove the cause of each problem; the output of `laminarmq mirror run` has their history"
            }
            MirrorState::InPhase(Phase::Promoted) => {
                "this is an ordinary topic now, and it accepts producers"
            }
            _ => {
                "keep `laminarmq mirror run` running; to switch to this cluster, stop the applications and run `laminarmq mirror \
                 promote`"
            }
        }
    }

    pub fn is_silent(&self) -> bool {
        Duration::from_millis(self.silence_ms) > SILENCE_MAX
    }

    /// It grows while no report arrives.
    pub fn lag_ms(&self) -> Option<u64> {
        Some(self.report.as_ref()?.lag_ms.saturating_add(self.silence_ms))
    }

    /// Those that still hold. Topics with the same trouble have the same text.
    pub fn remarks(&self) -> Vec<Remark> {
        let text = match self.source.phase {
            _ if !self.is_silent() => {
                let own = self.report.iter().flat_map(|report| &report.remarks);
                return own.chain(&self.remarks_on_run).cloned().collect();
            }
            Phase::Following => {
                "mirrored topics do not follow their source, because `laminarmq mirror run` does not report; start it"
            }
            Phase::Promoting => {
                "the promotion of mirrored topics is incomplete; run `laminarmq mirror promote` again"
            }
            Phase::Promoted => return Vec::new(),
        };
        vec![Remark::problem(text.to_owned())]
    }
}

/// The offset with which a partition continues after a forced promotion. Its source had `known_end` at `known_ms`.
pub fn offset_after_lost_source(known_end: i64, known_ms: i64, now_ms: i64) -> i64 {
    known_end.saturating_add_unsigned(laminarmq_types::restore::skipped_offsets(known_ms, now_ms))
}
