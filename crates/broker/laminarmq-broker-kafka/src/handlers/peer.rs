//! What handlers know about a connection.

use super::fetch::SessionSlot;
use super::queues::ShareConnection;
use laminarmq_broker_node::base::budget::Accounts;
use laminarmq_broker_node::net::Activity;
use laminarmq_broker_services::Caller;
use laminarmq_broker_services::metadata::redirection::Patience;
use laminarmq_broker_services::security::throttles::Meter;
use std::sync::Arc;
use tokio::sync::watch;

/// The client of a connection.
#[derive(Debug, Clone)]
pub(crate) struct Peer {
    pub(crate) caller: Caller,
    /// Becomes true when the client sends no more requests.
    pub(crate) gone: watch::Receiver<bool>,
    /// Whether a request other than a fetch is queued after the current fetch.
    pub(crate) request_pending: watch::Receiver<bool>,
    /// Tracks whether the connection is idle.
    pub(crate) activity: Arc<Activity>,
    pub(crate) accounts: Accounts,
    pub(crate) meter: Arc<Meter>,
    pub(crate) fetch_session: Arc<SessionSlot>,
    /// `None` for a client without a connection.
    pub(crate) shares: Option<Arc<ShareConnection>>,
    pub(crate) leader_patience: Arc<Patience>,
}

impl Peer {
    /// A client without a connection. It counts as gone once the sender is dropped.
    pub(super) fn for_one_request(
        caller: Caller,
        accounts: Accounts,
    ) -> (Self, watch::Sender<bool>) {
        let (open, never) = watch::channel(false);
        (
            Self {
                caller,
                gone: never.clone(),
                request_pending: never,
                activity: Arc::default(),
                accounts,
                meter: Arc::default(),
                fetch_session: Arc::default(),
                shares: None,
                leader_patience: Arc::default(),
            },
            open,
        )
    }
}
