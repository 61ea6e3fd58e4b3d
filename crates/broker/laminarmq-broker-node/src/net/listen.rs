//! Listening sockets of a port: one for each address of the configured host name.
//!
//! A port is reserved before recovery and opened to clients after it. Until then connections are refused, so a client
//! switches to another broker immediately; in the backlog of a listening socket it would wait for a response until its
//! timeout.

use super::gate::Gate;
use super::names::{resolve, resolve_own};
use crate::config::HostPort;
use rustix::net::{Shutdown, shutdown, sockopt};
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;
use tokio::net::{TcpListener, TcpSocket, TcpStream};

/// Maximum number of attempts to find a port that is free on every address, if the configured port is 0.
const FREE_PORT_ATTEMPTS: u32 = 16;

/// A port could not be reserved or opened.
#[derive(Debug)]
pub struct ListenError {
    /// The address as configured. If its name has several, the one that failed is in parentheses.
    pub address: String,
    pub source: io::Error,
}

/// A port that no other process can listen on, and that refuses connections until it is [opened](Port::open).
#[derive(Debug)]
pub struct Port {
    configured: String,
    sockets: Vec<TcpSocket>,
    /// The addresses of the sockets, in the same order. Never empty.
    addresses: Vec<SocketAddr>,
    /// `None`: it serves every address.
    gate: Option<Arc<Gate>>,
}

impl Port {
    /// Reserves the port on every address of the host name that belongs to this host. Retries for up to `patience`
    /// while the name cannot be resolved. `setting` is the flag that configures the address.
    pub async fn reserve(
        address: &HostPort,
        setting: &str,
        patience: Duration,
    ) -> Result<Self, ListenError> {
        let configured = address.to_string();
        let resolved = resolve_own(address, setting, patience, resolve).await;
        let candidates = resolved.map_err(|source| ListenError {
            address: configured.clone(),
            source,
        })?;
        let mut attempts = 1..;
        loop {
            match reserve_all(&candidates) {
                Ok((sockets, addresses)) => {
                    return Ok(Self {
                        configured,
                        sockets,
                        addresses,
                        gate: None,
                    });
                }
                // Another process bound the port that the system chose, or uses it on another address.
                Err((_, error))
                    if address.port == 0
                        && error.kind() == ErrorKind::AddrInUse
                        && attempts.next() < Some(FREE_PORT_ATTEMPTS) => {}
                Err((failed, source)) => {
                    return Err(ListenError {
                        address: one_of(configured, failed, candidates.len()),
                        source,
                    });
                }
            }
        }
    }

    /// Lets the port serve only the peers that `gate` admits, if there is one.
    #[must_use]
    pub fn behind(self, gate: Option<Arc<Gate>>) -> Self {
        Self { gate, ..self }
    }

    /// The addresses, IPv4 first.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Starts to listen. Up to `backlog` connections are queued before [`Sockets::accept`] is called.
    pub fn open(self, backlog: u32) -> Result<Sockets, ListenError> {
        let Self {
            configured,
            sockets,
            addresses,
            gate,
        } = self;
        let all = sockets.into_iter().zip(&addresses);
        let listening: Result<Vec<_>, _> = all
            .map(|(socket, address)| {
                listen(socket, *address, backlog).map_err(|source| ListenError {
                    address: one_of(configured.clone(), *address, addresses.len()),
                    source,
                })
            })
            .collect();
        Ok(Sockets {
            listeners: listening?,
            gates: vec![gate; addresses.len()],
            addresses,
            next: AtomicUsize::new(0),
        })
    }
}

/// Ports that listen until this is dropped, and then refuse connections again.
#[derive(Debug)]
pub struct OpenForNow<'a> {
    ports: &'a [Port],
    pub sockets: Sockets,
}

impl<'a> OpenForNow<'a> {
    pub fn open(ports: &'a [Port], backlog: i32) -> io::Result<Self> {
        let sockets = Sockets {
            listeners: Vec::new(),
            gates: Vec::new(),
            addresses: ports.iter().flat_map(Port::addresses).copied().collect(),
            next: AtomicUsize::new(0),
        };
        let mut open = Self { ports, sockets };
        for port in ports {
            let gates = port.sockets.iter().map(|_| port.gate.clone());
            open.sockets.gates.extend(gates);
        }
        for socket in ports.iter().flat_map(|it| &it.sockets) {
            socket.set_reuseaddr(true)?;
            rustix::net::listen(socket, backlog)?;
            let listener = socket.as_fd().try_clone_to_owned()?.into();
            open.sockets
                .listeners
                .push(TcpListener::from_std(listener)?);
        }
        Ok(open)
    }
}

impl Drop for OpenForNow<'_> {
    fn drop(&mut self) {
        for socket in self.ports.iter().flat_map(|it| &it.sockets) {
            // As in `reserve`. Where this fails, clients wait in the backlog until the port is opened.
            let _ = socket.set_reuseaddr(false);
            let _ = shutdown(socket, Shutdown::Read);
        }
    }
}

fn one_of(configured: String, failed: SocketAddr, candidates: usize) -> String {
    match candidates {
        1 => configured,
        _ => format!("{configured} ({failed})"),
    }
}

type Reserved = (Vec<TcpSocket>, Vec<SocketAddr>);

/// Binds all candidates that are addresses of this host, at least one, to the same port.
fn reserve_all(candidates: &[SocketAddr]) -> Result<Reserved, (SocketAddr, io::Error)> {
    let both_families = candidates.iter().any(SocketAddr::is_ipv4);
    let mut sockets = Vec::new();
    let mut addresses = Vec::<SocketAddr>::new();
    let mut foreign = None;
    for candidate in candidates {
        let mut address = *candidate;
        if let (0, Some(first)) = (address.port(), addresses.first()) {
            address.set_port(first.port());
        }
        let reserved = reserve(address, both_families);
        match reserved.and_then(|socket| Ok((socket.local_addr()?, socket))) {
            Ok((address, socket)) => {
                sockets.push(socket);
                addresses.push(address);
            }
            Err(error) if is_foreign(&error) => {
                tracing::debug!(%address, %error, "not an address of this host: not listening there");
                foreign = Some((address, error));
            }
            Err(error) => return Err((address, error)),
        }
    }
    match foreign {
        Some(failed) if sockets.is_empty() => Err(failed),
        _ => Ok((sockets, addresses)),
    }
}

/// Whether the error means that this host does not have the address, or does not support its family.
fn is_foreign(error: &io::Error) -> bool {
    error.kind() == ErrorKind::AddrNotAvailable
        || error.raw_os_error() == Some(rustix::io::Errno::AFNOSUPPORT.raw_os_error())
}

/// Binds a socket so that no other process can listen on its address.
///
/// Binding alone is not enough. Without `SO_REUSEADDR`, old connections in TIME_WAIT would block the address. With it,
/// any number of sockets can bind to one address until the first of them listens. So this socket listens for a moment,
/// which fails if another one does, and clears `SO_REUSEADDR` before it stops listening. From then on Linux rejects
/// every other bind to that address.
fn reserve(address: SocketAddr, both_families: bool) -> io::Result<TcpSocket> {
    let mut socket = bind(address, both_families)?;
    if address.port() == 0 {
        // A socket that stops listening keeps its port only if it was bound to an explicit port number.
        let chosen = socket.local_addr()?;
        drop(socket);
        socket = bind(chosen, both_families)?;
    }
    rustix::net::listen(&socket, 1)?;
    let bound = socket.local_addr()?;
    socket.set_reuseaddr(false)?;
    if shutdown(&socket, Shutdown::Read).is_ok() {
        return Ok(socket);
    }
    // Other systems stop listening only when the socket is closed. The check above is still valid.
    drop(socket);
    bind(bound, both_families)
}

fn bind(address: SocketAddr, both_families: bool) -> io::Result<TcpSocket> {
    let socket = if address.is_ipv4() {
        TcpSocket::new_v4()?
    } else {
        TcpSocket::new_v6()?
    };
    if address.is_ipv6() && both_families {
        // Otherwise `[::]` would also bind the IPv4 port, which has its own socket.
        sockopt::set_ipv6_v6only(&socket, true)?;
    }
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(socket)
}

fn listen(socket: TcpSocket, address: SocketAddr, backlog: u32) -> io::Result<TcpListener> {
    let v6_only = address.is_ipv6() && sockopt::ipv6_v6only(&socket)?;
    socket.set_reuseaddr(true)?;
    // On systems where a socket cannot listen again, a new one is created.
    socket
        .listen(backlog)
        .or_else(|_| bind(address, v6_only)?.listen(backlog))
}

/// The listening sockets of one port, of several, or of none.
#[derive(Debug, Default)]
pub struct Sockets {
    listeners: Vec<TcpListener>,
    /// The addresses of the listeners, in the same order.
    addresses: Vec<SocketAddr>,
    /// The gates of the listeners, in the same order.
    gates: Vec<Option<Arc<Gate>>>,
    /// The listener that is polled first. It rotates, so that no listener starves the others.
    next: AtomicUsize,
}

impl Sockets {
    /// Starts to listen on all ports.
    pub fn open(ports: Vec<Port>, backlog: u32) -> Result<Self, ListenError> {
        let mut all = Self::default();
        for port in ports {
            let one = port.open(backlog)?;
            all.listeners.extend(one.listeners);
            all.addresses.extend(one.addresses);
            all.gates.extend(one.gates);
        }
        Ok(all)
    }

    /// Accepts a connection on any of the addresses. Those that a gate rejects are closed unread. Cancel-safe.
    pub async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        self.accept_with_logins(|| false).await
    }

    /// As [`Self::accept`], for a port that can gain logins while it is open. Its gate does not apply while it has them.
    pub(crate) async fn accept_with_logins(
        &self,
        has_logins: impl Fn() -> bool,
    ) -> io::Result<(TcpStream, SocketAddr)> {
        loop {
            let (index, accepted) = self.accept_any().await;
            let (stream, peer) = accepted?;
            let gate = self.gates[index].as_ref().filter(|_| !has_logins());
            if gate.is_none_or(|gate| gate.admits(peer, self.addresses[index])) {
                return Ok((stream, peer));
            }
        }
    }

    /// Also returns the index of the listener.
    async fn accept_any(&self) -> (usize, io::Result<(TcpStream, SocketAddr)>) {
        poll_fn(|context| {
            let count = self.listeners.len();
            let first = self.next.fetch_add(1, Ordering::Relaxed) % count.max(1);
            for index in (first..count).chain(0..first) {
                if let Poll::Ready(accepted) = self.listeners[index].poll_accept(context) {
                    return Poll::Ready((index, accepted));
                }
            }
            Poll::Pending
        })
        .await
    }

    /// The addresses of each port, IPv4 first.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }
}

#[cfg(test)]
impl From<TcpListener> for Sockets {
    fn from(listener: TcpListener) -> Self {
        Self {
            addresses: vec![listener.local_addr().expect("it is bound")],
            listeners: vec![listener],
            gates: vec![None],
            next: AtomicUsize::new(0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn reserve(address: &str) -> Result<Port, ListenError> {
        let address = address.parse().unwrap();
        Port::reserve(&address, "--listen", Duration::from_secs(60)).await
    }

    async fn dial(address: SocketAddr) -> io::Result<TcpStream> {
        TcpStream::connect(address).await
    }

    #[tokio::test]
    async fn reserved_port_refuses_clients_and_listeners_until_opened() {
        let port = reserve("127.0.0.1:0").await.unwrap();
        let address = port.addresses()[0];
        let refused = dial(address).await.unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);
        for taken in [address.to_string(), format!("0.0.0.0:{}", address.port())] {
            let error = reserve(&taken).await.unwrap_err();
            assert_eq!(
                (error.address, error.source.kind()),
                (taken, ErrorKind::AddrInUse)
            );
        }
        let sockets = port.open(8).unwrap();
        let (dialled, accepted) = tokio::join!(dial(address), sockets.accept());
        // The server closes first, so its side of the connection stays in TIME_WAIT.
        drop(accepted.unwrap());
        dialled.unwrap().readable().await.unwrap();
        drop(sockets);
        reserve(&address.to_string())
            .await
            .unwrap()
            .open(8)
            .unwrap();
    }

    #[tokio::test]
    async fn all_addresses_of_a_name_get_the_same_port() {
        let port = reserve("localhost:0").await.unwrap();
        let addresses = port.addresses().to_vec();
        assert!(
            addresses.iter().all(|a| a.ip().is_loopback()),
            "{addresses:?}"
        );
        assert!(addresses.iter().all(|a| a.port() == addresses[0].port()));
        let sockets = port.open(8).unwrap();
        for _ in 0..3 {
            for address in &addresses {
                let (dialled, accepted) = tokio::join!(dial(*address), sockets.accept());
                let (stream, from) = accepted.unwrap();
                assert_eq!(stream.local_addr().unwrap(), *address);
                assert_eq!(dialled.unwrap().local_addr().unwrap(), from);
            }
        }
    }

    #[test]
    fn non_local_addresses_are_skipped_unless_there_is_no_other() {
        let [own, foreign] = ["127.0.0.1:0", "192.0.2.1:0"].map(|text| text.parse().unwrap());
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let _guard = runtime.enter();
        let (sockets, addresses) = reserve_all(&[foreign, own]).unwrap();
        assert_eq!((sockets.len(), addresses[0].ip()), (1, own.ip()));
        let (address, error) = reserve_all(&[foreign]).unwrap_err();
        assert_eq!(
            (address, error.kind()),
            (foreign, ErrorKind::AddrNotAvailable)
        );
    }
}
