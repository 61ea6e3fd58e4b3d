//! Keeps the other nodes informed about a state of this one.
//!
//! - Each [`Report`] has a task for each other node, so a node that does not respond delays no other.
//! - A report is sent at the start and after each change of its state. Changes during a send are covered by the next one.
//! - A report chooses when it is repeated: after a failure, or periodically, because a node that restarts loses the state.

pub(crate) mod client_addresses;
pub(crate) mod full_disk;
pub(crate) mod isr;
pub(crate) mod leaders;
pub(crate) mod offline;
pub(crate) mod slow_disk;

use super::{Cluster, Rpc};
use crate::base::supervisor::propagate;
use bytes::Bytes;
use laminarmq_types::ids::NodeId;
use std::collections::BTreeMap;
use std::future::pending;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep_until, timeout_at};

/// A state that one other node needs, and the part that was already sent.
pub(super) trait Report: Send + 'static {
    /// Minimum time between the starts of two sends.
    const MIN_INTERVAL: Duration = Duration::ZERO;

    /// Sends the node what it needs, if anything.
    fn send(&mut self, scope: Scope) -> impl Future<Output = Next> + Send;

    /// Resolves at a change of the state that the last send has not seen.
    fn changed(&mut self) -> impl Future<Output = ()> + Send {
        pending()
    }
}

/// What a send must contain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// The whole state: the node may know nothing.
    All,
    /// At least the changes since the last send that has arrived.
    Changes,
}

/// When a report is sent again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    AtChange,
    /// At the next change; without one, this long after the start of the send, in full.
    Within(Duration),
}

/// The node that receives a report.
#[derive(Debug)]
pub(super) struct Recipient {
    pub(super) cluster: Cluster,
    pub(super) node: NodeId,
}

impl Recipient {
    pub(super) fn is_connected(&self) -> bool {
        self.cluster.peers.is_connected(self.node)
    }

    /// Sends a request with an empty response. Returns whether it has arrived.
    pub(super) async fn update(&self, rpc: Rpc, request: Bytes) -> bool {
        let call = self.cluster.call_while_reachable(self.node, rpc, request);
        call.await.is_some()
    }
}

/// Resolves at the next change of a state whose sender the [`Cluster`] owns.
pub(super) async fn change_of<T>(state: &mut watch::Receiver<T>) {
    state
        .changed()
        .await
        .expect("the report keeps the sender alive");
}

/// Runs a report for each other node, from when it joins until it is removed or this future is dropped.
pub(super) async fn to_each_node<R: Report>(cluster: &Cluster, report: impl Fn(Recipient) -> R) {
    let mut tasks = JoinSet::new();
    let mut by_node = BTreeMap::<NodeId, AbortHandle>::new();
    let mut nodes = cluster.nodes.changes();
    loop {
        let mut removed = std::mem::take(&mut by_node);
        for node in cluster.others() {
            let task = removed.remove(&node).unwrap_or_else(|| {
                let cluster = cluster.clone();
                tasks.spawn(keep_informed(report(Recipient { cluster, node })))
            });
            by_node.insert(node, task);
        }
        removed.values().for_each(AbortHandle::abort);
        tokio::select! {
            () = change_of(&mut nodes) => {}
            Some(ended) = tasks.join_next() => drop(propagate(ended)),
        }
    }
}

async fn keep_informed<R: Report>(mut report: R) {
    let mut scope = Scope::All;
    loop {
        let started = Instant::now();
        scope = match report.send(scope).await {
            Next::AtChange => {
                report.changed().await;
                Scope::Changes
            }
            Next::Within(wait) => match timeout_at(started + wait, report.changed()).await {
                Ok(()) => Scope::Changes,
                Err(_) => Scope::All,
            },
        };
        if !R::MIN_INTERVAL.is_zero() {
            sleep_until(started + R::MIN_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::mpsc;

    struct Scripted {
        state: watch::Receiver<u32>,
        results: std::vec::IntoIter<Next>,
        sent: mpsc::Sender<(Scope, u32)>,
    }

    impl Report for Scripted {
        async fn send(&mut self, scope: Scope) -> Next {
            let state = *self.state.borrow_and_update();
            self.sent.send((scope, state)).await.unwrap();
            self.results.next().unwrap_or(Next::AtChange)
        }

        async fn changed(&mut self) {
            change_of(&mut self.state).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_report_is_sent_after_changes_and_repeated_in_full() {
        let (change, state) = watch::channel(0);
        let (sent, mut received) = mpsc::channel(8);
        let soon = Next::Within(Duration::from_secs(5));
        let results = vec![soon, soon, Next::AtChange].into_iter();
        tokio::spawn(keep_informed(Scripted {
            state,
            results,
            sent,
        }));
        assert_eq!(received.recv().await, Some((Scope::All, 0)));
        change.send_replace(1);
        change.send_replace(2);
        assert_eq!(received.recv().await, Some((Scope::Changes, 2)));
        assert_eq!(received.recv().await, Some((Scope::All, 2)));
        let hour = Instant::now() + Duration::from_secs(3600);
        assert!(timeout_at(hour, received.recv()).await.is_err());
        change.send_replace(3);
        assert_eq!(received.recv().await, Some((Scope::Changes, 3)));
    }
}
