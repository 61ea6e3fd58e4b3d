//! The caller, and its session in a browser.

use axum::extract::Request;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::IntoResponse;
use schemars::{JsonSchema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::call::Call;
use super::operation::{Input, Json, NoParameters, Output, Reply};
use super::problem::Problem;
use crate::authorization::Authorization;
use crate::cookie::{self, Scope};
use crate::login::{Claim, Login};
use laminarmq_broker_node::cluster::control;
use laminarmq_broker_services::security::access::{Cluster, op};
use laminarmq_broker_services::security::logins::{LoginError, sessions};

#[derive(Serialize, JsonSchema)]
pub(super) struct Session {
    /// Such as `User:shop`.
    principal: String,
    has_logins: bool,
    /// Whether the caller may see health, nodes, users and ACLs.
    may_describe_cluster: bool,
    /// The node that responds.
    node: i32,
    version: String,
}

pub(super) async fn describe(
    call: Call,
    _: NoParameters,
    (): (),
) -> Result<Json<Session>, Problem> {
    let config = &call.node().config;
    Ok(Json(Session {
        principal: call.caller.principal.to_string(),
        has_logins: config.has_logins(),
        may_describe_cluster: call.context().may(op::Describe, Cluster).is_some(),
        node: call.node().node_id,
        version: config.build.version.clone(),
    }))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct CookieParameters {
    /// The path under which a proxy serves the broker; by default `/`.
    path: Option<String>,
}

/// The connection of the browser, which may end at a proxy.
pub(super) struct Browser {
    has_tls: bool,
}

impl Input for Browser {
    async fn read(call: &Call, request: Request) -> Result<Self, Problem> {
        let origin = request.headers().get(header::ORIGIN);
        let has_tls = match origin {
            Some(origin) => origin.as_bytes().starts_with(b"https:"),
            None => call.login.as_deref().is_some_and(Login::has_tls),
        };
        Ok(Self { has_tls })
    }
}

pub(super) struct SetCookie(HeaderValue);

impl SetCookie {
    fn new(
        call: &Call,
        parameters: &CookieParameters,
        browser: &Browser,
        sealed: Option<&str>,
    ) -> Result<Self, Problem> {
        let scope = Scope {
            path: parameters.path.as_deref().unwrap_or("/"),
            needs_tls: browser.has_tls,
        };
        match scope.header(call.node(), sealed) {
            Some(value) if value.len() <= cookie::BYTES_MAX => Ok(Self(value)),
            Some(_) => Err(Problem::too_large(
                "the token is too long for a cookie; send it with each request",
            )),
            None => Err(Problem::invalid(
                "the path must start with a slash, and have no spaces or semicolons",
            )),
        }
    }
}

impl Output for SetCookie {
    fn describe(generator: &mut SchemaGenerator) -> Value {
        <() as Output>::describe(generator)
    }

    fn respond(self) -> Reply {
        Reply::Complete((StatusCode::NO_CONTENT, [(header::SET_COOKIE, self.0)]).into_response())
    }
}

pub(super) async fn begin(
    call: Call,
    parameters: CookieParameters,
    browser: Browser,
) -> Result<SetCookie, Problem> {
    // A session cannot prolong itself.
    let Some(Claim::Header(authorization)) = call.login.as_deref().and_then(Login::claim) else {
        return Err(Problem::invalid(
            "a session needs a broker with logins, and a password or a token",
        ));
    };
    let sealed = match authorization {
        Authorization::Basic { user, password } => {
            sessions::of_password(call.node(), user, password.clone())
                .await
                .ok_or(LoginError::Rejected)?
        }
        Authorization::Bearer(token) => sessions::of_token(call.node(), token),
    };
    SetCookie::new(&call, &parameters, &browser, Some(&sealed))
}

/// Removes the cookie from the browser, also if copies of it may stay valid.
pub(super) struct LoggedOut {
    cookie: SetCookie,
    failure: Option<Problem>,
}

impl Output for LoggedOut {
    fn describe(generator: &mut SchemaGenerator) -> Value {
        SetCookie::describe(generator)
    }

    fn respond(self) -> Reply {
        match self.failure {
            None => self.cookie.respond(),
            Some(problem) => {
                Reply::Complete(([(header::SET_COOKIE, self.cookie.0)], problem).into_response())
            }
        }
    }
}

pub(super) async fn end(
    call: Call,
    parameters: CookieParameters,
    browser: Browser,
) -> Result<LoggedOut, Problem> {
    let cookie = SetCookie::new(&call, &parameters, &browser, None)?;
    let mut failure = None;
    if let Some(Claim::Session(sealed)) = call.login.as_deref().and_then(Login::claim)
        && let Some(expires_ms) = sessions::expiry(call.node(), sealed)
    {
        failure = end_everywhere(&call, expires_ms).await.err();
    }
    Ok(LoggedOut { cookie, failure })
}

/// Notifies the running nodes directly too, because they apply the metadata later, or not at all without a quorum.
async fn end_everywhere(call: &Call, expires_ms: i64) -> Result<(), Problem> {
    // Only the stored logout counts for the result, because a node forgets the others when it stops.
    let _ = sessions::end(call.context(), expires_ms);
    let request = control::Request::EndSession { expires_ms };
    let admin = call.admin();
    let (_, stored) = tokio::join!(
        admin.control_all::<()>(&request),
        sessions::store_end(call.context(), expires_ms)
    );
    stored.map_err(|error| {
        Problem::unavailable(format!(
            "the logout was not stored ({error}); the cookie is removed, but a node may accept a copy of it for up to 12 hours; \
             to prevent that, change the password"
        ))
    })
}
