//! Reads numbers as spreadsheets write them: with a decimal point or comma, and with the other sign between thousands.

use std::sync::LazyLock;

use regex::Regex;

use super::AmbiguousNumber;

static WITH_POINT: LazyLock<Regex> = LazyLock::new(|| pattern(r"\.", ","));
static WITH_COMMA: LazyLock<Regex> = LazyLock::new(|| pattern(",", r"\."));

fn pattern(mark: &str, thousands: &str) -> Regex {
    let whole = format!("0|[1-9][0-9]*|[1-9][0-9]{{0,2}}({thousands}[0-9]{{3}})+");
    Regex::new(&format!("^-?({whole})({mark}[0-9]+)?([eE][+-]?[0-9]+)?$"))
        .expect("it is a regular expression")
}

/// The sign before the fraction of a number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DecimalMark {
    Point,
    Comma,
}

impl DecimalMark {
    /// The JSON of `text`, if that is a number with this mark. It keeps all digits.
    fn read(self, text: &str) -> Option<String> {
        match self {
            Self::Point => WITH_POINT.is_match(text).then(|| text.replace(',', "")),
            Self::Comma => WITH_COMMA
                .is_match(text)
                .then(|| text.replace('.', "").replace(',', ".")),
        }
    }
}

/// What is known about the way in which a CSV file writes its numbers.
#[derive(Debug, Clone, Copy, Default)]
pub struct Notation {
    /// The choice of the user.
    pub mark: Option<DecimalMark>,
    /// The separator of the fields. Spreadsheets use semicolons where the comma is the decimal mark.
    pub separator: Option<u8>,
}

impl Notation {
    /// The JSON of `text`. `None`: it is no number.
    pub(super) fn read(self, text: &str) -> Result<Option<String>, AmbiguousNumber> {
        if let Some(mark) = self.mark {
            return Ok(mark.read(text));
        }
        match (DecimalMark::Point.read(text), DecimalMark::Comma.read(text)) {
            (Some(with_point), Some(with_comma))
                if text.contains(',') || (text.contains('.') && self.separator == Some(b';')) =>
            {
                Err(AmbiguousNumber {
                    with_point,
                    with_comma,
                })
            }
            (with_point, with_comma) => Ok(with_point.or(with_comma)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(mark: Option<DecimalMark>, separator: u8, text: &str) -> String {
        let notation = Notation {
            mark,
            separator: Some(separator),
        };
        match notation.read(text) {
            Ok(number) => number.unwrap_or_default(),
            Err(both) => format!("{} or {}", both.with_point, both.with_comma),
        }
    }

    #[test]
    fn a_number_with_one_reading_needs_no_mark() {
        for (text, json) in [
            ("450", "450"),
            ("19,90", "19.90"),
            ("19.90", "19.90"),
            ("0.300", "0.300"),
            ("1234,567", "1234.567"),
            ("-1.300,5", "-1300.5"),
            ("1,300.5", "1300.5"),
            ("1.300.000", "1300000"),
            ("1,5E+3", "1.5E+3"),
            ("007", ""),
            ("1.30.0", ""),
            ("1,2,3", ""),
        ] {
            assert_eq!(read(None, b';', text), json, "{text}");
            assert_eq!(read(None, b',', text), json, "{text}");
        }
    }

    #[test]
    fn three_digits_after_a_sign_need_the_mark() {
        assert_eq!(read(None, b';', "1.300"), "1.300 or 1300");
        assert_eq!(read(None, b',', "1.300"), "1.300");
        assert_eq!(read(None, b',', "1,300"), "1300 or 1.300");
        assert_eq!(read(Some(DecimalMark::Point), b';', "1.300"), "1.300");
        assert_eq!(read(Some(DecimalMark::Comma), b',', "1.300"), "1300");
        assert_eq!(read(Some(DecimalMark::Comma), b';', "19.90"), "");
    }
}
