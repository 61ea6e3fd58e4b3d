//! Converts a body in UTF-16 to UTF-8 before it is divided into records.

use axum::http::{HeaderMap, header};
use laminarmq_input::encoding::{self, Encoding, NotText};

use crate::api::body::{COPIES, Received};
use crate::api::problem::Problem;

/// Also rejects a body that is not text.
pub(super) async fn convert(body: &mut Received, headers: &HeaderMap) -> Result<(), Problem> {
    let given = declared(headers);
    if !encoding::is_utf_16(encoding::select(&body.bytes, given).0) {
        return encoding::check_head(&body.bytes, None).map_err(|why| problem(&why));
    }
    // Two bytes become at most three.
    body.reserve(COPIES * body.bytes.len().div_ceil(2) * 3)
        .await?;
    let text = encoding::decode(&body.bytes, given).map_err(|why| problem(&why))?;
    body.bytes = text.into_bytes();
    Ok(())
}

fn problem(why: &NotText) -> Problem {
    Problem::invalid(format!(
        "nothing was stored, because the body {why}; send text in UTF-8, or in UTF-16 with \
         charset=utf-16le or charset=utf-16be in its Content-Type"
    ))
}

/// The `charset` of the request, if it is UTF-16. Other labels are often the default of a library, whatever the bytes are.
fn declared(headers: &HeaderMap) -> Option<Encoding> {
    let content_type = headers.get(header::CONTENT_TYPE)?.to_str().ok()?;
    let mut parameters = content_type
        .split(';')
        .filter_map(|parameter| parameter.split_once('='));
    let (_, label) = parameters.find(|(name, _)| name.trim().eq_ignore_ascii_case("charset"))?;
    let named = encoding::parse(label.trim().trim_matches('"')).ok();
    named.filter(|named| encoding::is_utf_16(named))
}
