//! The logical type `decimal`: an integer in big-endian two's complement, divided by a power of
//! ten. No conversion rounds.

use std::fmt;

use num_bigint::{BigInt, Sign};
use serde_json::{Map, Value};

use crate::limits::DECIMAL_DIGITS_MAX;

/// Enough for the most digits, because a byte holds more than two.
const BYTES_MAX: usize = DECIMAL_DIGITS_MAX / 2;

#[derive(Debug, Clone, Copy)]
pub(super) struct Decimal {
    /// The maximum number of digits.
    precision: usize,
    /// The number of digits after the point.
    scale: usize,
}

impl Decimal {
    /// Returns `None` for a type that is no decimal, or has an invalid scale.
    pub(super) fn of_type(object: &Map<String, Value>) -> Option<Self> {
        let count = |value: &Value| {
            let count = usize::try_from(value.as_u64()?).ok()?;
            (count <= DECIMAL_DIGITS_MAX).then_some(count)
        };
        if object.get("logicalType")? != "decimal" {
            return None;
        }
        let precision = object.get("precision").and_then(count);
        Some(Self {
            precision: precision.unwrap_or(DECIMAL_DIGITS_MAX),
            scale: object.get("scale").map_or(Some(0), count)?,
        })
    }

    /// `size` is that of a fixed type. Returns `None` unless the type holds the number exactly.
    pub(super) fn encode(self, text: &str, size: Option<usize>) -> Option<Vec<u8>> {
        let unscaled = self.unscaled(&Digits::parse(text)?)?;
        let bytes = unscaled.to_signed_bytes_be();
        let padding = match size {
            Some(size) if size > BYTES_MAX => return None,
            Some(size) => size.checked_sub(bytes.len())?,
            None => 0,
        };
        let sign_byte = if unscaled.sign() == Sign::Minus {
            0xff
        } else {
            0
        };
        Some([vec![sign_byte; padding], bytes].concat())
    }

    fn unscaled(self, number: &Digits) -> Option<BigInt> {
        if number.significant.is_empty() {
            return Some(BigInt::ZERO);
        }
        let zeros = self.scale.checked_add_signed(number.exponent)?;
        if number.significant.len().checked_add(zeros)? > self.precision {
            return None;
        }
        let sign = if number.is_negative { "-" } else { "" };
        [sign, &number.significant, &"0".repeat(zeros)]
            .concat()
            .parse()
            .ok()
    }

    pub(super) fn decode(self, bytes: &[u8]) -> Result<String, String> {
        if bytes.len() > BYTES_MAX {
            return Err(format!(
                "a decimal has more than {DECIMAL_DIGITS_MAX} digits"
            ));
        }
        let (sign, magnitude) = BigInt::from_signed_bytes_be(bytes).into_parts();
        let mut text = format!("{magnitude:0width$}", width = self.scale + 1);
        if self.scale > 0 {
            text.insert(text.len() - self.scale, '.');
        }
        if sign == Sign::Minus {
            text.insert(0, '-');
        }
        Ok(text)
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { precision, scale } = self;
        write!(
            f,
            "a decimal with at most {scale} places, and {precision} digits including those"
        )
    }
}

/// A number in a form that is equal for all of its spellings. The default is zero.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Digits {
    is_negative: bool,
    /// Without zeros at either end.
    significant: String,
    /// The power of ten of the last digit.
    exponent: isize,
}

impl Digits {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let exponent: isize = exponent.parse().ok()?;
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all = [whole, fraction].concat();
        if all.is_empty() || !all.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let significant = all.trim_matches('0');
        if significant.is_empty() {
            return Some(Self::default());
        }
        let trailing_zeros = all.len() - all.trim_end_matches('0').len();
        Some(Self {
            is_negative: text.starts_with('-'),
            significant: significant.to_owned(),
            exponent: exponent
                .checked_add_unsigned(trailing_zeros)?
                .checked_sub_unsigned(fraction.len())?,
        })
    }
}
