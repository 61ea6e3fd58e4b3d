//! Accepts connections from other nodes and performs the handshake.
//!
//! - There is one connection per node and lane (see `sessions`).
//! - Connections that have not completed the handshake do not block others: if there are too many, the oldest is
//!   closed.

use super::frame::{Frame, FrameKind, FrameReader, seal};
use super::handshake::{HandshakeError, Hello, Identity, Reason};
use super::incoming::Incoming;
use super::outgoing::write;
use super::sessions::{Caller, Session, Sessions};
use super::shared::Shared;
use crate::cluster::control;
use crate::cluster::trust::{Admitted, Credential, KnownKeys, Visitor};
use crate::limits::{
    CONTROL_REQUEST_BYTES_MAX, CONTROL_WAIT_MAX, PEER_FRAME_BYTES_MAX, PEER_HELLO_BYTES_MAX,
    PEER_HELLO_WAIT_MAX,
};
use crate::net::Sockets;
use laminarmq_replica::codec::GatherWriter;
use laminarmq_security::{ReadHalf, Stream, WriteHalf};
use std::collections::VecDeque;
use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;

/// Pause after a failed accept, usually because the system has no more file descriptors.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// Accepts connections until the node stops.
pub(super) async fn run(sockets: Sockets, shared: Arc<Shared>) {
    let sessions = Arc::new(Sessions::default());
    let mut stopping = shared.stopping();
    let mut links = JoinSet::new();
    let mut strangers: VecDeque<(Arc<AtomicBool>, AbortHandle)> = VecDeque::new();
    let requires_keys = || shared.us.trust.with(KnownKeys::requires_tls);
    loop {
        let accepted = tokio::select! {
            biased;
            _ = stopping.wait_for(|stop| *stop) => return,
            Some(ended) = links.join_next() => {
                if let Err(error) = ended
                    && error.is_panic()
                {
                    tracing::error!("the task of a connection from a node panicked; other connections are not affected");
                }
                continue;
            }
            accepted = sockets.accept_with_logins(requires_keys) => accepted,
        };
        match accepted {
            Ok((stream, address)) => {
                strangers
                    .retain(|(known, task)| !known.load(Ordering::Relaxed) && !task.is_finished());
                if strangers.len() >= shared.limits.handshakes
                    && let Some((_, oldest)) = strangers.pop_front()
                {
                    oldest.abort();
                }
                let known = Arc::new(AtomicBool::new(false));
                let task = links.spawn(serve(
                    stream,
                    address,
                    Arc::clone(&known),
                    Arc::clone(&sessions),
                    Arc::clone(&shared),
                ));
                strangers.push_back((known, task));
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection from a node, retrying; check the limit of open files (ulimit -n)");
                let _ = timeout(ACCEPT_RETRY, pending::<()>()).await;
            }
        }
    }
}

async fn serve(
    stream: TcpStream,
    address: SocketAddr,
    known: Arc<AtomicBool>,
    sessions: Arc<Sessions>,
    shared: Arc<Shared>,
) {
    let (stream, credential) = match timeout(PEER_HELLO_WAIT_MAX, open(stream, address, &shared))
        .await
    {
        Ok(Ok(Opened::Link(stream, credential))) => (stream, credential),
        Ok(Ok(Opened::Request(stream, visitor))) => {
            let serving = serve_request(stream, visitor, address, &shared);
            return drop(timeout(CONTROL_WAIT_MAX, serving).await);
        }
        Ok(Err(error)) => {
            return tracing::debug!(%address, %error, "closed a connection to the port for nodes");
        }
        Err(_) => return,
    };
    let (read, mut socket) = stream.into_split();
    let mut reader = FrameReader::new(read, PEER_HELLO_BYTES_MAX);
    let greeted = timeout(
        PEER_HELLO_WAIT_MAX,
        handshake(
            &mut reader,
            &mut socket,
            (address, credential),
            &sessions,
            &shared,
        ),
    );
    let Ok(Some(mut session)) = greeted.await else {
        return;
    };
    known.store(true, Ordering::Relaxed);
    reader.set_max(PEER_FRAME_BYTES_MAX);
    let (from, lane) = session.place;
    let counters = shared.counters(from);
    counters.links_accepted.add(1);
    tracing::debug!(node = %from, ?lane, %address, "accepted a connection from the node");
    let link = Incoming {
        from,
        lane,
        inbox: Arc::clone(&shared.inbox),
        limits: shared.limits.clone(),
        counters,
        new_records: Arc::clone(&shared.new_records),
        env: shared.env.clone(),
        last_frame: session.last_frame.clone(),
    };
    let end = tokio::select! {
        biased;
        () = shared.us.trust.distrusts(shared.us.node, from, credential) => {
            tracing::info!(node = %from, ?lane, "closed a connection from the node, because the keys of the nodes have changed");
            return;
        }
        end = link.run(reader, socket) => end,
        _ = &mut session.replaced => {
            tracing::debug!(node = %from, ?lane, "another connection from the node replaces this one");
            return;
        }
    };
    if let Err(reason) = end {
        tracing::warn!(node = %from, ?lane, %address, %reason, "closed a connection from the node");
    }
}

/// What a connection is for.
enum Opened {
    Link(Stream, Credential),
    /// `None`: without TLS.
    Request(Stream, Option<Visitor>),
}

/// Tells the protocols apart by their first bytes, and performs the handshake of TLS.
async fn open(stream: TcpStream, address: SocketAddr, shared: &Shared) -> io::Result<Opened> {
    stream.set_nodelay(true)?;
    let mut start = [0; 8];
    // Each start is sent with one write. If it is split nevertheless, it is rejected as a hello, and sent again.
    stream.peek(&mut start).await?;
    match start {
        _ if start.ends_with(control::MAGIC) => Ok(Opened::Request(Stream::Plain(stream), None)),
        // As the length of a frame, this is more than a hello has.
        [22, 3, 1..=4, ..] => match shared.us.trust.accept(stream).await? {
            Admitted::Link(stream, credential) => Ok(Opened::Link(stream, credential)),
            Admitted::Request(stream, visitor) => Ok(Opened::Request(stream, Some(visitor))),
            Admitted::No(claimed) => {
                if let Some(node) = claimed {
                    let now = shared.env.monotonic();
                    shared.strangers.record(node, address.ip(), now);
                }
                Err(io::Error::other(
                    "it has neither a registered key nor a valid token",
                ))
            }
        },
        _ => Ok(Opened::Link(Stream::Plain(stream), Credential::None)),
    }
}

async fn serve_request(
    mut stream: Stream,
    visitor: Option<Visitor>,
    remote: SocketAddr,
    shared: &Shared,
) -> io::Result<()> {
    let request = control::read_frame(&mut stream, CONTROL_REQUEST_BYTES_MAX).await?;
    let response = match visitor {
        Some(visitor) => shared.inbox.secured_request(remote, visitor, &request),
        None => shared.inbox.control(remote, request.into()),
    };
    stream.write_all(&response.await).await?;
    stream.shutdown().await
}

/// Comes before all other checks of a hello, whose errors name the cluster and this node.
fn authenticate(
    hello: &Hello,
    credential: Credential,
    us: &Identity,
) -> Result<(), HandshakeError> {
    match credential {
        _ if us.trust.admits(us.node, hello.node, credential) => Ok(()),
        // A node stops if the response says that its own cluster needs keys.
        Credential::None if hello.cluster_id != us.cluster_id => {
            Err(HandshakeError::secured_other_cluster())
        }
        Credential::None => Err(HandshakeError::secured()),
        Credential::Key(_) | Credential::Founder(_) => Err(HandshakeError::wrong_node(format!(
            "the key is not the registered one of node {}",
            hello.node
        ))),
    }
}

/// Performs the handshake. `None`: the connection was rejected, and the other end was notified.
async fn handshake(
    reader: &mut FrameReader<ReadHalf>,
    socket: &mut WriteHalf,
    (address, credential): (SocketAddr, Credential),
    sessions: &Arc<Sessions>,
    shared: &Shared,
) -> Option<Session> {
    let us = &shared.us;
    let hello = match reader.next(PEER_HELLO_WAIT_MAX).await {
        Ok(Some(Frame {
            kind: FrameKind::Hello,
            body,
        })) => Hello::decode(body),
        Ok(None) => return None,
        Ok(Some(_)) | Err(_) => None,
    };
    let session = match &hello {
        None => Err(HandshakeError::no_hello()),
        Some(hello) => authenticate(hello, credential, us).and_then(|()| {
            hello.check(us)?;
            let caller = Caller {
                process: hello.process.clone(),
                address,
            };
            let now = shared.env.monotonic();
            let timeout = shared.limits.session;
            let is_registered = |id: &str| shared.inbox.is_registered(hello.node, id);
            let place = (hello.node, hello.lane);
            Sessions::enter(sessions, place, caller, now, timeout, is_registered)
        }),
    };
    let mut body = GatherWriter::new();
    let mut out = GatherWriter::new();
    match (session, hello) {
        (Ok(session), Some(hello)) => {
            Hello::new(us, hello.node, hello.lane).encode(&mut body);
            seal(FrameKind::Hello, &mut body, &mut out);
            let written = write(socket, &mut out, PEER_HELLO_WAIT_MAX).await;
            written.is_ok().then_some(session)
        }
        (Err(error), hello) => {
            if let Some(hello) =
                hello.filter(|_| matches!(error.reason, Reason::Cluster | Reason::Secured))
            {
                let now = shared.env.monotonic();
                shared.strangers.record(hello.node, address.ip(), now);
            }
            if sessions.is_new_complaint(&error) {
                tracing::warn!(%address, %error, "rejected a connection from another node");
            }
            error.encode(&mut body);
            seal(FrameKind::Refusal, &mut body, &mut out);
            // The other end may have closed the connection, or may not be a node.
            let _ = write(socket, &mut out, PEER_HELLO_WAIT_MAX).await;
            let _ = socket.shutdown().await;
            None
        }
        (Ok(_), None) => unreachable!("a session needs a hello"),
    }
}
