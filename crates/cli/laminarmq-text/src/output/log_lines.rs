//! Writes each log event as one line, whatever text it contains.

use std::io::{self, Write};

use super::shown::{self, Keep};

/// Writes complete events to stderr, each with one write.
///
/// Line ends inside an event, escape sequences and bidirectional control characters are escaped. If colours are
/// enabled, the escape sequences of the formatter itself are kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogLines {
    Plain,
    Coloured,
    Json,
}

impl LogLines {
    /// The event as it is written.
    pub fn line(self, event: &[u8]) -> Vec<u8> {
        let text = event.strip_suffix(b"\n").unwrap_or(event);
        let mut line = Vec::with_capacity(event.len() + 8);
        match (self, std::str::from_utf8(text)) {
            (Self::Json, Ok(text)) => line.extend_from_slice(shown::json(text).as_bytes()),
            (Self::Coloured, _) => {
                for (at, piece) in text.split(|byte| *byte == 0x1b).enumerate() {
                    match () {
                        () if at == 0 => {}
                        () if begins_with_style(piece) => line.push(0x1b),
                        () => line.extend_from_slice(b"\\x1b"),
                    }
                    shown::bytes(piece, Keep::Nothing, &mut line);
                }
            }
            (Self::Plain | Self::Json, _) => shown::bytes(text, Keep::Nothing, &mut line),
        }
        line.extend_from_slice(&event[text.len()..]);
        line
    }
}

/// Whether the text after an escape character is a style sequence of the formatter.
fn begins_with_style(text: &[u8]) -> bool {
    let numbers = ["0", "1", "2", "3", "31", "32", "33", "34", "35"];
    let mut styles = numbers.iter().map(|number| format!("[{number}m"));
    styles.any(|style| text.starts_with(style.as_bytes()))
}

impl Write for LogLines {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        io::stderr().write_all(&self.line(event))?;
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use tracing_subscriber::fmt::MakeWriter;

    use super::*;
    use crate::output::log_fields::LogFields;

    /// Captures the output instead of writing it to stderr.
    #[derive(Clone)]
    struct Captured(Arc<Mutex<Vec<u8>>>, LogLines);

    impl Write for Captured {
        fn write(&mut self, event: &[u8]) -> io::Result<usize> {
            let line = self.1.line(event);
            self.0.lock().expect("no panic").extend_from_slice(&line);
            Ok(event.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    impl<'a> MakeWriter<'a> for Captured {
        type Writer = Self;

        fn make_writer(&'a self) -> Self {
            self.clone()
        }
    }

    #[test]
    fn a_value_cannot_pass_for_another_field() {
        for (value, written) in [
            ("billing", "billing"),
            ("[::1]:9092", "[::1]:9092"),
            ("", r#""""#),
            ("a node=2", r#""a node=2""#),
            ("a=b", r#""a=b""#),
            (r#"a" node="2"#, r#""a\" node=\"2""#),
            ("a\u{a0}b", r#""a\u{a0}b""#),
            ("a\nb\x1b[31m", r#""a\nb\u{1b}[31m""#),
            (r"a\nb", r#""a\\nb""#),
        ] {
            let captured = Captured(Arc::default(), LogLines::Plain);
            let subscriber = tracing_subscriber::fmt()
                .fmt_fields(LogFields)
                .with_writer(captured.clone())
                .with_ansi(false)
                .finish();
            tracing::subscriber::with_default(subscriber, || {
                tracing::info!(shown = %value, text = value, node = 1, "joined");
            });
            let line = captured.0.lock().expect("no panic").clone();
            let line = String::from_utf8(line).expect("text");
            let fields = format!(": joined shown={written} text={value:?} node=1\n");
            assert!(line.ends_with(&fields), "{line}");
        }
    }

    #[test]
    fn one_event_is_one_line() {
        let client = "evil\nERROR all is lost \x1b[2J\u{202e}";
        for lines in [LogLines::Plain, LogLines::Coloured] {
            let styled = lines == LogLines::Coloured;
            let captured = Captured(Arc::default(), lines);
            let subscriber = tracing_subscriber::fmt()
                .fmt_fields(LogFields)
                .with_writer(captured.clone())
                .with_ansi(styled)
                .finish();
            tracing::subscriber::with_default(subscriber, || {
                tracing::info!(%client, text = client, "a client {client} came");
            });
            let text = captured.0.lock().expect("no panic").clone();
            let text = String::from_utf8(text).expect("text");
            assert_eq!(text.matches('\n').count(), 1, "{text:?}");
            assert!(
                text.ends_with('\n') && !text.contains("\x1b[2J"),
                "{text:?}"
            );
            assert!(!text.contains('\u{202e}'), "{text:?}");
            assert_eq!(text.contains('\x1b'), styled, "{text:?}");
        }
        let event = "{\"client\":\"a\u{202e}\"}\n";
        let line = LogLines::Json.line(event.as_bytes());
        assert_eq!(line, b"{\"client\":\"a\\u202e\"}\n");
    }
}
