//! A secured broker process with a home of its own, and commands as its user or as a stranger.

use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::process::Signal;
use tempfile::TempDir;

use super::broker::{Broker, Running};
use super::{Said, laminarmq, said};

/// The home and working directory of a user. The data of its broker is in `data`.
#[derive(Debug)]
pub struct Machine(TempDir);

impl Machine {
    #[expect(clippy::new_without_default, reason = "it creates a directory")]
    pub fn new() -> Self {
        Self(tempfile::tempdir().expect("a directory"))
    }

    pub fn path(&self) -> &Path {
        self.0.path()
    }

    /// A file in `data/security`, such as `ca.pem`.
    pub fn security_file(&self, name: &str) -> PathBuf {
        self.path().join("data/security").join(name)
    }

    /// Writes a file, and returns its path.
    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) -> String {
        let path = self.path().join(name);
        std::fs::write(&path, content).expect("written");
        path.display().to_string()
    }

    /// A command of this user.
    pub fn command(&self, arguments: &[&str]) -> Command {
        let mut command = laminarmq(self.path());
        command
            .env("HOME", self.path())
            .env_remove("XDG_STATE_HOME")
            .env_remove("XDG_CONFIG_HOME");
        command.args(arguments);
        command
    }

    /// Runs `serve` with these flags on a free port, and waits until it is ready.
    #[track_caller]
    pub fn serve(self, flags: &[&str]) -> Secured {
        self.serve_at("127.0.0.1:0", flags)
    }

    #[track_caller]
    pub fn serve_at(self, listen: &str, flags: &[&str]) -> Secured {
        let mut command = self.command(&["serve", "--shards", "1"]);
        let broker = Broker::start_with(command.args(flags), listen);
        Secured {
            broker,
            machine: self,
            stranger: Self::new(),
        }
    }

    /// Runs a `serve` that must exit by itself, and returns its output.
    #[track_caller]
    pub fn refused(&self, flags: &[&str]) -> Said {
        let mut command = self.command(&["serve", "--listen", "127.0.0.1:0", "--data-dir", "data"]);
        let mut process = Running::start(command.args(flags));
        assert_eq!(process.line(), None, "it has started with {flags:?}");
        let (status, stdout, stderr) = process.end();
        Said {
            code: status.code(),
            stdout,
            stderr,
        }
    }
}

/// Killed when dropped.
#[derive(Debug)]
pub struct Secured {
    pub broker: Broker,
    pub machine: Machine,
    stranger: Machine,
}

impl Secured {
    /// Runs `serve --secure` with further flags on a new machine.
    #[track_caller]
    pub fn start(flags: &[&str]) -> Self {
        Machine::new().serve(&[&["--secure"], flags].concat())
    }

    pub fn address(&self) -> &str {
        &self.broker.address
    }

    /// The path of `ca.pem`.
    pub fn ca(&self) -> String {
        self.machine.security_file("ca.pem").display().to_string()
    }

    /// The path of the generated password of `admin`.
    pub fn admin_password_file(&self) -> String {
        self.machine
            .security_file("admin.password")
            .display()
            .to_string()
    }

    /// A command of the user who started the broker. It knows only the address.
    pub fn command(&self, arguments: &[&str]) -> Command {
        let mut command = self.machine.command(arguments);
        command.env("LAMINARMQ_BROKERS", self.address());
        command
    }

    /// A command of another user, which knows only the address.
    pub fn stranger(&self, arguments: &[&str]) -> Command {
        let mut command = self.stranger.command(arguments);
        command.env("LAMINARMQ_BROKERS", self.address());
        command
    }

    /// A command of another user, which logs in with flags.
    pub fn as_user(&self, user: &str, password_file: &str, arguments: &[&str]) -> Command {
        let mut command = self.stranger(arguments);
        command.args([
            "--user",
            user,
            "--password-file",
            password_file,
            "--tls-ca",
            &self.ca(),
        ]);
        command
    }

    /// Runs [`Self::command`], which must succeed. Returns its stdout.
    #[track_caller]
    pub fn ok(&self, arguments: &[&str]) -> String {
        let said = said(&mut self.command(arguments));
        assert_eq!(said.code, Some(0), "{arguments:?}: {said:?}");
        said.stdout
    }

    /// Runs [`Self::command`], which must fail. Returns its stderr.
    #[track_caller]
    pub fn fails(&self, arguments: &[&str]) -> String {
        let said = said(&mut self.command(arguments));
        assert!(matches!(said.code, Some(1 | 2)), "{arguments:?}: {said:?}");
        said.stderr
    }

    /// Stops the broker, which must shut down cleanly. Returns its machine and its log.
    #[track_caller]
    pub fn stop(self) -> (Machine, String) {
        self.broker.process.signal(Signal::TERM);
        let (status, _, log) = self.broker.process.end();
        assert_eq!(status.code(), Some(0), "{log}");
        (self.machine, log)
    }
}
