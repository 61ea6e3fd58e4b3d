//! Random operations on a log, compared with a plain vector, with crashes, failing calls and reopening.
//! Failing cases are shrunk, and print the command that replays them.
//!
//! `LAMINARMQ_MODEL_CASES=N` sets the number of cases of each test, for long runs.

mod act;
mod run;

use laminarmq::test_util::faults::{Call, Left};
use laminarmq::{FlushPolicy, IndexCache, MemEnv};

use crate::common::{self, ops::Op};
use crate::replay;
use act::{Act, Case, Settings, case};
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

/// Among them are a footer whose write fails after its effect, and a truncation that stops after it has removed the next segment.
#[test]
fn pairs_of_faults_around_a_seal_and_a_truncation() {
    let fail = |call, after, left| Act::Fail { call, after, left };
    for (change, sync) in (0..8).flat_map(|change| (0..10).map(move |sync| (change, sync))) {
        let settings = Settings {
            segment_bytes: 128,
            auto_roll: true,
            flush: FlushPolicy::OnRequest,
            index_cache: IndexCache::Recent,
            write_ahead: false,
            open_files: 0,
        };
        let acts = vec![
            Act::Do(Op::Append {
                lengths: vec![8, 8, 8, 0],
                term: 0,
                key_step: 0,
                timestamp: 0,
            }),
            fail(Call::Change, change, Left::All),
            Act::Do(Op::Sync),
            fail(Call::Sync, sync, Left::Nothing),
            Act::Do(Op::Roll),
            Act::Do(Op::Truncate { permille: 0 }),
        ];
        in_memory(&Case { settings, acts });
    }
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
