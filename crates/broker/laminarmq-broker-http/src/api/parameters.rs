//! The parameters that several operations have.

use std::num::NonZeroU32;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use schemars::JsonSchema;
use serde::Deserialize;

use laminarmq_broker_node::limits::api::LISTED_MAX;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct OfTopic {
    pub(super) topic: String,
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
        self.limit
            .map_or(100, |limit| LISTED_MAX.min(limit.get() as usize))
    }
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
