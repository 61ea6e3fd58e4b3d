//! Accepts and serves HTTP connections, with limits for each.

use super::routes::{AppState, router};
use crate::base::supervisor::Supervisor;
use crate::limits::{
    HTTP_BUFFER_BYTES, HTTP_CONNECTION_LIFE_MAX, HTTP_FINISH_MAX, HTTP_HEADERS_MAX, HTTP_IDLE_MAX,
};
use crate::net::{ListenError, Port, Sockets};
use axum::Router;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use std::future::pending;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Length of the listen backlog.
const BACKLOG: u32 = 64;

/// Pause after a failed accept, usually because the system has no more file descriptors.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// The HTTP server. Dropping it closes the port.
#[derive(Debug)]
pub(crate) struct HttpServer {
    addresses: Vec<SocketAddr>,
    task: Supervisor,
}

impl HttpServer {
    /// Starts the server, with at most `connections` concurrent connections.
    pub(crate) fn start(
        port: Port,
        state: Arc<AppState>,
        connections: usize,
    ) -> Result<Self, ListenError> {
        let sockets = port.open(BACKLOG)?;
        let addresses = sockets.addresses().to_vec();
        let mut task = Supervisor::new(state.health.failure.clone());
        task.spawn("HTTP port", accept(sockets, router(state), connections));
        Ok(Self { addresses, task })
    }

    /// Closes the port and waits until it is closed.
    pub(crate) async fn close(mut self) {
        // The connections belong to the task and end with it.
        self.task.stop().await;
    }

    /// The addresses, IPv4 first; never empty.
    pub(crate) fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }
}

async fn accept(sockets: Sockets, router: Router, connections_max: usize) {
    let places = Arc::new(Semaphore::new(connections_max));
    let mut connections = JoinSet::new();
    loop {
        // Acquired before accepting: at the limit, further connections wait in the listen backlog.
        let place = Arc::clone(&places);
        let place = place
            .acquire_owned()
            .await
            .expect("the semaphore is never closed");
        let accepted = sockets.accept().await;
        while connections.try_join_next().is_some() {}
        match accepted {
            Ok((stream, _)) => {
                let router = router.clone();
                connections.spawn(async move {
                    serve(stream, router).await;
                    drop(place);
                });
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection on the HTTP port");
                let _ = timeout(ACCEPT_RETRY, pending::<()>()).await;
            }
        }
    }
}

async fn serve(stream: TcpStream, router: Router) {
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HTTP_IDLE_MAX)
        .max_headers(HTTP_HEADERS_MAX)
        .max_buf_size(HTTP_BUFFER_BYTES)
        .serve_connection(TokioIo::new(stream), TowerToHyperService::new(router));
    let mut connection = pin!(connection);
    // An invalid request closes its own connection and affects no other.
    if timeout(HTTP_CONNECTION_LIFE_MAX, connection.as_mut())
        .await
        .is_ok()
    {
        return;
    }
    connection.as_mut().graceful_shutdown();
    let _ = timeout(HTTP_FINISH_MAX, connection).await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::env::Env;
    use crate::base::failure::FailStop;
    use crate::config::BuildInfo;
    use crate::http::Health;
    use crate::limits::HTTP_CONNECTIONS_MAX;
    use crate::metrics::Metrics;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::time::Instant;

    async fn server() -> HttpServer {
        let health = Health::new(FailStop::new());
        let metrics = Arc::new(Metrics::new(&Env::system(), BuildInfo::default()));
        let config = crate::config::BrokerConfig::default();
        let tls = Arc::new(crate::net::tls::ServerTls::new(&config, &Env::system()).unwrap());
        let state = Arc::new(AppState::new(&config, tls, health, metrics));
        let address = "127.0.0.1:0".parse().unwrap();
        let port = Port::reserve(&address, "--http", Duration::MAX).await;
        HttpServer::start(port.unwrap(), state, HTTP_CONNECTIONS_MAX).unwrap()
    }

    async fn connect(server: &HttpServer) -> TcpStream {
        TcpStream::connect(server.addresses()[0]).await.unwrap()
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

    #[tokio::test(start_paused = true)]
    async fn connection_beyond_limit_waits() {
        let server = server().await;
        let mut idle = Vec::new();
        for _ in 0..HTTP_CONNECTIONS_MAX {
            idle.push(connect(&server).await);
        }
        let mut late = connect(&server).await;
        let start = Instant::now();
        late.write_all(b"GET /livez HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
            .await
            .unwrap();
        let mut answer = String::new();
        late.read_to_string(&mut answer).await.unwrap();
        assert!(answer.starts_with("HTTP/1.1 200 "), "{answer}");
        assert!(
            start.elapsed() >= HTTP_IDLE_MAX,
            "one of the idle had to end"
        );
    }
}
