//! Failures of a command, and their exit codes.
//!
//! Every failure has two sentences: what went wrong, and what to do next. A closed pipe is not a
//! failure: the reader of the output needed no more of it.

use laminarmq_client::{ClientError, Doubt};
use laminarmq_input::error::{Cause, ReadError};
use std::fmt::Display;
use std::io;

use serde_json::{Map, Value, json};

use crate::output::shown::{self, Keep};

/// Exit code of a command that was called correctly and failed.
pub const EXIT_FAILED: u8 = 1;
/// Exit code of a usage error; the same as clap's.
pub const EXIT_USAGE: u8 = 2;
/// Exit code of a check that has found a difference.
const EXIT_DIFFERS: u8 = 3;
/// Exit code of a broker after a failed sync, so that a service manager does not restart it; `EX_IOERR` of `sysexits.h`.
pub(crate) const EXIT_FAILED_SYNC: u8 = 74;

/// The reason why a command ends early.
#[derive(Debug)]
pub enum Failure {
    /// The reader of stdout closed the pipe: no message, exit code 0.
    ClosedPipe,
    /// Usage error: exit code 2.
    Usage(Report),
    /// The command failed: exit code 1, unless its report has another.
    Failed(Report),
}

/// The error message and its hint.
#[derive(Debug)]
pub struct Report {
    what: String,
    hint: Option<String>,
    /// Additional JSON fields.
    details: Map<String, Value>,
    /// The failure was already reported.
    reported: bool,
    /// In place of [`EXIT_FAILED`].
    exit_code: Option<u8>,
    cause: Option<Box<ClientError>>,
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        let report = Report::new(&error);
        Self::Failed(Report {
            hint: error.hint(),
            cause: Some(Box::new(error)),
            ..report
        })
    }
}

impl From<Doubt> for Failure {
    fn from(doubt: Doubt) -> Self {
        Self::failed(&doubt).hint(doubt.hint())
    }
}

impl From<ReadError> for Failure {
    fn from(error: ReadError) -> Self {
        let report = Report {
            hint: error.hint,
            ..Report::new(error.what)
        };
        match error.cause {
            Cause::Options => Self::Usage(report),
            Cause::Input | Cause::Size => Self::Failed(report),
        }
    }
}

impl Failure {
    pub fn failed(what: impl Display) -> Self {
        Self::Failed(Report::new(what))
    }

    pub fn failed_sync(what: impl Display) -> Self {
        Self::Failed(Report {
            exit_code: Some(EXIT_FAILED_SYNC),
            ..Report::new(what)
        })
    }

    /// The result of a check, which has printed the differences.
    pub fn differs() -> Self {
        Self::Failed(Report {
            exit_code: Some(EXIT_DIFFERS),
            reported: true,
            ..Report::new("there are differences")
        })
    }

    pub fn usage(what: impl Display) -> Self {
        Self::Usage(Report::new(what))
    }

    /// The error of the client, if the failure was converted from one.
    pub fn cause(&self) -> Option<&ClientError> {
        match self {
            Self::Usage(report) | Self::Failed(report) => report.cause.as_deref(),
            Self::ClosedPipe => None,
        }
    }

    /// Sets the hint: what to do next.
    pub fn hint(mut self, hint: impl Display) -> Self {
        if let Self::Usage(report) | Self::Failed(report) = &mut self {
            report.hint = Some(hint.to_string());
        }
        self
    }

    /// Sets the hint if there is none.
    pub fn or_hint(self, hint: impl Display) -> Self {
        let has_hint = match &self {
            Self::Usage(report) | Self::Failed(report) => report.hint.is_some(),
            Self::ClosedPipe => true,
        };
        if has_hint { self } else { self.hint(hint) }
    }

    /// Adds a field that only the JSON output has.
    pub fn detail(mut self, name: &str, value: Value) -> Self {
        if let Self::Usage(report) | Self::Failed(report) = &mut self {
            report.details.insert(name.to_owned(), value);
        }
        self
    }

    /// Appends another hint.
    pub fn also(self, hint: impl Display) -> Self {
        let known = match &self {
            Self::Usage(report) | Self::Failed(report) => report.hint.clone(),
            Self::ClosedPipe => None,
        };
        match known {
            Some(known) => self.hint(format_args!("{known}; {hint}")),
            None => self.hint(hint),
        }
    }

    /// Passes the message and the hint to `tell`, instead of printing them at the end.
    pub fn tell(mut self, tell: impl FnOnce(&str, Option<&str>)) -> Self {
        if let Self::Usage(report) | Self::Failed(report) = &mut self {
            tell(&report.what, report.hint.as_deref());
            report.reported = true;
        }
        self
    }

    /// The message and the hint, for a list or for another message.
    pub fn into_text(self) -> String {
        match self {
            Self::ClosedPipe => String::new(),
            Self::Usage(report) | Self::Failed(report) => match report.hint {
                Some(hint) => format!("{}: {hint}", report.what),
                None => report.what,
            },
        }
    }

    /// A failed write to stdout.
    pub fn stdout(error: &io::Error) -> Self {
        if error.kind() == io::ErrorKind::BrokenPipe {
            return Self::ClosedPipe;
        }
        Self::failed(format_args!("cannot write to standard output: {error}"))
    }

    pub fn exit_code(&self) -> u8 {
        match self {
            Self::ClosedPipe => 0,
            Self::Usage(_) => EXIT_USAGE,
            Self::Failed(report) => report.exit_code.unwrap_or(EXIT_FAILED),
        }
    }

    /// Renders the text for stderr: human-readable lines or one JSON object. `None`: print nothing.
    pub fn render(&self, json: bool) -> Option<String> {
        let (Self::Usage(report) | Self::Failed(report)) = self else {
            return None;
        };
        if report.reported {
            return None;
        }
        if json {
            let mut object = json!({ "error": report.what, "hint": report.hint });
            for (name, value) in &report.details {
                object[name] = value.clone();
            }
            return Some(shown::json(&object.to_string()).into_owned());
        }
        let text = match &report.hint {
            Some(hint) => format!("error: {}: {hint}", report.what),
            None => format!("error: {}", report.what),
        };
        Some(shown::text(&text, Keep::Nothing).into_owned())
    }
}

impl Report {
    fn new(what: impl Display) -> Self {
        Self {
            what: what.to_string(),
            hint: None,
            details: Map::new(),
            reported: false,
            exit_code: None,
            cause: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_closed_pipe_is_silent_and_no_failure() {
        let failure = Failure::stdout(&io::Error::from(io::ErrorKind::BrokenPipe));
        assert_eq!(failure.exit_code(), 0);
        assert_eq!(failure.render(false), None);
        assert_eq!(failure.render(true), None);
    }

    #[test]
    fn a_full_disk_behind_stdout_is_a_failure() {
        let failure = Failure::stdout(&io::Error::from(io::ErrorKind::StorageFull));
        assert_eq!(failure.exit_code(), EXIT_FAILED);
    }

    #[test]
    fn reported_failure_is_not_printed_again() {
        let failure = Failure::failed("no disk").hint("buy one");
        let mut reported = None;
        let failure = failure.tell(|what, hint| reported = Some(format!("{what}, {hint:?}")));
        assert_eq!(reported.as_deref(), Some("no disk, Some(\"buy one\")"));
        assert_eq!(failure.render(false), None);
        assert_eq!(failure.exit_code(), EXIT_FAILED);
    }

    #[test]
    fn names_of_others_forge_no_lines_and_no_colours() {
        let failure = Failure::failed("no group `a\nerror: \x1b[31m`");
        let text = failure.render(false).expect("a text");
        assert_eq!(text, "error: no group `a\\nerror: \\x1b[31m`");
    }

    #[test]
    fn hint_follows_the_error() {
        let failure = Failure::usage("no brokers").hint("give -b HOST:PORT");
        assert_eq!(failure.exit_code(), EXIT_USAGE);
        assert_eq!(
            failure.render(false).as_deref(),
            Some("error: no brokers: give -b HOST:PORT")
        );
        let json = failure.render(true).expect("a usage error has a text");
        let value: Value = serde_json::from_str(&json).expect("valid JSON");
        assert_eq!(value["error"], "no brokers");
        assert_eq!(value["hint"], "give -b HOST:PORT");
    }
}

#[cfg(test)]
mod client_error_tests {
    use super::*;
    use laminarmq_client::BrokerAddress;
    use laminarmq_kafka::ErrorCode;

    fn broker() -> BrokerAddress {
        BrokerAddress {
            host: String::from("127.0.0.1"),
            port: 9092,
        }
    }

    fn text(error: ClientError) -> String {
        let failure = Failure::from(error);
        failure.render(false).expect("a text")
    }

    #[test]
    fn unreachable_broker_error_has_the_reason() {
        let error = ClientError::Unreachable {
            broker: broker(),
            kind: io::ErrorKind::ConnectionRefused,
            reason: String::from("connection refused"),
        };
        assert!(error.retriable());
        assert_eq!(
            text(error),
            "error: cannot reach 127.0.0.1:9092: connection refused; \
             check that the broker is running, and reachable at this address"
        );
    }

    #[test]
    fn a_refusal_speaks_in_words() {
        let error = ClientError::refused(
            "cannot create topic `a`",
            ErrorCode::TOPIC_ALREADY_EXISTS,
            None,
        );
        assert!(!error.retriable());
        assert_eq!(
            text(error),
            "error: cannot create topic `a`: it already exists (TOPIC_ALREADY_EXISTS): \
             `laminarmq topic describe NAME` shows it"
        );
        let error = ClientError::refused(
            "cannot create topic `a`",
            ErrorCode::INVALID_CONFIG,
            Some(String::from("unknown setting `retention`")),
        );
        assert_eq!(
            text(error),
            "error: cannot create topic `a`: unknown setting `retention` (INVALID_CONFIG)"
        );
    }

    #[test]
    fn codes_decide_whether_to_try_again() {
        let refused = |code| ClientError::refused("x", code, None).retriable();
        assert!(refused(ErrorCode::NOT_LEADER_OR_FOLLOWER));
        assert!(!refused(ErrorCode::MESSAGE_TOO_LARGE));
    }
}
