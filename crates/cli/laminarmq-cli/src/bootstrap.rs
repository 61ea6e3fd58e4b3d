//! The bootstrap brokers of a command with their source, and the error if none of them can be reached.

use std::fmt;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use laminarmq_client::{BrokerAddress, Client, ClientError, ClientOptions, Security, clock};
use laminarmq_control::LocalBrokers;
use laminarmq_query::quoting::shell_word;
use laminarmq_text::failure::Failure;
use laminarmq_text::output;

use super::login::{self, Layers, Settings};
use crate::values::address::{Brokers, KAFKA_PORT};

/// Maximum number of brokers of this machine that an error names.
const LOCAL_BROKERS_SHOWN: usize = 5;

/// The pause between two attempts of a command that waits for a cluster.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(250);

#[derive(Debug, Clone)]
pub(super) struct Bootstrap {
    /// Never empty.
    pub(super) addresses: Vec<BrokerAddress>,
    pub(super) source: Source,
    /// The login of a profile that has all of the addresses.
    pub(super) saved: Settings,
    pub(super) security: Security,
    /// How long to wait for brokers that have not started yet.
    pub(super) wait: Duration,
}

#[derive(Debug, Clone)]
pub(super) enum Source {
    /// The flag or variable of this name.
    Addresses(&'static str),
    Profile {
        name: String,
        /// A flag or variable. `None`: it is the current profile.
        selected_by: Option<&'static str>,
    },
    Default,
}

impl Bootstrap {
    pub(super) fn new(addresses: Vec<BrokerAddress>, source: Source) -> Self {
        Self {
            addresses,
            source,
            saved: Settings::default(),
            security: Security::default(),
            wait: Duration::ZERO,
        }
    }

    /// Decides TLS and login. A profile takes precedence over variables only if a flag has selected it, as its brokers do.
    pub(super) fn secure(mut self, flags: Layers, variables: Layers) -> Result<Self, Failure> {
        let saved = Layers::of(std::mem::take(&mut self.saved))?;
        let mut layers = match self.source {
            Source::Profile {
                selected_by: Some(name),
                ..
            }
            | Source::Addresses(name)
                if name.starts_with('-') =>
            {
                flags.then(saved).then(variables)
            }
            _ => flags.then(variables).then(saved),
        };
        if let Some(local) = login::local(&self.addresses)?
            && let Some(Brokers(addresses)) =
                layers.add_local(local, matches!(self.source, Source::Default))?
        {
            self.addresses = addresses;
        }
        self.security = layers.security()?;
        Ok(self)
    }

    /// Creates a client; at least one of the brokers has responded.
    pub(super) async fn connect(&self, options: ClientOptions) -> Result<Client, Failure> {
        let connect = || Client::connect(&self.addresses, self.options(&options));
        let is_unreachable = |result: &Result<Client, ClientError>| {
            matches!(result, Err(ClientError::Unreachable { .. }))
        };
        let deadline = clock::now() + self.wait;
        let mut connected = connect().await;
        if is_unreachable(&connected) && !self.wait.is_zero() {
            let seconds = self.wait.as_secs();
            output::note(format_args!("waiting up to {seconds}s for {self}"));
            while is_unreachable(&connected) && clock::now() < deadline {
                clock::pause(RETRY_PAUSE).await;
                connected = connect().await;
            }
        }
        connected.map_err(|error| self.explain(error.into()))
    }

    pub(super) fn options(&self, others: &ClientOptions) -> ClientOptions {
        ClientOptions {
            security: self.security.clone(),
            ..others.clone()
        }
    }

    /// Whether all brokers of `other` are among these, so that both lead to the same cluster.
    pub(super) fn includes(&self, other: &Self) -> bool {
        other.addresses.iter().all(|it| self.addresses.contains(it))
    }

    /// Adds the source of the address and the next step, if `failure` is that one of these brokers cannot be reached.
    pub(super) fn explain(&self, failure: Failure) -> Failure {
        match failure.cause() {
            Some(ClientError::Unreachable { broker, kind, reason })
                if self.addresses.contains(broker) =>
            {
                self.unreachable(broker, *kind, reason, &LocalBrokers::find())
            }
            Some(ClientError::Security { .. }) if self.source.flag() == "--to-brokers" => failure.also(
                "the destination takes --to-user, --to-password-file, --to-tls-ca, --to-security and --to-command-config",
            ),
            _ => failure,
        }
    }

    /// The brokers of this machine are only named: a command never turns to a broker that the user has not chosen.
    fn unreachable(
        &self,
        broker: &BrokerAddress,
        kind: ErrorKind,
        reason: &str,
        local: &LocalBrokers,
    ) -> Failure {
        let failure = Failure::failed(format_args!(
            "cannot reach {broker}{}",
            self.source.suffix()
        ));
        let flag = self.source.flag();
        if local.addresses.iter().any(|it| is_same(broker, *it)) {
            let cause = if kind == ErrorKind::ConnectionRefused {
                "is still starting"
            } else {
                "does not respond, or too many clients wait at its limit of connections"
            };
            return failure.hint(format_args!(
                "{reason}; the broker with this address {cause}: check its log"
            ));
        }
        if let Source::Profile { name, .. } = &self.source {
            let hint = format_args!(
                "{reason}; check that the cluster is running, or name another with {flag} HOST:PORT; \
                 `laminarmq profile list` lists all profiles"
            );
            return failure.hint(hint).detail("profile", name.as_str().into());
        }
        if !is_this_machine(broker) {
            return failure.hint(format_args!(
                "{reason}; check that the broker is running, or name another with {flag} HOST:PORT"
            ));
        }
        // The usual port may be a guess. Any other port was chosen, so only the host can be wrong.
        let is_candidate = |it: &&SocketAddr| [KAFKA_PORT, it.port()].contains(&broker.port);
        let candidates = local
            .addresses
            .iter()
            .filter(is_candidate)
            .take(LOCAL_BROKERS_SHOWN);
        let candidates: Vec<_> = candidates.map(SocketAddr::to_string).collect();
        failure.hint(match (&candidates[..], &self.source) {
            ([], _) if local.has_unbound && broker.port == KAFKA_PORT => format!(
                "a broker of this machine is still starting; check its log, then name its address with {flag} HOST:PORT"
            ),
            ([], Source::Default) => String::from(
                "is the broker running? start one with `laminarmq serve`, or name its address with -b HOST:PORT",
            ),
            ([], _) => String::from("is the broker running? start one with `laminarmq serve`"),
            ([one], Source::Default) => format!(
                "a broker of this machine has the address {one}; add `-b {word}`, or save it for all commands with \
                 `laminarmq profile create local -b {word} --use`",
                word = shell_word(one)
            ),
            ([one], _) => format!("a broker of this machine has the address {one}; use `{flag} {}`", shell_word(one)),
            (all, _) => format!(
                "brokers of this machine have the addresses {}; name one, as in `{flag} {}`",
                all.join(", "),
                shell_word(&all[0])
            ),
        })
    }
}

impl fmt::Display for Bootstrap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", join(&self.addresses), self.source.suffix())
    }
}

impl Source {
    /// The text after an address in messages. It is empty if the command line shows the source.
    fn suffix(&self) -> String {
        match self {
            Self::Profile { name, selected_by } => match selected_by {
                None => format!(" (the current profile `{name}`)"),
                Some(flag) if flag.starts_with('-') => format!(" (profile `{name}`)"),
                Some(variable) => format!(" (profile `{name}`, from {variable})"),
            },
            Self::Addresses(name) if !name.starts_with('-') => format!(" (from {name})"),
            Self::Addresses(_) | Self::Default => String::new(),
        }
    }

    /// The flag for other addresses.
    fn flag(&self) -> &'static str {
        match self {
            Self::Addresses(name)
            | Self::Profile {
                selected_by: Some(name),
                ..
            } if name.starts_with("--to-") => "--to-brokers",
            _ => "-b",
        }
    }
}

/// Formats addresses as `-b` takes them.
pub(super) fn join(addresses: &[BrokerAddress]) -> String {
    let addresses: Vec<_> = addresses.iter().map(ToString::to_string).collect();
    addresses.join(",")
}

pub(super) fn is_this_machine(broker: &BrokerAddress) -> bool {
    let is_own = |ip: IpAddr| ip.is_loopback() || ip.is_unspecified();
    broker.host.eq_ignore_ascii_case("localhost") || broker.host.parse().is_ok_and(is_own)
}

fn is_same(broker: &BrokerAddress, local: SocketAddr) -> bool {
    let is_same_host = match broker.host.parse::<IpAddr>() {
        Ok(ip) => ip == local.ip(),
        Err(_) => is_this_machine(broker) && local.ip() == IpAddr::from([127, 0, 0, 1]),
    };
    is_same_host && broker.port == local.port()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::values::address;

    /// In `local`, `?` stands for a broker without an address.
    fn error(broker: &str, source: Source, local: &[&str]) -> String {
        let addresses = vec![address::parse_for_client(broker).unwrap()];
        let local = LocalBrokers {
            addresses: local.iter().filter_map(|it| it.parse().ok()).collect(),
            has_unbound: local.contains(&"?"),
        };
        let bootstrap = Bootstrap::new(addresses, source);
        let failure = bootstrap.unreachable(
            &bootstrap.addresses[0],
            ErrorKind::ConnectionRefused,
            "refused",
            &local,
        );
        failure.render(false).unwrap()
    }

    #[test]
    fn starting_a_broker_is_advised_only_if_none_can_be_meant() {
        let flag = || Source::Addresses("-b");
        let (node, other_port) = ("10.0.0.1:9092", "127.0.0.1:19092");
        for (broker, source, local, says) in [
            (
                "127.0.0.1:9092",
                Source::Default,
                &[][..],
                "`laminarmq serve`, or name its address with -b",
            ),
            (
                "127.0.0.1:9092",
                Source::Default,
                &[node],
                "profile create local -b 10.0.0.1:9092 --use",
            ),
            (
                "127.0.0.1:9092",
                Source::Default,
                &[other_port],
                "add `-b 127.0.0.1:19092`",
            ),
            (
                "127.0.0.1:9092",
                Source::Default,
                &[node, other_port],
                "10.0.0.1:9092, 127.0.0.1:19092; name one",
            ),
            (
                "127.0.0.1:9092",
                Source::Default,
                &["127.0.0.1:9092"],
                "still starting",
            ),
            ("localhost:19092", flag(), &[other_port], "still starting"),
            ("localhost:9092", flag(), &[node], "use `-b 10.0.0.1:9092`"),
            (
                "localhost:9092",
                Source::Addresses("--to-brokers"),
                &[node],
                "use `--to-brokers 10.0.0.1:9092`",
            ),
            ("localhost:9092", flag(), &["?"], "still starting"),
            ("localhost:7", flag(), &[node], "`laminarmq serve`"),
            (
                "kafka:9092",
                flag(),
                &[node],
                "refused; check that the broker is running",
            ),
        ] {
            let error = error(broker, source, local);
            assert!(error.contains(says), "{error}");
            assert_eq!(error.contains("serve"), says.contains("serve"), "{error}");
        }
    }
}
