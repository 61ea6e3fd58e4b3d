//! Decides whether Kafka's settings describe a single node or a cluster.
//!
//! Brokers that were one cluster must not become single nodes: clients would spread their records over them without an error.

use std::collections::BTreeMap;
use std::net::{ToSocketAddrs as _, UdpSocket};

use laminarmq_broker::{HostPort, SecurityProtocol};
use laminarmq_cli::values::address;
use laminarmq_control::host_name;

use super::given::{Given, Value};
use super::listeners::{Listeners, Size};
use super::translation::Translation;

const IDS: [&str; 2] = ["node.id", "broker.id"];
const CLUSTER_IDS: [&str; 2] = ["cluster.id", "kraft.cluster.id"];
const OFFSETS_REPLICATION: &str = "offsets.topic.replication.factor";
const DEFAULT_REPLICATION: &str = "default.replication.factor";
/// The first ids that people choose, and the first that Kafka generates.
const FIRST_IDS: [i128; 3] = [0, 1, 1001];

const ALL_AS_VOTERS: &str = "for a cluster, give each broker the roles broker,controller, and list all of them in controller.quorum.voters";

pub(super) fn translate(
    given: &Given,
    listeners: &Listeners<'_>,
    is_own: &dyn Fn(&str) -> bool,
    out: &mut Translation,
) -> Result<Size, String> {
    if let Some(roles) = given.get("process.roles").filter(|it| !it.has("broker")) {
        return Err(roles.problem(format_args!(
            "laminarmq has no separate controllers, so remove this node; {ALL_AS_VOTERS}"
        )));
    }
    let has_voters = given.get("controller.quorum.voters").is_some();
    let size = if is_own("cluster") || is_own("join") || (is_own("cluster-listen") && !has_voters) {
        out.copy(
            "node-id",
            given.first_of(&IDS).filter(|_| is_own("cluster")),
        );
        Size::Cluster
    } else {
        translate_quorum(given, listeners, out)?
    };
    let replication = given.get(DEFAULT_REPLICATION);
    if size == Size::Cluster {
        check_protection(listeners, is_own)?;
        out.copy("default-replication", replication);
        if let Some(id) = given.first_of(&CLUSTER_IDS) {
            out.set("cluster-id", id.text.trim_end_matches('='), id);
        }
    } else {
        warn_of_single_node(given, out);
    }
    Ok(size)
}

/// Names the settings whose values clients will not see.
fn warn_of_single_node(given: &Given, out: &mut Translation) {
    let replaced = [
        (
            given
                .get(DEFAULT_REPLICATION)
                .filter(|factor| factor.number() != Ok(1)),
            "ignored, because this is a single node",
        ),
        (
            given
                .first_of(&IDS)
                .filter(|id| !matches!(id.number(), Ok(1 | -1))),
            "ignored, because a single node has the id 1; use that id in scripts",
        ),
        (
            given.first_of(&CLUSTER_IDS),
            "ignored, because a single node chooses its cluster id; `laminarmq cluster info` prints it",
        ),
    ];
    for (value, reason) in replaced {
        out.warnings
            .extend(value.map(|value| value.problem(reason)));
    }
}

fn translate_quorum(
    given: &Given,
    listeners: &Listeners<'_>,
    out: &mut Translation,
) -> Result<Size, String> {
    if let Some(roles) = given
        .get("process.roles")
        .filter(|it| !it.has("controller"))
    {
        return Err(roles.problem(format_args!(
            "laminarmq has no separate controllers; for a single broker, remove this and controller.quorum.*; {ALL_AS_VOTERS}"
        )));
    }
    if let Some(voters) = given.first_of(&["controller.quorum.voters", "initial.controllers"]) {
        return translate_voters(voters, given, listeners, out);
    }
    if let Some(servers) = given.get("controller.quorum.bootstrap.servers") {
        check_is_only_server(servers, listeners)?;
    } else if let Some(zookeeper) = given.get("zookeeper.connect") {
        check_is_only_broker(zookeeper, given)?;
        out.warnings.push(zookeeper.problem("ZooKeeper is not used, and this broker runs alone; several brokers need LAMINARMQ_CLUSTER"));
    }
    Ok(Size::SingleNode)
}

fn translate_voters(
    value: &Value,
    given: &Given,
    listeners: &Listeners<'_>,
    out: &mut Translation,
) -> Result<Size, String> {
    let voters = parse_voters(value)?;
    let own = match given.first_of(&IDS) {
        Some(own) => own,
        None if voters.len() == 1
            && voters.values().all(|it| leads_to_this_node(it, listeners)) =>
        {
            return Ok(Size::SingleNode);
        }
        None => return Err(value.problem("node.id must say which of these nodes this is")),
    };
    let id = own.number()?;
    let address = voters
        .get(&id)
        .ok_or_else(|| value.problem(format_args!("it lacks this node, {id}; {ALL_AS_VOTERS}")))?;
    if voters.len() == 1 {
        return Ok(Size::SingleNode);
    }
    let shift = i128::from(voters.contains_key(&0));
    if shift > 0 {
        out.warnings.push(own.problem(format_args!(
            "ids begin at 1 here, so this is node {}",
            id + shift
        )));
    }
    let members = Vec::from_iter(
        voters
            .iter()
            .map(|(id, address)| format!("{}@{address}", id + shift)),
    );
    out.set("cluster", members.join(","), value);
    out.set("node-id", (id + shift).to_string(), own);
    let listen = listeners
        .for_controllers
        .first()
        .map_or(address, |it| &it.listen);
    out.set(
        "cluster-listen",
        listen.to_string(),
        listeners.listen_from.unwrap_or(value),
    );
    Ok(Size::Cluster)
}

/// Parses `ID@HOST:PORT,...`. Each may end with the id of a directory.
fn parse_voters(value: &Value) -> Result<BTreeMap<i128, HostPort>, String> {
    let parse = |item: &str| {
        let (id, rest) = item.split_once('@')?;
        let address = address::parse(rest)
            .ok()
            .or_else(|| address::parse(rest.rsplit_once(':')?.0).ok())?;
        Some((i128::from(id.parse::<u32>().ok()?), address))
    };
    let mut voters = BTreeMap::new();
    for item in value.items() {
        let (id, address) = parse(item)
            .ok_or_else(|| value.problem(format_args!("{item:?} is not ID@HOST:PORT")))?;
        if voters.insert(id, address).is_some() {
            return Err(value.problem(format_args!("it has the id {id} twice")));
        }
    }
    Ok(voters)
}

fn check_is_only_server(servers: &Value, listeners: &Listeners<'_>) -> Result<(), String> {
    let is_own = match servers.items().count() {
        1 => leads_to_this_node,
        _ => is_this_node,
    };
    if servers
        .items()
        .all(|item| address::parse(item).is_ok_and(|server| is_own(&server, listeners)))
    {
        Ok(())
    } else {
        Err(servers.problem(format_args!("it may name other nodes, and lacks their ids; for a single broker, remove it; {ALL_AS_VOTERS}")))
    }
}

fn is_this_node(controller: &HostPort, listeners: &Listeners<'_>) -> bool {
    let has_host = controller.is_loopback()
        || controller.host == host_name()
        || listeners
            .addresses_for_others()
            .any(|it| it.host == controller.host);
    has_host && has_port(controller, listeners)
}

/// For the only entry of a list, which may have the name of a Compose service.
fn leads_to_this_node(controller: &HostPort, listeners: &Listeners<'_>) -> bool {
    is_this_node(controller, listeners)
        || (has_port(controller, listeners) && resolves_to_this_machine(&controller.host))
}

fn has_port(controller: &HostPort, listeners: &Listeners<'_>) -> bool {
    let mut own = listeners.for_controllers.iter();
    own.any(|it| it.listen.port == controller.port)
}

/// Only the addresses of this machine can be bound. A name that also has others stands for several nodes.
fn resolves_to_this_machine(host: &str) -> bool {
    let addresses = Vec::from_iter((host, 0).to_socket_addrs().into_iter().flatten());
    !addresses.is_empty()
        && addresses
            .iter()
            .all(|address| UdpSocket::bind(address).is_ok())
}

/// With ZooKeeper, the settings of brokers do not name each other. Only their ids tell them apart.
fn check_is_only_broker(zookeeper: &Value, given: &Given) -> Result<(), String> {
    let refuse = |sign: &str, remedy: &str| {
        Err(zookeeper.problem(format_args!(
            "brokers cannot find each other by ZooKeeper, and {sign}; for a single broker, {remedy}; \
             for a cluster, give all brokers LAMINARMQ_CLUSTER=1@HOST:9394,2@HOST:9394,... with their ids"
        )))
    };
    let refuse_for = |value: &Value| {
        let sign = format!("{} suggests that there are several", value.origin);
        refuse(&sign, "remove this setting")
    };
    let counts = [
        OFFSETS_REPLICATION,
        DEFAULT_REPLICATION,
        "transaction.state.log.replication.factor",
        "min.insync.replicas",
    ];
    for value in counts.iter().filter_map(|name| given.get(name)) {
        if value.number()? > 1 {
            return refuse_for(value);
        }
    }
    // With -1, Kafka generates an id.
    match given.first_of(&IDS).filter(|id| id.number() != Ok(-1)) {
        Some(id) if FIRST_IDS.contains(&id.number()?) => Ok(()),
        Some(id) => refuse_for(id),
        None => refuse(
            "without an id, each of several would start as a cluster of its own",
            "add KAFKA_BROKER_ID=1, or broker.id=1 in a file",
        ),
    }
}

/// The port for nodes has keys only if one for clients is secured.
fn check_protection(
    listeners: &Listeners<'_>,
    is_own: &dyn Fn(&str) -> bool,
) -> Result<(), String> {
    let is_secured = |it: SecurityProtocol| it != SecurityProtocol::Plaintext;
    let has_keys = listeners.any(is_secured) || is_own("secure") || is_own("security");
    match listeners.for_controllers.iter().find(|it| is_secured(it.protocol)).zip(listeners.listen_from) {
        Some((listener, from)) if !has_keys => Err(from.problem(format_args!(
            "the listener {:?} of the controllers can be secured only together with one for clients",
            listener.name
        ))),
        _ => Ok(()),
    }
}
