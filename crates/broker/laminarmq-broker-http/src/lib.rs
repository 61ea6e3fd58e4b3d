//! HTTP port with the console, the API, metrics and health checks.
//!
//! | path | response |
//! |---|---|
//! | `/` | the console; without the API, links to the pages below |
//! | `/v1/`, `/openapi.json`, `/console/` | the API, its description, and the files of the console |
//! | `/livez` | 200 while the process is healthy; 503 and the reason after a fatal error |
//! | `/readyz` | 200 while the broker accepts clients; 503 and the reason during startup and shutdown and after a fatal error |
//! | `/readyz?caught-up` | the same, and 503 until the node has caught up with its cluster once |
//! | `/metrics` | metrics in the Prometheus text format |
//!
//! - It is open before recovery begins and until all data is synced, so that it can report startup and shutdown.
//! - It does not depend on resources that clients wait for: neither mailboxes nor the connection limit.
//! - Connections, request headers, concurrent pages and the lifetime of a connection are limited, see
//!   [`laminarmq_broker_node::limits`]. Further connections wait in the listen backlog.
//! - A connection that uses the API leaves that limit, and counts as one of the clients.
//! - On a secured broker, and with the API, they replace others instead, so that strangers cannot keep the probes out. With TLS the port speaks HTTPS,
//!   and plain HTTP for the probes. With logins only the probes answer without one.
//!
//! This crate is internal: its interface may change in any release.

#![expect(
    missing_docs,
    reason = "an internal crate: only what a name does not say is documented"
)]

mod api;
mod authorization;
mod console;
mod cookie;
mod front;
mod guard;
mod health;
mod login;
mod origins;
mod page;
mod peer;
mod rejection;
mod routes;
mod server;
mod serving;
mod stall;

pub use api::Api;
pub use authorization::Authorization;
pub use health::{Health, Phase};
pub use routes::AppState;
pub use server::HttpServer;
pub use serving::Serving;
