//! Admits requests to the API, the schema registry and the console: by their host, their origin and their login.

use super::api::{Api, Problem, registry};
use super::console;
use super::login::{Claim, Login};
use super::peer::Peer;
use super::rejection::{Logins, Rejection};
use super::routes::AppState;
use crate::limits::api::SPACE_WAIT_MAX;
use axum::extract::Request;
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use std::sync::Arc;
use tokio::time::timeout;

const DOCUMENT: &str = "/openapi.json";

/// Each has its own form of errors.
#[derive(Clone, Copy)]
enum Interface {
    Api,
    Registry,
}

impl Interface {
    fn of(request: &Request) -> Option<Self> {
        let path = request.uri().path();
        match path == DOCUMENT || path == "/v1" || path.starts_with("/v1/") {
            true if path.starts_with("/v1/metadata/") => Some(Self::Registry),
            true => Some(Self::Api),
            false => registry::claims(request).then_some(Self::Registry),
        }
    }

    fn reject(self, problem: Problem) -> Response {
        match self {
            Self::Api => problem.into_response(),
            Self::Registry => registry::Failure::from(problem).into_response(),
        }
    }
}

/// Gives the request back if it is for none of them.
pub(super) async fn serve(
    state: &AppState,
    peer: Arc<Peer>,
    request: Request,
) -> Result<Response, Request> {
    let interface = Interface::of(&request);
    let Some(api) = state.api() else {
        return match interface.filter(|_| state.awaits_api()) {
            Some(it) => Ok(it.reject(Problem::unavailable("the broker is starting; try again"))),
            None => Err(request),
        };
    };
    if let Some(interface) = interface {
        return Ok(with_origin(state, (api, interface), peer, request).await);
    }
    console_file(state, &peer, &request).ok_or(request)
}

fn console_file(state: &AppState, peer: &Peer, request: &Request) -> Option<Response> {
    // The page must not ask for a password that the API would reject, or that others could read.
    let logins = state.guard.logins_of(peer).ok()?;
    let is_known_host =
        logins != Logins::None || state.origins.check_host(request.headers()).is_ok();
    let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
    console::file(request.uri().path(), logins).filter(|_| is_known_host && is_read)
}

async fn with_origin(
    state: &AppState,
    (api, interface): (&Api, Interface),
    peer: Arc<Peer>,
    request: Request,
) -> Response {
    let claim = state.guard.claim(&peer, request.headers());
    let host = match claim {
        Ok(None) => state.origins.check_host(request.headers()),
        Ok(Some(_)) | Err(_) => Ok(()),
    };
    let origin = host.and_then(|()| state.origins.check_origin(request.headers()));
    let mut response = match &origin {
        Err(why) => interface.reject(Problem::new(StatusCode::FORBIDDEN, "foreign_site", why)),
        Ok(Some(_)) if request.method() == Method::OPTIONS => preflight(),
        Ok(_) => with_login(state, (api, interface), peer, claim, request)
            .await
            .unwrap_or_else(|it| {
                it.with_challenges(
                    state.guard.logins,
                    interface.reject(it.problem(state.guard.logins)),
                )
            }),
    };
    let headers = response.headers_mut();
    // A record that a browser opens must not run as a page with the origin of the console.
    headers.insert(
        header::CONTENT_SECURITY_POLICY,
        HeaderValue::from_static("sandbox; default-src 'none'"),
    );
    headers.insert(
        header::X_CONTENT_TYPE_OPTIONS,
        HeaderValue::from_static("nosniff"),
    );
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    if let Ok(Some(origin)) = origin {
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        headers.insert(
            header::ACCESS_CONTROL_EXPOSE_HEADERS,
            header::RETRY_AFTER.into(),
        );
    }
    response
}

fn preflight() -> Response {
    let headers = [
        (
            header::ACCESS_CONTROL_ALLOW_METHODS,
            "GET, POST, PUT, PATCH, DELETE",
        ),
        (
            header::ACCESS_CONTROL_ALLOW_HEADERS,
            "Authorization, Content-Type, Last-Event-ID",
        ),
        (header::ACCESS_CONTROL_MAX_AGE, "600"),
    ];
    (StatusCode::NO_CONTENT, headers).into_response()
}

async fn with_login(
    state: &AppState,
    (api, interface): (&Api, Interface),
    peer: Arc<Peer>,
    claim: Result<Option<Claim>, Rejection>,
    request: Request,
) -> Result<Response, Rejection> {
    if let Err(why) = state.health.ready() {
        return Ok(interface.reject(Problem::unavailable(format!(
            "the broker is not ready ({}); try again",
            why.without_names()
        ))));
    }
    let login = Login::begin(api.node(), Arc::clone(&peer), claim?).await?;
    peer.trust();
    if timeout(SPACE_WAIT_MAX, peer.become_client(&api.node().admission))
        .await
        .is_err()
    {
        return Ok((
            [(header::CONNECTION, "close")],
            interface.reject(Problem::unavailable(
                "the node has its most connections; try again, or raise --max-connections",
            )),
        )
            .into_response());
    }
    if request.uri().path() == DOCUMENT && matches!(*request.method(), Method::GET | Method::HEAD) {
        return Ok(([(header::CONTENT_TYPE, "application/json")], api.document()).into_response());
    }
    Ok(match interface {
        Interface::Api => api.dispatch(login, request).await,
        Interface::Registry => Box::pin(api.dispatch_to_registry(login, request)).await,
    })
}
