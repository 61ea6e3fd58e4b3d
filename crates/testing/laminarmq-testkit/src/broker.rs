//! A real `laminarmq serve` process.

use std::fmt::Write as _;
use std::io::{BufRead, BufReader, Read};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex, PoisonError};

use crate::binary::remove_settings;
use crate::panics::assert_no_panic;
use crate::{Deadline, binary, run};

/// The text that `serve` prints on its standard output once clients can connect; the address follows.
const READY_MARK: &str = "ready kafka=";
/// Startup timeout. It is much longer than a startup takes, so that a loaded machine does not fail the test.
const READY_SECONDS: u64 = 60;
/// Timeout for the exit of a broker after a signal.
const EXIT_SECONDS: u64 = 60;
/// Number of lines of the broker's output that a failing test shows.
const LINES_SHOWN: usize = 60;

/// Configures and starts a broker process.
#[derive(Debug, Clone)]
pub struct BrokerBuilder {
    program: PathBuf,
    data_dir: PathBuf,
    listen: SocketAddr,
    arguments: Vec<String>,
    variables: Vec<(String, String)>,
    wrapper: Vec<String>,
}

impl BrokerBuilder {
    /// A broker with its data in `data_dir`, on a free port of the loopback interface.
    #[must_use]
    pub fn new(data_dir: &Path) -> Self {
        Self::with_program(binary(), data_dir)
    }

    /// The same with another program instead of the `laminarmq` binary.
    fn with_program(program: &Path, data_dir: &Path) -> Self {
        Self {
            program: program.to_owned(),
            // The broker has another working directory than the test.
            data_dir: std::path::absolute(data_dir).expect("a path that is not empty"),
            listen: SocketAddr::from(([127, 0, 0, 1], 0)),
            arguments: Vec::new(),
            variables: Vec::new(),
            wrapper: Vec::new(),
        }
    }

    /// Listens on this address instead.
    #[must_use]
    pub fn listen(mut self, addr: SocketAddr) -> Self {
        self.listen = addr;
        self
    }

    /// Adds arguments after those of `serve`.
    #[must_use]
    pub fn args(mut self, arguments: &[&str]) -> Self {
        self.arguments
            .extend(arguments.iter().map(|&argument| argument.to_owned()));
        self
    }

    /// Sets an environment variable.
    #[must_use]
    pub fn env(mut self, name: &str, value: &str) -> Self {
        self.variables.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Starts the broker through another program, which must replace itself by the broker (as
    /// `strace -D` does), so that signals reach the broker.
    #[must_use]
    pub fn wrapper(mut self, command: &[&str]) -> Self {
        self.wrapper = command.iter().map(|&word| word.to_owned()).collect();
        self
    }

    /// The command line; nothing is started.
    #[must_use]
    pub fn command(&self) -> Command {
        let mut words: Vec<_> = self.wrapper.iter().map(Into::into).collect();
        words.push(self.program.as_os_str().to_owned());
        let mut command = Command::new(&words[0]);
        command
            .args(&words[1..])
            .arg("serve")
            .args(["--listen", &self.listen.to_string()]);
        command
            .arg("--data-dir")
            .arg(&self.data_dir)
            .args(&self.arguments);
        remove_settings(&mut command);
        // Keeps the broker from reading a settings file in the working directory of the test.
        if let Some(parent) = self.data_dir.parent().filter(|parent| parent.is_dir()) {
            command.current_dir(parent);
        }
        // Tests run in parallel and cannot share the default HTTP port; a test that needs HTTP asks for a
        // free port.
        command.env("LAMINARMQ_HTTP", "off");
        // Generated records have the timestamp 0, which is older than any retention time.
        command.env("LAMINARMQ_DEFAULT_RETENTION", "none");
        command.envs(self.variables.iter().map(|(name, value)| (name, value)));
        command
    }

    /// Starts the broker and waits until it is ready.
    ///
    /// # Panics
    /// If the broker exits, or is not ready before the timeout; the message has its output.
    #[must_use]
    #[track_caller]
    pub fn start(self) -> BrokerProcess {
        match self.try_start() {
            Ok(broker) => broker,
            Err(why) => panic!("{why}"),
        }
    }

    /// Like [`Self::start`], for a broker whose startup may fail.
    ///
    /// # Errors
    /// The reason why the broker did not become ready, with its output.
    pub fn try_start(self) -> Result<BrokerProcess, String> {
        let (child, output) = spawn(self.command());
        let mut broker = BrokerProcess {
            builder: self,
            child: Some(child),
            output,
        };
        // From here on the handle owns the child process, and kills it if the broker does not become ready.
        broker.builder.listen = broker.wait_until_ready()?;
        Ok(broker)
    }
}

fn spawn(mut command: Command) -> (Child, Output) {
    command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command
        .spawn()
        .unwrap_or_else(|error| panic!("cannot start {command:?}: {error}"));
    let output = Output::default();
    output.collect(child.stdout.take().expect("the standard output is piped"));
    output.collect(child.stderr.take().expect("the standard error is piped"));
    (child, output)
}

/// A running broker process; killed when dropped.
#[derive(Debug)]
pub struct BrokerProcess {
    builder: BrokerBuilder,
    /// `None` once the process has exited and has been waited for.
    child: Option<Child>,
    output: Output,
}

impl BrokerProcess {
    /// Starts a broker with its data in `data_dir` and default settings.
    ///
    /// # Panics
    /// As [`BrokerBuilder::start`].
    #[must_use]
    #[track_caller]
    pub fn start(data_dir: &Path) -> Self {
        BrokerBuilder::new(data_dir).start()
    }

    /// The address of its Kafka listener.
    #[must_use]
    pub fn addr(&self) -> SocketAddr {
        self.builder.listen
    }

    /// Its data directory.
    #[must_use]
    pub fn data_dir(&self) -> &Path {
        &self.builder.data_dir
    }

    /// Its process id.
    ///
    /// # Panics
    /// If the process has exited.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.child.as_ref().expect("the broker is running").id()
    }

    /// The output since the last start: both streams, in the order of arrival.
    #[must_use]
    pub fn output(&self) -> String {
        self.output.text()
    }

    /// Whether the process is still running.
    ///
    /// # Panics
    /// If the state of the process cannot be read.
    #[must_use]
    pub fn is_running(&mut self) -> bool {
        match &mut self.child {
            Some(child) => child
                .try_wait()
                .expect("a child can be waited for")
                .is_none(),
            None => false,
        }
    }

    /// Kills the process with SIGKILL and waits for its exit.
    ///
    /// # Panics
    /// If it has already exited.
    #[track_caller]
    pub fn kill9(&mut self) {
        let mut child = self.child.take().expect("the broker is running");
        if let Some(status) = child.try_wait().expect("a child can be waited for") {
            panic!(
                "the broker exited before it was killed, {status}:\n{}",
                self.output.tail()
            );
        }
        child.kill().expect("a child can be killed");
        child.wait().expect("a killed child exits");
    }

    /// Sends SIGTERM, for a clean shutdown.
    ///
    /// # Panics
    /// If the process has exited.
    #[track_caller]
    pub fn sigterm(&self) {
        self.signal("TERM");
    }

    /// Suspends the process with SIGSTOP. [`Self::kill9`] also works on a suspended process.
    ///
    /// # Panics
    /// If the process has exited.
    #[track_caller]
    pub fn sigstop(&self) {
        self.signal("STOP");
    }

    /// Resumes the process after [`Self::sigstop`].
    ///
    /// # Panics
    /// If the process has exited.
    #[track_caller]
    pub fn sigcont(&self) {
        self.signal("CONT");
    }

    #[track_caller]
    fn signal(&self, name: &str) {
        let pid = self.pid().to_string();
        // The shell's built-in `kill`: a minimal system may not have the program.
        let mut kill = Command::new("sh");
        let _ = run(
            kill.args(["-c", "kill -\"$1\" \"$2\"", "sh", name, &pid]),
            Deadline::seconds(10),
        )
        .success();
    }

    /// Waits for the process to exit by itself.
    ///
    /// # Panics
    /// If it is still running when the timeout expires.
    #[track_caller]
    pub fn wait_for_exit(&mut self) -> ExitStatus {
        let mut child = self.child.take().expect("the broker is running");
        let ended = Deadline::seconds(EXIT_SECONDS).wait_for("the broker exits", || {
            child.try_wait().expect("a child can be waited for")
        });
        ended.unwrap_or_else(|timed_out| {
            child.kill().expect("a child can be killed");
            child.wait().expect("a killed child exits");
            panic!("{timed_out}; its output:\n{}", self.output.tail())
        })
    }

    /// Starts the broker again with the same directory, port and arguments. It must have exited.
    ///
    /// # Panics
    /// If it is still running; otherwise as [`BrokerBuilder::start`].
    #[track_caller]
    pub fn restart(&mut self) {
        if let Err(why) = self.try_restart() {
            panic!("{why}");
        }
    }

    /// Like [`Self::restart`], for a broker whose startup may fail. No process is left running then.
    ///
    /// # Errors
    /// The reason why the broker did not become ready, with its output.
    ///
    /// # Panics
    /// If it is still running.
    #[track_caller]
    pub fn try_restart(&mut self) -> Result<(), String> {
        self.begin_restart();
        self.end_restart()
    }

    /// Starts the broker again without waiting until it is ready.
    ///
    /// # Panics
    /// If it is still running, or has logged a panic.
    #[track_caller]
    pub fn begin_restart(&mut self) {
        assert!(
            self.child.is_none(),
            "stop the broker before you restart it"
        );
        self.output.assert_no_panic();
        let (child, output) = spawn(self.builder.command());
        self.child = Some(child);
        self.output = output;
    }

    /// Waits until the broker is ready after [`Self::begin_restart`].
    ///
    /// # Errors
    /// As [`Self::try_restart`].
    pub fn end_restart(&mut self) -> Result<(), String> {
        let ready = self.wait_until_ready().map(drop);
        if ready.is_err()
            && let Some(mut child) = self.child.take()
        {
            // It may have exited already.
            drop(child.kill());
            child.wait().expect("a killed child exits");
        }
        ready
    }

    /// Resident memory of the process, in bytes.
    ///
    /// # Panics
    /// If the process has exited.
    #[must_use]
    pub fn resident_bytes(&self) -> u64 {
        let path = format!("/proc/{}/status", self.pid());
        let status =
            std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}"));
        resident_bytes(&status).unwrap_or_else(|| panic!("no resident size in {path}:\n{status}"))
    }

    fn wait_until_ready(&mut self) -> Result<SocketAddr, String> {
        let child = self.child.as_mut().expect("the broker was just started");
        let output = &self.output;
        let ready = Deadline::seconds(READY_SECONDS).wait_for("the broker is ready", || {
            let ended = child.try_wait().expect("a child can be waited for");
            match (output.ready_addr(), ended) {
                (Some(addr), _) => Some(Ok(addr)),
                (None, Some(status)) => Some(Err(status)),
                (None, None) => None,
            }
        });
        match ready {
            Ok(Ok(addr)) => Ok(addr),
            Ok(Err(status)) => {
                // The last lines of the output may not have been read yet.
                output.wait_for_end();
                Err(format!(
                    "the broker exited early, {status}:\n{}",
                    output.tail()
                ))
            }
            Err(timed_out) => Err(format!("{timed_out}; its output:\n{}", output.tail())),
        }
    }
}

impl Drop for BrokerProcess {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            // The process may have exited already; in any case no process may outlive the test.
            drop(child.kill());
            drop(child.wait());
        }
        if std::thread::panicking() {
            eprintln!(
                "--- last lines of the broker's output\n{}---",
                self.output.tail()
            );
        } else {
            self.output.assert_no_panic();
        }
    }
}

/// The lines that a process has printed so far.
#[derive(Debug, Clone, Default)]
struct Output {
    lines: Arc<Mutex<Vec<String>>>,
}

impl Output {
    /// Collects lines in a separate thread until the stream ends.
    fn collect(&self, stream: impl Read + Send + 'static) {
        let lines = Arc::clone(&self.lines);
        std::thread::spawn(move || {
            for line in BufReader::new(stream).split(b'\n') {
                let Ok(line) = line else { return };
                let line = String::from_utf8_lossy(&line).into_owned();
                lines
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .push(line);
            }
        });
    }

    /// Waits until both streams have ended; the process must have exited.
    fn wait_for_end(&self) {
        // Each collector thread holds a reference to the lines until its stream ends. A child of the process
        // may keep the stream open; after the timeout the lines read so far are used.
        let ended = || (Arc::strong_count(&self.lines) == 1).then_some(());
        drop(Deadline::seconds(5).wait_for("the output ends", ended));
    }

    /// The process must have exited.
    #[track_caller]
    fn assert_no_panic(&self) {
        self.wait_for_end();
        assert_no_panic(&self.text());
    }

    fn with_lines<T>(&self, look: impl FnOnce(&[String]) -> T) -> T {
        look(&self.lines.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn text(&self) -> String {
        self.with_lines(|lines| lines.join("\n"))
    }

    /// The last lines, each with a line feed.
    fn tail(&self) -> String {
        self.with_lines(|lines| {
            let shown = &lines[lines.len().saturating_sub(LINES_SHOWN)..];
            shown.iter().fold(String::new(), |mut text, line| {
                writeln!(text, "{line}").expect("writing to a string does not fail");
                text
            })
        })
    }

    fn ready_addr(&self) -> Option<SocketAddr> {
        self.with_lines(|lines| lines.iter().find_map(|line| ready_addr(line)))
    }
}

/// The address in the ready line.
fn ready_addr(line: &str) -> Option<SocketAddr> {
    let (_, rest) = line.split_once(READY_MARK)?;
    rest.split_ascii_whitespace().next()?.parse().ok()
}

/// The resident size in bytes, from the text of `/proc/PID/status`.
fn resident_bytes(status: &str) -> Option<u64> {
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kibibytes: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kibibytes * 1024)
}

#[cfg(test)]
#[path = "broker_tests.rs"]
mod tests;
