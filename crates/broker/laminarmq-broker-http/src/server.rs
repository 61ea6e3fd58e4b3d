//! Accepts and serves HTTP connections, with limits for each.

use super::front;
use super::peer::{Peer, Standing, Transport};
use super::rejection::Logins;
use super::routes::{AppState, router};
use super::stall::Watched;
use axum::Router;
use axum::body::Body;
use axum::http::{Method, StatusCode};
use axum::response::Response;
use hyper::body::{Body as _, Incoming};
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::base::movable::{Movable, in_runtime};
use laminarmq_broker_node::base::supervisor::Supervisor;
use laminarmq_broker_node::limits::api::{BODY_PAUSE_MAX, BODY_WAIT_MAX};
use laminarmq_broker_node::limits::{
    HTTP_BUFFER_BYTES, HTTP_CONNECTION_LIFE_MAX, HTTP_FINISH_MAX, HTTP_HANDSHAKE_WAIT_MAX,
    HTTP_HEADERS_MAX, HTTP_IDLE_MAX,
};
use laminarmq_broker_node::net::tls::ClientAuth;
use laminarmq_broker_node::net::{ListenError, Port, Sockets};
use laminarmq_broker_services::Origin;
use laminarmq_broker_services::security::logins::{Failure, Identity};
use laminarmq_security::Stream;
use laminarmq_security::tls::Rejected;
use std::cmp::Reverse;
use std::convert::Infallible;
use std::future::{pending, ready};
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::{AbortHandle, JoinSet, yield_now};
use tokio::time::{Instant, timeout, timeout_at};

/// Length of the listen backlog.
const BACKLOG: u32 = 1024;
/// The time that a new connection has to reach the API before another one may replace it.
const GRACE: Duration = Duration::from_secs(1);
/// The same if strangers may connect. A full backlog then delays a probe by less than two seconds.
const GRACE_IF_SECURED: Duration = Duration::from_millis(100);

/// Pause after a failed accept, usually because the system has no more file descriptors.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// Maximum size in bytes of a request whose response the thread of its sync may write.
const BRIEF_BODY_BYTES_MAX: u64 = 16 << 10;

/// The first byte of a TLS handshake. No HTTP method begins with it.
const TLS_HANDSHAKE: u8 = 0x16;

/// The HTTP server. Dropping it closes the port.
#[derive(Debug)]
pub struct HttpServer {
    addresses: Vec<SocketAddr>,
    task: Supervisor,
}

impl HttpServer {
    /// Starts the server, with at most `connections` concurrent connections.
    pub fn start(
        port: Port,
        state: Arc<AppState>,
        connections: usize,
    ) -> Result<Self, ListenError> {
        let sockets = port.open(BACKLOG)?;
        let addresses = sockets.addresses().to_vec();
        let mut task = Supervisor::new(state.health.failure.clone());
        task.spawn("HTTP port", accept(sockets, state, connections));
        Ok(Self { addresses, task })
    }

    /// Closes the port and waits until it is closed.
    pub async fn close(mut self) {
        // The connections belong to the task and end with it.
        self.task.stop().await;
    }

    /// The addresses, IPv4 first; never empty.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }
}

/// A connection that has a slot, as the accepting task knows it.
struct Open {
    task: AbortHandle,
    address: IpAddr,
    standing: Arc<Standing>,
    since: Instant,
}

async fn accept(sockets: Sockets, state: Arc<AppState>, connections_max: usize) {
    let router = router(Arc::clone(&state));
    let slots = Arc::new(Semaphore::new(connections_max));
    let mut connections = JoinSet::new();
    // Oldest first.
    let mut open: Vec<Open> = Vec::new();
    loop {
        while connections.try_join_next().is_some() {}
        // Further connections wait in the listen backlog.
        let slot = free_slot(&slots, &mut open, &state).await;
        match sockets.accept().await {
            Ok((socket, remote)) => {
                let state = Arc::clone(&state);
                let router = router.clone();
                let standing = Arc::<Standing>::default();
                let its_standing = Arc::clone(&standing);
                let task = connections.spawn(Movable::new(async move {
                    if let Some((stream, transport)) = Box::pin(begin(socket, remote, &state)).await
                    {
                        serve(
                            stream,
                            Peer::new(remote, transport, its_standing, slot),
                            state,
                            router,
                        )
                        .await;
                    }
                }));
                open.push(Open {
                    task,
                    address: remote.ip(),
                    standing,
                    since: Instant::now(),
                });
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection on the HTTP port");
                let _ = timeout(ACCEPT_RETRY, pending::<()>()).await;
            }
        }
    }
}

/// Waits for a slot. It closes a connection for that, so that no probe waits behind idle or slow ones.
async fn free_slot(
    slots: &Arc<Semaphore>,
    open: &mut Vec<Open>,
    state: &AppState,
) -> OwnedSemaphorePermit {
    let grace = match (state.guard.is_secured(), state.has_api()) {
        (true, false) => Duration::ZERO,
        (true, true) => GRACE_IF_SECURED,
        (false, _) => GRACE,
    };
    let mut waiting = pin!(Arc::clone(slots).acquire_owned());
    loop {
        open.retain(|it| !it.task.is_finished() && !it.standing.is_client.load(Ordering::Relaxed));
        let Some(victim) = victim(open) else {
            return waiting.await.expect("the semaphore is never closed");
        };
        if let Ok(slot) = timeout_at(victim.since + grace, &mut waiting).await {
            return slot.expect("the semaphore is never closed");
        }
        victim.task.abort();
        if let Ok(slot) = timeout(ACCEPT_RETRY, &mut waiting).await {
            return slot.expect("the semaphore is never closed");
        }
    }
}

/// The oldest connection of the address that has the most, among those without a login if there are any. Never the newest.
fn victim(open: &[Open]) -> Option<&Open> {
    let (_, older) = open.split_last()?;
    older.iter().min_by_key(|connection| {
        let of_address = open
            .iter()
            .filter(|other| other.address == connection.address);
        (
            connection.standing.is_trusted.load(Ordering::Relaxed),
            Reverse(of_address.count()),
        )
    })
}

/// Makes the handshake if the client begins one. `None`: it has failed.
async fn begin(
    socket: TcpStream,
    remote: SocketAddr,
    state: &AppState,
) -> Option<(Stream, Transport)> {
    // Handshakes and events are written in parts.
    let _ = socket.set_nodelay(true);
    if !state.guard.has_tls {
        return Some((Stream::Plain(socket), Transport::Plain));
    }
    let auth = match state.guard.logins {
        // The probes need none.
        Logins::Certificates => ClientAuth::Optional,
        _ => ClientAuth::None,
    };
    let handshake = async {
        let mut first = [0];
        socket.peek(&mut first).await.ok()?;
        if first != [TLS_HANDSHAKE] {
            return Some((Stream::Plain(socket), Transport::Plain));
        }

        let accepted = state.tls.accept(socket, auth).await;
        let (stream, certificate) = accepted.inspect_err(|it| report(it, remote, state)).ok()?;
        Some((stream, Transport::Tls(certificate)))
    };
    timeout(HTTP_HANDSHAKE_WAIT_MAX, handshake).await.ok()?
}

/// A rejected certificate is a failed login. Other handshakes fail whenever a browser does not trust the node.
fn report(rejected: &Rejected, remote: SocketAddr, state: &AppState) {
    let error = &rejected.error;
    match (&rejected.subject, state.node()) {
        (Some(subject), Some(node)) if !error.is_transient() => {
            Failure::rejected(subject, error.to_string()).report(node, Origin::Http { remote });
        }
        _ => tracing::debug!(%remote, %error, "a handshake on the HTTP port has failed"),
    }
}

/// Only a new connection can present a renewed certificate.
async fn certificate_expired(peer: &Peer, state: &AppState) {
    let login = peer
        .certificate()
        .zip(state.node())
        .and_then(|(certificate, node)| {
            let identity = Identity::of_certificate(&node.config.security, certificate);
            Some((identity.ok()?, node))
        });
    match login {
        Some((identity, node)) => _ = Box::pin(identity.ended(node)).await,
        None => pending().await,
    }
}

async fn serve(stream: Stream, peer: Peer, state: Arc<AppState>, router: Router) {
    let mut stream = Watched::new(stream, Arc::clone(&peer.accounts));
    let peer = Arc::new(peer);
    tokio::select! {
        biased;
        () = serve_requests(&mut stream, Arc::clone(&peer), state, router) => {}
        () = peer.activity.evicted() => return,
    }
    if peer.has_unread_body.load(Ordering::Relaxed) {
        let _ = timeout(BODY_WAIT_MAX, Box::pin(discard_input(stream))).await;
    }
}

/// Closing a socket with unread bytes resets it, and a client that is still sending would then
/// never see the response (RFC 9112, 9.6).
async fn discard_input(mut stream: Watched<Stream>) {
    // After its idle timeout, hyper leaves the socket open. The client would take it for usable, and lose its next request.
    let _ = stream.shutdown().await;
    let mut buffer = vec![0; HTTP_BUFFER_BYTES];
    while let Ok(Ok(1..)) = timeout(BODY_PAUSE_MAX, stream.read(&mut buffer)).await {}
}

/// Whether little is left to do once its records are synced, as after a short append or the outcome of a job.
fn is_brief(request: &hyper::Request<Incoming>) -> bool {
    let length = request.body().size_hint().exact();
    request.method() == Method::POST && length.is_some_and(|it| it <= BRIEF_BODY_BYTES_MAX)
}

async fn respond(
    request: hyper::Request<Incoming>,
    peer: Arc<Peer>,
    state: Arc<AppState>,
    router: TowerToHyperService<Router>,
) -> Result<Response, Infallible> {
    let has_body = !request.body().is_end_stream();
    let response = match front::serve(&state, Arc::clone(&peer), request.map(Body::new)).await {
        Ok(response) => {
            let is_unread = has_body
                && !response.status().is_success()
                && response.status() != StatusCode::REQUEST_TIMEOUT;
            peer.has_unread_body.store(is_unread, Ordering::Relaxed);
            Ok(response)
        }
        Err(mut request) => {
            request.extensions_mut().insert(Arc::clone(&peer));
            router.call(request).await
        }
    };
    // Hyper closes the connection if the rest of an unread body has not arrived. It must notice that before it writes the
    // response, which would otherwise lack `Connection: close`, so that the client would lose its next request.
    let has_read_body = peer.has_read_body.swap(false, Ordering::Relaxed);
    if has_body && !has_read_body {
        yield_now().await;
    }
    response
}

async fn serve_requests(
    stream: &mut Watched<Stream>,
    peer: Arc<Peer>,
    state: Arc<AppState>,
    router: Router,
) {
    let router = TowerToHyperService::new(router);
    let service = service_fn(|request: hyper::Request<Incoming>| {
        let is_brief = is_brief(&request);
        // Boxed, so that a connection does not keep the state of its largest request.
        let response = Box::pin(respond(
            request,
            Arc::clone(&peer),
            Arc::clone(&state),
            router.clone(),
        ));
        async move {
            if !is_brief {
                return in_runtime(response).await;
            }
            // A thread that has written the previous response does not begin further work.
            in_runtime(ready(())).await;
            response.await
        }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HTTP_IDLE_MAX)
        .max_headers(HTTP_HEADERS_MAX)
        .max_buf_size(HTTP_BUFFER_BYTES)
        .serve_connection(TokioIo::new(stream), service);
    let mut connection = pin!(connection);
    let must_end = async {
        tokio::select! {
            () = peer.activity.must_leave() => {}
            () = certificate_expired(&peer, &state) => {}
            () = pause(HTTP_CONNECTION_LIFE_MAX) => if peer.is_client() { peer.activity.must_leave().await; },
        }
    };
    // An invalid request closes its own connection and affects no other.
    tokio::select! {
        biased;
        _ = connection.as_mut() => return,
        () = must_end => connection.as_mut().graceful_shutdown(),
    }
    let _ = timeout(HTTP_FINISH_MAX, connection).await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Health;
    use crate::routes::ROUTES;
    use laminarmq_broker_node::base::env::Env;
    use laminarmq_broker_node::base::failure::FailStop;
    use laminarmq_broker_node::config::{BrokerConfig, BuildInfo, SecurityProtocol};
    use laminarmq_broker_node::limits::HTTP_CONNECTIONS_MAX;
    use laminarmq_broker_node::metrics::Metrics;
    use laminarmq_broker_node::net::tls::ServerTls;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::time::Instant;

    async fn server() -> HttpServer {
        server_with(&BrokerConfig::default(), FailStop::new()).await
    }

    async fn server_with(config: &BrokerConfig, failure: FailStop) -> HttpServer {
        let metrics = Arc::new(Metrics::new(&Env::system(), BuildInfo::default()));
        let tls = Arc::new(ServerTls::new(config, &Env::system()).unwrap());
        let state = Arc::new(AppState::new(config, tls, Health::new(failure), metrics));
        let address = "127.0.0.1:0".parse().unwrap();
        let port = Port::reserve(&address, "--http", Duration::MAX).await;
        HttpServer::start(port.unwrap(), state, HTTP_CONNECTIONS_MAX).unwrap()
    }

    async fn connect(server: &HttpServer) -> TcpStream {
        TcpStream::connect(server.addresses()[0]).await.unwrap()
    }

    fn with_logins() -> BrokerConfig {
        let mut config = BrokerConfig::default();
        config.security.protocol = Some(SecurityProtocol::SaslPlaintext);
        config
    }

    async fn ask(server: &HttpServer, line: &str, headers: &str) -> String {
        let mut peer = connect(server).await;
        let request = format!("{line} HTTP/1.1\r\nHost: x\r\n{headers}Connection: close\r\n\r\n");
        peer.write_all(request.as_bytes()).await.unwrap();
        let mut answer = String::new();
        peer.read_to_string(&mut answer).await.unwrap();
        answer
    }

    #[tokio::test]
    async fn only_the_probes_answer_without_a_login_and_they_name_nothing() {
        let failure = FailStop::new();
        let server = server_with(&with_logins(), failure.clone()).await;
        failure.set_other("cannot sync /data/topics/payroll-0");
        let others = [
            "/nothing",
            "/metrics/",
            "//metrics",
            "/livez/../metrics",
            "/%6detrics",
        ];
        for path in ROUTES.iter().map(|it| it.path).chain(others) {
            for method in ["GET", "HEAD", "POST", "OPTIONS"] {
                let answer = ask(&server, &format!("{method} {path}"), "").await;
                let is_probe =
                    ["/livez", "/readyz"].contains(&path) && ["GET", "HEAD"].contains(&method);
                let status = if is_probe {
                    "HTTP/1.1 503 "
                } else {
                    "HTTP/1.1 401 "
                };
                assert!(answer.starts_with(status), "{method} {path}: {answer}");
                assert!(
                    !answer.contains("payroll") && !answer.contains("laminarmq_"),
                    "{answer}"
                );
            }
        }
        let early = ask(&server, "GET /metrics", "Authorization: Basic YTpi\r\n").await;
        assert!(
            early.starts_with("HTTP/1.1 503 ") && early.contains("starting"),
            "{early}"
        );
    }

    #[tokio::test]
    async fn idle_connections_do_not_keep_a_probe_waiting() {
        for config in [with_logins(), BrokerConfig::default()] {
            let server = server_with(&config, FailStop::new()).await;
            let mut idle = Vec::new();
            for _ in 0..HTTP_CONNECTIONS_MAX + 10 {
                idle.push(connect(&server).await);
            }
            // None of them times out before.
            let answer = timeout(HTTP_IDLE_MAX / 2, ask(&server, "GET /livez", "")).await;
            assert!(answer.unwrap().starts_with("HTTP/1.1 200 "));
        }
    }

    #[tokio::test]
    async fn a_crowded_address_loses_its_connections_first_and_users_last() {
        let mut tasks = JoinSet::new();
        let mut victim_of = |connections: &[(u8, bool)]| {
            let one = |(host, is_trusted): &(u8, bool)| Open {
                task: tasks.spawn(async {}),
                address: [10, 0, 0, *host].into(),
                standing: Arc::new(Standing {
                    is_trusted: (*is_trusted).into(),
                    ..Standing::default()
                }),
                since: Instant::now(),
            };
            let open: Vec<_> = connections.iter().map(one).collect();
            let victim = victim(&open).unwrap();
            open.iter().position(|it| std::ptr::eq(it, victim)).unwrap()
        };
        assert_eq!(
            victim_of(&[(1, false), (2, false), (2, false), (3, false)]),
            1
        );
        assert_eq!(
            victim_of(&[(2, true), (2, true), (1, false), (2, false)]),
            2
        );
        assert_eq!(victim_of(&[(1, true), (1, true), (2, false)]), 0);
    }

    #[tokio::test]
    async fn a_client_sees_the_end_of_a_connection_whose_input_is_discarded() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        let (socket, _) = listener.accept().await.unwrap();
        let mut received = Vec::new();
        tokio::select! {
            biased;
            length = client.read_to_end(&mut received) => assert_eq!(length.unwrap(), 0),
            () = discard_input(Watched::new(Stream::Plain(socket), Arc::default())) => panic!("it looked open until the end"),
        }
    }

    // The paused clock advances only when all tasks are idle, then jumps to the next deadline: these tests take no real
    // time.

    #[tokio::test(start_paused = true)]
    async fn connection_without_complete_request_times_out() {
        let server = server().await;
        for begun in ["", "GET /livez HTTP/1.1\r\nHost: "] {
            let mut peer = connect(&server).await;
            let start = Instant::now();
            peer.write_all(begun.as_bytes()).await.unwrap();
            let mut answer = Vec::new();
            // The connection may be closed cleanly or reset.
            let _ = peer.read_to_end(&mut answer).await;
            assert!(start.elapsed() <= HTTP_IDLE_MAX + Duration::from_secs(1));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn busy_connection_is_closed_at_maximum_age() {
        let server = server().await;
        let mut peer = connect(&server).await;
        let start = Instant::now();
        let request = "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n";
        let mut answers = 0;
        while peer.write_all(request.as_bytes()).await.is_ok() {
            let mut answer = [0; 1024];
            match peer.read(&mut answer).await {
                Ok(length) if length > 0 => answers += 1,
                _ => break,
            }
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        let most = HTTP_CONNECTION_LIFE_MAX + HTTP_FINISH_MAX + Duration::from_secs(2);
        assert!(answers > 10 && start.elapsed() <= most, "{answers}");
    }
}
