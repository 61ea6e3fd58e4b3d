//! The response to a request that is not admitted.

use super::api::problem::Problem;
use axum::http::{StatusCode, header};
use axum::response::{AppendHeaders, IntoResponse, Response};
use laminarmq_broker_services::security::logins::LoginError;

/// The ways to log in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Logins {
    None,
    /// Only where no listener has SASL: browsers interrupt their users when a server asks for a certificate.
    Certificates,
    Passwords,
    PasswordsAndTokens,
}

#[derive(Debug)]
pub(super) enum Rejection {
    NeedsTls,
    NeedsLogin,
    /// The users are not known yet.
    Starting,
    Busy(String),
    /// The text is safe for the client.
    Failed(String),
    Denied(String),
}

impl From<LoginError> for Rejection {
    fn from(error: LoginError) -> Self {
        match error {
            LoginError::Rejected | LoginError::BuiltIn(_) => Self::Failed(error.to_string()),
            LoginError::Busy(_) => Self::Busy(error.to_string()),
        }
    }
}

impl Rejection {
    /// Returns the status, the reason, and the values of `WWW-Authenticate`.
    pub(super) fn explain(&self, logins: Logins) -> (StatusCode, String, &'static [&'static str]) {
        const BASIC: &str = "Basic realm=\"laminarmq\", charset=\"UTF-8\"";
        const BEARER: &str = "Bearer realm=\"laminarmq\"";
        let (login, challenges): (_, &[_]) = match logins {
            Logins::None | Logins::Certificates => ("log in with a client certificate", &[]),
            Logins::Passwords => ("log in with a user and a password", &[BASIC]),
            Logins::PasswordsAndTokens => (
                "log in with a user and a password, or with a token",
                &[BASIC, BEARER],
            ),
        };
        let (status, why) = match self {
            Self::NeedsTls if logins == Logins::None => (StatusCode::BAD_REQUEST, "use https://"),
            // Without a challenge, to which a client would respond with its password.
            Self::NeedsTls => {
                return (
                    StatusCode::UNAUTHORIZED,
                    format!("use https://, and {login}"),
                    &[],
                );
            }
            Self::NeedsLogin => (StatusCode::UNAUTHORIZED, login),
            Self::Failed(why) => (StatusCode::UNAUTHORIZED, why.as_str()),
            Self::Denied(why) => (StatusCode::FORBIDDEN, why.as_str()),
            Self::Starting => (
                StatusCode::SERVICE_UNAVAILABLE,
                "the broker is starting, and cannot verify logins yet; try again",
            ),
            Self::Busy(why) => (StatusCode::SERVICE_UNAVAILABLE, why.as_str()),
        };
        (
            status,
            why.to_owned(),
            if status == StatusCode::UNAUTHORIZED {
                challenges
            } else {
                &[]
            },
        )
    }

    pub(super) fn problem(&self, logins: Logins) -> Problem {
        let (status, why, _) = self.explain(logins);
        Problem::new(status, "login_failed", why)
    }

    pub(super) fn with_challenges(&self, logins: Logins, body: impl IntoResponse) -> Response {
        (
            AppendHeaders(
                self.explain(logins)
                    .2
                    .iter()
                    .map(|it| (header::WWW_AUTHENTICATE, *it)),
            ),
            body,
        )
            .into_response()
    }
}
