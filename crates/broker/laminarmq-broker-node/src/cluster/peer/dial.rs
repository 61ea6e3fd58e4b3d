//! Maintains the connection of one lane to one node: connects, sends, and reconnects.

use super::addresses::Dialer;
use super::backoff::Backoff;
use super::outgoing::LinkError;
use super::shared::{Node, Plan, Shared};
use laminarmq_shard::envelope::Lane;
use std::future::pending;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::time::timeout;

/// Maintains a connection as `plan` requires, until the plan is [`Plan::Finish`].
#[expect(clippy::too_many_lines, reason = "older than the limit")]
pub(super) async fn keep(
    shared: Arc<Shared>,
    node: Arc<Node>,
    lane: Lane,
    mut plan: watch::Receiver<Plan>,
) {
    let limits = &shared.limits;
    let mut backoff = Backoff::new(limits.backoff_min, limits.backoff_max);
    let mut dialer = Dialer::default();
    let mut complaint = String::new();
    let mut was_lost = false;
    loop {
        let address = match &*plan.borrow_and_update() {
            Plan::Dial(address) => address.clone(),
            Plan::Finish => return,
        };
        let opened = tokio::select! {
            biased;
            _ = plan.changed() => continue,
            opened = dialer.open(&address, &shared.us, node.id, lane) => opened,
        };
        match opened {
            Ok(link) => {
                backoff.reset();
                complaint.clear();
                tracing::info!(node = %node.id, ?lane, %address, "connected to the node");
                if lane == Lane::Live {
                    node.set_feature_level(link.feature_level);
                }
                node.accepted();
                node.counters
                    .links_opened
                    .add(u64::from(lane != Lane::Forward));
                let state = node.lane(lane);
                state.reach.well();
                state.queue.open();
                let end = link.run(&shared, &node, lane, &mut plan).await;
                if lane == Lane::Live {
                    node.forget_feature_level();
                }
                let dropped = state.queue.clear();
                // The queue is closed, so no further call can be added to those that fail here.
                state.calls.lost();
                match &end {
                    Ok(()) => tracing::info!(node = %node.id, ?lane, "disconnected from the node"),
                    Err(error) => {
                        tracing::warn!(node = %node.id, ?lane, %error, dropped, "lost the connection to the node, reconnecting");
                    }
                }
                node.lost(lane, dropped);
                was_lost = end.is_err();
                if end.is_ok() {
                    // The plan or the keys have changed.
                    continue;
                }
            }
            Err(error) => {
                node.counters.dials_failed.add(1);
                match error.rejection() {
                    Some(reason) => node.rejected(shared.env.monotonic(), reason),
                    None => node.forget_rejection(),
                }
                node.lost(lane, 0);
                if std::mem::take(&mut was_lost) && lane == Lane::Live {
                    shared.inbox.down(node.id);
                }
                complain(&error, &mut complaint, |error| {
                    tracing::warn!(node = %node.id, ?lane, %address, %error, "cannot connect to the node, retrying; check that it runs and that this is its address");
                });
            }
        }
        let pause = backoff.pause(&shared.env);
        tokio::select! {
            biased;
            // The loop reads the plan in both cases.
            _ = plan.changed() => {}
            _ = timeout(pause, pending::<()>()) => {}
        }
    }
}

/// Logs an error once, not at each attempt.
fn complain(error: &LinkError, before: &mut String, say: impl FnOnce(&LinkError)) {
    let text = error.to_string();
    if *before != text {
        say(error);
        *before = text;
    }
}

/// Notifies the inbox that a node is unreachable, on behalf of threads that must not call it themselves.
pub(super) async fn report_unreachable(shared: Arc<Shared>, node: Arc<Node>) {
    let mut plan = node.plan.subscribe();
    loop {
        tokio::select! {
            biased;
            () = node.report_unreachable.notified() => shared.inbox.unreachable(node.id),
            _ = plan.wait_for(|plan| *plan == Plan::Finish) => return,
        }
    }
}
