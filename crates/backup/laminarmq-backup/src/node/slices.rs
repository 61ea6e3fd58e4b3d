//! Ends the uploads of a round early, because only a point lets uploaded records be evicted. The next round continues them.

use super::agent::Agent;
use super::host::until;
use super::messages::Request;
use crate::limits::{
    DELETION_SLICE_TIME, FLUSH_SLICE_TIME_MIN, RETRY_PAUSE, SHORTAGE_NOTICE_TIME, SLICE_TIME_MIN,
};
use laminarmq_types::ids::NodeId;
use std::future::pending;
use std::time::Duration;

/// The two uploads of a round.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    Tiers,
    Logs,
}

/// Waits for the uploads of these nodes, and tells them when their time is over.
pub(crate) async fn limit<T>(
    agent: &Agent,
    stage: Stage,
    nodes: &[NodeId],
    round: u64,
    uploads: impl Future<Output = T>,
) -> T {
    let host = &agent.host;
    let began = host.now().mono;
    let ending = async {
        if !host.has_tiered_topics() {
            pending::<()>().await;
        }
        loop {
            host.sleep(RETRY_PAUSE).await;
            if host.now().mono.saturating_sub(began) >= time_for(agent, stage) {
                // It is repeated, because it may be lost.
                agent
                    .ask_all::<()>(nodes, &Request::EndSlice { round })
                    .await;
            }
        }
    };
    until(ending, uploads).await.expect("only the uploads end")
}

/// It can fall while the uploads run.
fn time_for(agent: &Agent, stage: Stage) -> Duration {
    let demands = agent.demands.borrow();
    let now = agent.host.now().mono;
    let has_shortage = demands
        .shortage_at
        .is_some_and(|at| now < at + SHORTAGE_NOTICE_TIME);
    match stage {
        Stage::Tiers if demands.awaits_deletion() => DELETION_SLICE_TIME,
        _ if has_shortage => SLICE_TIME_MIN,
        Stage::Tiers if demands.awaits_flush() => agent.config.interval.max(FLUSH_SLICE_TIME_MIN),
        Stage::Tiers => agent.config.interval.max(SLICE_TIME_MIN),
        Stage::Logs => Duration::MAX,
    }
}
