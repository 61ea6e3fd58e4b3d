//! Admits requests to the API and the console: by their host, their origin and their login.

use super::api::{Api, Problem};
use super::console;
use super::guard::Rejection;
use super::peer::{Peer, Transport};
use super::routes::AppState;
use crate::limits::api::SPACE_WAIT_MAX;
use axum::extract::Request;
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use std::sync::Arc;
use tokio::time::timeout;

const DOCUMENT: &str = "/openapi.json";

fn is_of_api(path: &str) -> bool {
    path == DOCUMENT || path == "/v1" || path.starts_with("/v1/")
}

/// Gives the request back if it is for neither.
pub(super) async fn serve(
    state: &AppState,
    peer: Arc<Peer>,
    request: Request,
) -> Result<Response, Request> {
    let path = request.uri().path();
    let Some(api) = state.api() else {
        return match state.awaits_api() && is_of_api(path) {
            true => Ok(Problem::unavailable("the broker is starting; try again").into_response()),
            false => Err(request),
        };
    };
    if is_of_api(path) {
        return Ok(with_origin(state, api, peer, request).await);
    }
    // The page must not ask for a password that the API would reject, or that others could read.
    let is_protected = !state.guard.has_tls || matches!(peer.transport, Transport::Tls(_));
    match console::file(path, state.guard.logins)
        .filter(|_| is_protected && matches!(*request.method(), Method::GET | Method::HEAD))
    {
        Some(file) if state.origins.check_host(request.headers()).is_ok() => Ok(file),
        _ => Err(request),
    }
}

async fn with_origin(state: &AppState, api: &Api, peer: Arc<Peer>, request: Request) -> Response {
    let origin = state
        .origins
        .check_host(request.headers())
        .and_then(|()| state.origins.check_origin(request.headers()));
    let mut response = match &origin {
        Err(why) => Problem::new(StatusCode::FORBIDDEN, "foreign_site", why).into_response(),
        Ok(Some(_)) if request.method() == Method::OPTIONS => preflight(),
        Ok(_) => with_login(state, api, peer, request)
            .await
            .unwrap_or_else(|it| it.into_problem(state.guard.logins)),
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
    headers.extend(
        origin
            .ok()
            .flatten()
            .map(|it| (header::ACCESS_CONTROL_ALLOW_ORIGIN, it)),
    );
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
    api: &Api,
    peer: Arc<Peer>,
    request: Request,
) -> Result<Response, Rejection> {
    if let Err(why) = state.health.ready() {
        return Ok(Problem::unavailable(format!(
            "the broker is not ready ({}); try again",
            why.without_names()
        ))
        .into_response());
    }
    let login = state
        .guard
        .log_in(Arc::clone(&peer), request.headers(), api.node())
        .await?;
    if timeout(SPACE_WAIT_MAX, peer.become_client(&api.node().admission))
        .await
        .is_err()
    {
        return Ok((
            [(header::CONNECTION, "close")],
            Problem::unavailable(
                "the node has its most connections; try again, or raise --max-connections",
            ),
        )
            .into_response());
    }
    if request.uri().path() == DOCUMENT && matches!(*request.method(), Method::GET | Method::HEAD) {
        return Ok(([(header::CONTENT_TYPE, "application/json")], api.document()).into_response());
    }
    Ok(api.dispatch(login, request).await)
}
