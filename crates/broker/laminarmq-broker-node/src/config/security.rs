//! Settings of TLS, logins and authorization.

mod check;
mod derived;

pub use laminarmq_control::SecurityProtocol;
use laminarmq_metadata::USER_NAME_BYTES_MAX;
use laminarmq_security::Secret;
use laminarmq_types::access::OPERATOR_PREFIX;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

/// Where the certificate for clients and HTTP comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Certificates {
    /// The cluster has its own certificate authority, and each node renews its certificate.
    Managed {
        /// How long a node's certificate is valid.
        lifetime: Duration,
    },
    /// PEM files, which are read again when they change.
    Files {
        /// The certificate and its chain, in any order.
        cert: PathBuf,
        /// The private key.
        key: PathBuf,
    },
}

/// Logins with the tokens of an OAuth 2 provider.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OAuthConfig {
    /// The URL or the file with the provider's keys, as a JSON Web Key Set.
    pub jwks: String,
    /// The required claim `iss`.
    pub issuer: String,
    /// The claim `aud` must have one of these values, which commas separate. `none` accepts tokens without that claim.
    pub audience: String,
    /// The claim with the name of the user. Dots lead to a nested one.
    pub user_claim: String,
    /// The certificate authorities of the URL. `None`: those of the system.
    pub ca: Option<PathBuf>,
}

/// How the broker logs in at the URL of an OAuth provider's keys. Each download reads the files again.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct JwksLogin {
    /// A file with a bearer token.
    pub token_file: Option<PathBuf>,
    /// A client certificate and its chain.
    pub cert: Option<PathBuf>,
    /// Its private key. `None`: it is in `cert`.
    pub key: Option<PathBuf>,
}

/// What happens to a request that the ACLs do not allow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum AclMode {
    /// It is denied.
    #[default]
    Enforce,
    /// It is written to the audit log, and served.
    Log,
    /// It is served if no ACL of any user matches its resource, as with Kafka's `allow.everyone.if.no.acl.found`. Otherwise it is denied.
    AllowIfNone,
}

impl AclMode {
    /// The value of the setting `acl-mode`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Enforce => "enforce",
            Self::Log => "log",
            Self::AllowIfNone => "allow-if-none",
        }
    }
}

/// The passwords of users. `Debug` does not show them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Passwords(#[doc(hidden)] pub BTreeMap<String, Secret>);

impl Passwords {
    /// Adds a user.
    ///
    /// # Errors
    ///
    /// Says what is wrong, without the name and the password.
    pub fn add(&mut self, user: &str, password: &str) -> Result<(), &'static str> {
        let is_valid =
            (1..=USER_NAME_BYTES_MAX).contains(&user.len()) && !user.contains(char::is_control);
        if !is_valid || user.starts_with(OPERATOR_PREFIX) {
            return Err("the name of a user is empty, too long or reserved");
        }
        if password.is_empty() {
            return Err("a password is empty");
        }
        let password = Secret::new(password);
        if *self
            .0
            .entry(user.to_owned())
            .or_insert_with(|| password.clone())
            != password
        {
            return Err("a user has two passwords, but can have only one for all listeners");
        }
        Ok(())
    }
}

/// TLS, logins and authorization. The default has none of them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SecurityConfig {
    /// The protocol of all listeners that are not in `listener_protocols`. `None`: plaintext, unless the data directory has
    /// been secured before; then the broker does not start. Without logins, public addresses are served only if this is
    /// plaintext, or with `open_network`.
    pub protocol: Option<SecurityProtocol>,
    /// The protocols of listeners, by their names.
    pub listener_protocols: BTreeMap<String, SecurityProtocol>,
    /// Needed if a listener has TLS.
    pub certificates: Option<Certificates>,
    /// Further host names and IP addresses for a managed certificate, such as those of a load balancer.
    pub certificate_names: BTreeSet<String>,
    /// The certificate authorities of clients. Listeners with [`SecurityProtocol::Ssl`] then require a certificate.
    pub client_ca: Option<PathBuf>,
    /// How the subject of a client's certificate becomes a user, as Kafka's `ssl.principal.mapping.rules`.
    pub principal_rules: String,
    /// Whether the default of `principal_rules` is meant, although the last start had other rules.
    pub confirms_principal_rules: bool,
    /// The password of the user `admin`, read once in the life of a cluster. `None`: the broker generates one.
    pub admin_password_file: Option<PathBuf>,
    /// With SASL, these users log in on this node with these passwords. A user who is removed from here loses that login.
    pub users: Passwords,
    /// Enables the mechanism OAUTHBEARER.
    pub oauth: Option<OAuthConfig>,
    /// For a URL in [`OAuthConfig::jwks`] that needs a login.
    pub jwks_login: JwksLogin,
    /// Time after which a SASL client must log in again. `None`: only when its token expires.
    pub session_max: Option<Duration>,
    /// Applies only if a listener has logins.
    pub acl_mode: AclMode,
    /// The names of the users to whom ACLs do not apply.
    pub super_users: BTreeSet<String>,
    /// Whether a token or a certificate with the name `admin` logs in as that user. Otherwise it is rejected.
    pub external_admin: bool,
    /// Whether `/metrics` needs no login.
    pub open_metrics: bool,
    /// Whether the HTTP port serves requests without a login or without TLS, as those of `User:ANONYMOUS`.
    pub open_http: bool,
    /// Whether ports without logins serve public addresses too, as they do if `protocol` is plaintext. Unlike that, it
    /// does not open a data directory that was secured.
    pub open_network: bool,
    /// The same for all ports but that of HTTP, of which Kafka's listeners say nothing.
    pub open_listeners: bool,
    /// Whether the broker starts although a listener of its data directory loses its logins.
    pub end_logins: bool,
    /// The file of the audit log. `None`: one in the data directory, if a listener has logins.
    pub audit_log: Option<PathBuf>,
    /// A token with which this node registers its key.
    pub join_token_file: Option<PathBuf>,
    /// A secret with which nodes that start together register their keys.
    pub cluster_secret_file: Option<PathBuf>,
    /// Maximum number of connections from one IP address. `None`: no limit.
    pub connections_per_address: Option<usize>,
    /// Number of failed logins per minute from one IP address, beyond which its logins are slowed down.
    pub failed_logins_per_minute: u32,
}

impl Default for SecurityConfig {
    fn default() -> Self {
        Self {
            protocol: None,
            listener_protocols: BTreeMap::new(),
            certificates: None,
            certificate_names: BTreeSet::new(),
            client_ca: None,
            principal_rules: "DEFAULT".to_owned(),
            confirms_principal_rules: false,
            admin_password_file: None,
            users: Passwords::default(),
            oauth: None,
            jwks_login: JwksLogin::default(),
            session_max: None,
            acl_mode: AclMode::default(),
            super_users: [laminarmq_metadata::ADMIN.to_owned()].into(),
            external_admin: false,
            open_metrics: false,
            open_http: false,
            open_network: false,
            open_listeners: false,
            end_logins: false,
            audit_log: None,
            join_token_file: None,
            cluster_secret_file: None,
            connections_per_address: None,
            failed_logins_per_minute: 60,
        }
    }
}

impl SecurityConfig {
    /// The protocol of the listener with this name.
    #[must_use]
    pub fn protocol_of(&self, listener: &str) -> SecurityProtocol {
        let own = self.listener_protocols.get(listener).copied();
        own.or(self.protocol).unwrap_or_default()
    }
}
