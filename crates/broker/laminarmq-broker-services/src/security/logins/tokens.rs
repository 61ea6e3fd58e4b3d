//! Keeps the keys of the OAuth provider up to date. If they cannot be read, the last ones stay.

use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_broker_node::config::{JwksLogin, OAuthConfig};
use laminarmq_broker_node::limits::security::logins::{
    KEYS_DOWNLOAD_INTERVAL, KEYS_PAUSE_MIN, KEYS_RETRY_INTERVAL,
};
use laminarmq_security::oauth::{KeySet, KeySource, Rules, UrlFiles};
use std::sync::Arc;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

#[derive(Debug)]
pub(super) struct Tokens {
    pub(super) rules: Rules,
    source: KeySource,
    /// `None` until they were read. Each attempt to read them counts as a change.
    pub(super) keys: watch::Sender<Option<Arc<KeySet>>>,
    /// A token was signed by none of the keys, so the provider may have a new one.
    pub(super) wanted: Notify,
}

impl Tokens {
    pub(super) fn new(config: &OAuthConfig, login: &JwksLogin) -> Result<Self, String> {
        let files = UrlFiles {
            ca: config.ca.clone(),
            certificate: login.cert.clone(),
            key: login.key.clone(),
            bearer_token: login.token_file.clone(),
        };
        let source = KeySource::new(&config.jwks, files);
        Ok(Self {
            source: source.map_err(|problem| format!("invalid --oauth-jwks: {problem}"))?,
            rules: Rules {
                issuer: config.issuer.clone(),
                audience: config.audience.clone(),
                user_claim: config.user_claim.clone(),
            },
            keys: watch::Sender::new(None),
            wanted: Notify::new(),
        })
    }

    /// Reads a file for the first time. Unlike a provider that is down, a bad file prevents the start.
    pub(super) async fn load_file(&self) -> Result<(), String> {
        let source = &self.source;
        if !source.is_file() {
            return Ok(());
        }
        let loaded = self.load().await;
        loaded.map_err(|error| format!("cannot use the keys in {source} (--oauth-jwks): {error}"))
    }

    pub(super) async fn refresh(&self) {
        let source = &self.source;
        let mut last = None;
        loop {
            let loaded = self.load().await;
            let is_readable = loaded.is_ok();
            match &loaded {
                _ if last.as_ref() == Some(&loaded) => {}
                Ok(()) => tracing::info!(%source, "read the keys of the OAuth provider"),
                Err(error) => tracing::warn!(
                    %source,
                    error,
                    "cannot use the keys of the OAuth provider, retrying; until then, the keys that were read last apply \
                     (see --oauth-jwks and --oauth-ca)"
                ),
            }
            last = Some(loaded);
            let interval = if is_readable && !source.is_file() {
                KEYS_DOWNLOAD_INTERVAL
            } else {
                KEYS_RETRY_INTERVAL
            };
            pause(KEYS_PAUSE_MIN).await;
            let _ = timeout(interval - KEYS_PAUSE_MIN, self.wanted.notified()).await;
        }
    }

    /// A set without keys is an error, but takes effect: the provider has withdrawn the old ones.
    async fn load(&self) -> Result<(), String> {
        let source = self.source.clone();
        let loaded = blocking(move || source.load()).await;
        let keys = (loaded.unwrap_or_else(|| Err("the broker stops".to_owned())))
            .inspect_err(|_| self.keys.send_modify(|_| {}))?;
        let is_empty = keys.is_empty();
        self.keys.send_replace(Some(Arc::new(keys)));
        if is_empty {
            Err("it has no public key for signatures with RSA (2048 to 8192 bits), P-256, P-384 or Ed25519".into())
        } else {
            Ok(())
        }
    }
}
