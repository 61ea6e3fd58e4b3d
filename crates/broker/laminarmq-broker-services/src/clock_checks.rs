//! Reads the clocks periodically, asks the other nodes for their time, saves the time, and reports doubts about it.
//!
//! ```text
//! Time   request    empty
//!        response   u8 1 if the node has only one possible time, i64 the time in milliseconds; little-endian
//! ```

use crate::security::access::{Cluster, Permit, op};
use crate::{NodeContext, RequestContext};
use bytes::Bytes;
use futures_util::future::join_all;
use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_broker_node::cluster::Rpc;
use laminarmq_broker_node::disk::data_dir::DataDir;
use laminarmq_broker_node::disk::timekeeping::read;
use laminarmq_broker_node::limits::{
    CLOCK_ASK_WAIT_MAX, CLOCK_CHECK_INTERVAL, CLOCK_SAVE_EVERY, RPC_WAIT_MAX,
};
use laminarmq_control::messages::{ClockDoubt, ClockReport, ControlError};
use laminarmq_metadata::wall_clock::{Claim, Disagreement, Reading};
use laminarmq_replica::wire::{Cursor, Decode};
use laminarmq_types::ids::NodeId;
use laminarmq_types::time::millis;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval};

/// Runs until the broker stops.
pub async fn run(context: Arc<NodeContext>, dir: Arc<DataDir>) {
    let mut ticks = interval(CLOCK_CHECK_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut unsaved = Duration::ZERO;
    let mut unasked = Duration::ZERO;
    loop {
        ticks.tick().await;
        // It observes a jump, and nodes that have joined or left.
        context.time.compare(context.cluster.others(), &[]);
        unasked += CLOCK_CHECK_INTERVAL;
        if unasked >= CLOCK_ASK_WAIT_MAX || doubt(&context).is_some() {
            unasked = Duration::ZERO;
            compare(&context).await;
        }
        unsaved += CLOCK_CHECK_INTERVAL;
        if context.time.has_changed() || unsaved >= CLOCK_SAVE_EVERY {
            unsaved = Duration::ZERO;
            save(&dir).await;
        }
    }
}

async fn save(dir: &Arc<DataDir>) {
    let dir = Arc::clone(dir);
    let saving = blocking(move || dir.save_time());
    if let Some(Err(error)) = saving.await {
        // Not fatal: the next start then compares the wall clock with an older time.
        tracing::debug!(%error, "cannot save the time");
    }
}

async fn compare(node: &NodeContext) {
    let others = Vec::from_iter(node.cluster.others());
    let unreachable = node.cluster.liveness.unreachable_nodes();
    let reachable = others.iter().filter(|other| !unreachable.contains(other));
    let claims = join_all(Vec::from_iter(reachable.map(|other| ask(node, *other)))).await;
    node.time
        .compare(others, &Vec::from_iter(claims.into_iter().flatten()));
}

async fn ask(node: &NodeContext, other: NodeId) -> Option<(NodeId, Claim)> {
    let asked_ms = read(&node.env).steady_ms;
    let response = node
        .cluster
        .call(other, Rpc::Time, Bytes::new())
        .await
        .ok()?;
    let steady_ms = read(&node.env).steady_ms;
    // After a pause of this process, the other clock would seem to be behind.
    let is_fresh = steady_ms.abs_diff(asked_ms) <= millis(RPC_WAIT_MAX);
    let claim = read_claim(&response, steady_ms).filter(|_| is_fresh)?;
    Some((other, claim))
}

fn read_claim(bytes: &[u8], steady_ms: i64) -> Option<Claim> {
    let (is_certain, wall_ms) = Cursor::whole(bytes, |it| Ok((it.u8()?, it.i64()?)))?;
    Some(Claim {
        time: Reading { wall_ms, steady_ms },
        is_certain: is_certain == 1,
    })
}

fn doubt(node: &NodeContext) -> Option<ClockDoubt> {
    match node.time.disagreement() {
        Some(Disagreement::Outvoted { ahead_ms }) => Some(ClockDoubt::Outvoted { ahead_ms }),
        Some(Disagreement::Undecided { node, ahead_ms }) => Some(ClockDoubt::Undecided {
            other: node.get(),
            ahead_ms,
        }),
        None => node
            .time
            .is_unconfirmed()
            .then_some(ClockDoubt::Unconfirmed),
    }
}

/// `None` if the time of this node is not in doubt.
pub fn report(node: &NodeContext) -> Option<ClockReport> {
    let doubt = doubt(node)?;
    let statuses = node.router.status();
    let holding = statuses
        .iter()
        .filter(|(_, status)| status.holds_expired_records);
    Some(ClockReport {
        doubt,
        wall_ms: node.env.now_ms(),
        held_partitions: holding.count(),
    })
}

/// Lets records expire by the wall clock, unless it differs from those of other nodes.
pub(crate) async fn confirm(
    context: RequestContext<'_>,
    _: Permit<op::Alter, Cluster>,
) -> Result<(), ControlError> {
    compare(context.node).await;
    context.node.time.confirm().map_err(|disagreement| {
        ControlError::refused(format_args!(
            "its clock differs from that of another node by {} s; set the clock that is wrong",
            disagreement.ahead_ms().unsigned_abs() / 1000
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_broker_node::base::env::Env;
    use laminarmq_broker_node::disk::timekeeping::{Timekeeper, answer};

    #[test]
    fn time_response_round_trips_and_rejects_invalid_bytes() {
        let env = Env::system();
        let bytes = answer(&Timekeeper::open(&env, None));
        let claim = read_claim(&bytes, 7).unwrap();
        assert!(claim.is_certain && (env.now_ms() - claim.time.wall_ms).abs() < 60_000);
        let uncertain = read_claim(&[&[0], &bytes[1..]].concat(), 7).unwrap();
        assert!(!uncertain.is_certain && uncertain.time == claim.time);
        for wrong in [&[][..], &bytes[..8], &[&bytes[..], &[0]].concat()] {
            assert_eq!(read_claim(wrong, 7), None);
        }
    }
}
