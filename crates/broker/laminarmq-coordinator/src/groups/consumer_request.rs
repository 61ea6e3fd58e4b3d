//! Requests and responses of the consumer protocol (KIP-848).

use super::assignors::Assignor;
use super::consumer_record::{AWAY_EPOCH, Partitions};
use super::request::{GroupError, GroupStateName, MemberRef};
use laminarmq_types::limits::{GROUP_NAME_BYTES_MAX, GROUP_PATTERN_BYTES_MAX};
use std::time::Duration;

/// ConsumerGroupHeartbeat. A field that is `None` has not changed, unless the member joins.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConsumerHeartbeat {
    pub member: MemberRef,
    /// 0 to join, -1 to leave, -2 to leave and keep the partitions of a static member.
    pub epoch: i32,
    pub client_id: String,
    pub client_host: String,
    pub rack: Option<String>,
    pub rebalance_timeout_ms: Option<u32>,
    /// In ascending order, without duplicates.
    pub topics: Option<Vec<String>>,
    /// Empty: the member has none.
    pub pattern: Option<String>,
    /// Set when the request is repeated after [`Answer::Unresolved`](super::Answer::Unresolved).
    pub resolved: Option<Resolution>,
    pub assignor: Option<Assignor>,
    pub owned: Option<Partitions>,
}

/// The topics of a pattern. The caller of the coordinator finds them, because that may take long and depends on the member's rights.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Resolution {
    pub pattern: String,
    /// Counts the catalogs of the coordinator. The topics must come from this one or a later one.
    pub catalog_version: u64,
    /// In ascending order. The coordinator leaves it empty.
    pub matches: Vec<String>,
}

/// The response to a heartbeat.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Membership {
    pub member_id: String,
    pub epoch: i32,
    pub heartbeat_interval: Duration,
    /// `None`: the member knows it.
    pub assignment: Option<Partitions>,
}

/// Response to ConsumerGroupDescribe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerDescription {
    pub state: GroupStateName,
    pub epoch: i32,
    pub assignment_epoch: i32,
    pub assignor: Assignor,
    pub members: Vec<ConsumerMemberDescription>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerMemberDescription {
    pub member: MemberRef,
    pub is_classic: bool,
    pub rack: Option<String>,
    pub epoch: i32,
    pub client_id: String,
    pub client_host: String,
    pub topics: Vec<String>,
    pub pattern: Option<String>,
    pub assigned: Partitions,
    pub target: Partitions,
}

impl ConsumerHeartbeat {
    pub(super) fn joins(&self) -> bool {
        self.epoch == 0
    }

    /// Whether it has all fields, as after an error or a timeout. The member may then have missed a response.
    pub(super) fn is_full(&self) -> bool {
        self.rebalance_timeout_ms.is_some()
            && (self.topics.is_some() || self.pattern.is_some())
            && self.owned.is_some()
    }

    /// Validates the request as far as possible without the group.
    pub(super) fn check(&self) -> Result<(), GroupError> {
        let MemberRef { id, instance } = &self.member;
        let mut names = [instance, &self.rack]
            .into_iter()
            .flatten()
            .chain([id])
            .chain(self.topics.iter().flatten());
        let invalid = |reason| Err(GroupError::InvalidHeartbeat(reason));
        if names.any(|name| name.len() > GROUP_NAME_BYTES_MAX) {
            return Err(GroupError::Invalid);
        }
        if self
            .pattern
            .as_ref()
            .is_some_and(|it| it.len() > GROUP_PATTERN_BYTES_MAX)
        {
            return Err(GroupError::Pattern(format!(
                "it has more than {GROUP_PATTERN_BYTES_MAX} bytes"
            )));
        }
        match self.epoch {
            _ if instance.as_ref().is_some_and(String::is_empty) => {
                invalid("the instance id is empty")
            }
            0 if !self.is_full() => invalid(
                "a member that joins must send its rebalance timeout, subscription and partitions",
            ),
            0 if self.owned.as_ref().is_some_and(|it| !it.is_empty()) => {
                invalid("a member that joins must own no partitions")
            }
            0 => Ok(()),
            _ if id.is_empty() => invalid("the member id is empty"),
            AWAY_EPOCH if instance.is_none() => invalid("the epoch -2 needs an instance id"),
            ..AWAY_EPOCH => invalid("the epoch is less than -2"),
            _ => Ok(()),
        }
    }
}
