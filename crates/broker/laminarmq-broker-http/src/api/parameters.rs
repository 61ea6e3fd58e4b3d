//! The parameters that several operations have.

use std::num::NonZeroU32;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use schemars::JsonSchema;
use serde::Deserialize;

use super::problem::Problem;
use laminarmq_broker_node::limits::api::LISTED_MAX;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct OfTopic {
    pub(super) topic: String,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct OfTopicChange {
    pub(super) topic: String,
    /// Only says what would be deleted.
    #[serde(default)]
    pub(super) dry_run: bool,
    /// From a dry run. If more would be deleted than that has shown, the status is 409.
    pub(super) plan: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Listing {
    /// Only names with this text, in either case.
    #[serde(default)]
    pub(super) search: String,
    /// The field `next` of the previous page.
    pub(super) after: Option<String>,
    /// By default 100, and never more than 1000.
    limit: Option<NonZeroU32>,
}

impl Listing {
    pub(super) fn limit(&self) -> usize {
        page_size(self.limit)
    }
}

pub(super) fn page_size(limit: Option<NonZeroU32>) -> usize {
    limit.map_or(100, |limit| LISTED_MAX.min(limit.get() as usize))
}

/// Parses `after`. It is sent to other nodes together with `search`, in a request of a limited size.
pub(super) fn check_position<T>(
    search: &str,
    after: Option<&str>,
    parse: impl Fn(&str) -> Option<T>,
) -> Result<Option<T>, Problem> {
    if search.len() + after.map_or(0, str::len) > 600 {
        return Err(Problem::invalid(
            "search and after must have at most 600 bytes together",
        ));
    }
    let invalid = || Problem::invalid("after must be the field next of the previous page");
    after
        .map(|text| parse(text).ok_or_else(invalid))
        .transpose()
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct OfGroup {
    pub(super) group: String,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct OfQueue {
    pub(super) queue: String,
}

/// The bytes of the field `name`, or of `name_base64`. That may have either alphabet; a `+` in a URL has become a space.
pub(super) fn either(
    name: &str,
    bytes: Option<Vec<u8>>,
    base64: Option<&str>,
) -> Result<Option<Vec<u8>>, String> {
    match (bytes, base64) {
        (bytes, None) => Ok(bytes),
        (Some(_), Some(_)) => Err(format!("send {name} or {name}_base64, not both")),
        (None, Some(text)) => {
            let decoded = STANDARD_NO_PAD.decode(
                text.trim_end_matches('=')
                    .replace([' ', '-'], "+")
                    .replace('_', "/"),
            );
            decoded
                .map(Some)
                .map_err(|why| format!("{name}_base64 is not base64: {why}"))
        }
    }
}
