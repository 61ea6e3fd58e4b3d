//! Lists, describes and deletes groups.

use std::fmt::{self, Display};

use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::describe_groups::{
    DescribedGroup as ReportedGroup, DescribedGroupMember as ReportedMember,
};
use laminarmq_kafka::messages::list_groups::ListedGroup as ReportedListing;
use laminarmq_kafka::messages::{DeleteGroupsRequest, DescribeGroupsRequest, ListGroupsRequest};

use crate::consumer_protocol::decode_assignment;
use crate::{Admin, ClientError, Coordinator, Coverage, Node, Purpose, TopicPartitions};

/// The protocol type of consumer groups.
pub const CONSUMER: &str = "consumer";

/// The protocol type of share groups.
pub const SHARE: &str = "share";

/// The state of a group, as returned by its coordinator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GroupState {
    /// The group has offsets, but no members.
    Empty,
    /// Members are joining.
    PreparingRebalance,
    /// The leader is computing the assignment.
    CompletingRebalance,
    /// Consumer protocol: the coordinator has not computed the assignment yet.
    Assigning,
    /// Consumer protocol: partitions are changing their owners.
    Reconciling,
    /// All members have their assignment.
    Stable,
    /// The group does not exist (any more).
    Dead,
    /// Unknown state; empty if the broker is too old to return it.
    Other(String),
}

impl GroupState {
    pub(crate) fn of(word: &str) -> Self {
        match word {
            "Empty" => Self::Empty,
            "PreparingRebalance" => Self::PreparingRebalance,
            "CompletingRebalance" => Self::CompletingRebalance,
            "Assigning" => Self::Assigning,
            "Reconciling" => Self::Reconciling,
            "Stable" => Self::Stable,
            "Dead" => Self::Dead,
            other => Self::Other(other.to_owned()),
        }
    }
}

/// The state as named by the coordinator; `-` if it returned none.
impl Display for GroupState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Empty => "Empty",
            Self::PreparingRebalance => "PreparingRebalance",
            Self::CompletingRebalance => "CompletingRebalance",
            Self::Assigning => "Assigning",
            Self::Reconciling => "Reconciling",
            Self::Stable => "Stable",
            Self::Dead => "Dead",
            Self::Other(word) if word.is_empty() => "-",
            Self::Other(word) => word,
        })
    }
}

/// A group in the list of groups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedGroup {
    pub name: String,
    pub state: GroupState,
    /// "consumer" for consumer groups; empty for a group that only stores offsets.
    pub protocol_type: String,
    /// The node that coordinates the group.
    pub coordinator: i32,
}

impl ListedGroup {
    /// One that no coordinator lists.
    pub fn empty_share_group(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            state: GroupState::Empty,
            protocol_type: SHARE.to_owned(),
            coordinator: -1,
        }
    }

    /// `None` if the state does not show it.
    pub fn has_members(&self) -> Option<bool> {
        match self.state {
            GroupState::Empty | GroupState::Dead => Some(false),
            GroupState::PreparingRebalance
            | GroupState::CompletingRebalance
            | GroupState::Assigning
            | GroupState::Reconciling
            | GroupState::Stable => Some(true),
            GroupState::Other(_) => None,
        }
    }
}

/// A group and its members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DescribedGroup {
    pub name: String,
    pub state: GroupState,
    pub protocol_type: String,
    /// The name of the assignor, while the group has members.
    pub assignor: Option<String>,
    pub members: Vec<DescribedMember>,
}

/// A member of a [`DescribedGroup`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DescribedMember {
    pub id: String,
    pub instance: Option<String>,
    pub client: String,
    pub host: String,
    /// The assigned partitions; empty if this is neither a consumer group nor a share group.
    pub assignment: TopicPartitions,
}

/// The groups of a cluster, from all nodes that responded.
#[derive(Debug, Clone)]
pub struct ListedGroups {
    /// By name.
    pub groups: Vec<ListedGroup>,
    pub coverage: Coverage,
}

/// The leader of a partition of this topic coordinates the groups that are stored in it.
const OFFSETS_TOPIC: &str = "__consumer_offsets";

impl Admin {
    /// Lists the groups of all nodes.
    pub async fn groups(&self) -> Result<ListedGroups, ClientError> {
        let ask = |admin: Self, node| async move { admin.groups_of(&node).await };
        let (reported, coverage) = self.list_coordinated(OFFSETS_TOPIC, ask).await?;
        let groups = reported
            .into_iter()
            .map(|(coordinator, group)| ListedGroup {
                name: group.group_id,
                state: GroupState::of(&group.group_state),
                protocol_type: group.protocol_type,
                coordinator,
            });
        let mut groups: Vec<_> = groups.collect();
        groups.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(ListedGroups { groups, coverage })
    }

    /// Lists the groups that a node coordinates.
    async fn groups_of(&self, node: &Node) -> Result<Vec<ReportedListing>, ClientError> {
        let connection = self.to(node, Purpose::Queries).await?;
        let response = connection.call(&ListGroupsRequest::default()).await?;
        if response.error_code.is_none() {
            return Ok(response.groups);
        }
        let what = format!("node {} does not list its groups", node.id);
        Err(ClientError::refused(what, response.error_code, None))
    }
}

impl Coordinator {
    /// Fetches the group and its members.
    pub async fn describe(&self) -> Result<DescribedGroup, ClientError> {
        match self.describe_classic().await {
            Err(ClientError::NoSuchGroup(_)) => {}
            described => return described,
        }
        match self.describe_consumer_group().await {
            Err(ClientError::NoSuchGroup(_) | ClientError::Unsupported { .. }) => {
                self.describe_share_group().await
            }
            described => described,
        }
    }

    async fn describe_classic(&self) -> Result<DescribedGroup, ClientError> {
        let request = |_| DescribeGroupsRequest {
            groups: vec![self.group().to_owned()],
            ..DescribeGroupsRequest::default()
        };
        self.ask(request, |response| {
            let group = response.groups.into_iter().next();
            let group = group.ok_or_else(|| self.refused(ErrorCode::UNKNOWN_SERVER_ERROR))?;
            match (group.error_code, GroupState::of(&group.group_state)) {
                (ErrorCode::GROUP_ID_NOT_FOUND, _) | (ErrorCode::NONE, GroupState::Dead) => {
                    Err(ClientError::NoSuchGroup(self.group().to_owned()))
                }
                (ErrorCode::NONE, state) => Ok(described(group, state)),
                (code, _) => Err(self.refused(code)),
            }
        })
        .await
    }

    fn refused(&self, code: ErrorCode) -> ClientError {
        let what = format!("cannot describe group `{}`", self.group());
        ClientError::refused(what, code, None)
    }

    /// Deletes the group and its offsets. The coordinator rejects this while the group has members.
    pub async fn delete(&self) -> Result<(), ClientError> {
        let request = |_| DeleteGroupsRequest {
            groups_names: vec![self.group().to_owned()],
        };
        self.ask(request, |response| {
            let result = response.results.into_iter().next();
            let code = result.map_or(ErrorCode::UNKNOWN_SERVER_ERROR, |r| r.error_code);
            let group = self.group().to_owned();
            match code {
                ErrorCode::NONE => Ok(()),
                ErrorCode::GROUP_ID_NOT_FOUND => Err(ClientError::NoSuchGroup(group)),
                ErrorCode::NON_EMPTY_GROUP => Err(ClientError::GroupInUse(group)),
                code => {
                    let what = format!("cannot delete group `{group}`");
                    Err(ClientError::refused(what, code, None))
                }
            }
        })
        .await
    }
}

fn described(group: ReportedGroup, state: GroupState) -> DescribedGroup {
    let consumers = group.protocol_type == CONSUMER;
    let mut members: Vec<_> = group
        .members
        .into_iter()
        .map(|member| described_member(member, consumers))
        .collect();
    members.sort_by(|a, b| a.id.cmp(&b.id));
    DescribedGroup {
        name: group.group_id,
        state,
        protocol_type: group.protocol_type,
        assignor: Some(group.protocol_data).filter(|name| !name.is_empty()),
        members,
    }
}

fn described_member(member: ReportedMember, consumers: bool) -> DescribedMember {
    let assignment = if consumers {
        decode_assignment(&member.member_assignment).unwrap_or_else(|error| {
            let id = &member.member_id;
            tracing::warn!("the assignment of member {id} is invalid: {error}");
            TopicPartitions::new()
        })
    } else {
        TopicPartitions::new()
    };
    DescribedMember {
        id: member.member_id,
        instance: member.group_instance_id,
        client: member.client_id,
        host: member.client_host.trim_start_matches('/').to_owned(),
        assignment,
    }
}
