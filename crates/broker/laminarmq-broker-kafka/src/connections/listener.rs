//! Accepts client connections, up to the connection limit.

use super::accepted::{self, Accepted, log_limited};
use crate::handlers::ShareSessions;
use laminarmq_broker_node::base::supervisor::Work;
use laminarmq_broker_node::net::{PerAddress, Sockets};
use laminarmq_broker_services::NodeContext;
use laminarmq_broker_services::security::logins::LogLimit;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Pause after a failed accept, usually because the system has no more file descriptors.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub struct Listener {
    sockets: Sockets,
    context: Arc<NodeContext>,
}

impl Listener {
    pub fn new(sockets: Sockets, context: Arc<NodeContext>) -> Self {
        Self { sockets, context }
    }

    /// Accepts connections until the broker stops, then waits up to `drain` for the open ones to finish.
    #[inline(never)]
    pub fn run(self, drain: Duration) -> Work {
        Box::pin(async move {
            let node = Arc::clone(&self.context);
            let share_sessions = Arc::default();
            tokio::select! {
                () = self.accept(&share_sessions, drain) => {}
                never = share_sessions.close_abandoned(&node) => match never {},
            }
        })
    }

    async fn accept(self, share_sessions: &Arc<ShareSessions>, drain: Duration) {
        let mut connections = JoinSet::new();
        let mut stopping = self.context.stopping.clone();
        let mut blockings = self.context.router.blockings();
        let per_address = PerAddress::new(self.context.config.security.connections_per_address);
        let log = Arc::new(LogLimit::default());
        let mut is_failing = false;
        loop {
            let accepted = tokio::select! {
                biased;
                _ = stopping.wait_for(|stop| *stop) => break,
                Some(_) = connections.join_next() => continue,
                Ok(()) = blockings.changed() => {
                    self.close_all(&mut connections);
                    continue;
                }
                accepted = self.sockets.accept() => accepted,
            };
            let (stream, peer) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    self.pause(&error, is_failing).await;
                    is_failing = true;
                    continue;
                }
            };
            is_failing = false;
            let Some(counted) = per_address.count(peer.ip()) else {
                self.context.metrics.connections.closed("address_limit");
                let reason = "its address has too many connections (see --connections-per-address)";
                log_limited(&self.context, &log, peer, &reason);
                continue;
            };
            // If the lobby is full, one client waits here and the others wait in the listen backlog.
            let entry = tokio::select! {
                biased;
                _ = stopping.wait_for(|stop| *stop) => break,
                entry = accepted::enter(&self.context, &stream, peer) => entry,
            };
            let Ok(entry) = entry else {
                self.context.metrics.connections.closed("socket");
                continue;
            };
            let accepted = Accepted {
                peer,
                context: Arc::clone(&self.context),
                log: Arc::clone(&log),
                share_sessions: Arc::clone(share_sessions),
                _counted: counted,
            };
            connections.spawn(accepted.serve(stream, entry));
        }
        drop(self.sockets);
        let all = async { while connections.join_next().await.is_some() {} };
        if timeout(drain, all).await.is_err() {
            tracing::warn!(
                "shutdown timeout: closing connections that still have requests in progress"
            );
        }
    }

    /// Requests that wait for a blocked shard would keep their clients until these time out. A client that loses its connection
    /// looks for the new leaders at once.
    fn close_all(&self, connections: &mut JoinSet<()>) {
        tracing::warn!(
            connections = connections.len(),
            "a write to the disk hangs: closing the connections of clients, so that they turn to the new leaders"
        );
        (0..connections.len()).for_each(|_| self.context.metrics.connections.closed("hung_disk"));
        connections.abort_all();
    }

    /// A connection that could not be accepted stays in the backlog, so retrying without a pause would spin.
    async fn pause(&self, error: &io::Error, is_known: bool) {
        if !is_known {
            tracing::warn!(
                %error,
                "cannot accept connections, retrying; if there are too many open files, raise the limit \
                 (ulimit -n, LimitNOFILE=, fs.file-max)"
            );
        }
        // The process or the system may be out of file descriptors.
        self.context.clients.admission.make_room();
        let mut stopping = self.context.stopping.clone();
        let _ = timeout(ACCEPT_RETRY, stopping.wait_for(|stop| *stop)).await;
    }
}
