//! How a client secures its connections: TLS, and the credentials of a login.

use std::fmt;

use std::sync::{Arc, OnceLock};

use laminarmq_security::Secret;
use laminarmq_security::sasl::Mechanism;
use laminarmq_security::sasl::scram::{Hash, SaltedCache};
pub use laminarmq_security::tls::Connector as Tls;

/// The default is plaintext without a login.
#[derive(Debug, Clone, Default)]
pub struct Security {
    pub tls: Option<Tls>,
    pub login: Option<Arc<Login>>,
}

/// The credentials for SASL, and what the connections of a client have learned about using them.
#[derive(Debug)]
pub struct Login {
    /// `None`: the secret is a token.
    user: Option<String>,
    secret: SecretSource,
    /// `None`: the best one that the broker has.
    required: Option<Mechanism>,
    /// Set if a broker lacks the first choice.
    fallback: OnceLock<Mechanism>,
    pub salted: SaltedCache,
}

/// A password or token.
#[derive(Clone)]
pub enum SecretSource {
    Fixed(Secret),
    /// Called for each login, on a thread that may block, so that a command outlives the secret that it started with.
    Current(Arc<dyn Fn() -> Secret + Send + Sync>),
}

impl Security {
    /// The user of a login with a password.
    pub fn user(&self) -> Option<&str> {
        self.login.as_ref()?.user()
    }

    /// The password or the token of the login.
    pub fn secret(&self) -> Option<SecretSource> {
        Some(self.login.as_ref()?.secret.clone())
    }

    /// Whether only the intended broker can read the connection.
    pub fn is_verified(&self) -> bool {
        self.tls
            .as_ref()
            .is_some_and(|tls| tls.settings().verify_host)
    }
}

impl Login {
    pub fn password(user: String, password: SecretSource, required: Option<Mechanism>) -> Self {
        Self {
            user: Some(user),
            required,
            ..Self::token(password)
        }
    }

    pub fn token(token: SecretSource) -> Self {
        Self {
            user: None,
            secret: token,
            required: Some(Mechanism::OAuthBearer),
            fallback: OnceLock::new(),
            salted: SaltedCache::default(),
        }
    }

    pub fn user(&self) -> Option<&str> {
        self.user.as_deref()
    }

    pub fn mechanism(&self) -> Mechanism {
        let chosen = self.required.or_else(|| self.fallback.get().copied());
        chosen.unwrap_or(Mechanism::Scram(Hash::Sha512))
    }

    /// Chooses among the mechanisms of a broker that lacks the first choice. Returns whether one of them can be used.
    /// PLAIN sends the password itself, and an impostor on an unverified connection could ask for it.
    pub fn fall_back(&self, offered: &[String], is_verified: bool) -> bool {
        let is_offered = |mechanism: Mechanism| offered.iter().any(|name| name == mechanism.name());
        let others = [Mechanism::Scram(Hash::Sha256), Mechanism::Plain].into_iter();
        let mut usable = others.filter(|it| is_verified || *it != Mechanism::Plain);
        match usable.find(|it| is_offered(*it)) {
            Some(other) if self.required.is_none() => {
                is_offered(*self.fallback.get_or_init(|| other))
            }
            _ => false,
        }
    }

    pub async fn secret(&self) -> Secret {
        let source = self.secret.clone();
        if let SecretSource::Fixed(secret) = source {
            return secret;
        }
        match tokio::task::spawn_blocking(move || source.get()).await {
            Ok(secret) => secret,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            // The runtime is shutting down, and drops this task too.
            Err(_) => std::future::pending().await,
        }
    }

    pub fn secret_blocking(&self) -> Secret {
        self.secret.get()
    }
}

impl SecretSource {
    /// It may block.
    pub fn get(&self) -> Secret {
        match self {
            Self::Fixed(secret) => secret.clone(),
            Self::Current(read) => read(),
        }
    }
}

impl fmt::Debug for SecretSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretSource(..)")
    }
}
