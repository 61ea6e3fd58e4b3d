//! `--watch`: takes a sample at an interval, and shows it with the rates since the previous one.
//!
//! | output | each sample |
//! |---|---|
//! | a terminal | replaces the screen, and is cut to its size |
//! | a pipe or a file | is appended, after a line with the time |
//! | `--json` | is appended, one document per line |
//!
//! Only the first sample must succeed. After it, only a signal, a closed pipe or a failed write ends the command.

use std::io;
use std::time::{Duration, Instant};

use clap::Args;
use jiff::Timestamp;
use laminarmq_client::clock;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::closed_pipe::ClosedPipe;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::shown::{self, Keep};
use laminarmq_text::output::{self, Harmless, Out, human, table};
use serde_json::Value;
use tokio::task::spawn_blocking;
use tokio::time::{self, MissedTickBehavior};

use super::JsonArgs;
use super::interrupt::Interrupt;
use crate::values::quantity;

const INTERVAL_DEFAULT: Duration = Duration::from_secs(2);
const INTERVAL_MIN: Duration = Duration::from_millis(100);
const INTERVAL_MAX: Duration = Duration::from_secs(24 * 60 * 60);
/// Time after which a sample fails. It allows for several requests to a node that does not respond.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(20);
/// Time that a write to a full pipe gets after a signal.
const LAST_WRITE_TIMEOUT: Duration = Duration::from_secs(1);

const CURSOR_HOME: &str = "\x1b[H";
const ERASE_LINE: &str = "\x1b[2K";
const ERASE_BELOW: &str = "\x1b[J";

#[derive(Debug, Clone, Copy, Args)]
pub(super) struct WatchArgs {
    /// Repeat until Ctrl-C, and show rates
    #[arg(short, long)]
    watch: bool,
    /// Time between two updates, such as 500ms or 10s; implies --watch [default: 2s]
    #[arg(long, value_name = "DURATION", value_parser = parse_interval)]
    interval: Option<Duration>,
}

impl WatchArgs {
    /// `None`: the command runs once.
    pub(super) fn interval(self) -> Option<Duration> {
        self.interval.or(self.watch.then_some(INTERVAL_DEFAULT))
    }
}

fn parse_interval(text: &str) -> Result<Duration, String> {
    let interval = quantity::parse_duration(text)?;
    if !(INTERVAL_MIN..=INTERVAL_MAX).contains(&interval) {
        let [min, max] = [INTERVAL_MIN, INTERVAL_MAX].map(quantity::exact_duration);
        return Err(format!("the interval must be between {min} and {max}"));
    }
    Ok(interval)
}

/// The previous sample, and the time between it and the current one.
pub(super) type Previous<'a, S> = Option<(&'a S, Duration)>;

/// The state of the watched topics or groups at one time.
pub(super) trait Sample: Sized {
    /// The time at which the offsets were requested.
    fn taken_at(&self) -> Instant;

    fn page(&self, previous: Previous<'_, Self>) -> Page;

    /// `timestamp` is the current time, in milliseconds since the Unix epoch.
    fn documents(&self, previous: Previous<'_, Self>, timestamp: i64) -> Vec<Value>;

    /// Describes the parts that are missing.
    fn warnings(&self) -> Vec<String>;
}

/// Shows `first`, and then a sample from `next` at each interval.
pub(super) async fn run<S: Sample>(
    interval: Duration,
    json: JsonArgs,
    first: S,
    next: impl AsyncFn() -> Result<S, Failure>,
) -> Result<(), Failure> {
    let mut interrupt = Interrupt::listen()?;
    let mut pipe = ClosedPipe::watch();
    let mut screen = Screen::new(interval, json);
    let mut ticks = time::interval_at(time::Instant::now() + interval, interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut text = screen.sample(&first, None);
    let mut last = first;
    loop {
        write(text, &mut interrupt).await?;
        let sampling = async {
            ticks.tick().await;
            let sampled = time::timeout(SAMPLE_TIMEOUT, next()).await;
            sampled.unwrap_or_else(|_| {
                let seconds = SAMPLE_TIMEOUT.as_secs();
                let what = format_args!("the cluster did not respond within {seconds} s");
                Err(Failure::failed(what))
            })
        };
        let sampled = tokio::select! {
            biased;
            () = interrupt.wait() => return Ok(()),
            () = pipe.wait() => return Err(Failure::ClosedPipe),
            sampled = sampling => sampled,
        };
        match sampled {
            Ok(sample) => {
                let elapsed = sample.taken_at().saturating_duration_since(last.taken_at());
                text = screen.sample(&sample, Some((&last, elapsed)));
                last = sample;
            }
            Err(failure) => text = screen.failure(failure),
        }
    }
}

/// Writes on another thread, so that a signal also ends a command whose reader has stopped reading.
async fn write(text: String, interrupt: &mut Interrupt) -> Result<(), Failure> {
    let writing = spawn_blocking(move || {
        let mut out = Out::stdout();
        out.bytes(text.as_bytes())?;
        out.flush()
    });
    let abandoned = async {
        interrupt.wait().await;
        clock::pause(LAST_WRITE_TIMEOUT).await;
    };
    tokio::select! {
        written = writing => written.expect("a write does not panic"),
        () = abandoned => Ok(()),
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    Redraw,
    Append,
    Json,
}

/// Renders samples as the text for stdout.
struct Screen {
    mode: Mode,
    interval: Duration,
    /// The warnings of the previous sample, which are not repeated on stderr.
    warned: Vec<String>,
}

impl Screen {
    fn new(interval: Duration, json: JsonArgs) -> Self {
        let is_dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
        let mode = if json.json {
            Mode::Json
        } else if Out::stdout().is_terminal() && !is_dumb {
            Mode::Redraw
        } else {
            Mode::Append
        };
        Self {
            mode,
            interval,
            warned: Vec::new(),
        }
    }

    fn sample<S: Sample>(&mut self, sample: &S, previous: Previous<'_, S>) -> String {
        let warnings = sample.warnings();
        if self.mode == Mode::Redraw {
            return self.redraw(&warnings, sample.page(previous).lines());
        }
        self.warn(warnings);
        let lines: Vec<String> = if self.mode == Mode::Json {
            let documents = sample.documents(previous, clock::wall_ms());
            let line = |document: &Value| shown::json(&document.to_string()).into_owned();
            documents.iter().map(line).collect()
        } else {
            let page = sample.page(previous).lines();
            [vec![time_text()], page, vec![String::new()]].concat()
        };
        lines.into_iter().map(|line| line + "\n").collect()
    }

    fn failure(&mut self, failure: Failure) -> String {
        let warnings = vec![format!("{}; retrying", reason(failure))];
        if self.mode == Mode::Redraw {
            return self.redraw(&warnings, Vec::new());
        }
        self.warn(warnings);
        String::new()
    }

    fn warn(&mut self, warnings: Vec<String>) {
        for warning in warnings.iter().filter(|it| !self.warned.contains(it)) {
            output::warn(Harmless::Found, shown::text(warning, Keep::Nothing));
        }
        self.warned = warnings;
    }

    fn redraw(&self, warnings: &[String], lines: Vec<String>) -> String {
        let mut heading = Page::default();
        let interval = quantity::exact_duration(self.interval);
        heading.line(format_args!(
            "{}  every {interval}; Ctrl-C ends",
            time_text()
        ));
        for warning in warnings {
            heading.line(format_args!("warning: {warning}"));
        }
        heading.paragraph();
        // A terminal that does not know its size reports 0.
        let or_unlimited = |size: u16| if size == 0 { usize::MAX } else { size.into() };
        let size = rustix::termios::tcgetwinsize(io::stdout());
        let (rows, columns) = size.map_or((0, 0), |size| (size.ws_row, size.ws_col));
        let lines = [heading.lines(), lines].concat();
        redrawn(lines, or_unlimited(rows), or_unlimited(columns))
    }
}

/// The message of a failure, without its hint.
fn reason(failure: Failure) -> String {
    let mut reason = String::new();
    let _ = failure.tell(|what, _| what.clone_into(&mut reason));
    reason
}

/// The current time in UTC, to the second.
fn time_text() -> String {
    let now = Timestamp::from_second(clock::wall_ms() / 1000);
    now.map_or_else(|_| String::from("-"), |now| now.to_string())
}

/// The text that replaces the screen with `lines`. It neither wraps nor scrolls; the last row is left to the cursor.
fn redrawn(mut lines: Vec<String>, rows: usize, columns: usize) -> String {
    if lines.len() >= rows {
        let hidden = lines.drain(rows.saturating_sub(2)..).count();
        let hidden = human::plural(hidden as u64, "more line");
        lines.push(format!("({hidden}; a pipe or --json gets all)"));
    }
    let line = |line: &String| format!("{ERASE_LINE}{}\n", table::cut_off(line, columns));
    let lines: String = lines.iter().map(line).collect();
    format!("{CURSOR_HOME}{lines}{ERASE_BELOW}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_are_bounded_and_have_a_unit() {
        for (text, millis) in [("5s", 5000), ("0.5s", 500), ("100ms", 100), ("1m", 60_000)] {
            assert_eq!(parse_interval(text), Ok(Duration::from_millis(millis)));
        }
        for (text, says) in [
            ("0", "between 100ms and 1d"),
            ("5", "has no unit"),
            ("2d", "between 100ms and 1d"),
            ("fast", "`fast` is not a duration"),
        ] {
            let error = parse_interval(text).expect_err(text);
            assert!(error.contains(says), "{text}: {error}");
        }
    }

    #[test]
    fn a_redrawn_screen_fits_the_terminal() {
        let screen = |rows, columns| {
            let lines = ["abcdefgh", "b", "c", "d"].map(String::from).to_vec();
            redrawn(lines, rows, columns).replace(ERASE_LINE, "")
        };
        assert_eq!(screen(5, 4), "\x1b[Habc\u{2026}\nb\nc\nd\n\x1b[J");
        assert_eq!(
            screen(4, 80),
            "\x1b[Habcdefgh\nb\n(2 more lines; a pipe or --json gets all)\n\x1b[J"
        );
    }
}
