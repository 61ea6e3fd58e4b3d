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
pub const PREVIOUS_RELEASE: &str = "0.5.0";

/// A feature level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct FeatureLevel(pub u16);

/// An addition that the previous release does not know.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Feature {
    /// The request that stores the copy of a schedule.
    CopiedSchedules,
    /// The requests that compare passwords.
    PasswordComparison,
}

impl Feature {
    /// The level that the feature belongs to.
    pub const fn level(self) -> FeatureLevel {
        match self {
            Self::CopiedSchedules | Self::PasswordComparison => FeatureLevel(27),
        }
    }
}

impl FeatureLevel {
    /// The level of a metadata log until its first command that finalizes one.
    pub const FIRST: Self = Self(1);
    /// The level of the previous release: the lowest at which this program serves, and which other nodes must support.
    pub const PREVIOUS: Self = Self(26);
    /// The highest level that this program supports.
    pub const SUPPORTED: Self = Self(27);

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
