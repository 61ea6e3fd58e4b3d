//! Ports for servers.

use std::net::{SocketAddr, TcpListener};
use std::sync::atomic::{AtomicU16, Ordering};

/// Loopback addresses for servers of this process. Each port is returned once, and is below the range from which the system chooses
/// the ports of outgoing connections: one of these could take the port of a server that restarts.
pub fn free_addresses(count: usize) -> Vec<SocketAddr> {
    const FIRST: u16 = 10_000;
    const COUNT: u16 = 20_000;
    static NEXT: AtomicU16 = AtomicU16::new(0);
    // Processes that run at the same time have similar ids. The factor, near the golden ratio of `COUNT`, puts their ports far apart.
    let start = std::process::id() % u32::from(COUNT) * 12_361 % u32::from(COUNT);
    let start = u16::try_from(start).expect("below COUNT");
    let ports = std::iter::repeat_with(|| {
        let next = NEXT.fetch_add(1, Ordering::Relaxed) % COUNT;
        FIRST + (start + next) % COUNT
    });
    let addresses = ports.map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
    let free = addresses.filter(|address| TcpListener::bind(address).is_ok());
    free.take(count).collect()
}
