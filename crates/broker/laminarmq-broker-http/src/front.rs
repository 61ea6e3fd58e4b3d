//! Admits requests to the API, the schema registry and the console: by their host, their origin and their login.

use super::api::problem::Problem;
use super::api::{Api, read, registry};
use super::authorization::Authorization;
use super::console::{self, Visitor};
use super::cookie;
use super::login::{Claim, Login};
use super::peer::Peer;
use super::rejection::{Logins, Rejection};
use super::routes::AppState;
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use laminarmq_broker_node::limits::api::PLACE_WAIT_MAX;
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
        if path.starts_with("/v1/metadata/") {
            Some(Self::Registry)
        } else if path == DOCUMENT || path == "/v1" || path.starts_with("/v1/") {
            Some(Self::Api)
        } else {
            registry::claims(request).then_some(Self::Registry)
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
#[expect(
    clippy::result_large_err,
    reason = "a box would cost an allocation for each such request"
)]
pub(super) async fn serve(
    state: &AppState,
    peer: Arc<Peer>,
    request: Request,
) -> Result<Response, Request> {
    match (Interface::of(&request), state.api()) {
        (Some(interface), api) if api.is_some() || state.awaits_api() => {
            Ok(with_origin(state, interface, peer, request).await)
        }
        (None, Some(api)) => console_file(state, api, &peer, &request).ok_or(request),
        _ => Err(request),
    }
}

/// For a request that [`serve`] has given back. Clients of the registry show only errors in its own form.
pub(super) fn reject_as_off(request: &Request) -> Option<Response> {
    let detail = "the HTTP API and the schema registry are off; start the broker with --http-api true, or LAMINARMQ_HTTP_API=true";
    Some(match Interface::of(request)? {
        Interface::Api => Problem::new(StatusCode::NOT_FOUND, "not_found", detail).into_response(),
        Interface::Registry => registry::Failure::no_route(detail).into_response(),
    })
}

fn console_file(state: &AppState, api: &Api, peer: &Peer, request: &Request) -> Option<Response> {
    // The page must not ask for a password that the API would reject, or that others could read.
    let logins = state.guard.logins_of(peer).ok()?;
    let is_known_host =
        logins != Logins::None || state.origins.check_host(request.headers()).is_ok();
    let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
    // A proxy for single sign-on adds a token to each request of the browser.
    let has_token = matches!(
        Claim::of(request.headers()),
        Some(Claim::Header(Authorization::Bearer(_)))
    );
    let has_session = has_token || cookie::session(api.node(), request.headers()).is_some();
    console::file(
        request.uri().path(),
        Visitor {
            logins,
            has_session,
        },
    )
    .filter(|_| is_known_host && is_read)
}

async fn with_origin(
    state: &AppState,
    interface: Interface,
    peer: Arc<Peer>,
    request: Request,
) -> Response {
    let headers = request.headers();
    let mut origin = state.origins.check_origin(headers);
    // The pages of `--http-origins` need a login of their own.
    let session = state
        .node()
        .filter(|_| origin == Ok(None))
        .and_then(|node| cookie::session(node, headers));
    let claim = state.guard.claim(&peer, headers, session);
    if matches!(claim, Ok(None)) {
        origin = state.origins.check_host(headers).and(origin);
    }
    let wants_events = request.method() == Method::GET
        && request.uri().path().ends_with("/records")
        && read::wants_events(headers);
    // After a challenge, a browser would open its own dialog over the console.
    let is_script = headers
        .get("x-requested-with")
        .is_some_and(|name| name == "laminarmq-console");
    let logins = state.guard.logins;
    let mut response = match (&origin, state.api()) {
        (Err(why), _) => interface.reject(Problem::new(StatusCode::FORBIDDEN, "foreign_site", why)),
        (Ok(Some(_)), _) if request.method() == Method::OPTIONS => preflight(),
        (Ok(_), None) => {
            interface.reject(Problem::unavailable("the broker is starting; try again"))
        }
        (Ok(_), Some(api)) => match with_login(state, (api, interface), peer, claim, request).await
        {
            Ok(response) => response,
            Err(rejection) if is_script => interface.reject(rejection.problem(logins)),
            Err(rejection) => {
                rejection.with_challenges(logins, interface.reject(rejection.problem(logins)))
            }
        },
    };
    if wants_events {
        response = read::keep_reconnecting(response);
    }
    add_headers(response.headers_mut(), origin.ok().flatten());
    response
}

/// `origin` is that of a permitted page of another site.
fn add_headers(headers: &mut HeaderMap, origin: Option<HeaderValue>) {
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
    if let Some(origin) = origin {
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        headers.insert(
            header::ACCESS_CONTROL_EXPOSE_HEADERS,
            HeaderValue::from_static(
                "retry-after, laminarmq-cancelled-jobs, laminarmq-search-complete, laminarmq-id-kept-by",
            ),
        );
    }
}

fn preflight() -> Response {
    let headers = [
        (
            header::ACCESS_CONTROL_ALLOW_METHODS,
            "GET, POST, PUT, PATCH, DELETE",
        ),
        (
            header::ACCESS_CONTROL_ALLOW_HEADERS,
            "Authorization, Content-Encoding, Content-Type, Last-Event-ID",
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
    let entering = peer.become_client(&api.node().clients.admission, request.uri().path());
    if timeout(PLACE_WAIT_MAX, entering).await.is_err() {
        let limit = api.node().clients.limit;
        return Ok((
            [(header::CONNECTION, "close")],
            interface.reject(Problem::unavailable(format!(
                "the node has reached its limit of {} connections; try again, {}",
                limit.connections,
                limit.next_step()
            ))),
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
