//! The nodes of the demo: ordinary brokers, each in its own process.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless};
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::timeout;

use super::Place;

/// Timeout for the nodes to form a cluster.
const START_WAIT: Duration = Duration::from_secs(60);
/// Timeout for the nodes to shut down.
const STOP_WAIT: Duration = Duration::from_secs(30);

/// One node: its process and its output.
pub(super) struct Node {
    pub(super) id: u16,
    pub(super) child: Child,
    lines: Lines<BufReader<ChildStdout>>,
    pub(super) log: PathBuf,
    /// The log is deleted at the end.
    is_temporary: bool,
}

impl Node {
    pub(super) fn start(program: &Path, place: &Place, id: u16) -> Result<Self, Failure> {
        let log = place.directory.join(format!("node-{id}.log"));
        let cannot = |what: &str, error| {
            let path = place.directory.display();
            Failure::failed(format_args!("cannot {what} in {path}: {error}"))
                .hint("choose another directory with --data-dir")
        };
        fs::create_dir_all(&place.directory)
            .map_err(|error| cannot("create the directory", error))?;
        let file = File::options().create(true).append(true).open(&log);
        let file = file.map_err(|error| cannot("write a log", error))?;
        let child = Command::new(program)
            .args(place.words(id))
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(file)
            // Only the demo receives Ctrl-C, and then shuts the nodes down.
            .process_group(0)
            .kill_on_drop(true)
            .spawn();
        let mut child =
            child.map_err(|error| Failure::failed(format_args!("cannot start a node: {error}")))?;
        let stdout = child.stdout.take().expect("it was asked for");
        Ok(Self {
            id,
            child,
            lines: BufReader::new(stdout).lines(),
            log,
            is_temporary: place.is_temporary,
        })
    }

    /// Waits until the node reports that it is ready.
    pub(super) async fn ready(&mut self) -> Result<(), Failure> {
        match timeout(START_WAIT, self.ready_line()).await {
            Ok(true) => Ok(()),
            Ok(false) => Err(self.failed("did not start")),
            Err(_) => Err(self.failed("is not ready after a minute")),
        }
    }

    async fn ready_line(&mut self) -> bool {
        while let Ok(Some(line)) = self.lines.next_line().await {
            if line.starts_with("ready ") {
                return true;
            }
        }
        false
    }

    fn failed(&self, what: &str) -> Failure {
        let log = fs::read_to_string(&self.log).unwrap_or_default();
        let said = log.lines().rev().find(|line| line.contains("error"));
        let said = said.map_or_else(String::new, |line| format!(": {}", line.trim()));
        let failure = Failure::failed(format_args!("node {} {what}{said}", self.id));
        if self.is_temporary {
            failure.hint("--data-dir DIR keeps the logs of the nodes")
        } else {
            failure.hint(format_args!("its log is {}", self.log.display()))
        }
    }

    /// The id of the process, while it runs.
    pub(super) fn pid(&self) -> Option<u32> {
        self.child.id()
    }

    fn signal(&self, signal: Signal) {
        let pid = self.pid().and_then(|id| Pid::from_raw(id.cast_signed()));
        if let Some(pid) = pid {
            // The process may have exited already.
            let _ = kill_process(pid, signal);
        }
    }
}

/// Stops all nodes at the same time: each needs a quorum to finish its requests in flight.
pub(super) async fn stop(nodes: &mut [Node]) {
    for node in nodes.iter() {
        node.signal(Signal::TERM);
    }
    for node in nodes {
        if timeout(STOP_WAIT, node.child.wait()).await.is_err() {
            let seconds = STOP_WAIT.as_secs();
            output::warn(
                Harmless::Advice,
                format_args!("node {} did not end in {seconds} s: killed", node.id),
            );
            let _ = node.child.kill().await;
        }
    }
}
