//! The audit log: JSON lines about administrative requests, logins and denials.
//!
//! - A request only puts its line into a bounded queue. A thread writes the file, so no disk can stop a request.
//! - Any client can cause logins and denials at any rate. The queue summarizes them.
//! - Each event is in a line, or in the count of one.

mod file;
mod line;
mod mailbox;
mod queue;
mod writer;

use crate::{Origin, RequestContext};
use line::{Fields, Stamp};
pub(crate) use mailbox::Audit;
use queue::{Class, Entry};
pub use writer::{flush, start};

const LOGIN: &str = "Login";

/// One line of the audit log, besides the time and the caller.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Event<'a> {
    /// A request such as `CreateTopics`, or `Login`.
    pub(crate) request: &'a str,
    /// Such as `Alter`; empty for a login.
    pub(crate) operation: &'a str,
    /// Such as `Topic:orders`; empty for a login.
    pub(crate) resource: &'a str,
    pub(crate) outcome: Outcome,
    /// What was asked for, or why it failed. Never a secret.
    pub(crate) detail: &'a str,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Allowed,
    Denied,
    /// Served although the ACLs deny it, because they are not enforced.
    WouldBeDenied,
    /// A login has ended while it was in use.
    Ended,
}

impl Outcome {
    fn word(self) -> &'static str {
        match self {
            Self::Allowed => "allowed",
            Self::Denied => "denied",
            Self::WouldBeDenied => "would_be_denied",
            Self::Ended => "ended",
        }
    }
}

/// Queues a line. It never waits for the disk.
pub(crate) fn record(context: RequestContext<'_>, event: Event<'_>) {
    record_with(context, event, None);
}

/// Like `record`, for the start or the end of a login.
pub fn record_login(context: RequestContext<'_>, outcome: Outcome, detail: &str) {
    record(context, login_event(outcome, detail));
}

/// Like [`record`]. `claimed_user` is the name that the client has sent, or empty.
pub(crate) fn record_failed_login(context: RequestContext<'_>, claimed_user: &str, detail: &str) {
    record_with(
        context,
        login_event(Outcome::Denied, detail),
        Some(claimed_user),
    );
}

fn login_event(outcome: Outcome, detail: &str) -> Event<'_> {
    Event {
        request: LOGIN,
        operation: "",
        resource: "",
        outcome,
        detail,
    }
}

fn record_with(context: RequestContext<'_>, event: Event<'_>, claimed_user: Option<&str>) {
    let Some((_, mailbox)) = &context.node.security.audit.log else {
        return;
    };
    let address = context.caller.address();
    let ip = address.map(|it| it.ip().to_canonical().to_string());
    let source = Fields::default()
        .text("principal", &context.caller.principal.to_string())
        .text("address", &ip.unwrap_or_default());
    let listener = match context.caller.origin {
        Origin::Listener { .. } if context.listener().name.is_empty() => "kafka",
        Origin::Listener { .. } => &context.listener().name,
        Origin::NodePort { .. } => "nodes",
        Origin::Internal => "",
        Origin::Http { .. } | Origin::Relayed { .. } => "http",
    };
    let mut fields = Fields::default()
        .text("listener", listener)
        .text("client_id", context.client_id)
        .text("request", event.request)
        .text("operation", event.operation)
        .text("resource", event.resource)
        .text("outcome", event.outcome.word())
        .detail(event.detail);
    if let Some(name) = claimed_user {
        fields = fields.text("claimed_user", name);
    }
    let class = match (event.request == LOGIN, event.outcome) {
        (false, Outcome::Allowed) => None,
        (false, _) => Some(Class::Denial),
        (true, Outcome::Allowed | Outcome::Ended) => Some(Class::Login),
        (true, _) => Some(Class::FailedLogin),
    };
    let entry = Entry {
        source,
        port: address.map(|it| it.port()),
        fields,
        class,
    };
    let node = context.node;
    let dropped = mailbox.put(Stamp::now(&node.env, node.node_id), entry);
    node.metrics.security.audit_lines_dropped.inc_by(dropped);
}
