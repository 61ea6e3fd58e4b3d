//! Sets and deletes the offsets of share groups without members, and deletes such groups.
//!
//! The coordinator keeps members out meanwhile, and forgets a topic or a group only after all partitions have. So a change that
//! has failed in some of them can be repeated.

use super::leaders::{ask_each, confirmed, partitions_of};
use super::members::ask_coordinator;
use super::offsets::job_partition;
use crate::groups::{ByPartition, OffsetError, fence_mirror};
use crate::security::access::{Denied, Group, Permit, Topic, op};
use crate::{NodeContext, RequestContext};
use laminarmq_control::queues::shares::{Change, Position};
use laminarmq_coordinator::groups::{GroupError, OffsetKey, ShareRequest};
use laminarmq_kafka::Uuid;
use laminarmq_metadata::Image;
use laminarmq_types::limits::SHARE_LEADERS_WAIT_MAX;
use std::collections::{BTreeMap, BTreeSet};

/// Sets start offsets, and creates the group if it does not exist. All later records are delivered, also those that were finished.
pub async fn alter_share_offsets(
    context: RequestContext<'_>,
    permit: Permit<op::Read, Group<String>>,
    topics: Vec<(String, Vec<(i32, i64)>)>,
) -> Result<ByPartition, GroupError> {
    let image = context.node.image();
    let group = permit.name();
    let mut changes = BTreeMap::new();
    let mut results = ByPartition::new();
    for (topic, offsets) in topics {
        let allowed = check_reset(context, &image, group, &topic).or(Err(OffsetError::Denied));
        let allowed = allowed.and_then(|()| fence_mirror(context, &image, &topic));
        let mut accept = |number, offset: i64| {
            allowed.clone()?;
            let key = job_partition(&image, &topic, number).ok_or(OffsetError::UnknownPartition)?;
            if offset < 0 {
                return Err(OffsetError::Negative);
            }
            changes.insert(key, Change::Reset(Position::At(offset)));
            Ok(())
        };
        let partitions = offsets
            .into_iter()
            .map(|(number, offset)| (number, accept(number, offset)))
            .collect();
        results.push((topic, partitions));
    }
    let topics = Vec::from_iter(BTreeSet::from_iter(changes.keys().map(|it| it.topic)));
    ask_coordinator(context, &permit, ShareRequest::BeginReset(topics)).await?;
    let changed = change_partitions(context.node, group, &changes).await;
    end_change(
        context,
        &permit,
        changed,
        ShareRequest::EndChange(Vec::new()),
    )
    .await?;
    Ok(results)
}

/// In a declared queue, a reset can remove jobs, so it needs the right of a purge.
fn check_reset(
    context: RequestContext<'_>,
    image: &Image,
    group: &str,
    topic: &str,
) -> Result<(), Denied> {
    context.permit(op::Read, Topic(topic))?;
    if topic == group && image.queue(group).is_some() {
        context.permit_for(
            op::DeleteRecords,
            Topic(topic),
            "start offsets of the queue",
        )?;
    }
    Ok(())
}

/// Makes the group forget topics. It starts there again as a new group would.
pub async fn delete_share_offsets(
    context: RequestContext<'_>,
    permit: Permit<op::Delete, Group<String>>,
    topics: Vec<String>,
) -> Result<Vec<(String, Result<(), OffsetError>)>, GroupError> {
    let stored = ask_coordinator(context, &permit, ShareRequest::BeginDeletion)
        .await?
        .topics;
    let image = context.node.image();
    let group = permit.name();
    let mut deleted = BTreeSet::new();
    let mut accept = |topic: &str| {
        context
            .permit(op::Read, Topic(topic))
            .or(Err(OffsetError::Denied))?;
        if topic == group && image.queue(group).is_some() {
            return Err(OffsetError::OfQueue);
        }
        let id = image
            .topic(topic)
            .ok_or(OffsetError::UnknownPartition)?
            .topic
            .id;
        stored.binary_search(&id).or(Err(OffsetError::NoOffsets))?;
        deleted.insert(id);
        Ok(())
    };
    let results = Vec::from_iter(topics.iter().map(|it| accept(it)));
    let deleted = Vec::from_iter(deleted);
    let changed = change_partitions(context.node, group, &deletions(&image, &deleted)).await;
    end_change(context, &permit, changed, ShareRequest::EndChange(deleted)).await?;
    Ok(topics.into_iter().zip(results).collect())
}

/// A declared queue keeps the state of its jobs: it has workers that are no members, and would deliver finished jobs again.
pub(crate) async fn delete_share_group(
    context: RequestContext<'_>,
    permit: Permit<op::Delete, Group<String>>,
) -> Result<(), GroupError> {
    let mut topics = ask_coordinator(context, &permit, ShareRequest::BeginDeletion)
        .await?
        .topics;
    let image = context.node.image();
    let group = permit.name();
    let queue = image.queue(group).map(|it| it.topic.id);
    topics.retain(|it| Some(*it) != queue);
    let changed = change_partitions(context.node, group, &deletions(&image, &topics)).await;
    end_change(context, &permit, changed, ShareRequest::Remove).await
}

fn deletions(image: &Image, topics: &[Uuid]) -> BTreeMap<OffsetKey, Change> {
    let existing = topics.iter().filter_map(|it| image.topic_by_id(*it));
    existing
        .flat_map(|it| partitions_of(it))
        .map(|key| (key, Change::Delete))
        .collect()
}

async fn change_partitions(
    node: &NodeContext,
    group: &str,
    changes: &BTreeMap<OffsetKey, Change>,
) -> Result<(), GroupError> {
    let keys = Vec::from_iter(changes.keys().copied());
    let changing = ask_each(node, &keys, SHARE_LEADERS_WAIT_MAX, |at| {
        let key = OffsetKey {
            topic: at.topic,
            partition: at.partition,
        };
        at.change(group, changes[&key])
    });
    let results = changing.await;
    keys.into_iter()
        .zip(results)
        .try_for_each(|(key, result)| confirmed(key, result))
}

/// Lets members in again, in any case.
async fn end_change<O: Clone>(
    context: RequestContext<'_>,
    permit: &Permit<O, Group<String>>,
    changed: Result<(), GroupError>,
    on_success: ShareRequest,
) -> Result<(), GroupError> {
    let request = match changed {
        Ok(()) => on_success,
        Err(_) => ShareRequest::EndChange(Vec::new()),
    };
    changed.and(ask_coordinator(context, permit, request).await.map(drop))
}
