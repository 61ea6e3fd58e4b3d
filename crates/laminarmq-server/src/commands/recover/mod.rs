//! `laminarmq cluster recover`.

mod point;
mod report;

use std::collections::BTreeSet;
use std::io::{self, BufRead as _, IsTerminal as _};
use std::path::Path;

use laminarmq_broker::{
    DataDirError, Env, NodeId, RecoverError, RecoveredPartition, RecoveryPlan, RecoveryTarget,
};
use laminarmq_cli::{RecoverArgs, TRANSACTIONS_ADVICE};
use laminarmq_query::quoting::shell_word;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::progress::{Progress, Unit};
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{self, Harmless, Out, human};
use report::Report;

pub(super) fn run(args: &RecoverArgs) -> Result<(), Failure> {
    let numbers = args.nodes.iter().map(|node| node.get());
    let mut nodes: Vec<_> = numbers
        .map(|number| NodeId::new(number).expect("both are positive"))
        .collect();
    nodes.sort_unstable();
    if let Some(twice) = nodes.windows(2).find(|pair| pair[0] == pair[1]) {
        return Err(Failure::usage(format_args!(
            "--nodes names node {} twice",
            twice[0]
        )));
    }
    let asks = !args.yes && !args.dry_run;
    if asks && !io::stdin().is_terminal() {
        let what = "this command asks before it writes, and standard input is not a terminal";
        return Err(
            Failure::usage(what).hint("--dry-run shows the plan, --yes writes without asking")
        );
    }
    let target = RecoveryTarget {
        directory: args.data_dir.clone(),
        nodes,
    };
    let is_written = match &args.from {
        Some(url) => {
            let location = url
                .parse()
                .map_err(|why| Failure::usage(format_args!("--from: {why}")))?;
            point::run(args, &location, &target)?
        }
        None => from_directories(args, &target)?,
    };
    if asks && !is_written {
        return Err(Failure::failed("nothing was written"));
    }
    Ok(())
}

/// Returns whether the new directories were written.
fn from_directories(args: &RecoverArgs, target: &RecoveryTarget) -> Result<bool, Failure> {
    let plan = with_progress("read", |progress| {
        RecoveryPlan::prepare(&args.directories, target.clone(), Env::system(), progress)
    })?;
    let mut out = Out::stdout();
    if !args.json.json {
        print_plan(&plan, args, &mut out)?;
        out.flush()?;
    }
    warn_of_transactions(plan.partitions());
    let writes = args.yes
        || (!args.dry_run && confirm(&args.data_dir, "The old directories are not changed.")?);
    if writes {
        with_progress("write", |progress| plan.write(progress))?;
    }
    if args.json.json {
        out.json(&Report::of(&plan).json(target, writes))?;
    } else if writes {
        print_next(&plan, target, &mut out)?;
    }
    out.flush()?;
    Ok(writes)
}

fn warn_of_transactions(partitions: &[RecoveredPartition]) {
    if partitions
        .iter()
        .any(|it| it.topic == "__transaction_state")
    {
        output::warn(Harmless::Decided, TRANSACTIONS_ADVICE);
    }
}

fn with_progress<T>(
    label: &'static str,
    work: impl FnOnce(laminarmq_broker::OnProgress<'_>) -> Result<T, RecoverError>,
) -> Result<T, Failure> {
    let bar = Progress::new(label, Unit::Bytes, 0);
    let result = work(&|progress| {
        bar.set_length(progress.total);
        bar.set(progress.done);
    });
    bar.finish();
    result.map_err(|error| explain(&error))
}

fn explain(error: &RecoverError) -> Failure {
    let failure = Failure::failed(error);
    let source = match error {
        RecoverError::Io { source, .. }
        | RecoverError::DataDir(DataDirError::Io { source, .. }) => source,
        _ => return failure,
    };
    match source.kind() {
        io::ErrorKind::PermissionDenied => {
            failure.hint("run this command as the user of the broker, or as root")
        }
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
            failure.hint("the disk is full: free some space, or choose another directory")
        }
        _ => failure,
    }
}

/// Asks on the terminal. Only `y` and `yes` confirm.
fn confirm(directory: &Path, remark: &str) -> Result<bool, Failure> {
    output::note(format_args!(
        "\nWrite this to {}? {remark} [y/N]",
        directory.display()
    ));
    let mut answer = String::new();
    let read = io::stdin().lock().read_line(&mut answer);
    read.map_err(|error| Failure::failed(format_args!("cannot read the answer: {error}")))?;
    Ok(matches!(
        answer.trim().to_ascii_lowercase().as_str(),
        "y" | "yes"
    ))
}

fn print_plan(plan: &RecoveryPlan, args: &RecoverArgs, out: &mut Out) -> Result<(), Failure> {
    let mut table = Table::new(&[
        ("TOPIC", Align::Left),
        ("PARTITION", Align::Right),
        ("START", Align::Right),
        ("END", Align::Right),
        ("FROM", Align::Left),
    ]);
    // Those of internal topics have commands, which have no offsets.
    let is_internal = |partition: &&RecoveredPartition| partition.topic.starts_with("__");
    for partition in plan.partitions().iter().filter(|it| !is_internal(it)) {
        let source = partition.source.as_ref();
        table.row([
            partition.topic.clone(),
            partition.partition.to_string(),
            partition.start_offset.to_string(),
            partition.end_offset.to_string(),
            source.map_or_else(|| String::from("-"), |path| path.display().to_string()),
        ]);
    }
    out.table(&table)?;
    out.line("")?;
    let lost = |partition: &&RecoveredPartition| partition.source.is_none();
    let lost = plan.partitions().iter().filter(lost).count();
    let all = human::plural(plan.partitions().len() as u64, "partition");
    let note = match plan.partitions().iter().filter(is_internal).count() {
        0 => String::new(),
        count => format!(" ({count} of them internal)"),
    };
    let directories = match args.directories.len() {
        1 => String::from("1 directory"),
        count => format!("{count} directories"),
    };
    out.line(format_args!("{all}{note} from {directories}"))?;
    out.flush()?;
    Report::of(plan).warn(&mut BTreeSet::new());
    if lost > 0 {
        let lost = human::plural(lost as u64, "partition");
        output::warn(
            Harmless::Decided,
            format_args!(
                "{lost} without any records: add the directories of more nodes if you have them"
            ),
        );
    }
    Ok(())
}

fn print_next(plan: &RecoveryPlan, target: &RecoveryTarget, out: &mut Out) -> Result<(), Failure> {
    out.line("keep all other settings of the old nodes, such as their listeners, --http-api, --memory and the defaults of topics")?;
    let flags = (plan.security_flags()).map_or_else(String::new, |it| format!(" {it}"));
    if target.nodes.is_empty() {
        return out.line(format_args!(
            "recovered; start the broker with `laminarmq serve --data-dir {}{flags}`",
            shell_word(target.directory.display())
        ));
    }
    let id = plan.cluster_id();
    let secret = match plan.security_flags() {
        Some(_) => " --cluster-secret-file FILE",
        None => "",
    };
    out.line(format_args!(
        "recovered; move each directory to its node, and start all nodes with `--cluster-id {id}{flags}{secret}`"
    ))?;
    if !secret.is_empty() {
        out.line("FILE has a new secret, the same on all nodes: `(umask 077; openssl rand -hex 32 > FILE)` makes one")?;
    }
    for (node, directory) in target.directories() {
        out.line(format_args!("node {node}  {}", directory.display()))?;
    }
    Ok(())
}
