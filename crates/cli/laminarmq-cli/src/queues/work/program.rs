//! Starts the command of a worker. No byte of a job becomes an argument or a variable, except the valid name of a schedule.

use std::collections::HashSet;
use std::ffi::{OsStr, OsString};
use std::fmt::Display;
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::{env, io};

use clap::ValueEnum;
use laminarmq_control::queues::Job;
use laminarmq_control::queues::schedules::{check_name, origin_of};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::closed_pipe::is_output_closed;
use rustix::fs::{Access, access};
use rustix::process::{Pid, WaitId, WaitIdOptions, test_kill_process_group, waitid};
use tokio::process::{Child, Command};

use super::guard::{self, Guard};
use super::process_tree;
use super::stderr::Relay;
use crate::queues::peek::job_json;

const SCHEDULE_VARIABLE: &str = "LAMINARMQ_SCHEDULE";
const DUE_VARIABLE: &str = "LAMINARMQ_SCHEDULE_DUE";

/// The form in which a command reads its job.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub(super) enum Input {
    Value,
    Json,
}

pub(super) struct Program {
    name: OsString,
    arguments: Vec<OsString>,
    input: Input,
    pub(super) groups: ProcessGroups,
}

/// Those of the running commands. Each has its own, since a terminal sends Ctrl-C to the whole group of the worker.
#[derive(Clone)]
pub(super) struct ProcessGroups(Arc<Mutex<Groups>>);

struct Groups {
    running: HashSet<Pid>,
    guard: Guard,
}

pub(super) struct Process {
    child: Child,
    id: Pid,
    groups: ProcessGroups,
}

impl Program {
    /// Fails if there is no such program, which otherwise only the first job would reveal.
    pub(super) fn find(command: &[OsString], input: Input) -> Result<Self, Failure> {
        let (name, arguments) = command.split_first().expect("the argument is required");
        if !is_program(name) {
            let hint = if is_executable(Path::new(name)) {
                "a program in this directory needs `./` before its name"
            } else if name.as_encoded_bytes().contains(&b' ') {
                "give each argument as a word of its own, or use `sh -c 'COMMAND'`"
            } else {
                "check its path and its permissions"
            };
            return Err(cannot_start(name, "there is no such executable file").hint(hint));
        }
        Ok(Self {
            name: name.clone(),
            arguments: arguments.to_vec(),
            input,
            groups: ProcessGroups::new()
                .map_err(|error| cannot_start(guard::NAME.as_ref(), error))?,
        })
    }

    pub(super) fn start(&self, queue: &str, job: &Job) -> Result<(Process, Relay), Failure> {
        // The first write of a command to a closed standard error must fail.
        let stderr = if is_output_closed() {
            Stdio::inherit()
        } else {
            Stdio::piped()
        };
        let mut child = self.spawn(queue, job, stderr).map_err(|error| {
            cannot_start(&self.name, error).hint(
                "the job stays in the queue; check the program, and the first line of a script",
            )
        })?;
        let id = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
        let id = id.expect("a child has an id until it is waited for");
        self.groups.add(id);
        let relay = Relay::new(child.stderr.take());
        let process = Process {
            child,
            id,
            groups: self.groups.clone(),
        };
        Ok((process, relay))
    }

    fn spawn(&self, queue: &str, job: &Job, stderr: Stdio) -> io::Result<Child> {
        let content = match self.input {
            Input::Value => job.record.value.clone().unwrap_or_default(),
            Input::Json => format!("{}\n", job_json(queue, job)).into(),
        };
        // With a pipe, the command of a worker that is killed would take a part of its job for the whole.
        let stdin = unnamed_file()?;
        stdin.write_all_at(&content, 0)?;
        let mut command = Command::new(&self.name);
        // Any sender can set these headers. The worker itself may be the command of a schedule's job.
        match origin_of(&job.record).filter(|(name, _)| check_name(name).is_ok()) {
            Some((name, due_ms)) => command
                .env(SCHEDULE_VARIABLE, name)
                .env(DUE_VARIABLE, due_ms.to_string()),
            None => command
                .env_remove(SCHEDULE_VARIABLE)
                .env_remove(DUE_VARIABLE),
        };
        command
            .args(&self.arguments)
            .env("LAMINARMQ_QUEUE", queue)
            .env("LAMINARMQ_JOB_ID", job.id().to_string())
            .env("LAMINARMQ_JOB_DELIVERIES", job.deliveries.to_string())
            .stdin(stdin)
            .stderr(stderr)
            .process_group(0)
            .spawn()
    }
}

impl Process {
    /// Whether a signal has stopped it since the last call.
    pub(super) fn was_stopped(&self) -> bool {
        let options = WaitIdOptions::STOPPED | WaitIdOptions::NOHANG;
        waitid(WaitId::Pid(self.id), options).is_ok_and(|status| status.is_some())
    }

    pub(super) async fn wait(&mut self) -> io::Result<ExitStatus> {
        let status = self.child.wait().await;
        // The children of a failed command would run beside the retry of its job.
        if !status.as_ref().is_ok_and(ExitStatus::success)
            && test_kill_process_group(self.id).is_ok()
        {
            process_tree::kill([self.id.as_raw_nonzero().get()].into());
        }

        // In the same step of the runtime, since another process may get the id from now on.
        self.groups.remove(self.id);
        status
    }
}

impl ProcessGroups {
    fn new() -> io::Result<Self> {
        Ok(Self(Arc::new(Mutex::new(Groups {
            running: HashSet::new(),
            guard: Guard::start()?,
        }))))
    }

    fn add(&self, id: Pid) {
        let mut groups = self.lock();
        groups.running.insert(id);
        groups.guard.watch(id);
    }

    fn remove(&self, id: Pid) {
        let mut groups = self.lock();
        groups.running.remove(&id);
        groups.guard.forget(id);
    }

    pub(super) fn kill(&self) {
        process_tree::kill(
            self.lock()
                .running
                .drain()
                .map(|id| id.as_raw_nonzero().get())
                .collect(),
        );
    }

    fn lock(&self) -> MutexGuard<'_, Groups> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(target_os = "linux")]
fn unnamed_file() -> io::Result<File> {
    use rustix::fs::{MemfdFlags, memfd_create};
    Ok(memfd_create("job", MemfdFlags::CLOEXEC)?.into())
}

#[cfg(not(target_os = "linux"))]
fn unnamed_file() -> io::Result<File> {
    tempfile::tempfile()
}

fn cannot_start(name: &OsStr, reason: impl Display) -> Failure {
    Failure::failed(format_args!("cannot start `{}`: {reason}", name.display()))
}

fn is_program(name: &OsStr) -> bool {
    if name.as_encoded_bytes().contains(&b'/') {
        return is_executable(Path::new(name));
    }
    // Without the variable, the C library has a default.
    env::var_os("PATH").is_none_or(|path| {
        env::split_paths(&path).any(|directory| is_executable(&directory.join(name)))
    })
}

fn is_executable(path: &Path) -> bool {
    path.is_file() && access(path, Access::EXEC_OK).is_ok()
}
