//! Reads a line that has exactly the layout of `topic export`, in one pass:
//!
//! ```text
//! {"topic":"t","partition":0,"offset":7,"timestamp":1798502400000,"key":null,"value":"v","headers":[{"key":"h","value":"1"}]}
//! ```
//!
//! This is a shortcut. It accepts only lines for which [`crate::envelope`] returns the same record without a warning, and leaves
//! all others to that module, which also explains the errors.

use std::borrow::Cow;

use laminarmq_query::json_string;

use crate::base64;
use crate::record::{Headers, Parsed};

/// A number with this many digits fits into an `i64`.
const DIGITS_MAX: usize = 18;

/// `None`: the line has another layout, or is invalid.
pub(super) fn record(line: &str) -> Option<Parsed<'_>> {
    let mut rest = Rest(line.as_bytes());
    rest.skip(br#"{"topic":"#)?;
    rest.string()?;
    rest.skip(br#","partition":"#)?;
    let partition = usize::try_from(rest.number()?).ok()?;
    rest.skip(br#","offset":"#)?;
    rest.number()?;
    rest.skip(br#","timestamp":"#)?;
    let timestamp = rest.number()?;
    rest.skip(br#","key"#)?;
    let key = rest.bytes()?;
    rest.skip(br#","value"#)?;
    let value = rest.bytes()?;
    rest.skip(br#","headers":["#)?;
    let headers = rest.headers()?;
    rest.skip(b"}")?;
    rest.0.is_empty().then_some(Parsed {
        partition: Some(partition),
        timestamp: Some(timestamp),
        key,
        value,
        headers,
    })
}

/// The part of a line that was not read yet.
struct Rest<'a>(&'a [u8]);

impl<'a> Rest<'a> {
    fn skip<const N: usize>(&mut self, expected: &[u8; N]) -> Option<()> {
        self.0 = self.0.strip_prefix(expected)?;
        Some(())
    }

    /// A whole number without a sign.
    fn number(&mut self) -> Option<i64> {
        let length = self.0.iter().position(|byte| !byte.is_ascii_digit())?;
        let (digits, rest) = self.0.split_at(length);
        if length > DIGITS_MAX || matches!(digits, [] | [b'0', _, ..]) {
            return None;
        }
        self.0 = rest;
        let append = |number: i64, digit: &u8| 10 * number + i64::from(digit - b'0');
        Some(digits.iter().fold(0, append))
    }

    fn string(&mut self) -> Option<Cow<'a, [u8]>> {
        let (content, rest) = json_string::read(self.0)?;
        self.0 = rest;
        Some(content)
    }

    /// What follows `"key` or `"value`: the end of the name, and the content of the field.
    fn bytes(&mut self) -> Option<Option<Cow<'a, [u8]>>> {
        if self.skip(br#"":null"#).is_some() {
            return Some(None);
        }
        if self.skip(br#"":"#).is_some() {
            return self.string().map(Some);
        }
        self.skip(br#"_base64":"#)?;
        let digits = self.string()?;
        let decoded = base64::decode(str::from_utf8(&digits).ok()?)?;
        Some(Some(Cow::Owned(decoded)))
    }

    /// What follows the opening bracket. Names and values are copied, since an unescaped string can have much unused capacity.
    fn headers(&mut self) -> Option<Headers> {
        let mut headers = Headers::new();
        while self.skip(b"]").is_none() {
            if !headers.is_empty() {
                self.skip(b",")?;
            }
            self.skip(br#"{"key":"#)?;
            let name = self.string()?;
            self.skip(br#","value"#)?;
            let value = self.bytes()?;
            self.skip(b"}")?;
            let name = String::from(str::from_utf8(&name).ok()?);
            headers.push((name, value.as_deref().map(<[u8]>::to_vec)));
        }
        Some(headers)
    }
}

#[cfg(test)]
mod tests {
    use super::record;
    use crate::envelope::Envelope;

    const LINES: [&str; 3] = [
        r#"{"topic":"t","partition":0,"offset":0,"timestamp":1798502400,"key":null,"value":"v","headers":[]}"#,
        r#"{"topic":"t","partition":12,"offset":7,"timestamp":922337203685477580,"key":"é","value":"{\"a\":\"\\\n\u0001\"}","headers":[{"key":"h\t","value":"1"}]}"#,
        r#"{"topic":"t","partition":1,"offset":7,"timestamp":0,"key_base64":"//79","value":null,"headers":[{"key":"","value":null},{"key":"b","value_base64":"/w=="}]}"#,
    ];

    fn check(line: &str) {
        let Some(parsed) = record(line) else { return };
        let mut envelope = Envelope::read(line).expect(line);
        assert_eq!(envelope.record(), Ok(parsed), "{line}");
        assert!(envelope.dropped.is_empty(), "{line}");
        assert!(!envelope.has_seconds(), "{line}");
    }

    #[test]
    fn an_accepted_line_has_the_record_of_its_envelope() {
        for line in LINES {
            assert!(record(line).is_some(), "{line}");
            for (at, character) in line.char_indices() {
                let (before, after) = line.split_at(at);
                let without = &after[character.len_utf8()..];
                check(before);
                for other in ["", "0", "9", "-", ".", "e", "\"", "\\", ",", "]", "}", "\t"] {
                    check(&format!("{before}{other}{after}"));
                    check(&format!("{before}{other}{without}"));
                }
            }
            assert_eq!(record(&format!("{line}}}")), None);
        }
    }
}
