//! Converts a body in UTF-16 to UTF-8 before it is divided into records.

use axum::http::{HeaderMap, header};
use laminarmq_input::encoding::{self, Encoding, InvalidText, Start};

use crate::api::body::{COPIES, Received};
use crate::api::problem::Problem;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Syntax {
    /// It is always text, so a guess of its encoding is safe.
    Json,
    /// They may be any bytes.
    Lines,
}

/// Why the encoding of a body is not accepted.
#[derive(Debug, thiserror::Error)]
enum CharsetError {
    #[error("the body is UTF-32; send UTF-8")]
    Utf32,
    #[error(
        "the body looks like {0} without a byte order mark; add charset={0} to its Content-Type, or send UTF-8"
    )]
    Undeclared(String),
    #[error(transparent)]
    Invalid(#[from] InvalidText),
}

impl From<CharsetError> for Problem {
    fn from(error: CharsetError) -> Self {
        Self::invalid(format!("nothing was stored, because {error}"))
    }
}

pub(super) async fn convert(
    body: &mut Received,
    headers: &HeaderMap,
    syntax: Syntax,
) -> Result<(), Problem> {
    let Some((encoding, mark)) = utf_16_of(&body.bytes, declared(headers), syntax)? else {
        return Ok(());
    };
    // Two bytes become at most three.
    body.reserve(COPIES * body.bytes.len().div_ceil(2) * 3)
        .await?;
    let text = encoding::decode(&body.bytes[mark..], encoding).map_err(CharsetError::from)?;
    body.bytes = text.into_bytes();
    Ok(())
}

/// The byte order of a body in UTF-16, and the length of its mark.
fn utf_16_of(
    bytes: &[u8],
    declared: Option<Encoding>,
    syntax: Syntax,
) -> Result<Option<(Encoding, usize)>, CharsetError> {
    match (encoding::detect(bytes, true), declared) {
        (Start::Marked { encoding, mark }, _) => {
            Ok(encoding::is_utf_16(encoding).then_some((encoding, mark)))
        }
        (Start::Utf32, _) => Err(CharsetError::Utf32),
        (Start::Likely(encoding), None) if syntax == Syntax::Lines => Err(
            CharsetError::Undeclared(encoding.name().to_ascii_lowercase()),
        ),
        (Start::Likely(encoding), _) => Ok(Some((encoding, 0))),
        // Text in UTF-16 has a zero byte in each line end and each ASCII character, so the label is wrong.
        _ if declared.is_none() || (!bytes.contains(&0) && str::from_utf8(bytes).is_ok()) => {
            Ok(None)
        }
        _ => Ok(declared.map(|encoding| (encoding, 0))),
    }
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
