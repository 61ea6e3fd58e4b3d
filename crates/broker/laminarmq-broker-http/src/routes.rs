//! Routes and handlers of the HTTP port.

use super::guard::{Access, Guard};
use super::health::{Health, NotReady};
use super::origins::Origins;
use super::page::Page;
use super::peer::Peer;
use super::rejection::{Logins, Rejection};
use super::serving::Serving;
use super::{Api, front};
use axum::Router;
use axum::body::Body;
use axum::extract::{Extension, Request, State};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get};
use laminarmq_broker_node::config::BrokerConfig;
use laminarmq_broker_node::limits::{PAGE_WAIT_MAX, PAGES_MAX};
use laminarmq_broker_node::metrics::Metrics;
use laminarmq_broker_node::net::tls::ServerTls;
use laminarmq_broker_services::NodeContext;
use std::sync::{Arc, OnceLock};
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// State shared by the handlers.
#[derive(Debug)]
pub struct AppState {
    pub(super) health: Health,
    pub(super) guard: Guard,
    pub(super) tls: Arc<ServerTls>,
    pub(super) origins: Origins,
    /// Whether the API is on unless the data directory is too old.
    pub(super) may_have_api: bool,
    metrics: Arc<Metrics>,
    /// Set once the broker has started.
    serving: OnceLock<Serving>,
    /// Limits the number of concurrent metrics pages.
    places: Arc<Semaphore>,
}

impl AppState {
    pub fn new(
        config: &BrokerConfig,
        tls: Arc<ServerTls>,
        health: Health,
        metrics: Arc<Metrics>,
    ) -> Self {
        Self {
            health,
            guard: Guard::new(config),
            origins: Origins::new(config),
            may_have_api: config.has_http_api(true),
            tls,
            metrics,
            serving: OnceLock::new(),
            places: Arc::new(Semaphore::new(PAGES_MAX)),
        }
    }

    pub(super) fn api(&self) -> Option<&Api> {
        self.serving.get()?.api.as_ref()
    }

    /// `None` until the metadata is replayed.
    pub(super) fn node(&self) -> Option<&NodeContext> {
        Some(&self.serving.get()?.context)
    }

    pub fn has_api(&self) -> bool {
        self.api().is_some()
    }

    pub(super) fn awaits_api(&self) -> bool {
        self.may_have_api && self.serving.get().is_none()
    }

    /// Adds the broker's state to the metrics, once it has started.
    pub fn serve(&self, serving: Serving) {
        let first = self.serving.set(serving).is_ok();
        assert!(first, "a broker starts to serve once");
    }
}

const PATHS: &str = "/metrics, /livez and /readyz";

/// The router has only what [`ROUTES`] lists, so no route is without a rule.
pub(super) struct Route {
    pub(super) path: &'static str,
    pub(super) access: Access,
    handler: fn() -> MethodRouter<Arc<AppState>>,
}

pub(super) const ROUTES: [Route; 4] = [
    Route {
        path: "/",
        access: Access::Login,
        handler: || get(index),
    },
    Route {
        path: "/livez",
        access: Access::Probe,
        handler: || get(livez),
    },
    Route {
        path: "/readyz",
        access: Access::Probe,
        handler: || get(readyz),
    },
    Route {
        path: "/metrics",
        access: Access::Metrics,
        handler: || get(metrics),
    },
];

/// Each request must have its [`Peer`] as an extension.
pub(super) fn router(state: Arc<AppState>) -> Router {
    let add = |router: Router<_>, route: &Route| router.route(route.path, (route.handler)());
    (ROUTES.iter().fold(Router::new(), add))
        .method_not_allowed_fallback(method_not_allowed)
        .fallback(not_found)
        .layer(middleware::from_fn_with_state(Arc::clone(&state), admit))
        .with_state(state)
}

async fn admit(
    State(state): State<Arc<AppState>>,
    Extension(peer): Extension<Arc<Peer>>,
    request: Request,
    next: Next,
) -> Response {
    let (head, body) = request.into_parts();
    let is_read = matches!(head.method, Method::GET | Method::HEAD);
    let route = ROUTES
        .iter()
        .find(|it| is_read && it.path == head.uri.path());
    let access = route.map_or(Access::Login, |it| it.access);
    if access == Access::Metrics
        && state.guard.exposes_metrics(&peer, &head.headers)
        && let Err(why) = state.origins.check_monitoring_host(&head.headers)
    {
        return text(StatusCode::FORBIDDEN, format!("{why}\n"));
    }
    let node = state.node();
    match state
        .guard
        .admit(access, (&peer, &head.headers), (&state.health, node))
        .await
    {
        Ok(()) => next.run(Request::from_parts(head, body)).await,
        Err(rejection) => reject(&rejection, state.guard.logins),
    }
}

fn reject(rejection: &Rejection, logins: Logins) -> Response {
    let (status, why, _) = rejection.explain(logins);
    rejection.with_challenges(logins, text(status, format!("{why}\n")))
}

fn text(status: StatusCode, text: impl Into<Body>) -> Response {
    typed(status, "text/plain; charset=utf-8", text)
}

fn typed(status: StatusCode, content_type: &'static str, body: impl Into<Body>) -> Response {
    let headers = [
        (header::CONTENT_TYPE, HeaderValue::from_static(content_type)),
        // A cached health check would be wrong.
        (header::CACHE_CONTROL, HeaderValue::from_static("no-store")),
        (
            header::X_CONTENT_TYPE_OPTIONS,
            HeaderValue::from_static("nosniff"),
        ),
    ];
    (status, headers, body.into()).into_response()
}

async fn index() -> Response {
    let page = "<!doctype html>\n\
                <meta charset=\"utf-8\">\n\
                <title>laminarmq</title>\n\
                <h1>laminarmq</h1>\n\
                <ul>\n\
                <li><a href=\"/metrics\">/metrics</a>: metrics in the Prometheus text format</li>\n\
                <li><a href=\"/livez\">/livez</a>: is the process healthy?</li>\n\
                <li><a href=\"/readyz\">/readyz</a>: does the broker accept clients?</li>\n\
                <li><a href=\"/readyz?caught-up\">/readyz?caught-up</a>: has it also caught up since its start?</li>\n\
                </ul>\n\
        <p>The console and the HTTP API are off at this address. <code>--http-api true</code> turns them on, and \
                <code>--http-hosts</code> adds host names.</p>\n";
    typed(StatusCode::OK, "text/html; charset=utf-8", page)
}

async fn livez(State(state): State<Arc<AppState>>, headers: HeaderMap) -> Response {
    health("live", state.health.live(), &state, &headers)
}

/// A parameter instead of another path, so that a probe with it still succeeds after a return to an earlier version.
const CAUGHT_UP: &str = "caught-up";

async fn readyz(State(state): State<Arc<AppState>>, uri: Uri, headers: HeaderMap) -> Response {
    let mut parameters = uri.query().unwrap_or_default().split('&');
    let must_catch_up = parameters.any(|it| it.split('=').next() == Some(CAUGHT_UP));
    let ready = state.health.reported_ready().and_then(|()| {
        let serving = state.serving.get().filter(|_| must_catch_up);
        serving.map_or(Ok(()), |serving| {
            serving.caught_up().map_err(NotReady::Behind)
        })
    });
    health("ready", ready, &state, &headers)
}

/// A probe gets its response under every host name, but only a known one learns the names of topics and files.
fn health(
    word: &str,
    result: Result<(), NotReady>,
    state: &AppState,
    headers: &HeaderMap,
) -> Response {
    let is_stranger =
        state.guard.is_secured() || state.origins.check_monitoring_host(headers).is_err();
    let why = match result {
        Ok(()) => return text(StatusCode::OK, format!("{word}\n")),
        Err(why) if is_stranger => why.without_names(),
        Err(why) => why.to_string(),
    };
    text(
        StatusCode::SERVICE_UNAVAILABLE,
        format!("not {word}: {why}\n"),
    )
}

async fn metrics(
    State(state): State<Arc<AppState>>,
    Extension(peer): Extension<Arc<Peer>>,
) -> Response {
    let account = state.node().map(|node| &peer.accounts(node).responses);
    let place = timeout(PAGE_WAIT_MAX, Arc::clone(&state.places).acquire_owned()).await;
    let Ok(place) = place else {
        let busy = "too many concurrent scrapes; try again\n";
        return text(StatusCode::SERVICE_UNAVAILABLE, busy);
    };
    let place = place.expect("the semaphore is never closed");
    let groups = match state.serving.get() {
        Some(serving) => serving.groups().await,
        None => None,
    };
    // With many partitions this takes a while. A blocking thread keeps it from delaying the connections.
    let rendered = tokio::task::spawn_blocking(move || {
        let ready = state.health.reported_ready().is_ok();
        let serving = state.serving.get();
        state.metrics.render(ready, |out| {
            if let Some(serving) = serving {
                serving.write(groups.as_deref(), out);
            }
        })
    });
    match rendered.await {
        Ok(page) => typed(
            StatusCode::OK,
            "text/plain; version=0.0.4; charset=utf-8",
            Body::new(Page::new(page, place, account)),
        ),
        // The task panicked, which was logged, or the runtime is shutting down.
        Err(_) => text(
            StatusCode::INTERNAL_SERVER_ERROR,
            "cannot collect the metrics; see the log of the broker\n",
        ),
    }
}

async fn method_not_allowed(method: Method) -> Response {
    text(
        StatusCode::METHOD_NOT_ALLOWED,
        format!("{method} is not allowed: use GET or HEAD\n"),
    )
}

async fn not_found(method: Method, uri: Uri, request: Request) -> Response {
    if let Some(response) = front::reject_as_off(&request) {
        return response;
    }
    if !matches!(method, Method::GET | Method::HEAD) {
        return method_not_allowed(method).await;
    }
    // The path is untrusted: it is returned as plain text, still percent-encoded, and shortened.
    let path: String = uri.path().chars().take(100).collect();
    text(
        StatusCode::NOT_FOUND,
        format!("there is no {path} here; there are {PATHS}\n"),
    )
}
