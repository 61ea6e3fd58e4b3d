//! Parses `HOST:PORT`, also as copied from the settings of a Kafka client.

use laminarmq_client::BrokerAddress;
use laminarmq_control::HostPort;

use super::typed;

/// Default port of the Kafka listener, and of a broker address without a port.
pub const KAFKA_PORT: u16 = 9092;
/// Maximum length of a DNS host name, in bytes.
const HOST_BYTES_MAX: usize = 253;

/// Bootstrap brokers. A newtype, since clap interprets a plain `Vec` as several values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Brokers(pub Vec<BrokerAddress>);

/// Parses a list of `HOST[:PORT]`, in every form that the Java client and librdkafka accept for
/// `bootstrap.servers`.
///
/// # Errors
///
/// Describes the invalid part.
pub fn parse_list(text: &str) -> Result<Vec<HostPort>, String> {
    // A whole line of a properties file is accepted too.
    let text = ["bootstrap.servers", "metadata.broker.list"]
        .into_iter()
        .find_map(|name| {
            text.trim_start()
                .strip_prefix(name)?
                .trim_start()
                .strip_prefix('=')
        })
        .unwrap_or(text);
    let parse = |item: &str| {
        parse_or_default_port(item).map_err(|why| {
            if why.contains(item) {
                why
            } else {
                format!("`{item}`: {why}")
            }
        })
    };
    let brokers = typed::items(text)
        .map(parse)
        .collect::<Result<Vec<_>, _>>()?;
    if brokers.is_empty() {
        return Err(String::from("it names no broker (want HOST:PORT,...)"));
    }
    Ok(brokers)
}

/// Like [`parse_list`], for a client.
pub(crate) fn parse_brokers(text: &str) -> Result<Brokers, String> {
    Ok(Brokers(
        parse_list(text)?.into_iter().map(for_client).collect(),
    ))
}

/// Parses one address to connect to.
pub(crate) fn parse_for_client(text: &str) -> Result<BrokerAddress, String> {
    parse(text).map(for_client)
}

fn for_client(HostPort { host, port }: HostPort) -> BrokerAddress {
    BrokerAddress { host, port }
}

/// Parses `HOST[:PORT]`, where a missing port is 9092.
fn parse_or_default_port(text: &str) -> Result<HostPort, String> {
    let (host, port) = split(text)?;
    let port = port.map_or(Ok(KAFKA_PORT), parse_port)?;
    checked(host, port)
}

/// Parses `HOST:PORT`.
///
/// # Errors
///
/// Describes the invalid part.
pub fn parse(text: &str) -> Result<HostPort, String> {
    if typed::items(text).nth(1).is_some() {
        return Err(String::from(
            "it names several addresses, and one is wanted (0.0.0.0:PORT listens on all of the machine)",
        ));
    }
    let (host, port) = split(text)?;
    let port = port.ok_or("the port is missing (want HOST:PORT)")?;
    checked(host, parse_port(port)?)
}

fn checked(host: &str, port: u16) -> Result<HostPort, String> {
    if host.is_empty() {
        return Err(String::from("the host is missing (want HOST:PORT)"));
    }
    if host.len() > HOST_BYTES_MAX {
        return Err(format!("the host is longer than {HOST_BYTES_MAX} bytes"));
    }
    if host
        .chars()
        .any(|c| c.is_whitespace() || c.is_control() || c == '/')
    {
        return Err(String::from(
            "not a host and a port (want HOST:PORT, without a path)",
        ));
    }
    Ok(HostPort {
        host: host.to_owned(),
        port,
    })
}

/// Splits host and port. The name of a listener (`PLAINTEXT://`) is ignored, as Kafka clients do.
fn split(text: &str) -> Result<(&str, Option<&str>), String> {
    let text = match typed::clean(text).split_once("://") {
        None => typed::clean(text),
        Some((scheme, rest)) => {
            let protocol = scheme.to_ascii_uppercase();
            match protocol.as_str() {
                "HTTP" | "HTTPS" => {
                    return Err(format!(
                        "`{scheme}://` is for the HTTP port; give the port for Kafka clients, as HOST:PORT (usually \
                         {KAFKA_PORT})"
                    ));
                }
                "SSL" | "SASL_SSL" | "SASL_PLAINTEXT" => {
                    return Err(format!(
                        "`{scheme}://` does not select TLS or SASL here; give HOST:PORT alone, and the login with its \
                         own flags, such as --tls-ca, --user or --command-config"
                    ));
                }
                _ => rest.strip_suffix('/').unwrap_or(rest),
            }
        }
    };
    if let Some(rest) = text.strip_prefix('[') {
        let (host, rest) = rest
            .split_once(']')
            .ok_or("`[` without `]` around an IPv6 address")?;
        return match rest.strip_prefix(':') {
            Some(port) => Ok((host, Some(port))),
            None if rest.is_empty() => Ok((host, None)),
            None => Err(String::from("text between `]` and the port")),
        };
    }
    match text.matches(':').count() {
        0 => Ok((text, None)),
        1 => Ok(text
            .split_once(':')
            .map_or((text, None), |(host, port)| (host, Some(port)))),
        _ => Err(String::from("an IPv6 address needs brackets: [::1]:9092")),
    }
}

fn parse_port(text: &str) -> Result<u16, String> {
    text.parse()
        .map_err(|_| format!("`{text}` is not a port (want 0 to 65535)"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_addresses_and_ports() {
        for (text, host, port) in [
            ("127.0.0.1:9092", "127.0.0.1", 9092),
            ("broker-1.example:19092", "broker-1.example", 19092),
            ("[::1]:0", "::1", 0),
        ] {
            let parsed = parse(text).expect(text);
            assert_eq!((parsed.host.as_str(), parsed.port), (host, port));
            assert_eq!(parsed.to_string(), text);
        }
    }

    fn brokers(text: &str) -> Result<String, String> {
        let Brokers(brokers) = parse_brokers(text)?;
        let brokers: Vec<_> = brokers.iter().map(ToString::to_string).collect();
        Ok(brokers.join(" "))
    }

    #[test]
    fn a_broker_may_leave_out_its_port() {
        assert_eq!(brokers("localhost"), Ok(String::from("localhost:9092")));
        assert_eq!(brokers("[::1]"), Ok(String::from("[::1]:9092")));
    }

    #[test]
    fn lists_of_brokers_as_other_clients_take_them() {
        for text in [
            "a:1,b",
            "a:1, b:9092",
            "PLAINTEXT://a:1,PLAINTEXT://b:9092",
            "plaintext://a:1, EXTERNAL://b/",
            " a:1 , b , ",
            "\"a:1,b\"",
            "a:1\r\nb\r\n",
            "\u{feff}a:1,b\n",
            "[\"a:1\", \"b\"]",
            "bootstrap.servers=a:1,b",
            "metadata.broker.list = a:1,b\r\n",
        ] {
            assert_eq!(brokers(text), Ok(String::from("a:1 b:9092")), "{text:?}");
        }
        for (text, says) in [
            ("", "names no broker"),
            (" , ", "names no broker"),
            ("a:1,b:x", "`x` is not a port"),
            ("a:1,:2", "`:2`: the host is missing"),
            ("SASL_SSL://a:1", "does not select TLS or SASL"),
            ("http://a:8080", "the port for Kafka clients"),
            ("a:1,::1", "needs brackets"),
        ] {
            let error = brokers(text).expect_err(text);
            assert!(error.contains(says), "{text:?}: {error}");
        }
    }

    #[test]
    fn invalid_addresses_are_rejected() {
        for text in [
            "",
            "localhost",
            ":9092",
            "localhost:",
            "localhost:70000",
            "::1:9092",
            "[::1:9092",
            "[::1]9092",
            "http://localhost:9092",
            "a b:1",
        ] {
            assert!(parse(text).is_err(), "{text:?} was accepted");
        }
    }
}
