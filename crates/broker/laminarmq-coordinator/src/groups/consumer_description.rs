//! Describes a group with the consumer protocol, in its own terms and in those of the classic protocol.

use super::catalog::Catalog;
use super::consumer_group::ConsumerGroup;
use super::consumer_record::ConsumerMember;
use super::consumer_request::{ConsumerDescription, ConsumerMemberDescription};
use super::request::{Description, MemberDescription, MemberRef};
use super::subscription::{CONSUMER, encode_assignment, encode_subscription};
use std::sync::Arc;

fn reference(id: &str, member: &ConsumerMember) -> MemberRef {
    MemberRef {
        id: id.to_owned(),
        instance: member.profile.instance.clone(),
    }
}

pub(super) fn describe(group: &ConsumerGroup) -> ConsumerDescription {
    let member = |(id, member): (&Arc<str>, &ConsumerMember)| ConsumerMemberDescription {
        member: reference(id, member),
        is_classic: member.profile.classic.is_some(),
        rack: member.profile.rack.clone(),
        epoch: member.current.epoch,
        client_id: member.profile.client_id.clone(),
        client_host: member.profile.client_host.clone(),
        topics: member.profile.topics.clone(),
        pattern: member.profile.pattern.clone(),
        assigned: member.current.assigned.keys().copied().collect(),
        target: member.target.clone(),
    };
    let header = group.header();
    ConsumerDescription {
        state: group.state_name(),
        epoch: header.epoch,
        assignment_epoch: header.assignment_epoch,
        assignor: header.assignor,
        members: group.members().iter().map(member).collect(),
    }
}

/// For DescribeGroups, which is all that most lag monitors know.
pub(super) fn describe_as_classic(group: &ConsumerGroup, catalog: &dyn Catalog) -> Description {
    let member = |(id, member): (&Arc<str>, &ConsumerMember)| MemberDescription {
        member: reference(id, member),
        client_id: member.profile.client_id.clone(),
        client_host: member.profile.client_host.clone(),
        metadata: encode_subscription(&Vec::from_iter(member.profile.subscribed())),
        assignment: encode_assignment(member.current.assigned.keys(), catalog),
    };
    let assignor = if group.members().is_empty() {
        ""
    } else {
        group.header().assignor.name()
    };
    Description {
        state: group.state_name(),
        protocol_type: CONSUMER.to_owned(),
        protocol: assignor.to_owned(),
        members: group.members().iter().map(member).collect(),
    }
}
