//! The life of an accepted connection: its login if the listener asks for one, its requests, and the report of its end.

use super::connection::{self, CloseReason};
use super::frame::FrameError;
use super::login::LoginEnd;
use super::login::pending::{self, Established};
use super::places;
use crate::handlers::ShareSessions;
use laminarmq_broker_node::config::SecurityProtocol;
use laminarmq_broker_node::limits::security::logins::LOGIN_WAIT_MAX;
use laminarmq_broker_node::net::{Activity, Counted, Place, Seat, Waiting};
use laminarmq_broker_services::NodeContext;
use laminarmq_broker_services::security::logins::LogLimit;
use laminarmq_security::Stream;
use prometheus::IntGauge;
use std::fmt::Display;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// A new connection's share of the limits.
pub(super) enum Entry {
    Admitted(Place),
    /// It needs no login, but the node has reached its limit.
    Waiting(Seat),
    /// It must first finish what this protocol asks for.
    Pending(Seat, SecurityProtocol),
}

pub(super) async fn enter(
    node: &NodeContext,
    socket: &TcpStream,
    peer: SocketAddr,
) -> io::Result<Entry> {
    let listener = node.clients.listeners.of(socket.local_addr()?);
    socket.set_nodelay(true)?;
    let admission = &node.clients.admission;
    Ok(match node.config.security.protocol_of(&listener.name) {
        SecurityProtocol::Plaintext => match admission.try_enter(&Arc::default()) {
            Some(place) => Entry::Admitted(place),
            None => Entry::Waiting(admission.lobby.enter(peer.ip()).await),
        },
        protocol => Entry::Pending(admission.lobby.enter(peer.ip()).await, protocol),
    })
}

pub(super) struct Accepted {
    pub(super) peer: SocketAddr,
    pub(super) context: Arc<NodeContext>,
    pub(super) log: Arc<LogLimit>,
    pub(super) share_sessions: Arc<ShareSessions>,
    pub(super) _counted: Counted,
}

impl Accepted {
    pub(super) async fn serve(self, socket: TcpStream, entry: Entry) {
        let peer = self.peer;
        let metrics = &self.context.metrics.connections;
        tracing::debug!(%peer, "connected");
        let plain = |socket| Established {
            stream: Stream::Plain(socket),
            proof: None,
        };
        // A connection that only waits does not count against the limit.
        let mut open = (!matches!(entry, Entry::Waiting(_))).then(|| metrics.opened());
        let admitted = match entry {
            Entry::Admitted(place) => Some((plain(socket), place)),
            Entry::Waiting(seat) => Box::pin(self.wait_for_place(plain(socket), seat)).await,
            // Boxed, so that a connection does not keep the state of its login.
            Entry::Pending(seat, protocol) => Box::pin(self.admit(socket, seat, protocol)).await,
        };
        let Some((established, place)) = admitted else {
            return;
        };
        open.get_or_insert_with(|| metrics.opened());
        let context = Arc::clone(&self.context);
        let activity = Arc::clone(&place.activity);
        let shares = self.share_sessions.connect();
        tokio::select! {
            served = connection::serve(established, context, activity, shares) => self.closed(served, false),
            () = place.activity.must_leave() => {
                metrics.closed("no_room");
                tracing::debug!(%peer, "closed an idle connection to accept another client");
            }
            () = place.activity.evicted() => {
                metrics.closed("memory");
                tracing::debug!(%peer, "closed a slow connection, whose memory other clients need");
            }
        }
    }

    /// `None`: the connection was closed.
    async fn wait_for_place(
        &self,
        mut established: Established,
        seat: Seat,
    ) -> Option<(Established, Place)> {
        let node = &*self.context;
        seat.waits(Waiting::ForPlace);
        let entering = places::wait(
            &node.clients.admission,
            &mut established.stream,
            Arc::default(),
        );
        let mut stopping = node.stopping.clone();
        let place = tokio::select! {
            biased;
            _ = stopping.wait_for(|stop| *stop) => None,
            place = entering => place,
            () = seat.must_leave() => {
                node.metrics.connections.closed("no_room");
                let reason = format_args!("too many clients wait at the limit of connections; {}", node.clients.limit.next_step());
                log_limited(node, &self.log, self.peer, &reason);
                None
            }
        };
        place.map(|place| (established, place))
    }

    /// Keeps the seat until the connection has a place. `None`: it was closed.
    async fn admit(
        &self,
        socket: TcpStream,
        seat: Seat,
        protocol: SecurityProtocol,
    ) -> Option<(Established, Place)> {
        let node = &*self.context;
        let _pending = Raised::new(&node.metrics.security.pending_logins);
        let admitting = async {
            let activity = Arc::new(Activity::default());
            let establishing = pending::establish(node, socket, protocol, &activity.client, &seat);
            let established = timeout(LOGIN_WAIT_MAX, establishing).await;
            let Some(mut established) = established.map_err(|_| LoginEnd::Slow)?? else {
                return Ok(None);
            };
            seat.waits(Waiting::ForPlace);
            let place =
                places::wait(&node.clients.admission, &mut established.stream, activity).await;
            Ok(place.map(|place| (established, place)))
        };
        let mut stopping = node.stopping.clone();
        let admitted = tokio::select! {
            biased;
            _ = stopping.wait_for(|stop| *stop) => Ok(None),
            admitted = admitting => admitted,
            () = seat.must_leave() => {
                node.metrics.connections.closed("no_login_seat");
                let reason = "too many connections have not logged in";
                log_limited(node, &self.log, self.peer, &reason);
                return None;
            }
        };
        if let Ok(Some(admitted)) = admitted {
            return Some(admitted);
        }
        self.closed(admitted.map(drop), true);
        None
    }

    fn closed(&self, result: Result<(), CloseReason>, is_pending: bool) {
        let node = &*self.context;
        let peer = self.peer;
        let word = result.as_ref().map_or_else(CloseReason::word, |()| "done");
        node.metrics.connections.closed(word);
        match result {
            Ok(()) | Err(CloseReason::Login(LoginEnd::Failed)) => {
                tracing::debug!(%peer, "disconnected");
            }
            Err(reason) if is_pending || matches!(reason, CloseReason::Frame(FrameError::Tls)) => {
                log_limited(node, &self.log, peer, &reason);
            }
            Err(reason) => tracing::info!(%peer, %reason, "closed the connection"),
        }
    }
}

/// For what anyone who reaches the port can cause.
pub(super) fn log_limited(
    node: &NodeContext,
    limit: &LogLimit,
    peer: SocketAddr,
    reason: &dyn Display,
) {
    if let Some(suppressed) = limit.admit(node.env.monotonic()) {
        tracing::info!(%peer, %reason, suppressed, "closed the connection");
    }
}

/// Raises a gauge until it is dropped.
struct Raised<'a>(&'a IntGauge);

impl<'a> Raised<'a> {
    fn new(gauge: &'a IntGauge) -> Self {
        gauge.inc();
        Self(gauge)
    }
}

impl Drop for Raised<'_> {
    fn drop(&mut self) {
        self.0.dec();
    }
}
