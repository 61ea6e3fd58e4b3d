//! Runs seeds and prints the results.

use std::io::{self, Write};
use std::process::ExitCode;

use clap::Parser;
use laminarmq_sim::{Canary, Counts, Options, Scenario, run, scale};

/// With the allocator of glibc, a run spends a sixth of its time in it.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Simulates replicas with faults of disks, network and clocks. A seed determines the run completely.
#[derive(Parser)]
#[command(name = "laminarmq-sim", version)]
struct Arguments {
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Number of consecutive seeds.
    #[arg(long, default_value_t = 1)]
    seeds: u64,
    /// single: one node, with a power loss at every sync. trio: three replicas, with all faults. nodes: whole nodes.
    /// membership: whole nodes that join and leave, and partitions that move. corruption: trio with many corrupt files.
    /// disks: nodes with corrupt files and disks that hang. journal: nodes with many partitions, whose logs are checked after each
    /// crash. journal-syncs: the same with a power loss at every sync of one node. transactions: nodes with transactional producers.
    /// groups: nodes with a group of the consumer protocol. queues: nodes with work queues. schedules: nodes with schedules and a
    /// rate. backups: nodes whose restore points are all restored. tiers: the same with tiered topics. docs/internals/simulator.md
    /// describes further ones with scripted faults; an unknown name prints the list.
    #[arg(long, default_value_t = Scenario::Trio)]
    scenario: Scenario,
    /// A fault outside of the model, which must be detected; an unknown name prints the list.
    #[arg(long)]
    canary: Option<Canary>,
    /// Nodes compact their logs.
    #[arg(long)]
    compaction: bool,
    /// Fail if a kind of fault or event did not occur in any of the seeds.
    #[arg(long)]
    require_all: bool,
    /// Instead of a scenario: moves and messages in a cluster of this many nodes, with 1000 partitions per node.
    #[arg(long, value_name = "NODES", value_parser = clap::value_parser!(u8).range(10..))]
    scale: Option<u8>,
    /// Print all events.
    #[arg(long)]
    trace: bool,
}

fn main() -> ExitCode {
    match simulate(&Arguments::parse(), &mut io::stdout().lock()) {
        Ok(0) => ExitCode::SUCCESS,
        Ok(_) => ExitCode::FAILURE,
        // The reader of the output has closed the pipe.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("cannot print: {error}");
            ExitCode::from(2)
        }
    }
}

/// Runs all seeds; returns the number of violations and of missing events.
fn simulate(arguments: &Arguments, out: &mut impl Write) -> io::Result<u64> {
    let mut counts = Counts::default();
    let mut failures: u64 = 0;
    for seed in arguments.seed..arguments.seed.saturating_add(arguments.seeds) {
        let options = Options {
            seed,
            scenario: arguments.scenario,
            canary: arguments.canary,
            compaction: arguments.compaction,
            keep_all: arguments.trace,
        };
        if let Some(nodes) = arguments.scale {
            return match scale(&options, nodes) {
                Ok(report) => writeln!(out, "{}", report.join("\n")).map(|()| 0),
                Err(reason) => writeln!(out, "FAILED: {reason}").map(|()| 1),
            };
        }
        let mut outcome = run(&options);
        if !arguments.trace && outcome.failure.is_some() {
            outcome.trace = outcome.last_events();
        }
        if arguments.trace || outcome.failure.is_some() {
            for line in &outcome.trace {
                writeln!(out, "    {line}")?;
            }
        }
        counts.add(&outcome.counts);
        if outcome.failure.is_some() || arguments.seeds <= 20 {
            writeln!(out, "{outcome}")?;
        }
        failures += u64::from(outcome.failure.is_some());
    }
    writeln!(
        out,
        "{} seeds of {}, {failures} failed",
        arguments.seeds, arguments.scenario
    )?;
    write!(out, "{counts}")?;
    if arguments.require_all {
        for words in counts.missing_in(arguments.scenario) {
            writeln!(out, "missing: {words}")?;
            failures += 1;
        }
    }
    Ok(failures)
}
