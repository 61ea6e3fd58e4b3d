//! The errors of the registry, with Confluent's codes. No other module maps one to its status.

use crate::api::problem::Problem;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use laminarmq_broker_services::schemas::{ChangeError, Unavailable};
use laminarmq_broker_services::security::access::Denied;
use laminarmq_schema::registry::Error;

pub(super) const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";
/// Messages repeat parts of the request, which may be long.
const MESSAGE_CHARS_MAX: usize = 6000;

#[derive(Debug)]
pub(crate) struct Failure {
    status: StatusCode,
    code: u32,
    message: String,
    /// In seconds.
    retry_after: Option<u64>,
}

impl Failure {
    /// Its code is not 40401, which clients take for a subject that does not exist.
    pub(crate) fn no_route(message: &str) -> Self {
        Self::new(
            StatusCode::NOT_FOUND,
            StatusCode::NOT_FOUND.as_u16().into(),
            message,
        )
    }

    pub(super) fn new(status: StatusCode, code: u32, message: impl AsRef<str>) -> Self {
        Self {
            status,
            code,
            message: message.as_ref().chars().take(MESSAGE_CHARS_MAX).collect(),
            retry_after: None,
        }
    }

    pub(super) fn unknown_path() -> Self {
        Self::new(
            StatusCode::NOT_FOUND,
            404,
            "the schema registry has no such path, or not with this method",
        )
    }

    pub(super) fn hidden_schema() -> Self {
        let message = "the user lacks the right Describe on a subject of this schema; an administrator finds the subject in the \
                       audit log, and can grant the right with `laminarmq acl create`";
        Self::new(StatusCode::FORBIDDEN, 40301, message)
    }

    pub(super) fn hidden_alias() -> Self {
        let message = "the subject is an alias, and the user lacks this right on the subject that \
                       it stands for; an administrator finds that in the audit log";
        Self::new(StatusCode::FORBIDDEN, 40301, message)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let code: u32 = match error {
            Error::UnknownSubject(_) => 40401,
            Error::UnknownVersion(_) => 40402,
            Error::UnknownSchema | Error::UnknownId(_) => 40403,
            Error::SubjectDeleted => 40404,
            Error::SubjectNotDeleted => 40405,
            Error::VersionDeleted => 40406,
            Error::VersionNotDeleted => 40407,
            Error::NoCompatibility => 40408,
            Error::NoMode => 40409,
            Error::Incompatible(_) => {
                return Self::new(StatusCode::CONFLICT, 409, error.to_string());
            }
            Error::InvalidSchema(_) => 42201,
            Error::InvalidVersion(_) => 42202,
            Error::InvalidCompatibility => 42203,
            Error::InvalidMode => 42204,
            Error::NotPermitted(_)
            | Error::TooManyVersions
            | Error::Full
            | Error::InvalidSetting(_) => 42205,
            Error::Referenced(_) => 42206,
            Error::IdInUse(_) => 42207,
            Error::InvalidSubject => 42208,
        };
        Self::new(
            if code / 100 == 404 {
                StatusCode::NOT_FOUND
            } else {
                StatusCode::UNPROCESSABLE_ENTITY
            },
            code,
            error.to_string(),
        )
    }
}

impl From<Unavailable> for Failure {
    fn from(error: Unavailable) -> Self {
        let (status, code) = match error {
            Unavailable::Log(_) => (StatusCode::SERVICE_UNAVAILABLE, 50004),
            Unavailable::Job => (StatusCode::INTERNAL_SERVER_ERROR, 50001),
        };
        Self::new(status, code, error.to_string())
    }
}

impl From<ChangeError> for Failure {
    fn from(error: ChangeError) -> Self {
        match error {
            ChangeError::Rejected(error) => error.into(),
            ChangeError::Unavailable(error) => error.into(),
            ChangeError::Storage => {
                Self::new(StatusCode::INTERNAL_SERVER_ERROR, 50001, error.to_string())
            }
            ChangeError::Unconfirmed(_) => {
                Self::new(StatusCode::GATEWAY_TIMEOUT, 50002, error.to_string())
            }
        }
    }
}

impl From<Problem> for Failure {
    fn from(problem: Problem) -> Self {
        let code = u32::from(problem.status().as_u16()) * 100 + 1;
        Self {
            retry_after: problem.retry_after,
            ..Self::new(problem.status(), code, problem.detail())
        }
    }
}

impl From<Denied> for Failure {
    fn from(denied: Denied) -> Self {
        Problem::from(denied).into()
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        let body = serde_json::json!({ "error_code": self.code, "message": self.message });
        (
            self.status,
            [(header::CONTENT_TYPE, MEDIA_TYPE)],
            self.retry_after
                .map(|seconds| [(header::RETRY_AFTER, seconds)]),
            body.to_string(),
        )
            .into_response()
    }
}
