//! The results of a login.

use laminarmq_broker_node::config::SecurityConfig;
use laminarmq_broker_node::limits::security::logins::EXTERNAL_USER_BYTES_MAX;
use laminarmq_metadata::ADMIN;
use laminarmq_security::sasl::SaslError;
use laminarmq_security::tls::ClientCertificate;
use laminarmq_types::access::{OPERATOR_PREFIX, Principal};
use std::time::Duration;

const ANONYMOUS: &str = "ANONYMOUS";

/// Who has logged in, and for how long that holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    pub principal: Principal,
    pub(crate) validity: Validity,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Validity {
    /// While the user with this number, or the operator's node, exists. A user must also keep the credential that was proved.
    Account(Option<u64>, Proved),
    /// Until this time, in milliseconds since the epoch.
    Until(i64),
}

/// Why a login that was valid has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Ending {
    #[error(
        "the login has expired; log in again, with a current token or certificate if it needs one"
    )]
    Expired,
    #[error("the user was deleted")]
    Deleted,
    #[error("the password of the user was replaced; log in with the new one")]
    PasswordReplaced,
}

/// Identifies a credential by the start of its stored key, which depends on the password and on the salt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Proved(Option<[u8; 8]>);

impl Proved {
    pub(crate) fn of(stored_key: &[u8]) -> Self {
        Self(stored_key.first_chunk().copied())
    }
}

impl Identity {
    pub fn of_certificate(
        config: &SecurityConfig,
        certificate: &ClientCertificate,
    ) -> Result<Self, Failure> {
        Ok(Self {
            principal: external_user(config, &certificate.user)?,
            validity: Validity::Until(certificate.expires_ms),
        })
    }

    /// The time until it expires, if it does.
    pub fn remaining(&self, now_ms: i64) -> Option<Duration> {
        let Validity::Until(end_ms) = self.validity else {
            return None;
        };
        let remaining = u64::try_from(end_ms.saturating_sub(now_ms));
        Some(Duration::from_millis(remaining.unwrap_or(0)))
    }
}

/// What a client may know about its failed login.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum LoginError {
    #[error("invalid credentials")]
    Rejected,
    #[error("{0}")]
    BuiltIn(&'static str),
    #[error("the broker cannot verify the credentials now, because {0}; try again")]
    Busy(&'static str),
}

/// Why a login failed. The reason of a rejection is for the logs, not for the client.
#[derive(Debug)]
pub enum Failure {
    Rejected {
        /// As the client claims; empty if it is not known.
        user: String,
        reason: String,
    },
    /// A valid token or certificate has the name of a built-in user. The client may know the reason, which has no quotes.
    BuiltIn {
        user: &'static str,
        reason: &'static str,
    },
    /// The credentials may be right.
    Busy(&'static str),
}

impl Failure {
    pub fn rejected(user: &str, reason: impl Into<String>) -> Self {
        Self::Rejected {
            user: user[..user.floor_char_boundary(EXTERNAL_USER_BYTES_MAX)].to_owned(),
            reason: reason.into(),
        }
    }

    pub fn error(&self) -> LoginError {
        match self {
            Self::Rejected { .. } => LoginError::Rejected,
            Self::BuiltIn { reason, .. } => LoginError::BuiltIn(reason),
            Self::Busy(reason) => LoginError::Busy(reason),
        }
    }
}

impl From<SaslError> for Failure {
    fn from(error: SaslError) -> Self {
        Self::rejected("", error.to_string())
    }
}

/// The principal of a name that a certificate authority or an OAuth provider has signed.
pub(super) fn external_user(config: &SecurityConfig, name: &str) -> Result<Principal, Failure> {
    if name == ADMIN && !config.external_admin {
        return Err(Failure::BuiltIn {
            user: ADMIN,
            reason: "a token or a certificate does not log in as the built-in user admin; use another name, or allow it \
                     by starting all nodes with --external-admin",
        });
    }
    if name == ANONYMOUS {
        return Err(Failure::BuiltIn {
            user: ANONYMOUS,
            reason: "ANONYMOUS stands for clients without a login; use a token or a certificate with another name",
        });
    }
    let problem = if name.is_empty() || name.len() > EXTERNAL_USER_BYTES_MAX {
        "the name of the user is empty or too long"
    } else if name.contains(char::is_control) {
        "the name of the user has a control character"
    } else if name.starts_with(OPERATOR_PREFIX) {
        "the name of the user is reserved for the commands on a node's machine"
    } else {
        return Ok(Principal::User(name.into()));
    };
    Err(Failure::rejected(name, problem))
}
