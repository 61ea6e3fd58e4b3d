//! The body of a release or a rejection: a text about the failure, such as a stack trace.

use crate::api::body;
use crate::api::call::Call;
use crate::api::operation::{Concurrency, Input};
use crate::api::problem::Problem;
use axum::extract::Request;
use laminarmq_broker_node::base::budget::Reservation;
use laminarmq_broker_node::limits::api::APPEND_BYTES_MAX;
use laminarmq_control::queues::{DETAIL_BYTES_MAX, abridge};
use schemars::SchemaGenerator;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The names that a client may put into the body by mistake.
const PARAMETERS: [&str; 3] = ["delay", "reason", "detail"];

pub(in crate::api) struct FailureDetail {
    /// At most [`DETAIL_BYTES_MAX`].
    pub(super) text: Option<String>,
    /// Takes the place of the memory of the body, which is released before the request waits for its leader.
    _memory: Option<Reservation>,
}

impl Input for FailureDetail {
    const CONCURRENCY: Concurrency = Concurrency::Budgeted;

    fn describe(operation: &mut Value, _: &mut SchemaGenerator) {
        operation["requestBody"] = json!({
            "description": "The detail of the failure, such as a stack trace, of up to 3 MiB. If the job becomes a dead letter, that keeps 8 KiB of its beginning and its end.",
            "content": { "text/plain": {} },
        });
    }

    async fn read(call: &Call, request: Request) -> Result<Self, Problem> {
        let (head, body) = request.into_parts();
        let body = body::receive_decoded(call, &head.headers, body, APPEND_BYTES_MAX).await?;
        let text = detail_in(body.text())?;
        drop(body);
        let charge = |text: &String| call.accounts.requests.charge(text.len());
        Ok(Self {
            _memory: text.as_ref().map(charge),
            text,
        })
    }
}

/// Bytes that are not UTF-8 are replaced, because the outcome must not fail for what a program has printed.
fn detail_in(body: &[u8]) -> Result<Option<String>, Problem> {
    // Some clients send these for a POST without content.
    if matches!(body.trim_ascii(), b"" | b"{}" | b"null") {
        return Ok(None);
    }
    // A replacement has three bytes, so the middle is dropped first. `abridge` removes the seam.
    let (beginning, rest) = body.split_at(body.len().min(DETAIL_BYTES_MAX));
    let end = &rest[rest.len().saturating_sub(DETAIL_BYTES_MAX)..];
    let kept = [beginning, end].concat();
    let text = String::from_utf8_lossy(&kept);
    if has_only_parameters(&text) {
        return Err(Problem::malformed(
            "the body is the detail of the failure, as plain text; send delay and reason in the URL",
        ));
    }
    Ok(Some(abridge(&text).into_owned()))
}

/// Whether the text is a form or a JSON object with parameters, which would be ignored.
fn has_only_parameters(text: &str) -> bool {
    let is_parameter = |name: &str| PARAMETERS.contains(&name);
    if let Ok(fields) = serde_json::from_str::<BTreeMap<String, IgnoredAny>>(text) {
        return fields.keys().all(|name| is_parameter(name));
    }
    let is_assignment = |part: &str| {
        part.split_once('=')
            .is_some_and(|(name, _)| is_parameter(name))
    };
    !text.trim_end().contains('\n') && text.split('&').all(is_assignment)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_body_is_abridged_like_its_whole_text() {
        for length in [1, 2, 3, 100].map(|factor| factor * DETAIL_BYTES_MAX / 3) {
            let text = format!("first {} last", "é€".repeat(length / 2));
            let detail = detail_in(text.as_bytes()).unwrap();
            assert_eq!(detail.as_deref(), Some(&*abridge(&text)));
        }
    }

    #[test]
    fn parameters_are_not_taken_for_a_detail() {
        for body in [r#"{"delay": 5}"#, "delay=5&reason=a b\n"] {
            assert!(detail_in(body.as_bytes()).is_err(), "{body}");
        }
        for body in [r#"{"reason": 1, "stack": 2}"#, "reason=1\n  at main"] {
            assert_eq!(detail_in(body.as_bytes()).unwrap().as_deref(), Some(body));
        }
    }
}
