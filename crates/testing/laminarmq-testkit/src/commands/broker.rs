//! A real `laminarmq serve`, killed when dropped.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

use rustix::io::ioctl_fionread;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::NamedTempFile;

use super::{Said, laminarmq, said};
use crate::panics::assert_no_panic;

/// Far longer than anything here takes, so that a busy host causes no failure.
const PATIENCE: Duration = Duration::from_secs(60);

/// A process whose output is collected line by line.
#[derive(Debug)]
pub struct Running {
    child: Child,
    lines: Receiver<String>,
    /// A file, because a child of a killed process would keep a pipe open.
    stderr: NamedTempFile,
}

impl Running {
    pub fn start(command: &mut Command) -> Self {
        let stderr = NamedTempFile::new().expect("a temporary file");
        let mut child = command
            .stdout(Stdio::piped())
            .stderr(stderr.as_file().try_clone().expect("a descriptor"))
            .spawn()
            .expect("the binary starts");
        let stdout = BufReader::new(child.stdout.take().expect("piped"));
        #[expect(
            clippy::disallowed_methods,
            reason = "the process must never wait for the test, and a bounded channel allocates all of its slots at once"
        )]
        let (send, lines) = channel();
        thread::spawn(move || {
            for line in stdout.lines() {
                if send.send(line.expect("text")).is_err() {
                    return;
                }
            }
        });
        Self {
            child,
            lines,
            stderr,
        }
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Returns the next line of stdout, or `None` at its end.
    #[track_caller]
    pub fn line(&mut self) -> Option<String> {
        match self.lines.recv_timeout(PATIENCE) {
            Ok(line) => Some(line),
            Err(RecvTimeoutError::Disconnected) => None,
            Err(RecvTimeoutError::Timeout) => panic!("no line within {PATIENCE:?}"),
        }
    }

    /// Writes to the standard input, which must be a pipe.
    pub fn write(&mut self, text: &str) {
        let stdin = self.child.stdin.as_mut().expect("piped");
        stdin.write_all(text.as_bytes()).expect("it reads");
    }

    /// Waits until the process has read all of its input.
    #[track_caller]
    pub fn wait_until_read(&self) {
        let stdin = self.child.stdin.as_ref().expect("piped");
        let step = Duration::from_millis(1);
        for _ in 0..PATIENCE.as_millis() {
            if ioctl_fionread(stdin).expect("a pipe") == 0 {
                return;
            }
            thread::park_timeout(step);
        }
        panic!("not read within {PATIENCE:?}");
    }

    pub fn signal(&self, signal: Signal) {
        let pid = i32::try_from(self.child.id()).expect("a process id");
        let pid = Pid::from_raw(pid).expect("not 0");
        kill_process(pid, signal).expect("it runs");
    }

    /// Waits until the process exits. Returns the exit status, the rest of stdout, and stderr.
    pub fn end(mut self) -> (ExitStatus, String, String) {
        let mut rest = String::new();
        while let Some(line) = self.line() {
            rest.push_str(&line);
            rest.push('\n');
        }
        let status = self.child.wait().expect("a child can be waited for");
        (status, rest, self.stderr())
    }

    fn stderr(&self) -> String {
        let bytes = std::fs::read(&self.stderr).expect("a readable file");
        String::from_utf8_lossy(&bytes).into_owned()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        assert_no_panic(&self.stderr());
    }
}

/// A broker on a free port.
#[derive(Debug)]
pub struct Broker {
    pub process: Running,
    pub address: String,
    /// The output before the broker was ready.
    pub banner: String,
}

impl Broker {
    /// Starts a broker with its data in `directory/data`.
    #[track_caller]
    pub fn start(directory: &Path) -> Self {
        Self::start_with(laminarmq(directory).arg("serve"), "127.0.0.1:0")
    }

    /// Runs a command that ends in `serve`, and waits until the broker is ready.
    #[track_caller]
    pub fn start_with(command: &mut Command, listen: &str) -> Self {
        command.args(["--listen", listen, "--data-dir", "data"]);
        let mut process = Running::start(command);
        let mut banner = String::new();
        loop {
            let Some(line) = process.line() else {
                let (status, _, stderr) = process.end();
                panic!("the broker ended with {status} before it was ready:\n{banner}{stderr}");
            };
            if let Some(address) = line.strip_prefix("ready kafka=") {
                return Self {
                    process,
                    address: address.to_owned(),
                    banner,
                };
            }
            banner.push_str(&line);
            banner.push('\n');
        }
    }

    /// Stops the broker with SIGTERM. It must shut down cleanly.
    #[track_caller]
    pub fn stop(self) {
        self.process.signal(Signal::TERM);
        let (status, _, stderr) = self.process.end();
        assert_eq!(status.code(), Some(0), "{stderr}");
    }

    /// Returns a command that connects to this broker.
    pub fn command(&self, arguments: &[&str]) -> Command {
        let mut command = laminarmq(Path::new("/"));
        command
            .args(arguments)
            .env("LAMINARMQ_BROKERS", &self.address);
        command
    }

    /// Runs a command, which must succeed without output on stderr, except the count that each deletion of records has. Returns its stdout.
    #[track_caller]
    pub fn ok(&self, arguments: &[&str]) -> String {
        let Said {
            code,
            stdout,
            stderr,
        } = said(&mut self.command(arguments));
        let is_deletion = matches!(arguments, ["topic", "delete" | "trim", ..]);
        let is_count =
            |line: &str| line.starts_with("warning: topic `") && line.contains("` loses ");
        let unexpected = stderr
            .lines()
            .filter(|line| !(is_deletion && is_count(line)));
        assert_eq!(
            (code, Vec::from_iter(unexpected)),
            (Some(0), Vec::new()),
            "{arguments:?}: {stdout}"
        );
        stdout
    }

    /// Runs a command, which must fail with exit code 1. Returns its stderr.
    #[track_caller]
    pub fn fails(&self, arguments: &[&str]) -> String {
        let failed = said(&mut self.command(arguments));
        assert_eq!(failed.code, Some(1), "{arguments:?}: {failed:?}");
        failed.stderr
    }

    /// Runs `produce` with this input. Returns its stdout.
    #[track_caller]
    pub fn produce(&self, arguments: &[&str], input: &[u8]) -> String {
        let mut command = self.command(&[&["produce"], arguments].concat());
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = command.spawn().expect("the binary starts");
        let mut stdin = child.stdin.take().expect("piped");
        let input = input.to_vec();
        let feeding = thread::spawn(move || stdin.write_all(&input));
        let output = child.wait_with_output().expect("it ends");
        feeding
            .join()
            .expect("no panic")
            .expect("it reads to the end");
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!((output.status.code(), stderr.as_ref()), (Some(0), ""));
        String::from_utf8(output.stdout).expect("text")
    }

    /// Returns all records of a topic, in this format.
    #[track_caller]
    pub fn all(&self, topic: &str, format: &str) -> String {
        self.ok(&["consume", topic, "-o", "start", "-e", "-f", format])
    }
}
