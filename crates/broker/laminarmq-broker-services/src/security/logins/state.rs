//! What all logins of a node share.

use super::failures::Failures;
use super::passwords::Passwords;
use super::tokens::Tokens;
use laminarmq_broker_node::config::SecurityConfig;
use laminarmq_metadata::{Credentials, Logouts};
use laminarmq_security::random;
use laminarmq_security::sasl::Mechanism;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, OnceLock};
use tokio::sync::watch;

#[derive(Debug)]
pub struct Logins {
    pub(super) passwords: Passwords,
    pub(super) tokens: Option<Tokens>,
    pub(super) failures: Failures,
    /// The logouts that this process has received. They apply at once, also if the metadata cannot store them.
    logouts: Mutex<Logouts>,
    /// The credentials of the users in this node's settings. They are set before the first client is served.
    pub(super) configured: OnceLock<BTreeMap<String, Credentials>>,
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
            logouts: Mutex::default(),
            configured: OnceLock::new(),
            decoy_key: random(),
            users_changed: watch::Sender::new(()),
        })
    }

    pub(super) fn logouts(&self) -> MutexGuard<'_, Logouts> {
        self.logouts.lock().expect("no holder panics")
    }

    pub fn mechanisms(&self) -> Vec<Mechanism> {
        let is_on = |it: &Mechanism| *it != Mechanism::OAuthBearer || self.tokens.is_some();
        Mechanism::ALL.into_iter().filter(is_on).collect()
    }
}
