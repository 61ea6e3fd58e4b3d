//! The settings of TLS and logins that depend on each other. The broker validates the result.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use laminarmq_broker::{BrokerConfig, Certificates, OAuthConfig, SecurityProtocol};
use laminarmq_cli::values::typed;

use super::listeners;

const LIFETIME_DEFAULT: Duration = Duration::from_secs(90 * 24 * 3600);
/// The type of a principal, as Kafka writes it before a name.
const USER: &str = "User:";

#[derive(Debug, Clone, Default)]
pub(crate) struct SecuritySettings {
    pub(crate) is_secure: bool,
    pub(super) protocols: Protocols,
    pub(super) cert: Option<PathBuf>,
    pub(super) key: Option<PathBuf>,
    pub(super) lifetime: Option<Duration>,
    pub(super) oauth: OAuthSettings,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct OAuthSettings {
    pub(super) jwks: Option<String>,
    pub(super) issuer: Option<String>,
    pub(super) audience: Option<String>,
    pub(super) user_claim: Option<String>,
    pub(super) ca: Option<PathBuf>,
}

/// The setting `security`.
#[derive(Debug, Clone, Default)]
pub(crate) struct Protocols {
    default: Option<SecurityProtocol>,
    /// By the names of listeners, in lower case.
    named: BTreeMap<String, SecurityProtocol>,
}

impl SecuritySettings {
    /// Completes the configuration of a broker that has its listeners.
    ///
    /// # Errors
    ///
    /// Names the setting to add or remove.
    pub(super) fn assemble(&self, broker: &mut BrokerConfig) -> Result<(), String> {
        let mut named = self.protocols.named.clone();
        for listener in broker.listeners() {
            let Some(implied) = listeners::secure_protocol(&listener.name) else {
                continue;
            };
            let protocol = *named.entry(listener.name).or_insert(implied);
            if protocol != implied {
                return Err(format!(
                    "`security` gives the listener `{implied}` the protocol {protocol}; give the listener another name"
                ));
            }
        }
        let security = &mut broker.security;
        let of_secure = self.is_secure.then_some(SecurityProtocol::SaslSsl);
        security.protocol = self.protocols.default.or(of_secure);
        security.listener_protocols = named;
        security.certificates = self.certificates()?;
        security.oauth = self.oauth.assemble();
        Ok(())
    }

    fn certificates(&self) -> Result<Option<Certificates>, String> {
        let problem = match (self.cert.clone(), self.key.clone(), self.lifetime) {
            (Some(_), None, _) => "`tls-cert` needs `tls-key`, which may name the same file",
            (None, Some(_), _) => "`tls-key` needs `tls-cert`, which may name the same file",
            (Some(cert), Some(key), None) => return Ok(Some(Certificates::Files { cert, key })),
            (None, None, lifetime) if self.is_secure => {
                let lifetime = lifetime.unwrap_or(LIFETIME_DEFAULT);
                return Ok(Some(Certificates::Managed { lifetime }));
            }
            (None, None, None) => return Ok(None),
            (.., Some(_)) => {
                "`certificate-lifetime` has an effect only with `secure` and without `tls-cert`; remove it"
            }
        };
        Err(String::from(problem))
    }
}

impl OAuthSettings {
    fn assemble(&self) -> Option<OAuthConfig> {
        let it = self.clone();
        (it != Self::default()).then(|| OAuthConfig {
            jwks: it.jwks.unwrap_or_default(),
            issuer: it.issuer.unwrap_or_default(),
            audience: it.audience.unwrap_or_default(),
            user_claim: it.user_claim.unwrap_or_else(|| String::from("sub")),
            ca: it.ca,
        })
    }
}

impl Protocols {
    /// Parses a list of `PROTOCOL` and `NAME=PROTOCOL`, or `NAME:PROTOCOL` as in Kafka's `listener.security.protocol.map`.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let sides: Vec<_> = text.split(['=', ':']).map(str::trim).collect();
        let mut all = Self::default();
        for item in typed::items(&sides.join("=")) {
            let (name, protocol) = item.split_once('=').unwrap_or(("", item));
            let protocol = protocol.parse()?;
            let (before, whom) = match name.to_ascii_lowercase() {
                name if name.is_empty() => (all.default.replace(protocol), "all listeners"),
                lower => (all.named.insert(lower, protocol), name),
            };
            if let Some(before) = before.filter(|before| *before != protocol) {
                return Err(format!(
                    "it has both {before} and {protocol} for {whom}; a listener has one protocol, written as NAME=PROTOCOL"
                ));
            }
        }
        match all.text() {
            Some(_) => Ok(all),
            None => Err(String::from(
                "it names no protocol (want sasl_ssl, for example)",
            )),
        }
    }

    pub(super) fn text(&self) -> Option<String> {
        let named = self.named.iter().map(|(name, it)| format!("{name}={it}"));
        let all: Vec<_> = self
            .default
            .iter()
            .map(ToString::to_string)
            .chain(named)
            .collect();
        (!all.is_empty()).then(|| all.join(","))
    }
}

/// Parses names with or without `User:`. Semicolons separate them, as in Kafka; so do commas, except within the subject of a
/// certificate.
pub(super) fn parse_users(text: &str) -> Result<BTreeSet<String>, String> {
    let mut names: Vec<String> = Vec::new();
    for item in text.split([';', '\n']) {
        let mut is_in_subject = false;
        for part in item.split(',') {
            let cleaned = typed::clean(part);
            let prefix = cleaned.get(..USER.len());
            let has_type = prefix.is_some_and(|it| it.eq_ignore_ascii_case(USER));
            let name = if has_type {
                cleaned[USER.len()..].trim()
            } else {
                cleaned
            };
            match names.last_mut() {
                Some(subject)
                    if is_in_subject
                        && !has_type
                        && (name.contains('=') || subject.ends_with('\\')) =>
                {
                    // Subjects are compared in the form of RFC 2253, which has no space after a separator.
                    let rest = if subject.ends_with('\\') {
                        part.trim_end()
                    } else {
                        name
                    };
                    *subject = format!("{subject},{rest}");
                }
                _ if name.is_empty() => {}
                _ if name == "*" => {
                    return Err(String::from(
                        "`*` is no user; `acl-mode` log allows every request",
                    ));
                }
                _ => {
                    is_in_subject = name.contains('=');
                    names.push(name.to_owned());
                }
            }
        }
    }
    Ok(names.into_iter().collect())
}

pub(super) fn write_users(users: &BTreeSet<String>) -> String {
    let all: Vec<_> = users.iter().map(|name| format!("{USER}{name}")).collect();
    all.join(";")
}

/// Parses a URL or a path. No error repeats it.
pub(super) fn parse_location(text: &str) -> Result<String, String> {
    let authority = text
        .split_once("://")
        .and_then(|(_, rest)| rest.split('/').next());
    let problem = match authority {
        Some(authority) if authority.contains('@') => {
            "the URL has a login; give one that needs none, or a file"
        }
        None if text.is_empty() => "it is empty",
        _ if text.starts_with('{') => "this is JSON; save it, and give the path of the file",
        _ => return Ok(text.to_owned()),
    };
    Err(String::from(problem))
}

#[cfg(test)]
mod tests {
    use clap::{Args as _, Command, FromArgMatches as _};

    use super::*;
    use crate::config::{Resolved, ServeFlags};

    fn load(line: &str) -> Result<BrokerConfig, String> {
        let command = ServeFlags::augment_args(Command::new("serve"));
        let matches = command.try_get_matches_from(["serve"].into_iter().chain(line.split(' ')));
        let flags = ServeFlags::from_arg_matches(&matches.map_err(|it| it.to_string())?).unwrap();
        let resolved = Resolved::from_layers(&flags, &Default::default(), None);
        let resolved = resolved.and_then(|it| it.check_secret_files().map(|()| it));
        let broker = resolved
            .map_err(|it| it.render(false).unwrap())?
            .settings
            .broker;
        broker.validate().map_err(|it| it.to_string())?;
        Ok(broker)
    }

    #[test]
    fn protocols_have_the_spellings_of_kafka_and_of_flags() {
        for text in [
            "sasl_ssl,a=plaintext",
            "SASL_SSL, A:PLAINTEXT",
            "a = plaintext; sasl-tls\r\n",
        ] {
            let parsed = Protocols::parse(text).unwrap().text();
            assert_eq!(parsed.as_deref(), Some("sasl_ssl,a=plaintext"), "{text:?}");
        }
        for text in [
            "",
            "sasl",
            "ssl,plaintext",
            "a=ssl,A=plaintext",
            "a=",
            "=ssl=a",
        ] {
            assert!(Protocols::parse(text).is_err(), "{text:?}");
        }
        let named = load("--listen PLAINTEXT://a:1,SASL_PLAINTEXT://a:2").unwrap();
        assert_eq!(
            named.security.protocol_of("plaintext"),
            SecurityProtocol::Plaintext
        );
        assert!(named.has_sasl());
        let own = load("--secure --tls-cert a.pem --tls-key a.key").unwrap();
        assert!(
            own.has_sasl() && matches!(own.security.certificates, Some(Certificates::Files { .. }))
        );
    }

    #[test]
    fn subjects_of_certificates_keep_their_commas() {
        for (text, users) in [
            ("User:b; user:a;", &["a", "b"][..]),
            ("a, b,User:c", &["a", "b", "c"][..]),
            ("User:CN=a, O=x\\, y;b", &["CN=a,O=x\\, y", "b"][..]),
            ("CN=a,O=x,User:CN=b,c", &["CN=a,O=x", "CN=b", "c"][..]),
        ] {
            assert_eq!(Vec::from_iter(parse_users(text).unwrap()), users);
        }
        assert!(parse_users("User:*").is_err());
    }

    #[test]
    fn settings_that_contradict_or_have_no_effect_are_errors_with_the_fix() {
        for (line, says) in [
            (
                "--security ssl",
                "add --tls-cert and --tls-key, or --secure",
            ),
            ("--secure --tls-cert a.pem", "needs `tls-key`"),
            ("--secure --tls-key a.key", "needs `tls-cert`"),
            (
                "--tls-cert a.pem --tls-key a.key",
                "--tls-cert has no effect",
            ),
            (
                "--secure --security plaintext",
                "--secure contradicts --security",
            ),
            ("--secure --tls-client-ca a.pem", "add --security ssl"),
            (
                "--secure --tls-principal-rules RULE:x",
                "add --tls-client-ca",
            ),
            ("--admin-password-file a.txt", "no listener has SASL"),
            (
                "--secure --security ssl --acl-mode log",
                "no listener has logins",
            ),
            ("--super-users a", "no listener has logins"),
            ("--oauth-jwks a", "no listener has SASL"),
            (
                "--secure --oauth-jwks a --oauth-issuer b",
                "needs --oauth-audience",
            ),
            ("--secure --oauth-user-claim a", "needs --oauth-jwks"),
            ("--secure --security a=ssl", "write --security ssl"),
            (
                "--secure --listen a://h:1,b://h:2 --security c=ssl",
                "has only a, b",
            ),
            (
                "--listen SSL://h:1 --security ssl=plaintext",
                "another name",
            ),
            ("--listen SSL://h:1", "TLS needs a certificate"),
            ("--join h:1 --join-token-file a.token", "add --secure"),
            ("--secure --cluster-secret-file a.secret", "in no cluster"),
            ("--certificate-lifetime 1d", "only with `secure`"),
            ("--secure --certificate-names a:1", "without a port"),
            ("--audit-log --secure", "the path is missing"),
        ] {
            let error = load(line).expect_err(line);
            assert!(error.contains(says), "{line}: {error}");
        }
    }

    #[test]
    fn no_error_repeats_a_secret_that_was_given_instead_of_its_file() {
        for line in [
            "--admin-password-file hunter2",
            "--admin-password-file -hunter2",
            "--admin-password-file=--hunter2",
            "--admin-password-file $hunter2",
            "--admin-password-file /hunter2",
            "--join h:1 --join-token-file a/hunter2.b",
            "--tls-cert a.pem --tls-key -----BEGIN\nhunter2",
            "--tls-key a.key --tls-cert -----BEGIN\nhunter2",
            "--oauth-jwks https://a:hunter2@localhost/keys",
        ] {
            let error = load(&format!("--secure {line}")).expect_err(line);
            assert!(!error.contains("hunter2"), "{error}");
        }
    }
}
