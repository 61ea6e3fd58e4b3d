//! Log output on stderr: one line per event, as human-readable text or as JSON.
//!
//! ```text
//! 2026-01-02T03:04:05.678901Z  INFO laminarmq_broker::startup::running: shutting down the broker took_ms=12
//! {"timestamp":"...","level":"INFO","message":"shutting down the broker","took_ms":12,"target":"laminarmq_broker::startup::running"}
//! ```
//!
//! With JSON every line on stderr is an object, including panics and the final error.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::{self, IsTerminal as _};
use std::panic;
use std::sync::OnceLock;

use laminarmq_broker::LogLevels;
use laminarmq_text::failure::Failure;
use laminarmq_text::output;
use laminarmq_text::output::log_fields::LogFields;
use laminarmq_text::output::log_lines::LogLines;
use tracing::{Level, Metadata};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{Registry, reload};

use super::log_queue::{self, Kind};
use crate::config::{LogFilter, LogFormat};

static FILTER: OnceLock<reload::Handle<Targets, Registry>> = OnceLock::new();

/// Passes each event to the queue, as one line.
#[derive(Clone, Copy)]
struct Queued(LogLines, Kind);

impl MakeWriter<'_> for Queued {
    type Writer = Self;

    fn make_writer(&self) -> Self {
        *self
    }

    fn make_writer_for(&self, event: &Metadata<'_>) -> Self {
        match *event.level() {
            Level::ERROR => Self(self.0, Kind::Error),
            _ => *self,
        }
    }
}

impl io::Write for Queued {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        log_queue::write(self.1, self.0.line(event));
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Initialises the logging of this process. A second call has no effect.
pub(super) fn start(filter: &LogFilter, format: LogFormat) {
    let (filter, handle) = reload::Layer::new(filter.targets());
    let _ = FILTER.set(handle);
    let registry = tracing_subscriber::registry().with(filter);
    let styled = output::styled(io::stderr().is_terminal());
    let writer = match format {
        LogFormat::Text if styled => LogLines::Coloured,
        LogFormat::Text => LogLines::Plain,
        LogFormat::Json => LogLines::Json,
    };
    let lines = tracing_subscriber::fmt::layer().with_writer(Queued(writer, Kind::Log));
    panic::set_hook(match format {
        LogFormat::Text => Box::new(print_panic),
        LogFormat::Json => Box::new(log_panic),
    });
    // An error means that a subscriber is already installed, which is then used.
    let _ = match format {
        LogFormat::Text => registry
            .with(lines.fmt_fields(LogFields).with_ansi(styled))
            .try_init(),
        LogFormat::Json => {
            let lines = lines
                .json()
                .flatten_event(true)
                .with_current_span(false)
                .with_span_list(false);
            registry.with(lines).try_init()
        }
    };
}

/// Applies the levels that clients set, until the broker stops.
pub(super) async fn follow(mut levels: LogLevels) {
    while let (Some(levels), Some(filter)) = (levels.changed().await, FILTER.get()) {
        tracing::info!(?levels, "applying the log levels that a client has set");
        // An error means that another subscriber is installed.
        let _ = filter.reload(LogFilter::targets_of(&levels));
    }
}

/// Writes the final error; with JSON logging, as a log event.
pub(super) fn log_failure(failure: Failure, format: LogFormat) -> Failure {
    match format {
        LogFormat::Text => {
            if let Some(text) = failure.render(false) {
                log_queue::write(Kind::Error, format!("{text}\n").into());
            }
            failure.tell(|_, _| ())
        }
        LogFormat::Json => failure.tell(|what, hint| tracing::error!(hint, "{what}")),
    }
}

/// The default hook would wait for stderr, and the panic would then not stop the broker.
fn print_panic(panic: &panic::PanicHookInfo<'_>) {
    let thread = std::thread::current();
    let mut text = format!("thread '{}' {panic}\n", thread.name().unwrap_or_default());
    let backtrace = Backtrace::capture();
    if matches!(backtrace.status(), BacktraceStatus::Captured) {
        text += &backtrace.to_string();
    }
    log_queue::write(Kind::Error, text.into());
}

fn log_panic(panic: &panic::PanicHookInfo<'_>) {
    let backtrace = Backtrace::capture();
    let backtrace =
        matches!(backtrace.status(), BacktraceStatus::Captured).then(|| backtrace.to_string());
    let what = panic
        .payload_as_str()
        .unwrap_or("a panic without a message");
    tracing::error!(
        thread = std::thread::current().name(),
        location = panic.location().map(ToString::to_string),
        backtrace,
        "a panic: {what}"
    );
}
