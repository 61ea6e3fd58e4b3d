//! Output of commands: human-readable tables, JSON and raw bytes.
//!
//! Results are written to stdout; progress, warnings and hints to stderr, so that a pipe contains
//! only results. Colours and progress bars are only used on a terminal.

pub mod closed_pipe;
pub mod human;
pub mod log_fields;
pub mod log_lines;
pub mod page;
pub mod progress;
pub mod shown;
pub mod table;
pub mod tracked;

use std::fmt::Display;
use std::io::{self, BufWriter, IsTerminal as _, Write as _};

use laminarmq_client::Doubt;
pub use laminarmq_input::base64;
use serde_json::Value;

use self::log_fields::LogFields;
use self::log_lines::LogLines;
use self::shown::Keep;
use crate::failure::Failure;

/// Size of the stdout buffer.
const BUFFER_BYTES: usize = 64 * 1024;
/// Maximum width of a table cell on a terminal, in columns.
const CELL_WIDTH_MAX: usize = 100;

/// Standard output of a command.
///
/// The output is buffered, and must be flushed at the end. Every write error becomes a [`Failure`];
/// for a closed pipe it is [`Failure::ClosedPipe`].
pub struct Out {
    writer: BufWriter<io::Stdout>,
    terminal: bool,
}

impl Out {
    pub fn stdout() -> Self {
        let stdout = io::stdout();
        let terminal = stdout.is_terminal();
        // `Stdout` flushes at every newline, which would be one write per record. Only full buffers
        // are passed to it.
        Self {
            writer: BufWriter::with_capacity(BUFFER_BYTES, stdout),
            terminal,
        }
    }

    /// Whether stdout is a terminal.
    pub fn is_terminal(&self) -> bool {
        self.terminal
    }

    /// Writes one line. Line ends and control characters in it are escaped.
    pub fn line(&mut self, line: impl Display) -> Result<(), Failure> {
        let line = line.to_string();
        let line = shown::text(&line, Keep::Nothing);
        writeln!(self.writer, "{line}").map_err(|error| Failure::stdout(&error))
    }

    pub fn bytes(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        self.writer
            .write_all(bytes)
            .map_err(|error| Failure::stdout(&error))
    }

    /// Writes a JSON value on one line.
    pub fn json(&mut self, value: &Value) -> Result<(), Failure> {
        let text = value.to_string();
        let text = shown::json(&text);
        writeln!(self.writer, "{text}").map_err(|error| Failure::stdout(&error))
    }

    /// Writes a table. On a terminal, long cells are truncated.
    pub fn table(&mut self, table: &table::Table) -> Result<(), Failure> {
        let widest = if self.terminal {
            CELL_WIDTH_MAX
        } else {
            usize::MAX
        };
        let lines = table.lines_within(widest);
        lines.iter().try_for_each(|line| self.line(line))
    }

    pub fn flush(&mut self) -> Result<(), Failure> {
        self.writer.flush().map_err(|error| Failure::stdout(&error))
    }
}

/// Writes a note to stderr, as one line: a line end in it may come from a name, and is escaped. One at its start sets
/// the note apart. Errors are ignored: stderr may be closed.
pub fn note(text: impl Display) {
    let text = text.to_string();
    let (gap, text) = text.split_at(usize::from(text.starts_with('\n')));
    // In one write, so that no other output gets before the end of the line.
    let line = format!("{gap}{}\n", shown::text(text, Keep::Nothing));
    let _ = io::stderr().write_all(line.as_bytes());
}

/// Why the user need not decide anything before a command goes on after a warning. If none of these reasons holds, the command has a
/// [`Doubt`] instead.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Harmless {
    /// The user has asked for this effect, has accepted it with a flag, or is asked next.
    Decided,
    /// The command fails if the matter has an effect.
    Fails,
    /// The command or the cluster tries again.
    Retried,
    /// The command keeps the data as it is, or at worst repeats something.
    Cautious,
    /// It says how a file is read. Only a clear title, and spaces and quotes around fields, are not stored.
    Format,
    /// It describes a state that the command has found, and does not change.
    Found,
    /// It is about a setting or a login, and affects no record and no right.
    Advice,
}

/// Fails unless the user has consented to go on, and then warns.
pub fn resolve(doubt: Doubt, has_consent: bool) -> Result<(), Failure> {
    warn(Harmless::Decided, doubt.resolve(has_consent)?);
    Ok(())
}

/// Writes a warning to stderr, as one line.
pub fn warn(_: Harmless, text: impl Display) {
    let (on, off) = if styled(io::stderr().is_terminal()) {
        ("\x1b[1;33m", "\x1b[0m")
    } else {
        ("", "")
    };
    let text = text.to_string();
    let text = shown::text(&text, Keep::Nothing);
    let _ = writeln!(io::stderr(), "{on}warning:{off} {text}");
}

/// Prints the warnings of the client to stderr, in the format of [`warn`].
pub fn log_warnings() {
    let styled = styled(io::stderr().is_terminal());
    let writer = if styled {
        LogLines::Coloured
    } else {
        LogLines::Plain
    };
    // On a second call the first subscriber is kept, which is equivalent.
    let _ = tracing_subscriber::fmt()
        .with_max_level(tracing::level_filters::LevelFilter::WARN)
        .fmt_fields(LogFields)
        .with_writer(move || writer)
        .with_ansi(styled)
        .without_time()
        .with_target(false)
        .try_init();
}

/// Whether escape sequences are enabled for an output.
pub fn styled(terminal: bool) -> bool {
    terminal && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

/// `text` in bold, if escape sequences are enabled.
pub fn bold(text: impl Display, styled: bool) -> String {
    if styled {
        format!("\x1b[1m{text}\x1b[0m")
    } else {
        text.to_string()
    }
}
