//! Requests to a coordinator and their responses.

use super::consumer_request::{ConsumerDescription, ConsumerHeartbeat, Membership, Resolution};
use super::record::{CommittedOffset, OffsetKey};
use crate::queues::request::{ShareMemberDescription, ShareRequest};
use bytes::Bytes;
use laminarmq_kafka::Uuid;
use laminarmq_types::transactions::{self, TransactionError};

/// A request about one group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    Join(Join),
    Sync(Sync),
    Heartbeat {
        generation: i32,
        member: MemberRef,
    },
    Leave {
        members: Vec<MemberRef>,
    },
    ConsumerHeartbeat(Box<ConsumerHeartbeat>),
    /// Describes a group with the consumer protocol; others are not found.
    DescribeConsumers,
    Share(ShareRequest),
    Commit(Commit),
    /// The offsets take effect when the transaction commits. The response is that of a commit.
    CommitInTransaction(Commit, Box<transactions::Join>),
    /// As `Fetch`, but the response is [`Answer::Unstable`] if open transactions have offsets of the partitions.
    FetchStable {
        keys: Option<Vec<OffsetKey>>,
    },
    /// `None`: all offsets.
    Fetch {
        keys: Option<Vec<OffsetKey>>,
    },
    Describe,
    /// Fails with [`GroupError::Share`] for a share group, which its partitions must forget first.
    Delete,
    /// The name of each topic, by which members subscribe, and its partitions.
    DeleteOffsets {
        topics: Vec<(String, Vec<OffsetKey>)>,
    },
}

/// Identifies a member in a request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MemberRef {
    /// Empty if the member has no id yet.
    pub id: String,
    /// `group.instance.id` of a static member.
    pub instance: Option<String>,
}

/// JoinGroup: join the next generation.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Join {
    pub member: MemberRef,
    pub client_id: String,
    pub client_host: String,
    pub session_timeout_ms: i32,
    /// Negative: same as the session timeout.
    pub rebalance_timeout_ms: i32,
    pub protocol_type: String,
    /// Name and metadata, in the member's order of preference.
    pub protocols: Vec<(String, Bytes)>,
    /// A member without an id first receives one, and must join again with it.
    pub id_first: bool,
    /// The client supports `skip_assignment` in the response.
    pub may_skip_assignment: bool,
}

/// SyncGroup: get the assignment. The leader sends the assignments of all members.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Sync {
    pub generation: i32,
    pub member: MemberRef,
    pub protocol_type: Option<String>,
    pub protocol: Option<String>,
    pub assignments: Vec<(String, Bytes)>,
}

/// OffsetCommit.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Commit {
    /// The generation, or the epoch of the member. Negative if the client is not a member of the group.
    pub generation: i32,
    pub member: MemberRef,
    pub offsets: Vec<NewOffset>,
    /// Retention time that the client requests, in milliseconds.
    pub retention_ms: Option<i64>,
}

/// An offset to commit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewOffset {
    pub key: OffsetKey,
    pub offset: i64,
    pub leader_epoch: i32,
    pub metadata: Option<String>,
}

/// Why a request failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GroupError {
    /// Retriable: the request may succeed shortly.
    #[error("this node is not the coordinator of the group; look up the coordinator and retry")]
    NotCoordinator,
    #[error("the coordinator is loading the group; retry")]
    Loading,
    #[error("a group id must have 1 to {max} bytes", max = laminarmq_types::limits::GROUP_ID_BYTES_MAX)]
    GroupId,
    #[error("the group has no such member")]
    UnknownMember,
    #[error("another member has joined with the same group.instance.id")]
    FencedInstance,
    #[error("this is not the current generation of the group")]
    IllegalGeneration,
    #[error("the group is rebalancing")]
    Rebalancing,
    #[error("the other members of the group do not support these protocols")]
    InconsistentProtocol,
    #[error("the session timeout is outside the allowed range")]
    SessionTimeout,
    #[error("join again with the assigned member id")]
    MemberIdRequired,
    #[error("the group or the node has reached its size limit")]
    Full,
    #[error("the size limit for groups and offsets is reached")]
    NoRoomForOffsets,
    #[error("the assignments exceed the size limit")]
    AssignmentTooLarge,
    #[error("a name is too long, or a list has too many elements")]
    Invalid,
    #[error("the group has members")]
    NotEmpty,
    #[error("there is no such group")]
    NotFound,
    #[error("members of the group are subscribed to the topic")]
    Subscribed,
    #[error("invalid heartbeat: {0}")]
    InvalidHeartbeat(&'static str),
    #[error("invalid regular expression: {0}")]
    Pattern(String),
    #[error("the epoch of the member is out of date; release all partitions and join again")]
    FencedEpoch,
    #[error("this is not the current epoch of the member; retry after the next heartbeat")]
    StaleEpoch,
    #[error(
        "a member with the same group.instance.id is still in the group; stop it, or wait for its session timeout"
    )]
    UnreleasedInstance,
    #[error("the group would exceed its limit of {0}; use several groups")]
    Limit(GroupLimit),
    #[error("the group has the classic protocol")]
    Classic,
    #[error(
        "the group cannot change to the consumer protocol while it has members, because {0}; stop them first"
    )]
    NotMigratable(&'static str),
    #[error("the id of a share group must have 1 to {max} bytes", max = laminarmq_types::queues::limits::GROUP_NAME_BYTES_MAX)]
    ShareGroupId,
    #[error("the group is a share group; use a share consumer, or another group id")]
    Share,
    #[error(
        "the group id belongs to the queue of the same name; use a share consumer to work on its jobs, or another group id to read them"
    )]
    Queue,
    #[error("the group is not a share group; use another group id, or delete the consumer group")]
    NotShare,
    #[error(
        "a topic has reached its limit of share groups; delete unused ones with `laminarmq group delete`"
    )]
    TopicFull,
    /// Retriable. Other partitions may have the change.
    #[error(
        "partition {partition} of a topic of the group has not confirmed the change: {reason}; repeat the request"
    )]
    Unconfirmed { partition: i32, reason: String },
    #[error(transparent)]
    Transaction(#[from] TransactionError),
}

/// A limit of each group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum GroupLimit {
    #[error("{} members", laminarmq_types::limits::GROUP_MEMBERS_MAX)]
    Members,
    #[error("{} partitions", laminarmq_types::limits::GROUP_PARTITIONS_MAX)]
    Partitions,
    #[error("{} MiB of subscriptions and assignments", laminarmq_types::limits::GROUP_BYTES_MAX >> 20)]
    Bytes,
}

/// The response to the [`Request`] of the same name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    Join(Result<Joined, JoinRefused>),
    Sync(Result<Synced, GroupError>),
    Heartbeat(Result<(), GroupError>),
    /// One result per member, in the order of the request.
    Leave(Result<Vec<Result<(), GroupError>>, GroupError>),
    ConsumerHeartbeat(Result<Membership, GroupError>),
    /// The heartbeat had no effect. It must be repeated with the topics of this pattern.
    Unresolved(Resolution),
    DescribeConsumers(Result<ConsumerDescription, GroupError>),
    ShareHeartbeat(Result<ShareMembership, GroupError>),
    /// The share group after any other request about it.
    Share(Result<ShareDescription, GroupError>),
    Commit(Result<(), GroupError>),
    /// The offsets were committed, except those of these partitions, for which there is no space.
    PartialCommit {
        /// In ascending order.
        rejected: Vec<OffsetKey>,
    },
    /// The requested offsets in the order of the request, or all offsets.
    Fetch(Result<Vec<(OffsetKey, Option<CommittedOffset>)>, GroupError>),
    /// The result of a fetch, of which some offsets may still be replaced by open transactions.
    Unstable {
        found: Vec<(OffsetKey, Option<CommittedOffset>)>,
        /// In ascending order.
        unstable: Vec<OffsetKey>,
        /// The transactions with offsets in the requested partitions. They may be decided already.
        transactions: Vec<transactions::TransactionRef>,
    },
    Describe(Result<Description, GroupError>),
    Delete(Result<(), GroupError>),
    /// One result per topic, in the order of the request.
    DeleteOffsets(Result<Vec<Result<(), GroupError>>, GroupError>),
}

/// Response to a member that has joined a generation.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Joined {
    pub generation: i32,
    pub protocol_type: String,
    pub protocol: String,
    pub leader: String,
    pub member_id: String,
    /// For the leader: all members, with their metadata for the chosen protocol.
    pub members: Vec<(MemberRef, Bytes)>,
    /// The leader must keep the current assignment.
    pub skip_assignment: bool,
}

/// Response to a member that has not joined.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JoinRefused {
    pub error: GroupError,
    /// The id of the member. With [`GroupError::MemberIdRequired`], the id that it must join with.
    pub member_id: String,
}

/// The assignment of a member.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Synced {
    pub protocol_type: String,
    pub protocol: String,
    pub assignment: Bytes,
}

/// Response to DescribeGroups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Description {
    pub state: GroupStateName,
    pub protocol_type: String,
    /// Empty unless the group is stable.
    pub protocol: String,
    pub members: Vec<MemberDescription>,
}

/// A member of a [`Description`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberDescription {
    pub member: MemberRef,
    pub client_id: String,
    pub client_host: String,
    /// Empty unless the group is stable.
    pub metadata: Bytes,
    pub assignment: Bytes,
}

/// Response to the heartbeat of a share group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareMembership {
    pub membership: Membership,
    /// Topics in whose partitions the caller is to start the group. It then sends another heartbeat.
    pub unstarted: Vec<Uuid>,
}

/// Response to ShareGroupDescribe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareDescription {
    pub state: GroupStateName,
    pub epoch: i32,
    pub members: Vec<ShareMemberDescription>,
    /// The topics whose partitions may know the group, in ascending order. They may have been deleted.
    pub topics: Vec<Uuid>,
}

/// An entry of ListGroups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupSummary {
    pub group: String,
    pub group_type: GroupType,
    pub state: GroupStateName,
    pub protocol_type: String,
}

/// The protocol by which a group assigns partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupType {
    Classic,
    Consumer,
    Share,
}

impl GroupType {
    /// The name of the type in responses.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Consumer => "consumer",
            Self::Share => "share",
        }
    }
}

/// A group with its committed offsets, for metrics and tools.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupOverview {
    pub group: String,
    pub description: Description,
    /// Committed offsets by topic id and partition. The topics may have been deleted.
    pub offsets: Vec<(OffsetKey, i64)>,
}

/// The states of a group in Kafka's protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupStateName {
    Empty,
    PreparingRebalance,
    CompletingRebalance,
    /// Consumer protocol: the target assignment is out of date.
    Assigning,
    /// Consumer protocol: some members do not have their targets yet.
    Reconciling,
    Stable,
    /// The group does not exist.
    Dead,
}

impl GroupStateName {
    /// The name of the state in responses.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::PreparingRebalance => "PreparingRebalance",
            Self::CompletingRebalance => "CompletingRebalance",
            Self::Assigning => "Assigning",
            Self::Reconciling => "Reconciling",
            Self::Stable => "Stable",
            Self::Dead => "Dead",
        }
    }
}

impl Request {
    /// Returns the error response to this request.
    pub fn refuse(&self, error: GroupError) -> Answer {
        match self {
            Request::Join(join) => Answer::Join(Err(JoinRefused {
                error,
                member_id: join.member.id.clone(),
            })),
            Request::Sync(_) => Answer::Sync(Err(error)),
            Request::Heartbeat { .. } => Answer::Heartbeat(Err(error)),
            Request::Leave { .. } => Answer::Leave(Err(error)),
            Request::Commit(_) | Request::CommitInTransaction(..) => Answer::Commit(Err(error)),
            Request::Fetch { .. } | Request::FetchStable { .. } => Answer::Fetch(Err(error)),
            Request::ConsumerHeartbeat(_) => Answer::ConsumerHeartbeat(Err(error)),
            Request::DescribeConsumers => Answer::DescribeConsumers(Err(error)),
            Request::Share(ShareRequest::Heartbeat(_)) => Answer::ShareHeartbeat(Err(error)),
            Request::Share(_) => Answer::Share(Err(error)),
            Request::Describe => Answer::Describe(Err(error)),
            Request::Delete => Answer::Delete(Err(error)),
            Request::DeleteOffsets { .. } => Answer::DeleteOffsets(Err(error)),
        }
    }
}

impl Answer {
    /// Replaces this response with an error response of the same kind.
    pub(super) fn into_refusal(self, error: GroupError) -> Self {
        match self {
            Answer::Join(answer) => Answer::Join(Err(JoinRefused {
                error,
                member_id: match answer {
                    Ok(joined) => joined.member_id,
                    Err(refused) => refused.member_id,
                },
            })),
            Answer::Sync(_) => Answer::Sync(Err(error)),
            Answer::Heartbeat(_) => Answer::Heartbeat(Err(error)),
            Answer::Leave(_) => Answer::Leave(Err(error)),
            Answer::Commit(_) | Answer::PartialCommit { .. } => Answer::Commit(Err(error)),
            Answer::Fetch(_) | Answer::Unstable { .. } => Answer::Fetch(Err(error)),
            Answer::ConsumerHeartbeat(_) | Answer::Unresolved(_) => {
                Answer::ConsumerHeartbeat(Err(error))
            }
            Answer::DescribeConsumers(_) => Answer::DescribeConsumers(Err(error)),
            Answer::ShareHeartbeat(_) => Answer::ShareHeartbeat(Err(error)),
            Answer::Share(_) => Answer::Share(Err(error)),
            Answer::Describe(_) => Answer::Describe(Err(error)),
            Answer::Delete(_) => Answer::Delete(Err(error)),
            Answer::DeleteOffsets(_) => Answer::DeleteOffsets(Err(error)),
        }
    }
}
