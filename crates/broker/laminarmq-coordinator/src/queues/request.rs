//! Requests about a share group, and their responses.

use crate::groups::consumer_record::Partitions;
use laminarmq_kafka::Uuid;

/// The protocol type of share groups in ListGroups.
pub const SHARE_PROTOCOL: &str = "share";

/// The name of their only assignor.
pub const SHARE_ASSIGNOR: &str = "simple";

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ShareRequest {
    Heartbeat(Box<ShareHeartbeat>),
    Describe,
    /// Keeps members out of an empty group, so that the caller can set its offsets in these topics. It creates the group.
    BeginReset(Vec<Uuid>),
    /// The same for a deletion of offsets, in a group that exists.
    BeginDeletion,
    /// Lets members in again, and forgets these topics, whose partitions have forgotten the group.
    EndChange(Vec<Uuid>),
    /// Ends a change by deleting the group.
    Remove,
}

/// ShareGroupHeartbeat. A field that is `None` has not changed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ShareHeartbeat {
    pub member_id: String,
    /// 0 to join, -1 to leave.
    pub epoch: i32,
    pub client_id: String,
    pub client_host: String,
    pub rack: Option<String>,
    /// In ascending order, without duplicates.
    pub topics: Option<Vec<String>>,
    /// Those of the unstarted topics of the last response that the caller of the coordinator has started since.
    pub started: Vec<Uuid>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareMemberDescription {
    pub id: String,
    pub rack: Option<String>,
    pub epoch: i32,
    pub client_id: String,
    pub client_host: String,
    pub topics: Vec<String>,
    pub assigned: Partitions,
}
