//! Ports for servers.
//!
//! - A port is returned at most once among all processes that run at the same time, whether or not a server listens on it.
//! - Ports are below the range from which the system chooses the ports of outgoing connections and of listeners on port 0:
//!   one of those could take the port of a server that restarts.
//!
//! A process reserves a range of ports by binding a UDP socket to the first one until it exits. Unlike a lock file, this
//! needs no shared directory or permissions, and has the same scope as the ports: the network namespace.

use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::sync::{Mutex, PoisonError};

/// Above the default ports of the demo, and below 32768, where Linux starts to choose ports.
const PORTS: Range<u16> = 20_000..32_000;
/// The number of ports that one socket reserves.
const RANGE_PORTS: u16 = 50;

struct Reserved {
    locks: Vec<UdpSocket>,
    /// The ports of the latest range that have not been returned yet.
    unused: Range<u16>,
}

static RESERVED: Mutex<Reserved> = Mutex::new(Reserved {
    locks: Vec::new(),
    unused: 0..0,
});

/// Loopback addresses that are reserved for the caller until this process exits.
///
/// # Panics
/// If all ports are reserved.
#[must_use]
pub fn free_addresses(count: usize) -> Vec<SocketAddr> {
    (0..count).map(|_| loopback(free_port_block(1))).collect()
}

/// The first of `count` consecutive loopback ports that are reserved for the caller until this process exits.
///
/// # Panics
/// If `count` is above 50, or all ports are reserved.
#[must_use]
pub fn free_port_block(count: u16) -> u16 {
    assert!(count <= RANGE_PORTS, "{count} ports do not fit in a range");
    let mut reserved = RESERVED.lock().unwrap_or_else(PoisonError::into_inner);
    loop {
        if reserved.unused.len() < usize::from(count) {
            let (first, lock) = lock_range();
            reserved.locks.push(lock);
            reserved.unused = first..first + RANGE_PORTS;
        }
        let first = reserved.unused.start;
        reserved.unused.start += count;
        if (first..first + count).all(has_no_listener) {
            return first;
        }
    }
}

/// Reserves a range that no process has, and returns its first port.
fn lock_range() -> (u16, UdpSocket) {
    let mut firsts = PORTS.step_by(RANGE_PORTS.into());
    let locked = firsts.find_map(|first| Some((first, UdpSocket::bind(loopback(first)).ok()?)));
    locked.expect("a range of ports that is not reserved")
}

/// Detects unrelated programs, and servers that outlived their test.
fn has_no_listener(port: u16) -> bool {
    let Ok(listener) = TcpListener::bind(loopback(port)) else {
        return false;
    };
    // A child process that another thread starts holds a copy of the socket until it runs its program. On Linux, a shutdown
    // frees the port in spite of copies. Other systems may refuse it.
    let _ = TcpStream::from(OwnedFd::from(listener)).shutdown(Shutdown::Both);
    true
}

fn loopback(port: u16) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, port))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::ErrorKind;

    #[test]
    fn threads_get_different_ports() {
        let threads = [23, 1, 23, 50].map(|count| {
            std::thread::spawn(move || {
                let first = free_port_block(count);
                first..first + count
            })
        });
        let mut ports: Vec<u16> = threads
            .into_iter()
            .flat_map(|it| it.join().unwrap())
            .collect();
        ports.sort_unstable();
        ports.dedup();
        assert_eq!(ports.len(), 97);
    }

    #[test]
    fn the_range_of_a_returned_port_stays_locked() {
        let port = free_port_block(1);
        let first = port - (port - PORTS.start) % RANGE_PORTS;
        assert_eq!(
            UdpSocket::bind(loopback(first)).unwrap_err().kind(),
            ErrorKind::AddrInUse
        );
    }
}
