//! Damages the files of three brokers under load, and prints the longest pauses of the clients: see `laminarmq_e2e::disk_drill`.
//!
//! ```text
//! disk-drill short      a few steps
//! disk-drill all        each damage of each kind of file, then a hung disk, which needs strace
//! disk-drill TEXT...    the steps whose name has one of these texts, such as "raft-state" or "hung disk"
//! ```

use std::process::ExitCode;

use laminarmq_e2e::disk_drill::{DiskDrill, Step};
use laminarmq_testkit::TestDir;

fn main() -> ExitCode {
    let texts: Vec<_> = std::env::args().skip(1).collect();
    let is_chosen = |name: &str| texts.iter().any(|it| it == "all" || name.contains(it));
    let mut steps = Step::all();
    steps.retain(|step| is_chosen(&step.to_string()));
    if texts == ["short"] {
        steps = Step::short();
    }
    let hangs = is_chosen("hung disk");
    if steps.is_empty() && !hangs {
        eprintln!("usage: disk-drill short | all | TEXT...");
        return ExitCode::from(2);
    }
    let dir = TestDir::new("disk-drill");
    let mut drill = DiskDrill::start(&dir);
    for step in steps {
        drill.damage(step);
    }
    if hangs {
        drill.hang_disk();
    }
    drill.finish();
    ExitCode::SUCCESS
}
