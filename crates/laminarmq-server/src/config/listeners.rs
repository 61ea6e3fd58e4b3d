//! The listeners for Kafka clients: `listen` and `advertise`, for one listener or for several with names.

use laminarmq_broker::{BrokerConfig, HostPort, ListenerConfig, SecurityProtocol};
use laminarmq_cli::values::{address, typed};

/// The name of Kafka's default listener. A single listener needs no name, so this one counts as none.
const DEFAULT_NAME: &str = "plaintext";
/// How several listeners are written.
pub(super) const FORM: &str = "internal://HOST:PORT,external://HOST:PORT";

/// `HOST:PORT` or `NAME://HOST:PORT`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Named {
    /// In lower case; empty if it has none.
    name: String,
    address: HostPort,
}

impl From<HostPort> for Named {
    fn from(address: HostPort) -> Self {
        let name = String::new();
        Self { name, address }
    }
}

/// The settings of all listeners.
#[derive(Debug, Clone)]
pub(crate) struct ListenerSettings {
    pub(super) listen: Vec<Named>,
    pub(super) advertise: Vec<Named>,
}

impl Default for ListenerSettings {
    fn default() -> Self {
        Self {
            listen: vec![BrokerConfig::default().listen.into()],
            advertise: Vec::new(),
        }
    }
}

impl ListenerSettings {
    /// Combines the settings in the configuration of the broker.
    ///
    /// # Errors
    ///
    /// Names the advertised address that belongs to no listener, and a way to correct it.
    pub(super) fn assemble(&self, broker: &mut BrokerConfig) -> Result<(), String> {
        let listener = |Named { name, address }: &Named| ListenerConfig {
            name: name.clone(),
            listen: address.clone(),
            advertise: None,
        };
        let mut listeners: Vec<_> = self.listen.iter().map(listener).collect();
        for advertised in &self.advertise {
            let at = position(&listeners, advertised)?;
            if let Some(other) = listeners[at].advertise.replace(advertised.address.clone()) {
                return Err(format!(
                    "`advertise` has two addresses for the listener on {}: {other} and {}; remove one, or name the listeners in \
                     `listen` and `advertise`: {FORM}",
                    listeners[at].listen, advertised.address
                ));
            }
        }
        let mut listeners = listeners.into_iter();
        let first = listeners.next().ok_or("`listen` has no address")?;
        broker.listener_name = first.name;
        broker.listen = first.listen;
        broker.advertise = first.advertise;
        broker.more_listeners = listeners.collect();
        Ok(())
    }
}

/// As in Kafka, a listener with the name of a protocol has that protocol.
pub(super) fn secure_protocol(name: &str) -> Option<SecurityProtocol> {
    let protocol: SecurityProtocol = name.parse().ok()?;
    let is_exact = protocol.as_str().eq_ignore_ascii_case(name);
    (is_exact && protocol != SecurityProtocol::Plaintext).then_some(protocol)
}

/// Finds the listener of an advertised address: by its name, and without a name by its port.
fn position(listeners: &[ListenerConfig], advertised: &Named) -> Result<usize, String> {
    let Named { name, address } = advertised;
    if let [only] = listeners
        && (only.name.is_empty() || name.is_empty())
    {
        return match secure_protocol(name) {
            Some(_) => Err(format!(
                "`advertise` does not select a protocol; write {address} there, or {name}://{} in `listen`",
                only.listen
            )),
            None => Ok(0),
        };
    }
    let found = listeners.iter().position(|listener| match name.as_str() {
        "" => listener.listen.port == address.port,
        name => listener.name == name,
    });
    let names: Vec<_> = listeners.iter().map(|it| it.name.as_str()).collect();
    found.ok_or_else(|| match name.as_str() {
        "" => format!(
            "`advertise` does not say to which listener {address} belongs: write {}://{address}",
            names.join(&format!("://{address} or "))
        ),
        name => format!(
            "`advertise` names the listener `{name}`, and `listen` has only {}; add {name}://HOST:PORT to `listen`",
            names.join(", ")
        ),
    })
}

/// Parses `HOST:PORT`, or a list of `NAME://HOST:PORT`.
///
/// # Errors
///
/// Describes the invalid part.
pub(super) fn parse(text: &str) -> Result<Vec<Named>, String> {
    let items: Vec<_> = typed::items(text).collect();
    match items[..] {
        [] => address::parse(text).map(|address| vec![address.into()]),
        [item] => {
            let mut named = parse_one(item)?;
            if named.name == DEFAULT_NAME {
                named.name.clear();
            }
            Ok(vec![named])
        }
        _ => items
            .into_iter()
            .map(|item| parse_one(item).map_err(|why| format!("`{item}`: {why}")))
            .collect(),
    }
}

fn parse_one(text: &str) -> Result<Named, String> {
    // In Kafka, this listens on all addresses.
    if let Some((name, port)) = text.split_once("://:") {
        return Err(format!(
            "the host is missing (want {name}://HOST:{port}; {name}://0.0.0.0:{port} listens on all addresses)"
        ));
    }
    let (name, rest) = text.split_once("://").unwrap_or(("", text));
    let address = match secure_protocol(name) {
        Some(_) => address::parse(rest.strip_suffix('/').unwrap_or(rest))?,
        None => address::parse(text)?,
    };
    let is_good = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    if !name.chars().all(is_good) {
        return Err(format!(
            "the name of a listener has letters, digits, `-`, `_` and `.`, not `{name}`"
        ));
    }
    let name = name.to_ascii_lowercase();
    Ok(Named { name, address })
}

/// Formats listeners in the syntax of [`parse`].
pub(super) fn write(listeners: &[Named]) -> Option<String> {
    let write = |Named { name, address }: &Named| match name.as_str() {
        "" => address.to_string(),
        name => format!("{name}://{address}"),
    };
    let all: Vec<_> = listeners.iter().map(write).collect();
    (!all.is_empty()).then(|| all.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assemble(listen: &str, advertise: &str) -> Result<String, String> {
        let settings = ListenerSettings {
            listen: parse(listen)?,
            advertise: match advertise {
                "" => Vec::new(),
                text => parse(text)?,
            },
        };
        let mut broker = BrokerConfig::default();
        settings.assemble(&mut broker)?;
        let listener = |it: &ListenerConfig| {
            let clients = it.advertise.as_ref().map(HostPort::to_string);
            format!("{} {} {}", it.name, it.listen, clients.unwrap_or_default())
        };
        let all: Vec<_> = broker.listeners().iter().map(listener).collect();
        Ok(all.join("; "))
    }

    #[test]
    fn one_listener_needs_no_name() {
        for (listen, advertise) in [
            ("a:1", "b:2"),
            ("PLAINTEXT://a:1", "b:2"),
            ("PLAINTEXT://a:1/", "plaintext://b:2"),
            ("a:1", "EXTERNAL://b:2"),
            (" 'a:1'\r\n", "\u{feff}b:2"),
        ] {
            assert_eq!(assemble(listen, advertise).as_deref(), Ok(" a:1 b:2"));
        }
    }

    #[test]
    fn advertised_addresses_belong_to_listeners_by_name() {
        let both = "internal 0.0.0.0:1 n1:1; external 0.0.0.0:2 localhost:3";
        for (listen, advertise) in [
            (
                "internal://0.0.0.0:1,external://0.0.0.0:2",
                "external://localhost:3,internal://n1:1",
            ),
            (
                "INTERNAL://0.0.0.0:1, EXTERNAL://0.0.0.0:2\r\n",
                "[\"Internal://n1:1\", \"External://localhost:3\"]",
            ),
            // Without a name, the port decides.
            (
                "internal://0.0.0.0:1;external://0.0.0.0:2;",
                "n1:1 external://localhost:3",
            ),
        ] {
            assert_eq!(assemble(listen, advertise).as_deref(), Ok(both));
        }
        assert_eq!(
            assemble("a://0.0.0.0:1,b://0.0.0.0:2", "a://n1:1").as_deref(),
            Ok("a 0.0.0.0:1 n1:1; b 0.0.0.0:2 ")
        );
    }

    #[test]
    fn advertised_addresses_without_a_listener_are_rejected() {
        for (listen, advertise, says) in [
            (
                "a://h:1,b://h:2",
                "c://x:1",
                "`listen` has only a, b; add c://HOST:PORT to `listen`",
            ),
            ("a://h:1", "c://x:1", "add c://HOST:PORT"),
            ("a://h:1,b://h:2", "x:3", "write a://x:3 or b://x:3"),
            ("a://h:1,b://h:2", "a://x:1,a://x:2", "two addresses"),
            ("h:1", "a://x:1,b://x:2", "name the listeners"),
            ("a://h:1,b://h", "", "`b://h`: the port is missing"),
            ("h:1", "SSL://x:1", "or ssl://h:1 in `listen`"),
            ("a://:1", "", "a://0.0.0.0:1 listens on all addresses"),
            ("a b://h:1", "", "the port is missing"),
            ("a/b://h:1", "", "letters, digits"),
        ] {
            let error = assemble(listen, advertise).expect_err(listen);
            assert!(error.contains(says), "{error}");
        }
    }
}
