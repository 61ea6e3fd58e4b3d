//! Prints a record as one line of JSON.
//!
//! UTF-8 text is a string. Other bytes are base64 in a field with another name (`value_base64`), so
//! that a reader cannot confuse them. Null is `null`.

use laminarmq_query::json_string;

use super::format::{Fields, Printable};
use crate::output::{base64, shown};

/// Appends `record` and a newline to `out`.
pub fn render(record: &Printable<'_>, fields: Fields, out: &mut Vec<u8>) {
    match fields {
        Fields::Raw => write_object(record, out),
        Fields::Escaped => {
            let json = object(record);
            out.extend_from_slice(shown::json(&String::from_utf8_lossy(&json)).as_bytes());
        }
    }
    out.push(b'\n');
}

/// The same object, for a caller that adds fields.
pub fn value(record: &Printable<'_>) -> serde_json::Value {
    serde_json::from_slice(&object(record)).expect("a record is rendered as JSON")
}

fn object(record: &Printable<'_>) -> Vec<u8> {
    let mut json = Vec::new();
    write_object(record, &mut json);
    json
}

/// An import reads this layout faster than any other (`exported` of `laminarmq-input`).
fn write_object(record: &Printable<'_>, out: &mut Vec<u8>) {
    out.extend_from_slice(br#"{"topic":"#);
    json_string::write(record.topic, out);
    write_number(r#","partition":"#, record.partition.into(), out);
    write_number(r#","offset":"#, record.offset, out);
    write_number(r#","timestamp":"#, record.timestamp, out);
    write_bytes(r#","key"#, record.key, out);
    write_bytes(r#","value"#, record.value, out);
    out.extend_from_slice(br#","headers":["#);
    for (index, (name, value)) in record.headers.iter().enumerate() {
        if index > 0 {
            out.push(b',');
        }
        out.extend_from_slice(br#"{"key":"#);
        json_string::write(name, out);
        write_bytes(r#","value"#, value.as_deref(), out);
        out.push(b'}');
    }
    out.extend_from_slice(b"]}");
}

#[inline]
fn write_number(start: &str, number: i64, out: &mut Vec<u8>) {
    out.extend_from_slice(start.as_bytes());
    serde_json::to_writer(out, &number).expect("memory takes all");
}

/// `start` ends with the name of the field, which gets the suffix `_base64` unless the bytes are text or null.
#[inline]
fn write_bytes(start: &str, bytes: Option<&[u8]>, out: &mut Vec<u8>) {
    out.extend_from_slice(start.as_bytes());
    let Some(bytes) = bytes else {
        out.extend_from_slice(br#"":null"#);
        return;
    };
    if let Ok(text) = str::from_utf8(bytes) {
        out.extend_from_slice(br#"":"#);
        json_string::write(text, out);
    } else {
        out.extend_from_slice(br#"_base64":"#);
        json_string::write(&base64::encode(bytes), out);
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn text_binary_and_null_are_distinguished() {
        let headers = [
            (String::from("a"), Some(Bytes::from_static(b"1"))),
            (String::from("b"), None),
            (String::from("c"), Some(Bytes::from_static(b"\xff"))),
        ];
        let record = Printable {
            topic: "t",
            partition: 1,
            offset: 2,
            timestamp: 3,
            key: None,
            value: Some(b"\xff\xfe\xfd"),
            headers: &headers,
        };
        let mut out = Vec::new();
        render(&record, Fields::Raw, &mut out);
        assert_eq!(out.pop(), Some(b'\n'));
        let value: Value = serde_json::from_slice(&out).expect("valid JSON");
        let want = json!({
            "topic": "t", "partition": 1, "offset": 2, "timestamp": 3,
            "key": null, "value_base64": "//79",
            "headers": [
                {"key": "a", "value": "1"},
                {"key": "b", "value": null},
                {"key": "c", "value_base64": "/w=="},
            ],
        });
        assert_eq!(value, want);
    }

    #[test]
    fn a_newline_in_a_value_does_not_break_the_line() {
        let record = Printable {
            topic: "t",
            partition: 0,
            offset: 0,
            timestamp: 0,
            key: Some(b"k"),
            value: Some(b"a\nb\"c"),
            headers: &[],
        };
        let mut out = Vec::new();
        render(&record, Fields::Raw, &mut out);
        assert_eq!(out.iter().filter(|byte| **byte == b'\n').count(), 1);
    }
}
