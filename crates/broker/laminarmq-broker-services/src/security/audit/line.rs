//! The text of audit lines. Whatever a client sends, a line is one JSON object of bounded size, and safe to print.

use crate::security::limits::throttles::{AUDIT_DETAIL_BYTES_MAX, AUDIT_FIELD_BYTES_MAX};
use jiff::Timestamp;
use laminarmq_broker_node::base::env::Env;
use std::fmt::Write;

/// Members of a JSON object, each after a comma.
#[derive(Debug, Default, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Fields(String);

impl Fields {
    pub(super) fn text(self, name: &'static str, value: &str) -> Self {
        self.cut(name, value, AUDIT_FIELD_BYTES_MAX)
    }

    pub(super) fn detail(self, value: &str) -> Self {
        self.cut("detail", value, AUDIT_DETAIL_BYTES_MAX)
    }

    pub(super) fn number(mut self, name: &'static str, value: u64) -> Self {
        let _ = write!(self.0, ",\"{name}\":{value}");
        self
    }

    fn cut(mut self, name: &'static str, value: &str, bytes_max: usize) -> Self {
        let out = &mut self.0;
        let _ = write!(out, ",\"{name}\":\"");
        let end = out.len() + bytes_max;
        for character in value.chars() {
            if out.len() >= end {
                out.push('…');
                break;
            }
            match character {
                '"' | '\\' => out.extend(['\\', character]),
                _ if misleads(character) => _ = write!(out, "\\u{:04x}", u32::from(character)),
                _ => out.push(character),
            }
        }
        out.push('"');
        self
    }
}

/// Whether a terminal or an editor would take it for a command, a line end, or a change of direction.
fn misleads(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// When and where a line is written.
#[derive(Debug, Clone, Copy)]
pub(super) struct Stamp {
    pub(super) time_ms: i64,
    pub(super) node: i32,
}

impl Stamp {
    pub(super) fn now(env: &Env, node: i32) -> Self {
        let time_ms = env.now_ms();
        Self { time_ms, node }
    }

    /// Returns a line, with its end.
    pub(super) fn line(self, parts: &[&Fields]) -> String {
        let time = utc(self.time_ms);
        let node = self.node;
        let mut line = format!("{{\"time\":\"{time}\",\"node\":{node}");
        line.extend(parts.iter().map(|it| it.0.as_str()));
        line + "}\n"
    }
}

/// Formats a time as in RFC 3339.
fn utc(time_ms: i64) -> String {
    let time = Timestamp::from_millisecond(time_ms.max(0)).unwrap_or(Timestamp::MAX);
    format!("{time:.3}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_utc() {
        for (time_ms, text) in [
            (-5, "1970-01-01T00:00:00.000Z"),
            (951_868_799_999, "2000-02-29T23:59:59.999Z"),
            (1_735_648_496_007, "2024-12-31T12:34:56.007Z"),
            (4_107_542_400_000, "2100-03-01T00:00:00.000Z"),
            (i64::MAX, "9999-12-30T22:00:00.999Z"),
        ] {
            assert_eq!(utc(time_ms), text);
        }
    }

    #[test]
    fn any_text_stays_one_short_field() {
        let hostile = "a\"}\n{\\\u{1b}[2J\u{7f}\u{9b}\u{2028}\u{202e}ü";
        let fields = Fields::default().text("id", hostile);
        let fields = fields.text("long", &"\0".repeat(30_000));
        let (time_ms, node) = (0, 1);
        let line = Stamp { time_ms, node }.line(&[&fields]);
        let printable = |it: char| it.is_ascii_graphic() || "ü…".contains(it);
        assert!(line.trim_end().chars().all(printable), "{line}");
        assert!(line.len() < 2 * AUDIT_FIELD_BYTES_MAX);
        let parsed: serde_json::Value = serde_json::from_str(&line).unwrap();
        assert_eq!(parsed["id"], hostile);
    }
}
