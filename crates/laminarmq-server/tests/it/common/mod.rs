//! Runs the binary as a user does.

pub(crate) mod broker;
pub(crate) mod demo;

use std::path::Path;
use std::process::{Command, Output, Stdio};

/// Returns a command for the binary under test, without settings from the environment and without profiles.
pub(crate) fn laminarmq(directory: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_laminarmq"));
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("LAMINARMQ_") {
            command.env_remove(name);
        }
    }
    command
        .current_dir(directory)
        .stdin(Stdio::null())
        // Tests run concurrently: a test that needs HTTP requests a free port.
        .env("LAMINARMQ_HTTP", "off")
        // No file of profiles can exist below it, or be created there.
        .env("XDG_CONFIG_HOME", "/dev/null")
        // The same for the pointers to secured brokers.
        .env("XDG_STATE_HOME", "/dev/null")
        .env_remove("NO_COLOR");
    command
}

/// Output and exit code of a command.
#[derive(Debug)]
pub(crate) struct Said {
    pub(crate) code: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

/// Runs a command, and waits until it exits.
pub(crate) fn said(command: &mut Command) -> Said {
    let Output {
        status,
        stdout,
        stderr,
    } = command.output().expect("the binary starts");
    Said {
        code: status.code(),
        stdout: String::from_utf8(stdout).expect("text"),
        stderr: String::from_utf8(stderr).expect("text"),
    }
}

/// Runs the binary in `directory` with these arguments, and waits until it exits.
pub(crate) fn run(directory: &Path, arguments: &[&str]) -> Said {
    said(laminarmq(directory).args(arguments))
}
