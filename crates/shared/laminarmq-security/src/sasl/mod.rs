//! SASL mechanisms, without I/O.

mod client;
mod gs2;
mod keyed_hash;
pub mod oauth_bearer;
pub mod plain;
pub mod scram;

pub use client::Client;
pub use keyed_hash::KeyedHash;

use scram::Hash;
use std::fmt;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mechanism {
    Plain,
    Scram(Hash),
    OAuthBearer,
}

impl Mechanism {
    pub const ALL: [Self; 4] = [
        Self::Plain,
        Self::Scram(Hash::Sha256),
        Self::Scram(Hash::Sha512),
        Self::OAuthBearer,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::Scram(Hash::Sha256) => "SCRAM-SHA-256",
            Self::Scram(Hash::Sha512) => "SCRAM-SHA-512",
            Self::OAuthBearer => "OAUTHBEARER",
        }
    }

    /// Case matters, as in Kafka.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.name() == name)
    }
}

impl fmt::Display for Mechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Why an exchange failed. No variant holds a part of a client's message, which may be a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SaslError {
    #[error("invalid SASL message: {0}")]
    Malformed(&'static str),
    #[error("the authorization id differs from the user")]
    OtherAuthorizationId,
    #[error("wrong user or password")]
    WrongProof,
    #[error("the server does not know the password: its signature is wrong")]
    WrongServerSignature,
    #[error(
        "the server asks for {0} SCRAM iterations; {min} to {max} are allowed",
        min = scram::ITERATIONS_MIN,
        max = scram::ITERATIONS_MAX
    )]
    Iterations(u32),
    /// The server's reason.
    #[error("the server rejected the login: {0:?}")]
    Rejected(String),
}

fn text(message: &[u8]) -> Result<&str, SaslError> {
    str::from_utf8(message).map_err(|_| SaslError::Malformed("it is not UTF-8"))
}
