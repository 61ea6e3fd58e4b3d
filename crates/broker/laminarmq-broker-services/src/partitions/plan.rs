//! Asks the shards to plan the reads of a fetch.

use super::read::Plan;
use crate::NodeContext;
use laminarmq_broker_node::base::routing::Route;
use laminarmq_broker_node::limits::READS_PER_INPUT;
use laminarmq_core::shard::{Input, Read, ReadFrom, ShardError};
use laminarmq_replica::{FetchQuery, GroupId};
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
}

/// Plans the reads. Each shard gets one request for all of its partitions, or a few if there are very many.
pub(super) async fn plan(context: &NodeContext, targets: &[Target]) -> Vec<Plan> {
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
            query,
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
