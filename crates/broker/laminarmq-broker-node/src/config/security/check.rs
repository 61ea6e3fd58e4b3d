//! Rejects security settings that contradict each other or would have no effect: a broker must never be less secure than its
//! operator believes.

use super::{AclMode, Certificates, JwksLogin, OAuthConfig, SecurityConfig, SecurityProtocol};
use crate::config::BrokerConfig;
use std::net::IpAddr;
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);
/// Apple's systems reject server certificates that are valid for longer.
const LIFETIME_MAX: Duration = Duration::from_secs(825 * 24 * 3600);

/// Each handshake sends all of them.
const NAMES_MAX: usize = 64;

/// What a setting needs to have an effect.
#[derive(Debug, Clone, Copy)]
enum Need {
    Tls,
    Managed,
    Ssl,
    Sasl,
    Logins,
    ClientCa,
    Security,
    Cluster,
    Http,
    Anonymous,
    JwksUrl,
    JwksTls,
    JwksCertificate,
}

impl Need {
    fn is_met(self, config: &BrokerConfig) -> bool {
        match self {
            Self::Tls => config.has_tls(),
            Self::Managed => matches!(
                config.security.certificates,
                Some(Certificates::Managed { .. })
            ),
            Self::Ssl => config.any_protocol(|it| it == SecurityProtocol::Ssl),
            Self::Sasl => config.has_sasl(),
            Self::Logins => config.has_logins(),
            Self::ClientCa => config.security.client_ca.is_some(),
            Self::Security => config.is_secured(),
            Self::Cluster => config.cluster.is_some() || config.join.is_some(),
            Self::Http => config.http.is_some(),
            Self::Anonymous => config.any_protocol(|it| !config.has_logins_with(it)),
            Self::JwksUrl => {
                config.security.has_jwks_at("https://") || config.security.has_jwks_at("http://")
            }
            Self::JwksTls => config.security.has_jwks_at("https://"),
            Self::JwksCertificate => config.security.jwks_login.cert.is_some(),
        }
    }

    /// What is missing, and the flags that provide it.
    fn explanation(self) -> (&'static str, &'static str) {
        match self {
            Self::Tls => ("no listener has TLS", "--secure or --security ssl"),
            Self::Managed => (
                "the broker makes no certificate",
                "--secure without --tls-cert",
            ),
            Self::Ssl => (
                "only listeners with the protocol ssl ask for certificates, and there is none",
                "--security ssl (for one listener: --security NAME=ssl)",
            ),
            Self::Sasl => ("no listener has SASL", "--secure or --security sasl_ssl"),
            Self::Logins => ("no listener has logins", "--secure or --security sasl_ssl"),
            Self::ClientCa => ("clients have no certificates", "--tls-client-ca"),
            Self::Security => ("all listeners are plaintext", "--secure"),
            Self::Cluster => (
                "this node is in no cluster",
                "--join, --cluster or --cluster-listen",
            ),
            Self::Http => ("the HTTP port is off", "--http HOST:PORT"),
            Self::Anonymous => ("all listeners have logins", "a listener without them"),
            Self::JwksUrl | Self::JwksTls => (
                "the keys of OAuth come from no https:// URL",
                "--oauth-jwks URL",
            ),
            Self::JwksCertificate => ("the key has no certificate", "--oauth-cert"),
        }
    }
}

impl SecurityConfig {
    /// Whether clients without a login are super users. ACLs can then be stored before any listener has logins.
    #[must_use]
    pub fn trusts_anonymous(&self) -> bool {
        self.super_users.contains("ANONYMOUS")
    }

    /// The flags that differ from their defaults, with what they need.
    fn needs(&self) -> impl Iterator<Item = (&'static str, Need)> {
        let default = Self::default();
        let has_files = matches!(self.certificates, Some(Certificates::Files { .. }));
        let has_names = !self.certificate_names.is_empty();
        let has_rules = self.principal_rules != default.principal_rules;
        let has_super_users = self.super_users != default.super_users;
        let has_failures = self.failed_logins_per_minute != default.failed_logins_per_minute;
        let has_password = self.admin_password_file.is_some();
        let has_token = self.join_token_file.is_some();
        let has_secret = self.cluster_secret_file.is_some();
        let is_logging = self.acl_mode == AclMode::Log;
        let JwksLogin {
            token_file,
            cert,
            key,
        } = &self.jwks_login;
        [
            (has_files, "--tls-cert", Need::Tls),
            (has_names, "--certificate-names", Need::Managed),
            (self.client_ca.is_some(), "--tls-client-ca", Need::Ssl),
            (has_rules, "--tls-principal-rules", Need::ClientCa),
            (has_password, "--admin-password-file", Need::Sasl),
            (self.oauth.is_some(), "--oauth-jwks", Need::Sasl),
            (self.session_max.is_some(), "--session-max", Need::Sasl),
            (has_failures, "--failed-logins", Need::Logins),
            (is_logging, "--acl-mode log", Need::Logins),
            (
                self.acl_mode == AclMode::AllowIfNone,
                "--acl-mode allow-if-none",
                Need::Logins,
            ),
            (
                has_super_users && !self.trusts_anonymous(),
                "--super-users",
                Need::Logins,
            ),
            (
                self.external_admin && !self.trusts_anonymous(),
                "--external-admin",
                Need::Logins,
            ),
            (self.open_metrics, "--open-metrics", Need::Security),
            (self.open_http, "--open-http", Need::Security),
            (self.open_http, "--open-http", Need::Http),
            (self.end_logins, "--end-logins", Need::Anonymous),
            (token_file.is_some(), "--oauth-token-file", Need::JwksUrl),
            (cert.is_some(), "--oauth-cert", Need::JwksTls),
            (key.is_some(), "--oauth-key", Need::JwksCertificate),
            (has_token, "--join-token-file", Need::Security),
            (has_token, "--join-token-file", Need::Cluster),
            (has_secret, "--cluster-secret-file", Need::Security),
            (has_secret, "--cluster-secret-file", Need::Cluster),
        ]
        .into_iter()
        .filter_map(|(is_set, flag, need)| is_set.then_some((flag, need)))
    }

    fn has_jwks_at(&self, scheme: &str) -> bool {
        self.oauth
            .as_ref()
            .is_some_and(|it| it.jwks.to_ascii_lowercase().starts_with(scheme))
    }

    fn check_values(&self) -> Result<(), String> {
        if self.session_max.is_some_and(|it| it < SECOND) {
            return Err("--session-max must be at least 1s".to_owned());
        }
        if self.connections_per_address == Some(0) {
            return Err("--connections-per-address must be at least 1".to_owned());
        }
        if self.failed_logins_per_minute == 0 {
            return Err("--failed-logins must be at least 1".to_owned());
        }
        if self.certificate_names.len() > NAMES_MAX {
            return Err(format!(
                "--certificate-names has more than {NAMES_MAX} names"
            ));
        }
        if let Some(name) = self.certificate_names.iter().find(|it| !is_host(it)) {
            return Err(format!(
                "--certificate-names: {name:?} is neither a host name nor an IP address; write it without a port"
            ));
        }
        self.oauth.as_ref().map_or(Ok(()), OAuthConfig::check)
    }
}

/// The lengths are those of DNS.
fn is_host(name: &str) -> bool {
    let is_allowed = |it: u8| it.is_ascii_alphanumeric() || matches!(it, b'-' | b'_');
    let is_label = |it: &str| (1..=63).contains(&it.len()) && it.bytes().all(is_allowed);
    name.parse::<IpAddr>().is_ok() || (name.len() <= 253 && name.split('.').all(is_label))
}

impl OAuthConfig {
    fn check(&self) -> Result<(), String> {
        let texts = [
            (&self.jwks, "--oauth-jwks", "the keys of the provider"),
            (
                &self.issuer,
                "--oauth-issuer",
                "the claim `iss` of its tokens",
            ),
            (
                &self.audience,
                "--oauth-audience",
                "the claim `aud` of tokens for this cluster, or `none` if they have none",
            ),
            (
                &self.user_claim,
                "--oauth-user-claim",
                "the claim with the user's name",
            ),
        ];
        if let Some((_, flag, what)) = texts.iter().find(|(text, ..)| text.trim().is_empty()) {
            return Err(format!("OAuth also needs {flag}, with {what}"));
        }
        if self.ca.is_some() && !self.jwks.to_ascii_lowercase().starts_with("https://") {
            return Err(
                "--oauth-ca has no effect, because --oauth-jwks is no https:// URL; remove it"
                    .to_owned(),
            );
        }
        Ok(())
    }
}

impl BrokerConfig {
    /// Returns a human-readable error with the fix.
    pub(crate) fn check_security(&self) -> Result<(), String> {
        self.check_protocols()?;
        self.check_certificates()?;
        if let Some((flag, need)) = self.security.needs().find(|(_, it)| !it.is_met(self)) {
            let (missing, fix) = need.explanation();
            return Err(format!(
                "{flag} has no effect, because {missing}; add {fix}, or remove {flag}"
            ));
        }
        self.security.check_values()
    }

    fn check_protocols(&self) -> Result<(), String> {
        let names: Vec<_> = self.listeners().into_iter().map(|it| it.name).collect();
        let mut named = self.security.listener_protocols.iter();
        let Some((name, protocol)) = named.find(|(name, _)| !names.contains(name)) else {
            return Ok(());
        };
        Err(match names.join(", ").as_str() {
            "" => format!(
                "--security names the listener `{name}`, and the only listener has no name; write --security {protocol}"
            ),
            all => format!(
                "--security names the listener `{name}`, and --listen has only {all}; use one of these names"
            ),
        })
    }

    fn check_certificates(&self) -> Result<(), String> {
        let problem = match self.security.certificates {
            None if self.has_tls() => {
                "TLS needs a certificate; add --tls-cert and --tls-key, or --secure for one that the broker makes"
            }
            Some(Certificates::Managed { .. }) if !self.has_tls() => {
                "--secure contradicts --security, which leaves no listener with TLS; remove one of them"
            }
            Some(Certificates::Managed { lifetime })
                if !(SECOND..=LIFETIME_MAX).contains(&lifetime) =>
            {
                "--certificate-lifetime must be between 1s and 825d"
            }
            _ => return Ok(()),
        };
        Err(problem.to_owned())
    }
}
