//! Verifies the tokens of the OAuth provider, and keeps its keys up to date. If they cannot be read, the last ones stay.

use super::{Failure, Identity, Validity, external_user};
use crate::base::env::pause;
use crate::base::supervisor::blocking;
use crate::config::OAuthConfig;
use crate::limits::security::logins::{
    KEYS_DOWNLOAD_INTERVAL, KEYS_PAUSE_MIN, KEYS_RETRY_INTERVAL, VERIFICATION_WAIT_MAX,
};
use crate::services::NodeContext;
use laminarmq_security::Secret;
use laminarmq_security::oauth::{KeySet, KeySource, Rules, TokenError};
use std::net::IpAddr;
use std::sync::Arc;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

#[derive(Debug)]
pub(super) struct Tokens {
    rules: Rules,
    source: KeySource,
    /// `None` until they were read. Each attempt to read them counts as a change.
    keys: watch::Sender<Option<Arc<KeySet>>>,
    /// A token was signed by none of the keys, so the provider may have a new one.
    wanted: Notify,
}

pub(super) async fn verify(
    node: &NodeContext,
    address: IpAddr,
    token: &Secret,
) -> Result<Identity, Failure> {
    let logins = &node.security.logins;
    let Some(tokens) = &logins.tokens else {
        return Err(Failure::rejected("", "tokens need --oauth-jwks"));
    };
    let check = |keys: Option<Arc<KeySet>>| {
        keys.map(|keys| (tokens.rules).verify(&keys, token.expose(), node.env.now_ms()))
    };
    let mut keys = tokens.keys.subscribe();
    let current = keys.borrow_and_update().clone();
    let mut verified = check(current);
    if matches!(verified, None | Some(Err(TokenError::Signature))) {
        tokens.wanted.notify_one();
        // Forged tokens must not keep the seats of logins for long.
        if !(logins.failures).is_beyond_limit(address, node.env.monotonic()) {
            let _ = timeout(VERIFICATION_WAIT_MAX, keys.changed()).await;
            let current = keys.borrow().clone();
            verified = check(current);
        }
    }
    match verified {
        Some(Ok(token)) => Ok(Identity {
            principal: external_user(&token.user)?,
            validity: Validity::Until(token.expires_ms),
        }),
        Some(Err(error)) => Err(Failure::rejected("", error.to_string())),
        None => Err(Failure::Busy(
            "the keys of the OAuth provider could not be read yet",
        )),
    }
}

/// Reads a file with keys for the first time. Unlike a provider that is down, a bad file prevents the start.
pub(crate) async fn load_keys(node: &NodeContext) -> Result<(), String> {
    match &node.security.logins.tokens {
        Some(tokens) if tokens.source.is_file() => tokens.load().await.map_err(|error| {
            let source = &tokens.source;
            format!("cannot use the keys in {source} (--oauth-jwks): {error}")
        }),
        _ => Ok(()),
    }
}

pub(crate) async fn refresh_keys(node: Arc<NodeContext>) {
    let Some(tokens) = &node.security.logins.tokens else {
        return;
    };
    let (source, mut was_readable) = (&tokens.source, None);
    loop {
        let loaded = tokens.load().await;
        let is_readable = loaded.is_ok();
        match loaded {
            _ if was_readable == Some(is_readable) => {}
            Ok(()) => tracing::info!(%source, "read the keys of the OAuth provider"),
            Err(error) => tracing::warn!(
                %source,
                error,
                "cannot use the keys of the OAuth provider, retrying; until then, the keys that were read last apply \
                 (see --oauth-jwks and --oauth-ca)"
            ),
        }
        was_readable = Some(is_readable);
        let interval = match is_readable && !source.is_file() {
            true => KEYS_DOWNLOAD_INTERVAL,
            false => KEYS_RETRY_INTERVAL,
        };
        pause(KEYS_PAUSE_MIN).await;
        let _ = timeout(interval - KEYS_PAUSE_MIN, tokens.wanted.notified()).await;
    }
}

impl Tokens {
    pub(super) fn new(config: &OAuthConfig) -> Result<Self, String> {
        let source = KeySource::new(&config.jwks, config.ca.as_deref());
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

    /// A set without keys is an error, but takes effect: the provider has withdrawn the old ones.
    async fn load(&self) -> Result<(), String> {
        let source = self.source.clone();
        let loaded = blocking(move || source.load()).await;
        let keys = (loaded.unwrap_or_else(|| Err("the broker stops".to_owned())))
            .inspect_err(|_| self.keys.send_modify(|_| {}))?;
        let is_empty = keys.is_empty();
        self.keys.send_replace(Some(Arc::new(keys)));
        match is_empty {
            true => Err("it has no public key for RSA, P-256, P-384 or Ed25519 signatures".into()),
            false => Ok(()),
        }
    }
}
