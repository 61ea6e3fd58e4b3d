//! Feature levels: which additions to the stored data and to the messages between nodes may be written.
//!
//! - Nodes stop on metadata commands, log entries and topic configs that they do not know. So each release has one new level, whose
//!   additions are written only once the cluster has finalized it. Until then, nodes can return to the previous release.
//! - Each node sends the highest level that its program supports when it connects to another node.
//! - A level is finalized by a command of the metadata group, never lowered, and only while all nodes support it.
//! - No node serves below [`FeatureLevel::PREVIOUS`]: a new cluster and older data get their level during the start.
//! - Nodes whose program does not support the finalized level are not connected.
//!
//! To add a feature: add it to [`Feature`], and check [`FeatureLevel::has`] before it is written. After a release, raise both levels,
//! and delete its features with their checks. Only decoding and applying stored data may depend on an older level.

use std::fmt;

/// Name of the level in the Kafka protocol (ApiVersions, UpdateFeatures).
pub const NAME: &str = "laminarmq.level";

/// The release that has [`FeatureLevel::PREVIOUS`].
pub const PREVIOUS_RELEASE: &str = "0.4.0";

/// A feature level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct FeatureLevel(pub u16);

/// An addition that the previous release does not know.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Feature {
    /// Marks on topics whose replication factor or retention came from a default, and the commands that make them follow it.
    FollowedDefaults,
    /// The request between nodes for how far consumer groups have read the queues.
    ReadPositions,
    /// Logouts in the metadata.
    StoredLogouts,
    /// Frames between nodes that are sent in slices.
    SlicedFrames,
    /// Leases that a new leader has extended, and the holders of leases that have ended, in the ledgers of queues.
    LateOutcomes,
    /// Responses between nodes that have the records of jobs in an attachment, instead of as base64.
    JobsAsBytes,
    /// Batches that replace a job or a dead letter, and the requests between nodes about them.
    JobReplacements,
    /// Schedules in the metadata, and their positions in the logs of queues.
    Schedules,
    /// The topic configs for the rate of a queue, and for a pause that ends by itself.
    QueuePacing,
    /// How jobs have ended, and the details of their failures, in the logs of queues.
    JobEndings,
}

impl Feature {
    /// The level that the feature belongs to.
    pub const fn level(self) -> FeatureLevel {
        match self {
            Self::FollowedDefaults
            | Self::ReadPositions
            | Self::StoredLogouts
            | Self::SlicedFrames
            | Self::LateOutcomes
            | Self::JobReplacements
            | Self::Schedules
            | Self::QueuePacing
            | Self::JobEndings
            | Self::JobsAsBytes => FeatureLevel(26),
        }
    }
}

impl FeatureLevel {
    /// The level of a metadata log until its first command that finalizes one.
    pub const FIRST: Self = Self(1);
    /// The level of the previous release: the lowest at which this program serves, and which other nodes must support.
    pub const PREVIOUS: Self = Self(25);
    /// The highest level that this program supports.
    pub const SUPPORTED: Self = Self(26);

    /// Whether the feature is part of this level.
    pub const fn has(self, feature: Feature) -> bool {
        feature.level().0 <= self.0
    }
}

impl Default for FeatureLevel {
    fn default() -> Self {
        Self::PREVIOUS
    }
}

impl fmt::Display for FeatureLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
