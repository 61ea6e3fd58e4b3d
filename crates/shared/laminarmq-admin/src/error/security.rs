//! Why a connection cannot be secured, and which flags change that. No retry helps.

use laminarmq_security::sasl::Mechanism;
use laminarmq_security::tls::TlsError;

use crate::{BrokerAddress, ClientError};

/// Each message follows the address of the broker.
#[derive(Debug, Clone, thiserror::Error)]
pub enum SecurityError {
    #[error("requires TLS")]
    NeedsTls,
    #[error("does not speak TLS")]
    NoTls,
    #[error("failed the TLS handshake: {0}")]
    Tls(TlsError),
    #[error("requires a login (with {})", .offered.join(", "))]
    NeedsLogin { offered: Vec<String> },
    #[error("takes no logins with SASL")]
    NoSasl,
    #[error("has no logins with {wanted}, only with {}", .offered.join(", "))]
    Mechanism {
        wanted: Mechanism,
        offered: Vec<String>,
    },
    #[error("rejected the login {} ({mechanism}): {reason}", whose(.user.as_deref()))]
    Rejected {
        /// `None`: a token.
        user: Option<String>,
        mechanism: Mechanism,
        reason: String,
    },
}

impl SecurityError {
    pub fn at(self, broker: &BrokerAddress) -> ClientError {
        ClientError::Security {
            broker: broker.clone(),
            error: Box::new(self),
        }
    }

    pub(crate) fn hint(&self) -> Option<&'static str> {
        Some(match self {
            Self::NeedsTls => {
                "add --tls-ca FILE with the CA of the cluster, or --tls for a public one; \
                 --user NAME --password-file FILE logs in"
            }
            Self::NoTls => {
                "check the port; a login without encryption needs --security sasl_plaintext, \
                 and a port without any security --security plaintext"
            }
            // Its text says what to change.
            Self::Tls(_) => return None,
            Self::NeedsLogin { .. } => {
                "add --user NAME --password-file FILE, --token-file FILE or --command-config FILE"
            }
            Self::NoSasl => {
                "check the port, or leave out the login; --security ssl and --security plaintext ignore a saved one"
            }
            Self::Mechanism { .. } => {
                "select one with --sasl-mechanism; PLAIN sends the password itself, and OAUTHBEARER needs --token-file FILE"
            }
            Self::Rejected { user: None, .. } => {
                "check the expiry, the issuer and the audience of the token in --token-file"
            }
            Self::Rejected { .. } => {
                "check --user and the password; a password that was set for another mechanism needs --sasl-mechanism"
            }
        })
    }
}

fn whose(user: Option<&str>) -> String {
    user.map_or_else(
        || String::from("with the token"),
        |user| format!("of `{user}`"),
    )
}
