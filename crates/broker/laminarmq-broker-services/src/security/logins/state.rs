//! What all logins of a node share.

use super::failures::Failures;
use super::logouts::Logouts;
use super::passwords::Passwords;
use super::tokens::Tokens;
use laminarmq_broker_node::config::SecurityConfig;
use laminarmq_security::random;
use laminarmq_security::sasl::Mechanism;
use tokio::sync::watch;

#[derive(Debug)]
pub struct Logins {
    pub(super) passwords: Passwords,
    pub(super) tokens: Option<Tokens>,
    pub(super) failures: Failures,
    pub(super) logouts: Logouts,
    /// Used until the cluster has a decoy key.
    pub(super) decoy_key: [u8; 32],
    /// Spares the connections the other changes of the metadata.
    pub(super) users_changed: watch::Sender<()>,
}

impl Logins {
    pub fn new(config: &SecurityConfig) -> Result<Self, String> {
        Ok(Self {
            passwords: Passwords::new(),
            tokens: config
                .oauth
                .as_ref()
                .map(|it| Tokens::new(it, &config.jwks_login))
                .transpose()?,
            failures: Failures::new(config.failed_logins_per_minute),
            logouts: Logouts::default(),
            decoy_key: random(),
            users_changed: watch::Sender::new(()),
        })
    }

    pub fn mechanisms(&self) -> Vec<Mechanism> {
        let is_on = |it: &Mechanism| *it != Mechanism::OAuthBearer || self.tokens.is_some();
        Mechanism::ALL.into_iter().filter(is_on).collect()
    }
}
