//! Kafka's listeners, with their advertised addresses and their protocols.

use std::collections::BTreeMap;

use laminarmq_broker::{HostPort, SecurityProtocol};
use laminarmq_cli::values::{address, typed};
use laminarmq_control::host_name;

use super::given::{Given, Value};
use super::translation::Translation;

const ALL_ADDRESSES: &str = "0.0.0.0";
const PROTOCOL_MAP: &str = "listener.security.protocol.map";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Size {
    SingleNode,
    Cluster,
}

pub(super) struct Listener {
    /// In lower case.
    pub(super) name: String,
    pub(super) listen: HostPort,
    advertised: Option<HostPort>,
    pub(super) protocol: SecurityProtocol,
}

/// Without any setting of listeners, it is empty.
#[derive(Default)]
pub(super) struct Listeners<'a> {
    pub(super) for_clients: Vec<Listener>,
    pub(super) for_controllers: Vec<Listener>,
    pub(super) listen_from: Option<&'a Value>,
    advertised_from: Option<&'a Value>,
}

impl<'a> Listeners<'a> {
    pub(super) fn read(given: &'a Given) -> Result<Self, String> {
        let mut all = Self {
            advertised_from: given.first_of(&[
                "advertised.listeners",
                "advertised.host.name",
                "advertised.port",
            ]),
            ..Self::default()
        };
        all.listen_from = given
            .first_of(&["listeners", "port", "host.name"])
            .or(all.advertised_from)
            .or(given.get(PROTOCOL_MAP));
        let Some(listen_from) = all.listen_from else {
            return Ok(all);
        };
        let mut advertised = advertised(given)?;
        for (name, listen) in listening(given)? {
            let is_for_controllers = given
                .get("controller.listener.names")
                .map_or(name == "controller", |it| it.has(&name));
            let default = is_for_controllers.then_some(SecurityProtocol::Plaintext);
            let protocol = protocol_of(&name, given)?.or(default).ok_or_else(|| {
                listen_from.problem(format_args!(
                    "the listener {name:?} has no protocol; add it to {PROTOCOL_MAP}"
                ))
            })?;
            let listener = Listener {
                advertised: advertised.remove(&name),
                name,
                listen,
                protocol,
            };
            if is_for_controllers {
                all.for_controllers.push(listener);
            } else {
                all.for_clients.push(listener);
            }
        }
        match advertised.keys().next().zip(all.advertised_from) {
            Some((name, from)) => Err(from.problem(format_args!(
                "there is no listener {name:?}; add it to `listeners`"
            ))),
            None => Ok(all),
        }
    }

    pub(super) fn translate(&self, size: Size, out: &mut Translation) {
        let Some(listen_from) = self.listen_from else {
            return;
        };
        let list = |item: fn(&Listener) -> String| {
            Vec::from_iter(self.for_clients.iter().map(item)).join(",")
        };
        out.set(
            "listen",
            list(|it| format!("{}://{}", it.name, it.listen)),
            listen_from,
        );
        // Otherwise, a single node advertises the address that the client has used.
        if let Some(from) = self
            .advertised_from
            .or((size == Size::Cluster).then_some(listen_from))
        {
            out.set(
                "advertise",
                list(|it| format!("{}://{}", it.name, it.address_for_others())),
                from,
            );
        }
        // An explicit `plaintext` would override `secure`, and open a data directory that was secured.
        if self.any(|it| it != SecurityProtocol::Plaintext) {
            let protocols = match &self.for_clients[..] {
                [only] => only.protocol.to_string(),
                _ => list(|it| format!("{}={}", it.name, it.protocol)),
            };
            out.set("security", protocols, listen_from);
        }
    }

    /// A listener without SASL serves every address, as it does in Kafka.
    pub(super) fn open(&self, given: &Given, out: &mut Translation) {
        // Without `listeners`, only the advertised address says for whom it is meant.
        let is_local = |it: &Listener| match given.get("listeners") {
            Some(_) => it.listen.is_loopback(),
            None => it.address_for_others().is_loopback(),
        };
        let is_open = |it: &Listener| !it.protocol.has_sasl() && !is_local(it);
        if let Some(from) = self.listen_from
            && self.for_clients.iter().any(is_open)
        {
            out.set("open-listeners", "true", from);
        }
    }

    pub(super) fn any(&self, is_wanted: impl Fn(SecurityProtocol) -> bool) -> bool {
        self.for_clients.iter().any(|it| is_wanted(it.protocol))
    }

    pub(super) fn addresses_for_others(&self) -> impl Iterator<Item = HostPort> {
        self.for_clients
            .iter()
            .chain(&self.for_controllers)
            .map(Listener::address_for_others)
    }
}

impl Listener {
    fn address_for_others(&self) -> HostPort {
        let mut address = self.advertised.as_ref().unwrap_or(&self.listen).clone();
        if [ALL_ADDRESSES, "::"].contains(&address.host.as_str()) {
            address.host = host_name();
        }
        address
    }
}

fn listening(given: &Given) -> Result<Vec<(String, HostPort)>, String> {
    if let Some(value) = given.get("listeners") {
        return parse(value);
    }
    let Some(advertised) = given.get("advertised.listeners") else {
        return Ok(vec![only_listener(
            given.get("host.name"),
            given.get("port"),
        )?]);
    };
    let mut listeners = parse(advertised)?;
    for (_, address) in &mut listeners {
        address.host = given
            .get("host.name")
            .map_or(ALL_ADDRESSES, |it| &it.text)
            .to_owned();
    }
    Ok(listeners)
}

fn advertised(given: &Given) -> Result<BTreeMap<String, HostPort>, String> {
    if let Some(value) = given.get("advertised.listeners") {
        return parse(value).map(BTreeMap::from_iter);
    }
    if given
        .first_of(&["advertised.host.name", "advertised.port"])
        .is_none()
    {
        return Ok(BTreeMap::new());
    }
    let host = given.first_of(&["advertised.host.name", "host.name"]);
    Ok([only_listener(
        host,
        given.first_of(&["advertised.port", "port"]),
    )?]
    .into())
}

/// From the settings that Kafka had before `listeners`.
fn only_listener(host: Option<&Value>, port: Option<&Value>) -> Result<(String, HostPort), String> {
    let port = match port {
        Some(value) => {
            u16::try_from(value.number()?).map_err(|_| value.problem("it is not a port"))?
        }
        None => address::KAFKA_PORT,
    };
    let host = host.map_or(ALL_ADDRESSES, |it| &it.text).to_owned();
    Ok((String::from("plaintext"), HostPort { host, port }))
}

fn parse(value: &Value) -> Result<Vec<(String, HostPort)>, String> {
    let mut listeners: Vec<(String, HostPort)> = Vec::new();
    for item in value.items() {
        let invalid = |why: &str| value.problem(format_args!("{item:?}: {why}"));
        let (name, rest) = item
            .split_once("://")
            .ok_or_else(|| invalid("want NAME://HOST:PORT"))?;
        if rest.contains(['$', '{']) {
            return Err(invalid(
                "variables and commands are not expanded; write the address",
            ));
        }
        let name = name.to_ascii_lowercase();
        if listeners.len() > laminarmq_broker::limits::LISTENERS_MAX
            || listeners.iter().any(|(other, _)| *other == name)
        {
            return Err(invalid(
                "there are too many listeners, or two with this name",
            ));
        }
        let host = if rest.starts_with(':') {
            ALL_ADDRESSES
        } else {
            ""
        };
        listeners.push((
            name,
            address::parse(&format!("{host}{rest}")).map_err(|why| invalid(&why))?,
        ));
    }
    Ok(listeners)
}

/// `None`: the map lacks the name, and it is not that of a protocol.
fn protocol_of(name: &str, given: &Given) -> Result<Option<SecurityProtocol>, String> {
    let Some(map) = given.get(PROTOCOL_MAP) else {
        return Ok(name.parse().ok());
    };
    let text = Vec::from_iter(map.text.split(':').map(str::trim)).join(":");
    let mut found = name.parse().ok();
    for item in typed::items(&text) {
        let (listener, protocol) = item
            .split_once(':')
            .ok_or_else(|| map.problem("want NAME:PROTOCOL,..."))?;
        let protocol = protocol.parse().map_err(|why: String| map.problem(why))?;
        if listener.eq_ignore_ascii_case(name) {
            found = Some(protocol);
        }
    }
    Ok(found)
}
