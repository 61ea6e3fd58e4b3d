//! Resolves host names to socket addresses.

use crate::config::HostPort;
use crate::limits::{RESOLVE_RETRY_WAIT, RESOLVE_WARN_EVERY};
use laminarmq_types::time::millis;
use std::future::Future;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;
use tokio::net::lookup_host;
use tokio::time::{MissedTickBehavior, interval, timeout};

/// The host name of the loopback interface.
const LOCALHOST: &str = "localhost";

/// Returns every address of `host` once, IPv4 first. `localhost` always resolves to loopback addresses, whatever the
/// resolver returns (RFC 6761).
pub async fn resolve(host: String, port: u16) -> io::Result<Vec<SocketAddr>> {
    let is_localhost = host.eq_ignore_ascii_case(LOCALHOST);
    let found = lookup_host((host, port)).await.map(Iterator::collect);
    if is_localhost {
        return Ok(loopback(found.unwrap_or_default(), port));
    }
    found.map(in_order)
}

fn loopback(mut found: Vec<SocketAddr>, port: u16) -> Vec<SocketAddr> {
    found.retain(|address| address.ip().is_loopback());
    if found.is_empty() {
        let both = [
            IpAddr::from(Ipv4Addr::LOCALHOST),
            Ipv6Addr::LOCALHOST.into(),
        ];
        found.extend(both.map(|ip| SocketAddr::new(ip, port)));
    }
    in_order(found)
}

fn in_order(mut found: Vec<SocketAddr>) -> Vec<SocketAddr> {
    found.sort_by_key(|address| (address.is_ipv6(), *address));
    found.dedup();
    found
}

/// Resolves the host name of this node and retries for up to `patience`: the DNS record of a container often appears
/// only after the container has started. `setting` is the flag that configures the name.
pub(crate) async fn resolve_own<F>(
    address: &HostPort,
    setting: &str,
    patience: Duration,
    mut lookup: impl FnMut(String, u16) -> F,
) -> io::Result<Vec<SocketAddr>>
where
    F: Future<Output = io::Result<Vec<SocketAddr>>>,
{
    let HostPort { host, port } = address;
    let mut last = io::Error::from(io::ErrorKind::TimedOut);
    let mut pace = interval(RESOLVE_RETRY_WAIT);
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let attempts = async {
        for attempt in 0u32.. {
            pace.tick().await;
            match lookup(host.clone(), *port).await {
                Ok(found) if !found.is_empty() => return found,
                Ok(_) => last = io::Error::new(io::ErrorKind::NotFound, "the name has no address"),
                Err(error) => last = error,
            }
            if attempt % RESOLVE_WARN_EVERY == 0 {
                let retry_ms = millis(RESOLVE_RETRY_WAIT);
                tracing::warn!(
                    host, error = %last, retry_ms,
                    "cannot resolve the host name of this node, retrying; add it to DNS or /etc/hosts, or change {setting}"
                );
            }
        }
        Vec::new()
    };
    match timeout(patience, attempts).await {
        Ok(found) => Ok(found),
        Err(_) => Err(last),
    }
}

#[cfg(test)]
mod tests;
