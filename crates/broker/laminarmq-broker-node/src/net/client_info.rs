//! The description of a client connection: its addresses, the names that the client reports, and its traffic.

use super::HeldJobs;
use crate::limits::{CLIENT_ID_BYTES_KEPT, CLIENT_SOFTWARE_BYTES_KEPT};
use laminarmq_types::access::Principal;
use std::fmt;
use std::net::SocketAddr;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Updated by the connection's own tasks. Each name is set once, so later requests take no lock and do not allocate.
#[derive(Debug, Default)]
pub struct ClientInfo {
    pub held_jobs: HeldJobs,
    opening: OnceLock<Opening>,
    /// Set instead of the opening for a client of the HTTP port.
    http_address: Option<SocketAddr>,
    login: OnceLock<Principal>,
    id: OnceLock<String>,
    software: OnceLock<Software>,
    bytes_received: AtomicU64,
    bytes_sent: AtomicU64,
}

/// The addresses of a connection, and the time at which it was admitted.
#[derive(Debug, Clone, Copy)]
pub struct Opening {
    pub remote: SocketAddr,
    pub local: SocketAddr,
    /// By the monotonic clock.
    pub time: Duration,
}

/// The library of a client, from its ApiVersions request.
#[derive(Debug)]
pub struct Software {
    pub name: String,
    pub version: String,
}

impl fmt::Display for ClientInfo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.opening(), self.http_address) {
            (Some(opening), _) => write!(f, "{}", opening.remote)?,
            (None, Some(address)) => write!(f, "{address} over HTTP")?,
            (None, None) => f.write_str("a new connection")?,
        }
        if let Some(user) = self.login() {
            write!(f, " as {:?}", user.to_string())?;
        }
        self.id()
            .map_or(Ok(()), |id| write!(f, " with the id {id:?}"))
    }
}

impl ClientInfo {
    pub(super) fn of_http(address: SocketAddr) -> Self {
        Self {
            http_address: Some(address),
            ..Self::default()
        }
    }

    pub fn record_opening(&self, opening: Opening) {
        self.opening.set(opening).expect("a connection opens once");
    }

    pub fn record_login(&self, login: Principal) {
        self.login.set(login).expect("a connection has one user");
    }

    /// Keeps the client id of the first request.
    pub fn record_id(&self, id: Option<&str>) {
        self.id
            .get_or_init(|| truncated(id.unwrap_or_default(), CLIENT_ID_BYTES_KEPT));
    }

    /// Keeps the first name that is not empty. ApiVersions has none before version 3.
    pub fn record_software(&self, name: &str, version: &str) {
        if !name.is_empty() {
            self.software.get_or_init(|| Software {
                name: truncated(name, CLIENT_SOFTWARE_BYTES_KEPT),
                version: truncated(version, CLIENT_SOFTWARE_BYTES_KEPT),
            });
        }
    }

    pub fn record_received(&self, bytes: u64) {
        self.bytes_received.fetch_add(bytes, Ordering::Relaxed);
    }

    pub fn record_sent(&self, bytes: u64) {
        self.bytes_sent.fetch_add(bytes, Ordering::Relaxed);
    }

    /// `None` until the task of the connection has started.
    pub fn opening(&self) -> Option<Opening> {
        self.opening.get().copied()
    }

    /// `None` on a plaintext listener.
    pub fn login(&self) -> Option<&Principal> {
        self.login.get()
    }

    pub fn id(&self) -> Option<&str> {
        self.id
            .get()
            .map(String::as_str)
            .filter(|id| !id.is_empty())
    }

    pub fn software(&self) -> Option<&Software> {
        self.software.get()
    }

    pub fn bytes_received(&self) -> u64 {
        self.bytes_received.load(Ordering::Relaxed)
    }

    pub fn bytes_sent(&self) -> u64 {
        self.bytes_sent.load(Ordering::Relaxed)
    }
}

/// Returns at most `bytes_max` bytes. Text that was longer ends in `...`.
fn truncated(text: &str, bytes_max: usize) -> String {
    const MARK: &str = "...";
    if text.len() <= bytes_max {
        return text.to_owned();
    }
    [
        &text[..text.floor_char_boundary(bytes_max - MARK.len())],
        MARK,
    ]
    .concat()
}
