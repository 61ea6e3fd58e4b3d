//! Asks the shards to plan the reads of a fetch, and fills the plans that read a tier from its cache.

use super::read::Plan;
use crate::NodeContext;
use crate::tiering::Filling;
use laminarmq_broker_node::base::routing::Route;
use laminarmq_broker_node::limits::READS_PER_INPUT;
use laminarmq_replica::{FetchQuery, GroupId};
use laminarmq_shard::{Input, Read, ReadFrom};
use laminarmq_types::ShardError;
use std::sync::Arc;
use tokio::sync::oneshot;

/// A requested partition.
#[derive(Clone)]
pub struct Target {
    /// The group and its route, or the error if the partition is not on this node.
    pub(super) place: Result<(GroupId, Arc<Route>), ShardError>,
    /// `None`: the offset is invalid in any log.
    pub(super) query: Option<FetchQuery>,
    pub(super) epoch: Option<i32>,
    pub(super) from: ReadFrom,
    /// The state of its latest plan.
    pub(super) filling: Filling,
}

impl Target {
    /// Tells the cache that the latest plan, with this size, was used, if it has batches from the tier.
    pub(super) fn consume(&self, context: &NodeContext, bytes: u64) {
        if let (Filling::Filled(offsets), Ok((group, _))) = (&self.filling, &self.place)
            && bytes > 0
        {
            context.tiering.served(*group, offsets.clone(), bytes);
        }
    }
}

/// Plans the reads. It never waits for a tier: a plan whose blocks are not in the cache has no bytes, and starts their download.
pub(super) async fn plan(context: &NodeContext, targets: &mut [Target]) -> Vec<Plan> {
    plan_within(context, targets, u64::MAX).await
}

/// As [`plan`], with a further limit for the bytes of each partition. A first batch may exceed it.
pub(super) async fn plan_within(
    context: &NodeContext,
    targets: &mut [Target],
    max_bytes: u64,
) -> Vec<Plan> {
    let mut plans = ask_shards(context, targets, max_bytes).await;
    for (target, plan) in targets.iter_mut().zip(&mut plans) {
        target.filling = match plan {
            Ok(plan) => context.tiering.try_fill(plan),
            Err(_) => Filling::Local,
        };
    }
    plans
}

/// Each shard gets one request for all of its partitions, or a few if there are very many.
async fn ask_shards(context: &NodeContext, targets: &[Target], max_bytes: u64) -> Vec<Plan> {
    let mut plans: Vec<Plan> = Vec::with_capacity(targets.len());
    let mut asked: Vec<(usize, Vec<(usize, Read)>)> = Vec::new();
    for (number, target) in targets.iter().enumerate() {
        let (group, route) = match &target.place {
            Ok(place) => place,
            Err(error) => {
                plans.push(Err(error.clone()));
                continue;
            }
        };
        let Some(query) = target.query else {
            plans.push(Err(ShardError::NEGATIVE_OFFSET));
            continue;
        };
        // Replaced below, unless the shard has stopped.
        plans.push(Err(ShardError::Closing));
        let read = Read {
            group: *group,
            query: FetchQuery {
                max_bytes: query.max_bytes.min(max_bytes),
                ..query
            },
            epoch: target.epoch,
            from: target.from,
        };
        match asked
            .iter_mut()
            .rev()
            .find(|(shard, reads)| *shard == route.shard && reads.len() < READS_PER_INPUT)
        {
            Some((_, reads)) => reads.push((number, read)),
            None => asked.push((route.shard, vec![(number, read)])),
        }
    }
    let mut answers = Vec::with_capacity(asked.len());
    for (shard, reads) in asked {
        let (numbers, reads): (Vec<_>, Vec<_>) = reads.into_iter().unzip();
        let (reply, answer) = oneshot::channel();
        if context
            .router
            .send(shard, Input::Read { reads, reply })
            .await
            .is_ok()
        {
            answers.push((numbers, answer));
        }
    }
    for (numbers, answer) in answers {
        for (number, result) in numbers.into_iter().zip(answer.await.unwrap_or_default()) {
            plans[number] = result;
        }
    }
    plans
}
