//! A share group that has more state than its stored record.

use super::record::ShareRecord;
use super::request::{SHARE_ASSIGNOR, SHARE_PROTOCOL, ShareMemberDescription};
use crate::groups::consumer_record::Partitions;
pub(super) use crate::groups::request::{
    Description, GroupStateName, MemberDescription, MemberRef, ShareDescription,
};
use crate::groups::timing::GroupTiming;
use bytes::Bytes;
use laminarmq_kafka::Uuid;
use laminarmq_metadata::host::ProposalToken;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Approximate size of an assigned partition.
pub(super) const PARTITION_BYTES: u64 = 32;

#[derive(Debug, Default)]
pub(crate) struct ShareGroup {
    /// With the changes that are only proposed.
    pub(crate) record: ShareRecord,
    /// The last proposal of the group, until it is committed.
    pub(crate) barrier: Option<ProposalToken>,
    pub(super) phase: Phase,
    members: BTreeMap<String, Member>,
    /// The sum of their sizes.
    member_bytes: u64,
    /// Counts the different assignments since the group was last at rest.
    pub(super) epoch: i32,
    /// The version of the catalog for which the assignment was computed. `None`: members or topics have changed since.
    pub(super) assigned_for: Option<u64>,
    /// The subscribed topics that it has left out.
    pub(super) unstarted: BTreeSet<Uuid>,
    pub(super) timing: GroupTiming,
    pub(super) next_assignment: Duration,
    /// Until then, one heartbeat is starting topics, and others need not.
    pub(super) next_start: Duration,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Phase {
    #[default]
    Open,
    /// It may have members that have not found this coordinator yet.
    AwaitingMembers,
    /// Its offsets are being changed or deleted.
    Changing,
    /// Its removal is proposed.
    Removed,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Profile {
    pub(super) client_id: String,
    pub(super) client_host: String,
    pub(super) rack: Option<String>,
    pub(super) topics: Vec<String>,
}

#[derive(Debug, Default)]
pub(super) struct Member {
    pub(super) profile: Profile,
    pub(super) assigned: Partitions,
    /// The epoch in which `assigned` last changed.
    pub(super) assigned_in: i32,
    /// That of its last response.
    pub(super) epoch: i32,
}

impl Profile {
    /// Approximate size of its member without partitions. The session timer has the id twice.
    pub(super) fn size(&self, id: &str) -> u64 {
        let texts = self
            .topics
            .iter()
            .chain(&self.rack)
            .chain([&self.client_id, &self.client_host]);
        (320 + 3 * id.len() + texts.map(|it| 32 + it.len()).sum::<usize>()) as u64
    }
}

impl Member {
    pub(super) fn size(&self, id: &str) -> u64 {
        self.profile.size(id) + PARTITION_BYTES * self.assigned.len() as u64
    }
}

impl ShareGroup {
    pub(crate) fn restore(record: ShareRecord) -> Self {
        Self {
            record,
            ..Self::default()
        }
    }

    /// Approximate size in memory.
    pub(crate) fn bytes(&self) -> u64 {
        self.record.size() + self.member_bytes
    }

    /// Whether its stored record has everything.
    pub(crate) fn is_idle(&self) -> bool {
        self.members.is_empty()
            && self.barrier.is_none()
            && matches!(self.phase, Phase::Open | Phase::Removed)
    }

    pub(super) fn members(&self) -> &BTreeMap<String, Member> {
        &self.members
    }

    pub(super) fn set_profile(&mut self, id: &str, profile: Profile) {
        let member = Member {
            profile,
            ..self.remove_member(id).unwrap_or_default()
        };
        self.member_bytes += member.size(id);
        self.members.insert(id.to_owned(), member);
        self.assigned_for = None;
    }

    pub(super) fn remove_member(&mut self, id: &str) -> Option<Member> {
        let member = self.members.remove(id)?;
        self.member_bytes -= member.size(id);
        self.assigned_for = None;
        Some(member)
    }

    /// Gives a member the epoch of the group.
    pub(super) fn advance_member(&mut self, id: &str) -> &Member {
        let member = self.members.get_mut(id).expect("the member was admitted");
        member.epoch = self.epoch;
        member
    }

    /// Takes the partitions of all members, in their order.
    pub(super) fn set_assignment(&mut self, assignment: Vec<Partitions>) {
        let next_epoch = self.epoch.saturating_add(1);
        for ((id, member), assigned) in self.members.iter_mut().zip(assignment) {
            if member.assigned_in == 0 || member.assigned != assigned {
                self.member_bytes -= member.size(id);
                (member.assigned, member.assigned_in) = (assigned, next_epoch);
                self.member_bytes += member.size(id);
                self.epoch = next_epoch;
            }
        }
    }

    pub(crate) fn state_name(&self) -> GroupStateName {
        if self.members.is_empty() {
            GroupStateName::Empty
        } else {
            GroupStateName::Stable
        }
    }

    pub(super) fn describe(&self) -> ShareDescription {
        let members = self.members.iter().map(|(id, member)| {
            let Profile {
                client_id,
                client_host,
                rack,
                topics,
            } = member.profile.clone();
            ShareMemberDescription {
                id: id.clone(),
                rack,
                epoch: member.epoch,
                client_id,
                client_host,
                topics,
                assigned: member.assigned.clone(),
            }
        });
        ShareDescription {
            state: self.state_name(),
            epoch: self.epoch,
            members: members.collect(),
            topics: self.record.topics.keys().copied().collect(),
        }
    }

    /// What it has in common with other groups.
    pub(crate) fn overview(&self) -> Description {
        let members = self.members.iter().map(|(id, member)| MemberDescription {
            member: MemberRef {
                id: id.clone(),
                instance: None,
            },
            client_id: member.profile.client_id.clone(),
            client_host: member.profile.client_host.clone(),
            metadata: Bytes::new(),
            assignment: Bytes::new(),
        });
        Description {
            state: self.state_name(),
            protocol_type: SHARE_PROTOCOL.to_owned(),
            protocol: SHARE_ASSIGNOR.to_owned(),
            members: members.collect(),
        }
    }
}
