//! Settings of consumer groups and transactions.

use crate::limits;
use laminarmq_coordinator::groups::CoordinatorConfig;
use laminarmq_coordinator::transactions;
use std::time::Duration;

/// Configuration of consumer groups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupConfig {
    /// How long the first member of an empty group waits for others. Each new member restarts the delay,
    /// within the group's rebalance timeout. Zero disables it. Default
    /// [`limits::GROUP_INITIAL_DELAY_DEFAULT`], at most [`limits::GROUP_INITIAL_DELAY_MAX`].
    pub initial_rebalance_delay: Duration,
    /// Minimum session timeout that a member may request. Default [`limits::GROUP_SESSION_MIN_DEFAULT`], at
    /// least 1 ms.
    pub session_timeout_min: Duration,
    /// Maximum session timeout that a member may request. Default [`limits::GROUP_SESSION_MAX_DEFAULT`], at
    /// most [`limits::GROUP_SESSION_CEILING`].
    pub session_timeout_max: Duration,
    /// How long the committed offsets of a group without members are retained. Default
    /// [`limits::OFFSETS_RETENTION_DEFAULT`], at most [`limits::OFFSETS_RETENTION_MAX`]. With the default, an offset also stays
    /// while its partition has the record at it.
    pub offsets_retention: Duration,
    /// Offsets expire after `offsets_retention` even if that has its default value. Default `false`.
    pub has_fixed_offsets_retention: bool,
    /// Memory limit for the groups of one partition of `__consumer_offsets`, in bytes. At the limit, new groups
    /// are rejected; established ones may use a quarter more. Default and maximum [`limits::GROUP_STATE_BYTES_MAX`].
    pub state_bytes: u64,
    /// Memory limit for the transactional ids of one partition of `__transaction_state`, in bytes. At the limit, new ids are
    /// rejected. Default 128 MiB; a smaller share of the node's memory lowers it.
    pub transaction_bytes: u64,
    /// How long a transactional id without a transaction is remembered. Default seven days, at most
    /// [`limits::OFFSETS_RETENTION_MAX`].
    pub transactional_id_expiry: Duration,
}

impl Default for GroupConfig {
    fn default() -> Self {
        Self {
            initial_rebalance_delay: limits::GROUP_INITIAL_DELAY_DEFAULT,
            session_timeout_min: limits::GROUP_SESSION_MIN_DEFAULT,
            session_timeout_max: limits::GROUP_SESSION_MAX_DEFAULT,
            offsets_retention: limits::OFFSETS_RETENTION_DEFAULT,
            has_fixed_offsets_retention: false,
            state_bytes: limits::GROUP_STATE_BYTES_MAX,
            transaction_bytes: laminarmq_types::limits::TRANSACTION_STATE_BYTES_MAX,
            transactional_id_expiry: laminarmq_types::limits::TRANSACTIONAL_ID_RETENTION,
        }
    }
}

impl GroupConfig {
    #[doc(hidden)]
    pub fn to_coordinator(&self) -> CoordinatorConfig {
        CoordinatorConfig {
            initial_rebalance_delay: self.initial_rebalance_delay,
            session_timeout_min: self.session_timeout_min,
            session_timeout_max: self.session_timeout_max,
            offsets_retention: self.offsets_retention,
            keeps_offsets_with_records: !self.has_fixed_offsets_retention
                && self.offsets_retention == limits::OFFSETS_RETENTION_DEFAULT,
            state_bytes: self.state_bytes,
            ..CoordinatorConfig::default()
        }
    }

    #[doc(hidden)]
    pub fn to_transactions(&self) -> transactions::CoordinatorConfig {
        transactions::CoordinatorConfig {
            state_bytes: self.transaction_bytes,
            id_expiry: self.transactional_id_expiry,
            ..transactions::CoordinatorConfig::default()
        }
    }
}
