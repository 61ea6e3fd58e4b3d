//! DescribeGroups, ListGroups, DeleteGroups, and the overview for metrics and tools.

use super::Coordinator;
use crate::groups::consumer_description::describe_as_classic;
use crate::groups::group::{Group, Phase};
use crate::groups::request::{
    Answer, Description, GroupError, GroupOverview, GroupStateName, GroupSummary, GroupType,
    MemberDescription,
};
use crate::groups::state::Stored;
use crate::groups::subscription::CONSUMER;
use crate::groups::{Output, Outputs};
use crate::queues::request::SHARE_PROTOCOL;
use laminarmq_types::time::Now;
use std::sync::Arc;

impl<R> Coordinator<R> {
    pub(super) fn describe(&mut self, name: &str, reply: R, now: Now, out: &mut Outputs<R>) {
        if !self.is_known(name) || self.is_share_group(name) {
            let answer = Answer::Describe(Ok(Description {
                state: GroupStateName::Dead,
                protocol_type: String::new(),
                protocol: String::new(),
                members: Vec::new(),
            }));
            out.push(Output::Reply { reply, answer });
            return;
        }
        let name: Arc<str> = name.into();
        if self.has_consumer_protocol(&name) {
            return self.run_consumer_step(&name, now, out, |step| {
                let description = describe_as_classic(step.group, step.catalog);
                step.answer(reply, Answer::Describe(Ok(description)));
            });
        }
        self.run_light_step(&name, now, out, |step| {
            let description = describe(step.group);
            step.answer(reply, Answer::Describe(Ok(description)));
        });
    }

    /// As [`Self::list`], while this node leads the coordinator's partition. A new leader is still loading until it has applied
    /// the commands of its predecessors, although clients already know it as the coordinator.
    pub fn list_as_leader(&self) -> Option<Vec<GroupSummary>> {
        if self.is_following() {
            return None;
        }
        self.list()
    }

    /// Returns all groups of this coordinator; `None` while they are being loaded.
    pub fn list(&self) -> Option<Vec<GroupSummary>> {
        if self.is_following() {
            return Some(Vec::new());
        }
        if !self.is_active() {
            return None;
        }
        let resting = self.state.groups();
        let resting = resting.filter(|(name, _)| !self.is_in_use(name));
        let resting = resting.map(|(name, stored)| GroupSummary {
            group: name.to_owned(),
            state: GroupStateName::Empty,
            group_type: if stored.share.is_some() {
                GroupType::Share
            } else if stored.consumers.is_some() {
                GroupType::Consumer
            } else {
                GroupType::Classic
            },
            protocol_type: protocol_type(stored),
        });
        // A group that has only pending member ids does not exist yet.
        let working = self.groups.iter();
        let working = working.filter(|(name, group)| {
            group.phase != Phase::Empty || self.state.group(name).is_some()
        });
        let working = working.map(|(name, group)| GroupSummary {
            group: name.to_string(),
            group_type: GroupType::Classic,
            state: group.state_name(),
            protocol_type: group.protocol_type.clone(),
        });
        let consumers = self.consumers.iter().map(|(name, group)| GroupSummary {
            group: name.to_string(),
            group_type: GroupType::Consumer,
            state: group.state_name(),
            protocol_type: CONSUMER.to_owned(),
        });
        let shares = self.shares.iter().map(|(name, group)| GroupSummary {
            group: name.to_string(),
            group_type: GroupType::Share,
            state: group.state_name(),
            protocol_type: SHARE_PROTOCOL.to_owned(),
        });
        Some(
            resting
                .chain(working)
                .chain(consumers)
                .chain(shares)
                .collect(),
        )
    }

    /// Returns all groups with their members and offsets; `None` while they are being loaded.
    pub fn overview(&self) -> Option<Vec<GroupOverview>> {
        let overview = |summary: GroupSummary| {
            let name = summary.group.as_str();
            let stored = self.state.group(&summary.group);
            let offsets = stored.into_iter().flat_map(|stored| &stored.offsets);
            GroupOverview {
                description: match (
                    self.groups.get(name),
                    self.consumers.get(name),
                    self.shares.get(name),
                ) {
                    (Some(group), _, _) => describe(group),
                    (_, Some(group), _) => describe_as_classic(group, &*self.catalog),
                    (_, _, Some(group)) => group.overview(),
                    _ => resting(summary.protocol_type),
                },
                offsets: offsets.map(|(key, offset)| (*key, offset.offset)).collect(),
                group: summary.group,
            }
        };
        Some(self.list()?.into_iter().map(overview).collect())
    }

    pub(super) fn delete(&mut self, name: &str, reply: R, out: &mut Outputs<R>) {
        let result = match (self.groups.get(name), self.state.group(name)) {
            _ if self
                .consumers
                .get(name)
                .is_some_and(|it| !it.members().is_empty()) =>
            {
                Err(GroupError::NotEmpty)
            }
            (Some(group), _) if group.phase != Phase::Empty => Err(GroupError::NotEmpty),
            (_, None) if !self.state.pending.has_group(name) => Err(GroupError::NotFound),
            _ => Ok(()),
        };
        let answer = Answer::Delete(result.clone());
        if result.is_err() {
            out.push(Output::Reply { reply, answer });
            return;
        }
        let token = self.remove_group(name.to_owned());
        self.host.hold(token, reply, answer);
    }
}

fn protocol_type(stored: &Stored) -> String {
    match (&stored.record, &stored.consumers) {
        (Some(record), _) => record.protocol_type.clone(),
        (_, Some(_)) => CONSUMER.to_owned(),
        _ if stored.share.is_some() => SHARE_PROTOCOL.to_owned(),
        _ => String::new(),
    }
}

/// Describes a group without members.
fn resting(protocol_type: String) -> Description {
    Description {
        state: GroupStateName::Empty,
        protocol_type,
        protocol: String::new(),
        members: Vec::new(),
    }
}

/// Describes a group. Metadata and assignments are only included if it is stable: in other states they
/// belong to different generations.
fn describe<R>(group: &Group<R>) -> Description {
    let stable = group.phase == Phase::Stable;
    let protocol = group
        .protocol
        .as_deref()
        .filter(|_| stable)
        .unwrap_or_default();
    let members = group.in_order().map(|(id, member)| MemberDescription {
        member: member.reference(id),
        client_id: member.client_id.clone(),
        client_host: member.client_host.clone(),
        metadata: member.metadata(protocol).cloned().unwrap_or_default(),
        assignment: if stable {
            member.assignment.clone()
        } else {
            ::bytes::Bytes::new()
        },
    });
    Description {
        state: group.state_name(),
        protocol_type: group.protocol_type.clone(),
        protocol: protocol.to_owned(),
        members: members.collect(),
    }
}
