//! Lets commands find the brokers of this machine, without connecting to anything.
//!
//! A broker binds a Unix socket with the abstract name `laminarmq/kafka/IP:PORT`, and never listens on it. Until it has an
//! address, the name is `laminarmq/starting/PID`. Linux shows such names to all users of the network namespace, and removes them
//! when their process ends. Any process can bind any name, so an address from this list may be shown to a user, but must not be
//! connected to unasked.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::OwnedFd;

/// Only a broker logs here, and filters of `--log-level` name its modules.
const LOG_TARGET: &str = "laminarmq_broker::net::local_brokers";
const ADDRESS_PREFIX: &str = "laminarmq/kafka/";
const STARTING_PREFIX: &str = "laminarmq/starting/";

/// Lists a broker in [`LocalBrokers`] until it is dropped.
#[derive(Debug)]
pub struct LocalName {
    _socket: OwnedFd,
}

impl LocalName {
    /// Publishes a broker that has no address yet.
    pub fn starting() -> Option<Self> {
        Self::bind(&format!("{STARTING_PREFIX}{}", std::process::id()))
    }

    /// Publishes the address of a listener for clients.
    pub fn of_listener(mut listener: SocketAddr) -> Option<Self> {
        listener.set_ip(match listener.ip() {
            IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
            IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
            ip => ip,
        });
        Self::bind(&format!("{ADDRESS_PREFIX}{listener}"))
    }

    /// `None` if the system does not allow it. A broker works without the name.
    fn bind(name: &str) -> Option<Self> {
        bind_abstract(name)
            .inspect_err(
                |error| tracing::debug!(target: LOG_TARGET, %error, "cannot publish the broker for local commands"),
            )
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

/// The brokers of this machine. None are found on systems other than Linux.
#[derive(Debug, Default)]
pub struct LocalBrokers {
    /// The first address for clients of each broker, in ascending order. A broker that is still starting does not listen on it yet.
    pub addresses: Vec<SocketAddr>,
    /// Whether a broker has no address yet, for example because it waits for the cluster that it joins.
    pub has_unbound: bool,
}

impl LocalBrokers {
    /// Reads the kernel's table of Unix sockets.
    #[must_use]
    pub fn find() -> Self {
        let mut found = Self::default();
        let Ok(sockets) = File::open("/proc/net/unix") else {
            return found;
        };
        // The last column is the name, which need not be UTF-8. An abstract name begins with `@`.
        for line in BufReader::new(sockets).split(b'\n').map_while(Result::ok) {
            let line = String::from_utf8_lossy(&line);
            let (_, name) = line.split_once(" @").unwrap_or_default();
            let address = name.strip_prefix(ADDRESS_PREFIX);
            found
                .addresses
                .extend(address.and_then(|it| it.parse::<SocketAddr>().ok()));
            found.has_unbound |= name.starts_with(STARTING_PREFIX);
        }
        found.addresses.sort_unstable();
        found
    }
}
