//! The detail of a failure, such as a stack trace, which a job carries into its dead letter.

use std::borrow::Cow;

/// Maximum size of a detail, in bytes.
pub const DETAIL_BYTES_MAX: usize = 8 << 10;

/// Stands for the middle of a longer text.
const OMISSION: &str = "\n[...]\n";

/// Keeps the beginning and the end of a text that is too long, because languages differ in which of them has the cause.
pub fn abridge(detail: &str) -> Cow<'_, str> {
    if detail.len() <= DETAIL_BYTES_MAX {
        return Cow::Borrowed(detail);
    }
    let half = (DETAIL_BYTES_MAX - OMISSION.len()) / 2;
    let beginning = &detail[..detail.floor_char_boundary(half)];
    let end = &detail[detail.ceil_char_boundary(detail.len() - half)..];
    Cow::Owned([beginning, OMISSION, end].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_detail_keeps_its_beginning_and_its_end() {
        let whole = "x".repeat(DETAIL_BYTES_MAX);
        assert_eq!(abridge(&whole), whole);
        let long = format!("first{}last", "€".repeat(DETAIL_BYTES_MAX));
        let short = abridge(&long);
        assert!((DETAIL_BYTES_MAX - 8..=DETAIL_BYTES_MAX).contains(&short.len()));
        assert!(short.starts_with("first€") && short.ends_with("€last"));
        assert_eq!(abridge(&short), short);
    }
}
