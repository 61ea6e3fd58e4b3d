//! A connection to the HTTP port, and its share of the limits.

use laminarmq_broker_node::base::budget::Accounts;
use laminarmq_broker_node::net::{Activity, Admission, Place};
use laminarmq_broker_services::NodeContext;
use laminarmq_security::tls::ClientCertificate;
use laminarmq_types::access::Principal;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use tokio::sync::{OnceCell, OwnedSemaphorePermit};

/// How a client has connected.
#[derive(Debug)]
pub(super) enum Transport {
    Plain,
    Tls(Option<ClientCertificate>),
}

/// What the task that accepts connections knows about one.
#[derive(Debug, Default)]
pub(super) struct Standing {
    /// Set by its first permitted request that needed a login.
    pub(super) is_trusted: AtomicBool,
    /// Set once it counts as one of the clients.
    pub(super) is_client: AtomicBool,
}

#[derive(Debug)]
pub(super) struct Peer {
    pub(super) remote: SocketAddr,
    pub(super) transport: Transport,
    pub(super) standing: Arc<Standing>,
    pub(super) activity: Arc<Activity>,
    /// Opened by its first request that needs them. The stream tells them when the client does not read.
    pub(super) accounts: Arc<OnceLock<Accounts>>,
    /// Whether its last request was rejected, maybe before the end of its body.
    pub(super) has_unread_body: AtomicBool,
    /// Set by an operation that has read the body of the current request to its end.
    pub(super) has_read_body: AtomicBool,
    /// One of the port's own connections, until it has a place among the clients.
    slot: Mutex<Option<OwnedSemaphorePermit>>,
    place: OnceCell<Place>,
    /// The user and the method of its last request.
    last_login: Mutex<Option<(Principal, &'static str)>>,
}

impl Peer {
    pub(super) fn new(
        remote: SocketAddr,
        transport: Transport,
        standing: Arc<Standing>,
        slot: OwnedSemaphorePermit,
    ) -> Self {
        Self {
            remote,
            transport,
            standing,
            activity: Arc::new(Activity::of_http(remote)),
            accounts: Arc::default(),
            has_unread_body: AtomicBool::new(false),
            has_read_body: AtomicBool::new(false),
            slot: Mutex::new(Some(slot)),
            place: OnceCell::new(),
            last_login: Mutex::default(),
        }
    }

    /// Waits for a place among the clients, and leaves its slot to the probes.
    ///
    /// A check of the health from this machine counts as a command, because it names the limit that keeps others waiting.
    pub(super) async fn become_client(&self, admission: &Arc<Admission>, path: &str) {
        let entering = async || {
            let activity = Arc::clone(&self.activity);
            if path == "/v1/cluster" && self.remote.ip().to_canonical().is_loopback() {
                admission.enter_as_command(activity).await
            } else {
                admission.enter(activity).await
            }
        };
        self.place.get_or_init(entering).await;
        self.standing.is_client.store(true, Ordering::Relaxed);
        self.slot.lock().expect("no holder panics").take();
    }

    pub(super) fn accounts(&self, node: &NodeContext) -> &Accounts {
        self.accounts
            .get_or_init(|| node.budgets.open(Some(&self.activity)))
    }

    pub(super) fn is_client(&self) -> bool {
        self.place.initialized()
    }

    /// Strangers lose their connections before this one.
    pub(super) fn trust(&self) {
        self.standing.is_trusted.store(true, Ordering::Relaxed);
    }

    pub(super) fn certificate(&self) -> Option<&ClientCertificate> {
        match &self.transport {
            Transport::Plain => None,
            Transport::Tls(certificate) => certificate.as_ref(),
        }
    }

    /// Each request has credentials. They count as a login only if the previous request of the connection had others.
    pub(super) fn begins_login(&self, principal: &Principal, method: &'static str) -> bool {
        let current = (principal.clone(), method);
        let previous = self
            .last_login
            .lock()
            .expect("no holder panics")
            .replace(current.clone());
        previous != Some(current)
    }
}
