//! The HTTP API. Appends and reads go through the [`gateway`], and administration through the [`transport`] of `laminarmq-admin`
//! (`docs/adr/0036-http-api.md`). The [`table`] lists the operations, for the router and for the OpenAPI document.

mod acls;
mod append;
mod backup;
mod body;
mod budget;
mod call;
mod configs;
mod gateway;
mod groups;
mod health;
mod history;
mod import;
mod invalid_input;
mod mirrors;
mod moves;
mod nodes;
mod offsets;
mod openapi;
mod operation;
mod parameters;
mod permissions;
mod positions;
pub(super) mod problem;
mod queues;
pub(super) mod read;
pub(super) mod registry;
mod seconds;
mod sessions;
mod shared;
mod table;
mod topics;
mod transactions;
mod transport;
mod trim;
mod users;

use self::call::Call;
use self::operation::Operation;
use self::problem::Problem;
use self::shared::Shared;
use super::login::Login;
use axum::extract::Request;
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use laminarmq_broker_services::NodeContext;
use std::sync::{Arc, OnceLock};

pub struct Api {
    shared: Arc<Shared>,
    operations: Vec<Operation>,
    document: OnceLock<Bytes>,
}

impl std::fmt::Debug for Api {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Api")
    }
}

impl Api {
    pub fn new(node: Arc<NodeContext>) -> Self {
        Self {
            shared: Arc::new(Shared::new(node)),
            operations: table::operations(),
            document: OnceLock::new(),
        }
    }

    pub(super) fn node(&self) -> &NodeContext {
        &self.shared.node
    }

    /// The OpenAPI document.
    pub(super) fn document(&self) -> Bytes {
        self.document
            .get_or_init(|| {
                openapi::document(&self.operations, &self.node().config.build.version)
                    .to_string()
                    .into()
            })
            .clone()
    }

    pub(super) async fn dispatch_to_registry(&self, login: Login, request: Request) -> Response {
        registry::serve(
            Call {
                name: "SchemaRegistry",
                ..Call::new(Arc::clone(&self.shared), login)
            },
            request,
        )
        .await
    }

    /// Runs the operation that a request names.
    pub(super) async fn dispatch(&self, login: Login, request: Request) -> Response {
        let uri = request.uri().clone();
        let method = match request.method() {
            &Method::HEAD => Method::GET,
            other => other.clone(),
        };
        let mut of_path = self
            .operations
            .iter()
            .filter(|operation| operation.has_path(uri.path()));
        if let Some(operation) = of_path.clone().find(|operation| operation.method == method) {
            return operation
                .run(Call::new(Arc::clone(&self.shared), login), request)
                .await
                .unwrap_or_else(IntoResponse::into_response);
        }
        let allowed =
            Vec::from_iter(of_path.by_ref().map(|operation| operation.method.as_str())).join(", ");
        if allowed.is_empty() {
            return Problem::new(
                StatusCode::NOT_FOUND,
                "unknown_path",
                "the API has no such path; see /openapi.json",
            )
            .into_response();
        }
        let problem = Problem::new(
            StatusCode::METHOD_NOT_ALLOWED,
            "method_not_allowed",
            format!("{method} is not allowed here; use {allowed}"),
        );
        (
            [(
                header::ALLOW,
                HeaderValue::from_str(&allowed).expect("names of methods"),
            )],
            problem,
        )
            .into_response()
    }
}
