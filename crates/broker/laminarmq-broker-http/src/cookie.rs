//! The cookie of a session. Browsers send it to all ports of a host, so its name has the cluster's id.

use axum::http::{HeaderMap, HeaderValue, header};
use laminarmq_security::Secret;

use laminarmq_broker_services::NodeContext;

/// Browsers ignore a longer name and value.
pub(super) const BYTES_MAX: usize = 4096;

fn name(node: &NodeContext) -> String {
    let id = node.cluster_id.chars().filter(char::is_ascii_alphanumeric);
    "laminarmq-".chars().chain(id).collect()
}

pub(super) fn session(node: &NodeContext, headers: &HeaderMap) -> Option<Secret> {
    let lines = headers.get_all(header::COOKIE).iter();
    // Those of other applications may have any bytes.
    let cookies = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
    let mut pairs =
        cookies.filter_map(|cookie| str::from_utf8(cookie).ok()?.trim().split_once('='));
    pairs
        .find(|(given, _)| *given == name(node))
        .map(|(_, sealed)| Secret::new(sealed))
}

/// Where a browser sends the cookie.
pub(super) struct Scope<'a> {
    pub(super) path: &'a str,
    pub(super) needs_tls: bool,
}

impl Scope<'_> {
    /// The value of `Set-Cookie`; without a session, it removes the cookie. `None`: the path is invalid.
    pub(super) fn header(&self, node: &NodeContext, sealed: Option<&str>) -> Option<HeaderValue> {
        let is_plain = self
            .path
            .bytes()
            .all(|byte| byte.is_ascii_graphic() && byte != b';');
        if !is_plain || !self.path.starts_with('/') {
            return None;
        }
        let mut text = format!(
            "{}={}; Path={}; HttpOnly; SameSite=Strict",
            name(node),
            sealed.unwrap_or_default(),
            self.path
        );
        if self.needs_tls {
            text.push_str("; Secure");
        }
        if sealed.is_none() {
            text.push_str("; Max-Age=0");
        }
        text.try_into().ok()
    }
}
