//! Requests about groups that run in the order of the responses.

use laminarmq_kafka::messages::{
    DeleteGroupsRequest, DescribeGroupsRequest, HeartbeatRequest, JoinGroupRequest,
    LeaveGroupRequest, ListGroupsRequest, OffsetCommitRequest, OffsetDeleteRequest,
    OffsetFetchRequest, SyncGroupRequest,
};

/// A request about consumer groups.
#[derive(Debug)]
pub(crate) enum Deferred {
    Commit(OffsetCommitRequest),
    Fetch(OffsetFetchRequest),
    Join(JoinGroupRequest),
    Heartbeat(HeartbeatRequest),
    Leave(LeaveGroupRequest),
    Sync(SyncGroupRequest),
    Describe(DescribeGroupsRequest),
    List(ListGroupsRequest),
    Delete(DeleteGroupsRequest),
    DeleteOffsets(OffsetDeleteRequest),
}
