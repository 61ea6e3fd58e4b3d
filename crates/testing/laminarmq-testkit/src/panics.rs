//! Fails a test if the product has panicked.
//!
//! A panic while a connection is served closes only that connection, and a client that retries hides it.

use std::panic;
use std::sync::{Mutex, Once, PoisonError};

/// How a log reports a panic, as text and as JSON. `tests/harness/panics.py` has the same marks.
const MARKS: [&str; 2] = ["panicked", "a panic: "];
/// The length of the report of a panic, which leaves space for a backtrace.
const LINES_SHOWN: usize = 40;

/// The first panic of the product in this process that no test has reported yet.
static UNREPORTED: Mutex<Option<String>> = Mutex::new(None);

/// Fails the test if this output of a process reports a panic, unless the test is failing already.
///
/// # Panics
/// With the report.
#[track_caller]
pub fn assert_no_panic(output: &str) {
    let report: Vec<&str> = (output.lines())
        .skip_while(|line| !MARKS.iter().any(|mark| line.contains(mark)))
        .take(LINES_SHOWN)
        .collect();
    assert!(
        report.is_empty() || std::thread::panicking(),
        "a process has logged a panic:\n{}",
        report.join("\n")
    );
}

/// Checks the brokers that run in this process. The first call begins to note their panics.
///
/// # Panics
/// If the product has panicked since the last call. With tests that run at the same time, another one may be the cause.
#[track_caller]
pub fn assert_no_panic_in_process() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if info.location().is_some_and(|at| !is_test_code(at.file())) {
                let mut first = UNREPORTED.lock().unwrap_or_else(PoisonError::into_inner);
                first.get_or_insert_with(|| info.to_string());
            }
            previous(info);
        }));
    });
    let report = (UNREPORTED.lock().unwrap_or_else(PoisonError::into_inner)).take();
    if let Some(report) = report {
        panic!("a broker in this process has {report}");
    }
}

fn is_test_code(file: &str) -> bool {
    file.contains("/tests/") || file.contains("crates/testing/")
}
