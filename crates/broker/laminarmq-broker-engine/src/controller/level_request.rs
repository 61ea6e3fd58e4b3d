//! Requests to finalize a feature level, and their errors.

use laminarmq_types::ShardError;
use laminarmq_types::features::FeatureLevel;
use laminarmq_types::ids::NodeId;

/// A request to finalize a feature level.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LevelRequest {
    /// Only check whether it can be finalized.
    Validate(FeatureLevel),
    Finalize(FeatureLevel),
}

/// Why a feature level was not finalized.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LevelError {
    #[error(
        "the nodes support feature levels up to {common}, not {wanted}: upgrade all nodes first"
    )]
    TooHigh {
        wanted: FeatureLevel,
        common: FeatureLevel,
    },
    #[error("the cluster has feature level {0} already, and it cannot be lowered")]
    Lower(FeatureLevel),
    #[error(
        "node {0} cannot be reached: all nodes must run, to confirm that they support the feature level"
    )]
    Unreachable(NodeId),
    #[error(transparent)]
    Refused(#[from] ShardError),
}
