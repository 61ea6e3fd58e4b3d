//! The addresses to which an ACL applies.

use core::net::IpAddr;
use ipnet::{IpNet, Ipv4Net};

/// The bits of an IPv6 address before the IPv4 address that it maps.
const MAPPED_PREFIX_BITS: u8 = 96;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Host {
    Any,
    /// Without host bits. A range of IPv4-mapped addresses is an IPv4 range.
    Range(IpNet),
}

/// Reads `*`, an IP address or a CIDR range. An ACL with any other host matches no client, as in Kafka.
pub fn parse_host(text: &str) -> Option<Host> {
    if text == "*" {
        return Some(Host::Any);
    }
    let range = match text.parse::<IpAddr>() {
        Ok(address) => IpNet::from(address),
        Err(_) => text.parse::<IpNet>().ok()?.trunc(),
    };
    Some(Host::Range(unmapped(range).map_or(range, IpNet::V4)))
}

fn unmapped(range: IpNet) -> Option<Ipv4Net> {
    let IpNet::V6(range) = range else { return None };
    let bits = range.prefix_len().checked_sub(MAPPED_PREFIX_BITS)?;
    Ipv4Net::new(range.addr().to_ipv4_mapped()?, bits).ok()
}

impl Host {
    pub(super) fn contains(self, address: Option<IpAddr>) -> bool {
        match self {
            Self::Any => true,
            Self::Range(range) => address.is_some_and(|it| range.contains(&it.to_canonical())),
        }
    }
}
