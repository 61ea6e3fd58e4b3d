//! Compares `Log` and `Stream` with `raft-engine`, `okaywal`, `commitlog` and `yaque`.
//!
//! An append ends in the page cache, and a durable one after `fdatasync`. `okaywal` has only durable appends, and `commitlog` has none.
//! Reads are sequential, from the page cache, and verify checksums.

mod load;
mod others;
mod ours;
mod queues;
mod tasks;

use std::path::Path;
use std::time::Duration;

use crate::Args;
use crate::table::median;
use load::{Load, Rates};

type Subject = (&'static str, fn(&Load<'_>, &Path) -> Rates);

struct Comparison {
    name: &'static str,
    batch: usize,
    writers: usize,
    /// The ratios refer to the first one.
    subjects: &'static [Subject],
    /// The name of a second row, with the rates of the reads.
    reads: Option<&'static str>,
}

const UNSYNCED: &[Subject] = &[
    ("Log", ours::log),
    ("raft-engine", others::raft_engine),
    ("commitlog", others::commitlog),
];
const DURABLE: &[Subject] = &[
    ("SharedLog", ours::shared_log),
    ("Stream", ours::stream),
    ("raft-engine", others::durable_raft_engine),
    ("okaywal", others::okaywal),
];
const TASKS: &[Subject] = &[
    ("Stream", tasks::stream),
    ("commit task", tasks::commit_task),
];
const QUEUES: &[Subject] = &[
    ("Stream", queues::stream),
    ("Stream, each append awaited", queues::awaited_stream),
    ("yaque, no syncs", queues::yaque),
];
const SEGMENTED: &[Subject] = &[
    ("streamed", ours::streamed),
    ("contiguous", ours::contiguous),
];

const COMPARISONS: [Comparison; 9] = [
    Comparison {
        name: "append, single",
        batch: 1,
        writers: 1,
        subjects: UNSYNCED,
        reads: None,
    },
    Comparison {
        name: "append, 64 at a time",
        batch: 64,
        writers: 1,
        subjects: UNSYNCED,
        reads: Some("read"),
    },
    Comparison {
        name: "durable, 1 thread",
        batch: 1,
        writers: 1,
        subjects: DURABLE,
        reads: None,
    },
    Comparison {
        name: "durable, 16 threads",
        batch: 1,
        writers: 16,
        subjects: DURABLE,
        reads: None,
    },
    Comparison {
        name: "durable, 64 at a time",
        batch: 64,
        writers: 1,
        subjects: DURABLE,
        reads: Some("read of durable records"),
    },
    Comparison {
        name: "durable, 64 tokio tasks",
        batch: 1,
        writers: 64,
        subjects: TASKS,
        reads: None,
    },
    Comparison {
        name: "queue, single",
        batch: 1,
        writers: 1,
        subjects: QUEUES,
        reads: None,
    },
    Comparison {
        name: "queue, 64 at a time",
        batch: 64,
        writers: 1,
        subjects: QUEUES,
        reads: None,
    },
    Comparison {
        name: "SegmentedLog",
        batch: 1,
        writers: 1,
        subjects: SEGMENTED,
        reads: None,
    },
];

pub fn compare(args: &Args) -> std::io::Result<()> {
    println!(
        "| run | value, bytes | thousands of records a second (how many times faster the first is) |\n|---|---|---|"
    );
    for comparison in COMPARISONS
        .iter()
        .filter(|comparison| comparison.name.contains(&args.filter))
    {
        for &value_bytes in &args.values {
            let rounds = comparison.run(args, &vec![7; value_bytes])?;
            println!(
                "| {} | {value_bytes} | {} |",
                comparison.name,
                comparison.describe(&rounds, |rates| rates.append)
            );
            if let Some(name) = comparison.reads {
                println!(
                    "| {name} | {value_bytes} | {} |",
                    comparison.describe(&rounds, |rates| rates.read)
                );
            }
        }
    }
    println!();
    Ok(())
}

impl Comparison {
    /// Each round begins with another subject. The first round is a warm-up, and is not counted.
    fn run(&self, args: &Args, value: &[u8]) -> std::io::Result<Vec<Vec<Rates>>> {
        let load = Load {
            value,
            batch: self.batch,
            writers: self.writers,
            time: Duration::from_secs_f64(args.seconds),
        };
        let count = self.subjects.len();
        let mut rounds = vec![vec![Rates::default(); count]; args.pairs + 1];
        for (first, round) in rounds.iter_mut().enumerate() {
            for number in (first..first + count).map(|number| number % count) {
                let (_, run) = self.subjects[number];
                round[number] = run(&load, args.new_dir()?.path());
                // The deletion of its files must not delay the next subject.
                rustix::fs::sync();
            }
        }
        Ok(rounds.split_off(1))
    }

    fn describe(&self, rounds: &[Vec<Rates>], rate: fn(&Rates) -> f64) -> String {
        let cells = self.subjects.iter().enumerate().map(|(number, (name, _))| {
            let own = median(rounds.iter().map(|round| rate(&round[number])));
            let ratio = median(
                rounds
                    .iter()
                    .map(|round| rate(&round[0]) / rate(&round[number])),
            );
            format!("{name} {:.1} ({ratio:.2})", own / 1000.0)
        });
        Vec::from_iter(cells).join(", ")
    }
}
