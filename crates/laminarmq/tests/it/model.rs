//! Random operations on a log, compared with a plain vector, with crashes, failing calls and reopening.
//! Failing cases are shrunk, and print the command that replays them.
//!
//! `LAMINARMQ_MODEL_CASES=N` sets the number of cases of each test, for long runs.

mod act;
mod run;

use laminarmq::MemEnv;

use crate::common;
use crate::replay;
use act::{Case, case};
use run::Run;

fn in_memory(case: &Case) {
    Run::start(MemEnv::new(), case).through(case);
}

fn on_files_in(case: &Case, dir: &std::path::Path) {
    let dir = tempfile::tempdir_in(dir).unwrap();
    Run::start(dir, case).through(case);
}

#[test]
fn in_memory_with_crashes_and_faults() {
    let name = "in_memory_with_crashes_and_faults";
    replay::cases("model", name, 40_000, &case(), in_memory);
}

#[test]
fn on_files_with_faults() {
    let dir = common::fast_dir();
    let run = |case: &Case| on_files_in(case, &dir);
    replay::cases("model", "on_files_with_faults", 4000, &case(), run);
}

/// A disk with real syncs: few cases, because each is as slow as its syncs.
#[test]
fn on_a_disk() {
    let dir = std::env::temp_dir();
    let run = |case: &Case| on_files_in(case, &dir);
    replay::cases("model", "on_a_disk", 20, &case(), run);
}
