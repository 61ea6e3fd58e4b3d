//! Kafka's protocol: the connections of clients, and the handlers of their requests.

pub(crate) mod connections;
mod handlers;

pub(crate) use handlers::forwarding::responder as forwarded_responder;
pub(crate) use handlers::relay;
