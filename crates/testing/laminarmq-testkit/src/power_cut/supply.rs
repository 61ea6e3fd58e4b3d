//! A power loss at a moment that a test chooses, for any broker.

use std::fs;
use std::path::{Path, PathBuf};

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::calls::{Machine, SyncBug};
use super::crash_state::CrashState;
use super::disk::Disk;
use super::image::Image;
use super::recording::{DATA, DISK, read_trace, stop, strace, trace_path, wait_for_strace};
use crate::BrokerProcess;

/// The host of one broker. Each run of the broker, except the last one, must end with [`Self::cut`].
#[derive(Debug)]
pub struct PowerSupply {
    dir: PathBuf,
    machine: Machine,
}

impl PowerSupply {
    /// Creates an empty disk in `dir`.
    #[must_use]
    pub fn new(dir: &Path) -> Self {
        fs::create_dir_all(dir.join(DISK)).expect("a writable directory");
        let dir = dir.canonicalize().expect("it was just created");
        Self {
            machine: Machine::new(&dir.join(DISK), SyncBug::None),
            dir,
        }
    }

    /// The data directory of the broker.
    #[must_use]
    pub fn data_dir(&self) -> PathBuf {
        self.dir.join(DISK).join(DATA)
    }

    /// The command through which the broker must be started.
    #[must_use]
    pub fn wrapper(&self) -> Vec<String> {
        strace(&self.dir, 0)
    }

    /// Returns once all threads of a running broker have stopped.
    pub fn freeze(&self, broker: &BrokerProcess) {
        stop(broker, &trace_path(&self.dir, 0));
    }

    /// Kills a frozen broker. Of its unsynced writes, those remain that the seed chooses; without a seed, none.
    pub fn cut(&mut self, broker: &mut BrokerProcess, seed: Option<u64>) {
        let (pid, root) = (broker.pid(), self.dir.join(DISK));
        broker.kill9();
        wait_for_strace(pid, &trace_path(&self.dir, 0));
        let trace = read_trace(&self.dir, 0);
        for &step in &trace.steps {
            self.machine
                .step(&trace, step)
                .expect("the call is modelled");
        }
        self.machine
            .disk
            .settle(&root)
            .expect("the disk can be read");
        let real = Image::read(&root).expect("the disk can be read");
        assert_eq!(
            real.difference(&self.machine.disk.seen()),
            None,
            "the model differs from the disk"
        );
        self.machine.restart(&trace);
        let rng = ChaCha8Rng::seed_from_u64(seed.unwrap_or(0));
        let mut crash = if seed.is_some() {
            CrashState::by_chance(rng)
        } else {
            CrashState::drop_all(rng)
        };
        let (left, _) = self.machine.disk.after_power_loss(&mut crash);
        // In place: a node would take new files for a copy of its directory.
        let kept: Vec<_> = left.nodes().map(|(path, _)| path).collect();
        for (path, _) in real.nodes().filter(|(path, _)| !kept.contains(path)) {
            let _ =
                fs::remove_file(root.join(path)).or_else(|_| fs::remove_dir_all(root.join(path)));
        }
        // This file has its own inode number, which an earlier version of it cannot get back.
        let epochs = self.data_dir().join("epoch.json");
        let latest = fs::read(&epochs);
        left.write(&root)
            .expect("the remaining files can be written");
        if let Ok(latest) = latest {
            fs::write(epochs, latest).expect("the file can be written");
        }
        self.machine.disk = Disk::of_image(&Image::read(&root).expect("the disk can be read"));
    }
}
