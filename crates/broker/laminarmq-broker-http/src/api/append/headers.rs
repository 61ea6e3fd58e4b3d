//! Takes chosen headers of a request into its records.

use axum::http::{HeaderMap, header};
use percent_encoding::percent_decode;

use super::draft::Headers;
use crate::api::problem::Problem;

/// Stands for the headers of a CloudEvent, as its binding for Kafka names them.
const CLOUD_EVENTS: &str = "cloudevents";
/// Every reader of the topic would get the sender's login.
const SECRET: [&str; 3] = ["authorization", "proxy-authorization", "cookie"];

/// `chosen` is a list with commas. A name that ends with `*` is a prefix.
pub(super) fn select(chosen: &str, headers: &HeaderMap) -> Result<Headers, Problem> {
    let chosen = chosen.to_ascii_lowercase();
    let patterns = Vec::from_iter(chosen.split(',').map(str::trim));
    if let Some(name) = patterns.iter().find(|name| SECRET.contains(name)) {
        return Err(Problem::invalid(format!(
            "the header {name} has a login, and cannot be stored; remove it from headers"
        )));
    }
    let has_cloud_events = patterns.contains(&CLOUD_EVENTS);
    let is_chosen = |name: &str| {
        patterns.iter().any(|pattern| {
            pattern
                .strip_suffix('*')
                .map_or(*pattern == name, |prefix| name.starts_with(prefix))
        })
    };
    let mut selected = Headers::new();
    for (name, value) in headers {
        let name = name.as_str();
        if has_cloud_events && let Some(attribute) = name.strip_prefix("ce-") {
            selected.push((
                format!("ce_{attribute}"),
                Some(percent_decode(value.as_bytes()).collect()),
            ));
        } else if has_cloud_events && name == header::CONTENT_TYPE {
            // Each element of a batch becomes a record.
            let media_type = String::from_utf8_lossy(value.as_bytes())
                .replace("cloudevents-batch", CLOUD_EVENTS);
            selected.push((name.to_owned(), Some(media_type.into_bytes())));
        } else if is_chosen(name) && !SECRET.contains(&name) {
            selected.push((name.to_owned(), Some(value.as_bytes().to_vec())));
        }
    }
    Ok(selected)
}
