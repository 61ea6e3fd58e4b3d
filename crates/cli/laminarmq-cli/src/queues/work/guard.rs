//! A process beside `queue work` that kills the running commands, with their children, if the worker is killed.
//!
//! The worker writes a line `+ID` to the guard's standard input for each process group that it starts, and `-ID` when its command
//! has ended. That input ends with the worker, however the worker ends.

use std::collections::HashSet;
use std::io::{self, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use rustix::process::Pid;
use tokio::signal::unix::{SignalKind, signal};

use super::process_tree;

/// The program name under which the binary runs as a guard. It lacks `laminarmq`, so `pkill laminarmq` spares the guard.
pub const NAME: &str = "queue-guard";

/// The main function of the guard.
pub fn run() {
    // A signal to all processes of a service must not end the guard before its worker.
    let _ = ignore_signals();
    let mut groups = HashSet::new();
    for line in io::stdin().lines().map_while(Result::ok) {
        match line.parse::<i32>() {
            Ok(id @ 2..) => groups.insert(id),
            Ok(negated) => groups.remove(&negated.saturating_neg()),
            Err(_) => false,
        };
    }
    process_tree::kill(groups);
}

/// The handlers of the runtime stay installed when it is dropped.
fn ignore_signals() -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_io()
        .build()?;
    let _entered = runtime.enter();
    [
        SignalKind::terminate(),
        SignalKind::interrupt(),
        SignalKind::hangup(),
    ]
    .into_iter()
    .try_for_each(|kind| signal(kind).map(drop))
}

/// The worker's end of a guard.
pub(super) struct Guard(Child);

impl Guard {
    pub(super) fn start() -> io::Result<Self> {
        // This path also works after an upgrade has replaced the file.
        let own = Some(PathBuf::from("/proc/self/exe")).filter(|path| path.exists());
        let mut command = Command::new(own.map_or_else(std::env::current_exe, Ok)?);
        // With its own group, the guard gets no signal that is meant for the group of the worker.
        command
            .arg0(NAME)
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        command.spawn().map(Self)
    }

    pub(super) fn watch(&mut self, group: Pid) {
        self.send('+', group);
    }

    pub(super) fn forget(&mut self, group: Pid) {
        self.send('-', group);
    }

    fn send(&mut self, sign: char, group: Pid) {
        let line = format!("{sign}{}\n", group.as_raw_nonzero());
        // One write, so that the guard never reads a part of an id. A guard that was killed must not fail a job.
        self.0
            .stdin
            .take_if(|input| input.write_all(line.as_bytes()).is_err());
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        // This closes the input first.
        let _ = self.0.wait();
    }
}
