//! Lets commands find the brokers of this machine, without connecting to anything.
//!
//! A broker binds a Unix socket with the abstract name `laminarmq/kafka/IP:PORT`, and never listens on it. Linux shows such names
//! to all users of the network namespace, and removes them when their process ends. Any process can bind any name, so an
//! address from this list may be shown to a user, but must not be connected to unasked.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::OwnedFd;

const PREFIX: &str = "laminarmq/kafka/";

/// Lists a broker in [`local_brokers`] until it is dropped.
#[derive(Debug)]
pub(crate) struct LocalName {
    _socket: OwnedFd,
}

impl LocalName {
    /// Publishes the address of a listener for clients. `None` if the system does not allow it; a broker works without it.
    pub(crate) fn bind(mut listener: SocketAddr) -> Option<Self> {
        listener.set_ip(match listener.ip() {
            IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
            IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
            ip => ip,
        });
        bind_abstract(&format!("{PREFIX}{listener}"))
            .inspect_err(|error| tracing::debug!(%error, "cannot publish the address for commands"))
            .ok()
            .map(|socket| Self { _socket: socket })
    }
}

#[cfg(target_os = "linux")]
fn bind_abstract(name: &str) -> io::Result<OwnedFd> {
    use rustix::net::{self, AddressFamily, SocketAddrUnix, SocketFlags, SocketType};
    let socket = net::socket_with(
        AddressFamily::UNIX,
        SocketType::STREAM,
        SocketFlags::CLOEXEC,
        None,
    )?;
    net::bind(
        &socket,
        &SocketAddrUnix::new_abstract_name(name.as_bytes())?,
    )?;
    Ok(socket)
}

#[cfg(not(target_os = "linux"))]
fn bind_abstract(_name: &str) -> io::Result<OwnedFd> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Returns the address for clients of each broker that is starting or running on this machine, in ascending order. The list is
/// empty on systems other than Linux.
#[must_use]
pub fn local_brokers() -> Vec<SocketAddr> {
    File::open("/proc/net/unix").map_or_else(|_| Vec::new(), |it| parse(BufReader::new(it)))
}

/// The last column is the name of the socket, which need not be UTF-8. An abstract name begins with `@`.
fn parse(sockets: impl BufRead) -> Vec<SocketAddr> {
    let address = |line: Vec<u8>| {
        let name = str::from_utf8(&line).ok()?.split_once(" @")?.1;
        name.strip_prefix(PREFIX)?.parse().ok()
    };
    let lines = sockets.split(b'\n').map_while(Result::ok);
    let mut addresses: Vec<_> = lines.filter_map(address).collect();
    addresses.sort_unstable();
    addresses
}
