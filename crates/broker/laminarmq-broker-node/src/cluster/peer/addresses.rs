//! Connects to a node whose host name may have several addresses.
//!
//! Each address has its own timeout, so an unresponsive one delays the connection but does not prevent it. The address
//! that worked last is tried first.

use super::NodeId;
use super::handshake::{HandshakeError, Identity, Reason};
use super::outgoing::{LinkError, Outgoing, handshake};
use crate::cluster::trust::Credential;
use crate::config::HostPort;
use crate::limits::{PEER_ADDRESSES_MAX, PEER_CONNECT_WAIT_MAX, PEER_HELLO_WAIT_MAX};
use crate::net::resolve;
use laminarmq_security::Stream;
use laminarmq_shard::envelope::Lane;
use std::net::SocketAddr;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct Dialer {
    worked: Option<SocketAddr>,
}

impl Dialer {
    /// Connects and performs the handshake.
    pub(super) async fn open(
        &mut self,
        address: &HostPort,
        us: &Identity,
        to: NodeId,
        lane: Lane,
    ) -> Result<Outgoing, LinkError> {
        let resolving = resolve(address.host.clone(), address.port);
        let found = timeout(PEER_HELLO_WAIT_MAX, resolving)
            .await
            .map_err(|_| LinkError::Unresolved("the name server does not respond".to_owned()))?
            .map_err(|error| LinkError::Unresolved(error.to_string()))?;
        self.open_one_of(found, us, to, lane).await
    }

    /// Connects to the first of these addresses on which the node responds.
    pub(super) async fn open_one_of(
        &mut self,
        found: Vec<SocketAddr>,
        us: &Identity,
        to: NodeId,
        lane: Lane,
    ) -> Result<Outgoing, LinkError> {
        let mut failed = Vec::new();
        for address in in_turn(found, self.worked) {
            match open(address, us, to, lane).await {
                Ok(link) => {
                    self.worked = Some(address);
                    return Ok(link);
                }
                // The node has responded. Its other addresses lead to the same response.
                Err(error) if error.rejection().is_some() => return Err(error),
                Err(error) => failed.push((address, error)),
            }
        }
        Err(match failed.len() {
            0 => LinkError::Unresolved("the name has no address".to_owned()),
            1 => failed.remove(0).1,
            _ => {
                let each = failed
                    .iter()
                    .map(|(address, error)| format!("{address}: {error}"));
                LinkError::Everywhere(each.collect::<Vec<_>>().join("; "))
            }
        })
    }
}

async fn open(
    address: SocketAddr,
    us: &Identity,
    to: NodeId,
    lane: Lane,
) -> Result<Outgoing, LinkError> {
    let has_key = us.trust.own_key().is_some();
    if us.trust.admits(us.node, to, Credential::None) {
        let plain = (Stream::Plain(connect(address).await?), Credential::None);
        match in_time(handshake(plain, us, to, lane)).await {
            // The other node has learned of a key before this one.
            Err(LinkError::Refused(HandshakeError {
                reason: Reason::Secured,
                ..
            })) if has_key => {}
            opened => return opened,
        }
    } else if !has_key {
        return Err(LinkError::Refused(HandshakeError::secured()));
    }
    let socket = connect(address).await?;
    let opening = async {
        let secured = us.trust.open_link(socket, us.node, to).await?;
        handshake(secured, us, to, lane).await
    };
    in_time(opening).await
}

async fn connect(address: SocketAddr) -> Result<TcpStream, LinkError> {
    let stream = timeout(PEER_CONNECT_WAIT_MAX, TcpStream::connect(address))
        .await
        .map_err(|_| LinkError::Silent)?
        .map_err(LinkError::Connect)?;
    stream.set_nodelay(true).map_err(LinkError::Connect)?;
    Ok(stream)
}

async fn in_time(
    opening: impl Future<Output = Result<Outgoing, LinkError>>,
) -> Result<Outgoing, LinkError> {
    let opened = timeout(PEER_HELLO_WAIT_MAX, opening).await;
    opened.map_err(|_| LinkError::Silent)?
}

/// Returns the addresses in the order to try them: the one that worked last, then IPv4 and IPv6 alternately. If one
/// family has no route, at most every second attempt fails because of it.
fn in_turn(found: Vec<SocketAddr>, worked: Option<SocketAddr>) -> Vec<SocketAddr> {
    let worked = worked.filter(|address| found.contains(address));
    let others = found.into_iter().filter(|address| Some(*address) != worked);
    let (v4, v6): (Vec<_>, Vec<_>) = others.partition(SocketAddr::is_ipv4);
    let turns = v4.len().max(v6.len());
    let others = (0..turns).flat_map(|turn| [v4.get(turn), v6.get(turn)]);
    let all = worked.into_iter().chain(others.flatten().copied());
    all.take(PEER_ADDRESSES_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_working_address_is_first_then_families_alternate() {
        let address = |text: &str| text.parse::<SocketAddr>().unwrap();
        let all = [
            "192.0.2.1:1",
            "192.0.2.2:1",
            "192.0.2.3:1",
            "[::1]:1",
            "[::2]:1",
        ]
        .map(address);
        let [a, b, c, x, y] = all;
        assert_eq!(in_turn(all.to_vec(), None), [a, x, b, y, c]);
        assert_eq!(in_turn(all.to_vec(), Some(y)), [y, a, x, b, c]);
        let gone = address("192.0.2.9:1");
        assert_eq!(in_turn(vec![b], Some(gone)), [b]);
    }
}
