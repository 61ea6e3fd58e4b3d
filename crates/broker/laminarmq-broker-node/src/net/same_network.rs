//! Distinguishes clients on this host from other machines and containers on the same network.

use std::net::{IpAddr, Ipv4Addr};

/// A network that this host or container is connected to, or a route through a gateway.
#[derive(Debug, Clone, Copy)]
struct Route {
    network: Ipv4Addr,
    mask: Ipv4Addr,
    /// Unspecified for a connected network.
    gateway: Ipv4Addr,
}

/// Whether a client that connected from `remote` to `dialled` is another machine or container on the same network. Then
/// `localhost` is never an address of this broker for it.
///
/// Connections to a published port of a container come from the gateway of its network, or from outside of it.
pub fn is_neighbour(remote: IpAddr, dialled: IpAddr) -> bool {
    let (IpAddr::V4(remote), IpAddr::V4(dialled)) = (remote.to_canonical(), dialled.to_canonical())
    else {
        return false;
    };
    // No need to read the routes in the usual case.
    !remote.is_loopback() && remote != dialled && is_on_connected_network(remote, &routes())
}

fn is_on_connected_network(remote: Ipv4Addr, routes: &[Route]) -> bool {
    let contains = |route: &Route| {
        route.gateway.is_unspecified()
            && !route.mask.is_unspecified()
            && remote.to_bits() & route.mask.to_bits() == route.network.to_bits()
    };
    routes.iter().any(contains) && routes.iter().all(|route| route.gateway != remote)
}

#[cfg(target_os = "linux")]
fn routes() -> Vec<Route> {
    match procfs::net::route() {
        Ok(routes) => {
            let route = |entry: procfs::net::RouteEntry| Route {
                network: entry.destination,
                mask: entry.mask,
                gateway: entry.gateway,
            };
            routes.into_iter().map(route).collect()
        }
        Err(error) => {
            tracing::debug!(%error, "cannot read the routes: advertising the configured address");
            Vec::new()
        }
    }
}

#[cfg(not(target_os = "linux"))]
fn routes() -> Vec<Route> {
    Vec::new()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_other_containers_are_neighbours() {
        let route = |network: [u8; 4], mask: [u8; 4], gateway: [u8; 4]| Route {
            network: network.into(),
            mask: mask.into(),
            gateway: gateway.into(),
        };
        let none = [0; 4];
        let routes = [
            route(none, none, [172, 18, 0, 1]),
            route([172, 18, 0, 0], [255, 255, 0, 0], none),
        ];
        for (remote, is_one) in [
            ([172, 18, 0, 3], true),
            // The host, through a published port.
            ([172, 18, 0, 1], false),
            // Another machine, through a published port.
            ([192, 168, 1, 20], false),
        ] {
            assert_eq!(is_on_connected_network(remote.into(), &routes), is_one);
        }
        assert!(!is_on_connected_network([10, 0, 0, 1].into(), &[]));
        let own = IpAddr::from([127, 0, 0, 1]);
        assert!(!is_neighbour(own, own));
    }
}
