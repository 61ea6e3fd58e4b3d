//! Compares the library with other crates in alternating runs: `Log` and `Stream` with other embedded logs, and `SegmentedLog` with the
//! crate laminarmq 0.0.5, whose interface it continues. Each run reads its records back.

mod logs;
mod measure;
mod ours;
mod table;
mod theirs;

use std::path::PathBuf;

use clap::Parser;

use measure::{Clock, Run, minimum};
use table::Table;

/// Compares the library with other crates in alternating runs.
#[derive(Debug, Parser)]
struct Args {
    /// Runs only the comparisons whose name contains this text, such as `durable` or `0.0.5`.
    #[arg(default_value = "")]
    filter: String,
    /// Seconds for which each run with other logs appends, unless it reaches 256 MiB first.
    #[arg(long, default_value_t = 1.0)]
    seconds: f64,
    /// Pairs of runs for each comparison.
    #[arg(long, default_value_t = 7)]
    pairs: usize,
    /// Bytes of values that a run in memory appends.
    #[arg(long, default_value_t = 16 << 20)]
    bytes: usize,
    /// Maximum number of records that a run on files appends; laminarmq 0.0.5 is slow there.
    #[arg(long, default_value_t = 20_000)]
    file_records: usize,
    /// Lengths of values, in bytes.
    #[arg(long, value_delimiter = ',', default_values_t = [12, 140, 560, 1120, 2940, 11760])]
    values: Vec<usize>,
    /// Parent directory for files; a new directory in it is used and removed.
    #[arg(long)]
    dir: Option<PathBuf>,
    /// Measures CPU time instead of elapsed time: for a machine that also runs other programs. The time in
    /// which appends of laminarmq 0.0.5 wait for its threads is then not counted.
    #[arg(long)]
    processor_time: bool,
}

fn main() -> std::io::Result<()> {
    let args = Args::parse();
    logs::compare(&args)?;
    if "0.0.5".contains(&args.filter) {
        compare_with_0_0_5(&args)?;
    }
    Ok(())
}

impl Args {
    fn new_dir(&self) -> std::io::Result<tempfile::TempDir> {
        tempfile::tempdir_in(self.dir.clone().unwrap_or_else(std::env::temp_dir))
    }
}

fn compare_with_0_0_5(args: &Args) -> std::io::Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread().build()?;
    let clock = if args.processor_time {
        Clock::Processor
    } else {
        Clock::Wall
    };
    let mut table = Table::default();
    for &value_bytes in &args.values {
        let value = vec![7; value_bytes];
        let records = (args.bytes / value_bytes).clamp(2000, 300_000);
        let run = Run {
            value: &value,
            records,
            clock,
        };
        // The first pair of runs is a warm-up and is not counted.
        for pair in 0..=args.pairs {
            let minimum = minimum(&run);
            let (theirs, ours) = if pair % 2 == 0 {
                (theirs::in_memory(&run), ours::in_memory(&run))
            } else {
                let ours = ours::in_memory(&run);
                (theirs::in_memory(&run), ours)
            };
            if pair > 0 {
                table.add("in memory", &run, theirs, ours, Some(minimum));
            }
        }
        let run = Run {
            value: &value,
            records: records.min(args.file_records),
            clock,
        };
        for _ in 0..args.pairs {
            let theirs = runtime.block_on(theirs::on_files(&run, args.new_dir()?.path()));
            let ours = ours::on_files(&run, args.new_dir()?.path());
            table.add("on files", &run, theirs, ours, None);
        }
        eprintln!("{value_bytes} bytes: done");
    }
    println!("{table}");
    Ok(())
}
