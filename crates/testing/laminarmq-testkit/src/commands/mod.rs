//! Runs the commands of the binary as a user does, with their default settings.

#![expect(missing_docs, reason = "only what a name does not say is documented")]

pub mod broker;
pub mod demo;
pub mod group;
pub mod http;
pub mod secured;

use std::path::Path;
use std::process::{Command, Output, Stdio};

use crate::panics::assert_no_panic;

/// Returns a command for the binary under test, without settings from the environment and without profiles.
pub fn laminarmq(directory: &Path) -> Command {
    let mut command = crate::laminarmq();
    command
        .current_dir(directory)
        .stdin(Stdio::null())
        // Tests run concurrently: a test that needs HTTP requests a free port.
        .env("LAMINARMQ_HTTP", "off")
        // No pointer to a secured broker can exist below it, or be created there.
        .env("XDG_STATE_HOME", "/dev/null")
        .env_remove("NO_COLOR");
    command
}

/// Output and exit code of a command.
#[derive(Debug)]
pub struct Said {
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

/// Runs a command, and waits until it exits.
pub fn said(command: &mut Command) -> Said {
    let Output {
        status,
        stdout,
        stderr,
    } = command.output().expect("the binary starts");
    let stderr = String::from_utf8(stderr).expect("text");
    assert_no_panic(&stderr);
    Said {
        code: status.code(),
        stdout: String::from_utf8(stdout).expect("text"),
        stderr,
    }
}

/// Runs the binary in `directory` with these arguments, and waits until it exits.
pub fn run(directory: &Path, arguments: &[&str]) -> Said {
    said(laminarmq(directory).args(arguments))
}

/// Runs a command, which must succeed. Returns its stdout.
#[track_caller]
pub fn ok(command: &mut Command) -> String {
    let Said {
        code,
        stdout,
        stderr,
    } = said(command);
    assert_eq!(code, Some(0), "{command:?}: {stderr}");
    stdout
}

/// The arguments of a command line without quotes, or the words of an output.
pub fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}
