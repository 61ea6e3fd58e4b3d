//! The names and addresses by which clients can reach this node.

use crate::security::limits::certificates::{HOST_FILE_BYTES_MAX, MACHINE_HOSTS_MAX};
use laminarmq_broker_node::config::BrokerConfig;
use laminarmq_control::host_name;
use laminarmq_security::tls::Authority;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::net::{IpAddr, Ipv6Addr};

/// Returns them in a stable order. It blocks.
pub(super) fn all(config: &BrokerConfig) -> Vec<String> {
    let listeners = config.listeners().into_iter();
    let mut addresses: Vec<_> = listeners
        .flat_map(|it| [Some(it.listen), it.advertise])
        .collect();
    addresses.push(config.http.clone());
    if let Some(cluster) = &config.cluster {
        let own = cluster.members.iter().find(|it| it.node == cluster.node);
        addresses.extend([cluster.listen.clone(), own.map(|it| it.peer.clone())]);
    }
    let is_wildcard = |host: &String| {
        host.parse()
            .is_ok_and(|address: IpAddr| address.is_unspecified())
    };
    let hosts = addresses.into_iter().flatten().map(|it| it.host);
    let (wildcards, mut hosts): (Vec<_>, Vec<_>) = hosts.partition(is_wildcard);
    hosts.extend(["localhost", "127.0.0.1", "::1"].map(String::from));
    hosts.extend(config.security.certificate_names.iter().cloned());
    if !wildcards.is_empty() {
        hosts.extend(of_machine());
    }
    let valid: BTreeSet<_> = hosts.iter().filter_map(|it| Authority::host(it)).collect();
    valid.into_iter().collect()
}

/// Asks no name server, which could hang, or make the node certify a name that is not its own.
fn of_machine() -> Vec<String> {
    let mut hosts = names(&host_name(), &read("/etc/hosts"));
    hosts.extend(ipv4_addresses(&read("/proc/self/net/fib_trie")));
    hosts.extend(ipv6_addresses(&read("/proc/self/net/if_inet6")));
    hosts.truncate(MACHINE_HOSTS_MAX);
    hosts
}

fn read(path: &str) -> String {
    let mut bytes = Vec::new();
    let _ = File::open(path).and_then(|it| it.take(HOST_FILE_BYTES_MAX).read_to_end(&mut bytes));
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Adds the forms of the host name with a domain, which Debian and Kubernetes put in `/etc/hosts`.
fn names(host_name: &str, hosts_file: &str) -> Vec<String> {
    let lines = hosts_file.lines().filter_map(|it| it.split('#').next());
    let listed = lines.flat_map(|it| it.split_whitespace().skip(1));
    let qualified = listed.filter(|name| {
        name.split_once('.')
            .is_some_and(|labels| labels.0 == host_name)
    });
    [host_name]
        .into_iter()
        .chain(qualified)
        .map(String::from)
        .collect()
}

/// In the table of routes, an address of the machine is a line `|-- ADDRESS`, and below it `/32 host LOCAL`.
fn ipv4_addresses(routes: &str) -> BTreeSet<String> {
    let mut addresses = BTreeSet::new();
    let mut last = "";
    for line in routes.lines().map(str::trim) {
        if let Some(address) = line.strip_prefix("|-- ") {
            last = address;
        } else if line == "/32 host LOCAL" {
            addresses.insert(last.to_owned());
        }
    }
    addresses
}

/// Leaves out link-local addresses, which come and go with the containers of the machine.
fn ipv6_addresses(interfaces: &str) -> impl Iterator<Item = String> {
    let digits = interfaces
        .lines()
        .filter_map(|it| it.split_whitespace().next());
    let addresses = digits
        .filter_map(|it| u128::from_str_radix(it, 16).ok())
        .map(Ipv6Addr::from);
    (addresses.filter(|it| !it.is_unicast_link_local())).map(|it| it.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_files_of_the_system_give_only_its_own_names_and_addresses() {
        let hosts =
            "127.0.0.1 localhost\n10.0.0.7\tmq-0.mq.svc mq-0 # mq-0.old\n10.0.0.8 mq-01.mq.svc\n";
        assert_eq!(names("mq-0", hosts), ["mq-0", "mq-0.mq.svc"]);
        let routes = "Main:\n |-- 10.0.0.0\n  /24 link UNICAST\n |-- 10.0.0.7\n  /32 link UNICAST\n  /32 host LOCAL\n \
                      |-- 10.0.0.255\n  /32 link BROADCAST\nLocal:\n |-- 10.0.0.7\n  /32 host LOCAL\n";
        assert_eq!(Vec::from_iter(ipv4_addresses(routes)), ["10.0.0.7"]);
        let interfaces = "fe800000000000000000000000000001 04 40 20 80 eth0\nfd000000000000000000000000000002 04 40 00 82 eth0\n";
        assert_eq!(Vec::from_iter(ipv6_addresses(interfaces)), ["fd00::2"]);
    }
}
