//! Converts a running group between the classic protocol and the consumer protocol. Generations and epochs are one counter, so no
//! member has to release its partitions for that.

use super::catalog::Catalog;
use super::consumer_group::ConsumerGroup;
use super::consumer_record::{ClassicProfile, ConsumerMember, Current, Partitions, Profile};
use super::group::{Group, Phase};
use super::record::{GroupRecord, MemberRecord};
use super::request::GroupError;
use super::subscription::{
    CONSUMER, Subscription, assigned_partitions, decode_assignment, decode_subscription,
    encode_assignment,
};
use laminarmq_types::limits::GROUP_NAME_BYTES_MAX;
use std::sync::Arc;

/// Returns the profile of a classic member, and the partitions that it owned when it joined. `None`: it is no consumer.
pub(super) fn classic_profile(
    member: MemberRecord,
    catalog: &dyn Catalog,
) -> Option<(Profile, Partitions)> {
    let Subscription {
        mut topics,
        owned,
        rack,
    } = decode_subscription(&member.protocols.first()?.1, catalog)?;
    topics.sort_unstable();
    topics.dedup();
    let profile = Profile {
        instance: member.instance,
        rack: rack
            .filter(|it| it.len() <= GROUP_NAME_BYTES_MAX)
            .map(str::to_owned),
        client_id: member.client_id,
        client_host: member.client_host,
        rebalance_timeout_ms: member.rebalance_timeout_ms,
        topics: topics.into_iter().map(str::to_owned).collect(),
        classic: Some(ClassicProfile {
            session_timeout_ms: member.session_timeout_ms,
            protocols: member.protocols,
        }),
        ..Profile::default()
    };
    Some((profile, owned))
}

/// During a rebalance it is unknown who owns what, so the new member must retry.
pub(super) fn upgrade<R>(
    classic: &Group<R>,
    catalog: &dyn Catalog,
) -> Result<ConsumerGroup, GroupError> {
    match classic.phase {
        Phase::Empty => return Ok(ConsumerGroup::after(classic.highest_generation)),
        _ if !classic.is_of_consumers() => {
            return Err(GroupError::NotMigratable("they are no consumers"));
        }
        Phase::Preparing(_) | Phase::Completing => return Err(GroupError::Loading),
        Phase::Stable => {}
    }
    let mut group = ConsumerGroup::after(classic.generation);
    let epoch = classic.generation;
    let mut owned_before = Vec::new();
    for member in classic.record(0).members {
        if !knows_all_of(&member.assignment, catalog) {
            return Err(GroupError::Loading);
        }
        let id = Arc::from(member.id.as_str());
        let target = decode_assignment(&member.assignment, catalog)
            .filter(|it| it.is_disjoint(group.held()));
        let target = target.ok_or(GroupError::NotMigratable(
            "they use an assignor of their own",
        ))?;
        let (profile, owned) = classic_profile(member, catalog)
            .ok_or(GroupError::NotMigratable("a subscription is invalid"))?;
        let assigned = target.iter().map(|key| (*key, epoch)).collect();
        let current = Current {
            epoch,
            previous_epoch: epoch,
            assigned,
            ..Current::default()
        };
        group.insert(
            &id,
            ConsumerMember {
                profile,
                current,
                target,
            },
        );
        owned_before.push((id, owned));
    }
    // A cooperative member may still be revoking the partitions that this generation has left unassigned.
    for (id, owned) in owned_before {
        let revoking = owned
            .difference(group.held())
            .map(|key| (*key, epoch))
            .collect();
        group.set_current(
            &id,
            Current {
                revoking,
                ..group.members()[&id].current.clone()
            },
        );
    }
    Ok(group)
}

/// If the metadata of this node lags, an unknown partition would later count as free. If its topic was deleted, the members rebalance.
fn knows_all_of(assignment: &[u8], catalog: &dyn Catalog) -> bool {
    assigned_partitions(assignment)
        .into_iter()
        .all(|(topic, numbers)| {
            let shape = catalog.shape(topic);
            numbers
                .into_iter()
                .all(|number| shape.is_some_and(|shape| shape.has(number)))
        })
}

/// The classic record of a stable group that has only classic members.
pub(super) fn downgrade(group: &ConsumerGroup, catalog: &dyn Catalog, now_ms: i64) -> GroupRecord {
    let member = |(id, member): (&Arc<str>, &ConsumerMember)| {
        let classic = member
            .profile
            .classic
            .clone()
            .expect("all members are classic");
        MemberRecord {
            id: id.to_string(),
            instance: member.profile.instance.clone(),
            client_id: member.profile.client_id.clone(),
            client_host: member.profile.client_host.clone(),
            session_timeout_ms: classic.session_timeout_ms,
            rebalance_timeout_ms: member.profile.rebalance_timeout_ms,
            protocols: classic.protocols,
            assignment: encode_assignment(member.current.assigned.keys(), catalog),
        }
    };
    let members: Vec<_> = group.members().iter().map(member).collect();
    let is_common = |name: &&String| {
        members
            .iter()
            .all(|member| member.protocols.iter().any(|(own, _)| own == *name))
    };
    let first = members.first();
    GroupRecord {
        generation: group.header().epoch,
        since_ms: now_ms,
        protocol_type: CONSUMER.to_owned(),
        protocol: first
            .and_then(|member| {
                member
                    .protocols
                    .iter()
                    .map(|(name, _)| name)
                    .find(is_common)
            })
            .cloned(),
        leader: first.map(|it| it.id.clone()),
        members,
    }
}
