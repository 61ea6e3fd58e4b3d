//! A recording of a broker under load, with all its system calls.
//!
//! A recording is a directory: the traces of the broker's runs, a copy of the disk after each run, the
//! journal of the clients, and the order of events (`recording.json`). It can be checked again at any time,
//! also with another version of the broker.

use std::fs;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::calls::{CALLS, Machine, Mark, SyncBug};
use super::content::FIRST_DIRECT_RUN;
use super::crash_state::CrashState;
use super::disk::Disk;
use super::expected_state::{ExpectedState, Moment};
use super::image::Image;
use super::journal::{Journal, Request};
use super::load::{Load, Until};
use crate::strace::{Trace, parse};
use crate::{BrokerBuilder, BrokerProcess, Deadline, eventually};

const DESCRIPTION: &str = "recording.json";
/// The root directory of the disk model, relative to the directory of the recording.
pub(super) const DISK: &str = "disk";
/// The data directory of the broker, relative to the root directory of the disk model.
pub(crate) const DATA: &str = "data";
/// Timeout for the load before the broker is killed, and for the exit of strace.
const LOAD_SECONDS: u64 = 120;

/// Much more than the length of the lines in which the threads of a broker end.
const TAIL_BYTES: u64 = 64 << 10;

/// The way in which a run of the broker ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum End {
    /// SIGTERM, without load.
    Clean,
    /// SIGKILL under load; all written data is kept.
    Killed,
    /// SIGKILL under load, after which only a part of the unsynced data is kept.
    PowerCut,
}

/// The runs of one recording.
const RUNS: [End; 5] = [
    End::Killed,
    End::Clean,
    End::PowerCut,
    End::PowerCut,
    End::Clean,
];

#[derive(Debug, Serialize, Deserialize)]
struct Description {
    seed: u64,
    /// The real path of the root directory.
    root: String,
    /// The end of each run.
    ends: Vec<End>,
    /// The address of the broker in each run.
    listeners: Vec<String>,
    requests: Vec<Request>,
}

/// A recording of the broker.
#[derive(Debug)]
pub struct Recording {
    dir: PathBuf,
    description: Description,
    traces: Vec<Trace>,
    pub(crate) expected: ExpectedState,
}

pub(super) fn trace_path(dir: &Path, run: usize) -> PathBuf {
    dir.join(format!("trace-{run}"))
}

/// A copy of the disk after a run.
fn after_path(dir: &Path, run: usize) -> PathBuf {
    dir.join(format!("after-{run}"))
}

impl Recording {
    /// Runs the broker several times on one directory, under strace and load. `batches` is the approximate
    /// number of acknowledged batches per run.
    ///
    /// # Panics
    /// If the broker cannot be started, exits by itself, or makes a system call that is not modelled.
    #[must_use]
    pub fn make(dir: &Path, seed: u64, batches: u32) -> Self {
        let dir = dir.canonicalize().expect("an existing directory");
        let root = dir.join(DISK);
        fs::create_dir(&root).expect("the disk directory can be created");
        let mut description = Description {
            seed,
            root: root.to_str().expect("paths are UTF-8").to_owned(),
            ends: Vec::new(),
            listeners: Vec::new(),
            requests: Vec::new(),
        };
        let journal = Journal::default();
        let mut machine = Machine::new(&root, SyncBug::None);
        for (run, end) in RUNS.into_iter().enumerate() {
            let listener = run_broker(&dir, run, end, batches, &journal);
            description.ends.push(end);
            description.listeners.push(listener);
            let seen = Image::read(&root).expect("the disk can be read");
            seen.write(&after_path(&dir, run)).expect("a copy of it");

            let trace = read_trace(&dir, run);
            for &step in &trace.steps {
                machine
                    .step(&trace, step)
                    .unwrap_or_else(|error| panic!("run {run}: {error}; see {}", dir.display()));
            }
            description.end_run(&dir, run, &trace, &mut machine);
            if end == End::PowerCut {
                fs::remove_dir_all(&root).expect("the disk can be removed");
                machine
                    .disk
                    .seen()
                    .write(&root)
                    .expect("the remaining files can be written");
            }
        }
        description.requests = journal.requests();
        let text = serde_json::to_vec(&description).expect("plain fields always serialise");
        fs::write(dir.join(DESCRIPTION), text).expect("the recording can be described");
        Self::load(&dir)
    }

    /// Loads a recording.
    ///
    /// # Panics
    /// If it is missing or incomplete.
    #[must_use]
    pub fn load(dir: &Path) -> Self {
        let text = fs::read(dir.join(DESCRIPTION))
            .unwrap_or_else(|error| panic!("no recording in {}: {error}", dir.display()));
        let description: Description = serde_json::from_slice(&text).expect("a description");
        let traces: Vec<_> = (0..description.ends.len())
            .map(|run| read_trace(dir, run))
            .collect();
        let expected = ExpectedState::read(&traces, &description.listeners, &description.requests)
            .unwrap_or_else(|error| panic!("{error}; see {}", dir.display()));
        Self {
            dir: dir.to_owned(),
            description,
            traces,
            expected,
        }
    }

    /// The directory of the recording.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Replays all system calls, and shows the disk after each step.
    pub(crate) fn replay(&self, bug: SyncBug, mut look: impl FnMut(Moment, Mark, &Disk)) {
        let mut machine = Machine::new(Path::new(&self.description.root), bug);
        for (run, trace) in self.traces.iter().enumerate() {
            for (number, &step) in trace.steps.iter().enumerate() {
                let mark = machine
                    .step(trace, step)
                    .expect("it was modelled when it was recorded");
                look(Moment { run, step: number }, mark, &machine.disk);
            }
            self.description
                .end_run(&self.dir, run, trace, &mut machine);
            if bug != SyncBug::None && self.description.ends[run] == End::PowerCut {
                // With this bug, the next run would have started on another disk.
                return;
            }
        }
    }
}

impl Description {
    /// Ends a run of the broker: compares the model with the disk, and applies the power loss if there was
    /// one.
    fn end_run(&self, dir: &Path, run: usize, trace: &Trace, machine: &mut Machine) {
        let after = after_path(dir, run);
        machine.disk.settle(&after).expect("the copy can be read");
        let real = Image::read(&after).expect("the copy can be read");
        if let Some(difference) = real.difference(&machine.disk.seen()) {
            panic!(
                "after run {run} the model differs from the disk: {difference}; see {}",
                dir.display()
            );
        }
        machine.restart(trace);
        if self.ends[run] == End::PowerCut {
            let seed = self.seed ^ (1 << 32) ^ run as u64;
            let mut crash = CrashState::by_chance(ChaCha8Rng::seed_from_u64(seed));
            let (left, _) = machine.disk.after_power_loss(&mut crash);
            machine.disk = Disk::of_image(&left);
        }
    }
}

/// The command that records a run of the broker.
pub(super) fn strace(dir: &Path, run: usize) -> Vec<String> {
    let output = trace_path(dir, run);
    let calls = format!("-etrace={CALLS}");
    let wrapper = [
        "strace",
        // The traced program keeps the process id, so that signals reach it.
        "-D",
        "-f",
        "-yy",
        "-xx",
        // All bytes of all writes.
        "-v",
        "-s1000000000",
        "--seccomp-bpf",
        "--quiet=attach,personality",
        &calls,
        "-o",
        output.to_str().expect("paths are UTF-8"),
    ];
    wrapper.map(str::to_owned).into()
}

/// Returns the address of the broker.
fn run_broker(dir: &Path, run: usize, end: End, batches: u32, journal: &Journal) -> String {
    let wrapper = strace(dir, run);
    let wrapper: Vec<_> = wrapper.iter().map(String::as_str).collect();
    let data = dir.join(DISK).join(DATA);
    let direct = if run < FIRST_DIRECT_RUN {
        "auto"
    } else {
        "always"
    };
    let builder = BrokerBuilder::new(&data).args(&["--direct-writes", direct]);
    let started = builder.wrapper(&wrapper).try_start();
    let mut broker = started.unwrap_or_else(|why| {
        panic!("run {run} does not start on the data of the previous run: {why}")
    });
    let acknowledged = AtomicUsize::new(0);
    let load = Load {
        run,
        addr: broker.addr(),
        journal,
        until: match end {
            End::Clean => Until::Acknowledged(batches / 7),
            End::Killed | End::PowerCut => Until::Broken,
        },
        acknowledged: &acknowledged,
    };
    if run == 0 {
        load.create_topics();
    }
    let (pid, output) = (broker.pid(), trace_path(dir, run));
    match end {
        End::Clean => {
            load.run();
            broker.sigterm();
            assert!(broker.wait_for_exit().success(), "a clean shutdown");
        }
        End::Killed | End::PowerCut => {
            let waited = thread::scope(|scope| {
                let loaded = scope.spawn(|| load.run());
                let enough =
                    || (acknowledged.load(Ordering::Relaxed) >= batches as usize).then_some(());
                let waited = Deadline::seconds(LOAD_SECONDS).wait_for("acknowledgements", enough);
                stop(&broker, &output);
                broker.kill9();
                loaded.join().expect("the load does not panic");
                waited
            });
            if let Err(timed_out) = waited {
                panic!("{timed_out}; the broker's output:\n{}", broker.output());
            }
        }
    }
    wait_for_strace(pid, &output);
    broker.addr().to_string()
}

pub(super) fn wait_for_strace(pid: u32, output: &Path) {
    let thread = pid.to_string();
    eventually("strace exits", Deadline::seconds(LOAD_SECONDS), || {
        let tail = tail(output).expect("a trace file");
        let last = tail.trim_ascii_end().rsplit(|&byte| byte == b'\n').next()?;
        let last = str::from_utf8(last).ok()?.strip_prefix(&thread)?;
        // The exit of the main thread is the last line.
        last.trim_start().starts_with("+++ ").then_some(())
    });
}

/// Stops all threads of the broker between system calls: if a thread is killed during a call, strace may
/// write any result for it.
pub(super) fn stop(broker: &BrokerProcess, trace: &Path) {
    const STOPPED: &str = " --- stopped by SIGSTOP ---\n";
    let tasks = format!("/proc/{}/task", broker.pid());
    // The whole trace is read, because a long write may come between the lines of two threads. Written bytes are hex digits, so
    // they cannot match.
    let stops = || {
        let trace = fs::read(trace).expect("a trace file");
        String::from_utf8_lossy(&trace).matches(STOPPED).count()
    };
    // An earlier stop has ended, so its lines are complete.
    let earlier = stops();
    broker.sigstop();
    eventually(
        "all threads of the broker are stopped",
        Deadline::seconds(LOAD_SECONDS),
        || {
            let threads = fs::read_dir(&tasks).expect("a running process").count();
            (stops() >= earlier + threads).then_some(())
        },
    );
}

/// The last bytes of a file, which have room for one line per thread.
fn tail(path: &Path) -> io::Result<Vec<u8>> {
    let mut file = fs::File::open(path)?;
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES)))?;
    let mut tail = Vec::new();
    file.read_to_end(&mut tail)?;
    Ok(tail)
}

pub(super) fn read_trace(dir: &Path, run: usize) -> Trace {
    let path = trace_path(dir, run);
    let read = || -> io::Result<Trace> {
        let text = fs::read_to_string(&path)?;
        parse(&text).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
    };
    read().unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}
