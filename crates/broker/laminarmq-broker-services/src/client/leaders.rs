//! Finds the leader of a partition and the coordinator of a group. `Attempts` repeats a request while they change.

use super::InternalRequest;
use crate::security::access::{Group, op};
use crate::{NodeContext, RequestContext, groups, metadata};
use laminarmq_broker_node::cluster::{Deadline, RelayError};
use laminarmq_kafka::ErrorCode;
use laminarmq_metadata::TopicImage;
use laminarmq_types::topic_names::is_internal;
use std::time::Duration;

impl NodeContext {
    /// For a request that is repeated during this time, unless the node stops.
    pub fn deadline(&self, wait: Duration) -> Deadline<'_> {
        Deadline::after(wait, &self.cluster.leaders).or_when(&self.stopping)
    }

    /// `None`: no leader is known that could respond.
    pub fn leader_of(&self, topic: &TopicImage, partition: i32) -> Option<i32> {
        let context = RequestContext::internal(self);
        let placed = topic.topic.partition(partition)?;
        let (leader, _) = metadata::leader(context, placed.group)?;
        if leader == self.node_id {
            return Some(leader);
        }
        // No node reports that the leader is gone with the only replica, or has lost its majority.
        let down = metadata::unreachable_nodes(context);
        let is_up = |id: i32| down.iter().all(|other| other.get() != id);
        let has_majority = |nodes: &[u32]| {
            2 * nodes.iter().filter(|id| is_up(id.cast_signed())).count() > nodes.len()
        };
        // An internal topic may have replicas that do not vote.
        let may_lead = is_internal(&topic.topic.name)
            || has_majority(placed.source_nodes())
            || has_majority(placed.target_nodes());
        (is_up(leader) && may_lead).then_some(leader)
    }

    /// Groups partitions by [`Self::leader_of`], and keeps their order.
    pub fn by_leader(
        &self,
        topic: &TopicImage,
        partitions: &[i32],
    ) -> Vec<(Option<i32>, Vec<i32>)> {
        let mut leaders = Vec::<(Option<i32>, Vec<i32>)>::new();
        for &partition in partitions {
            let leader = self.leader_of(topic, partition);
            match leaders.iter_mut().find(|(known, _)| *known == leader) {
                Some((_, led)) => led.push(partition),
                None => leaders.push((leader, vec![partition])),
            }
        }
        leaders
    }
}

impl RequestContext<'_> {
    /// Makes one attempt at the leader of a partition.
    pub(crate) async fn ask_leader<R: InternalRequest>(
        self,
        topic: &TopicImage,
        partition: i32,
        request: &R,
    ) -> Result<R::Response, ErrorCode> {
        let leader = self.node.leader_of(topic, partition);
        let leader = leader.ok_or(ErrorCode::LEADER_NOT_AVAILABLE)?;
        let response = self.send(leader, request).await;
        response.map_err(|error| missing_response(&error))
    }

    /// Makes one attempt at the coordinator of a group. As FindCoordinator does, it creates the topic of the coordinators.
    pub(crate) async fn ask_coordinator<R: InternalRequest>(
        self,
        group: &str,
        request: &R,
    ) -> Result<R::Response, ErrorCode> {
        const UNAVAILABLE: ErrorCode = ErrorCode::COORDINATOR_NOT_AVAILABLE;
        let permit = self.may(op::Describe, Group(group));
        let permit = permit.ok_or(ErrorCode::GROUP_AUTHORIZATION_FAILED)?;
        let created = groups::create_topic(self, permit).await;
        created.map_err(|_| UNAVAILABLE)?;
        let coordinator = groups::coordinator(self, permit).ok_or(UNAVAILABLE)?;
        let response = self.send(coordinator, request).await;
        response.map_err(|error| missing_response(&error))
    }
}

/// The code that says whether a request without a response may have had an effect.
pub(crate) fn missing_response(error: &RelayError) -> ErrorCode {
    match error {
        RelayError::Unconfirmed => ErrorCode::REQUEST_TIMED_OUT,
        _ => ErrorCode::LEADER_NOT_AVAILABLE,
    }
}
