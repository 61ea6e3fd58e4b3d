//! Replicas of partitions: their leaders, their places and their producers.

pub(super) mod alter_log_dirs;
pub(super) mod elect_leaders;
pub(super) mod producers;
pub(super) mod quorum;
pub(super) mod reassignments;
pub(super) mod topic_partitions;
