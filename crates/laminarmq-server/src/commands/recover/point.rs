//! `laminarmq cluster recover --from URL`.

use std::collections::BTreeSet;
use std::sync::OnceLock;
use std::thread;

use laminarmq_broker::{
    Env, OffsetGap, PointError, PointRecovery, PointRequest, RecoveryPlan, RecoveryProgress,
    RecoveryTarget,
};
use laminarmq_cli::backup::{Location, time_text};
use laminarmq_cli::{RecoverArgs, offset_gap_advice};
use laminarmq_query::quoting::shell_word;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::progress::{Progress, Unit};
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{self, Harmless, Out, human};
use rustix::process::{Resource, getrlimit};
use serde_json::{Value, json};

use super::report::Report;
use super::{confirm, print_next, warn_of_transactions};
use crate::serve;

/// Returns whether the new directories were written.
pub(super) fn run(
    args: &RecoverArgs,
    location: &Location,
    target: &RecoveryTarget,
) -> Result<bool, Failure> {
    let cannot_start = |error| Failure::failed(format_args!("cannot start the restore: {error}"));
    let work = || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .build()
            .map_err(cannot_start)?;
        runtime.block_on(restore(args, location, target))
    };
    // This thread is within the runtime of the command line, so it cannot run another.
    thread::scope(|scope| {
        let thread = thread::Builder::new()
            .spawn_scoped(scope, work)
            .map_err(cannot_start)?;
        thread
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

async fn restore(
    args: &RecoverArgs,
    location: &Location,
    target: &RecoveryTarget,
) -> Result<bool, Failure> {
    let request = request(args, location, target).await?;
    let (title, mut source) = describe(&request);
    let mut recovery = PointRecovery::prepare(request).await.map_err(explain)?;
    let tier_bytes = recovery.tier_bytes();
    source["tier_bytes"] = json!(tier_bytes.unwrap_or(0));
    let mut remark = "The backup is not changed.";
    if args.read_only {
        recovery.set_read_only();
        if tier_bytes.is_some() {
            output::warn(
                Harmless::Decided,
                "with --read-only, nothing protects the records in tiers: the old cluster deletes them when its points expire",
            );
        }
    } else if tier_bytes.is_some() {
        remark = "The backup gets a new history, which borrows the tiers.";
    }
    let next_offsets = recovery.next_offsets();
    let planned = Report {
        partitions: recovery.partitions(),
        notes: recovery.notes(),
        security_flags: recovery.security_flags(),
        cluster_id: None,
    };
    let mut out = Out::stdout();
    let mut warnings = BTreeSet::new();
    if !args.json.json {
        print_plan(&recovery, &title, &mut out)?;
        planned.warn(&mut warnings);
    }
    warn_of_transactions(recovery.partitions());
    warn_of_gap(args, &recovery);
    match recovery.check_space() {
        Err(error) if args.dry_run => output::warn(Harmless::Decided, error),
        checked => checked.map_err(explain)?,
    }
    let writes = !args.dry_run && (args.yes || confirm(&args.data_dir, remark)?);
    let report = if writes {
        let plan = write(recovery).await?;
        if !args.json.json {
            Report::of(&plan).warn(&mut warnings);
            print_next(&plan, target, &mut out)?;
            out.line(backup_advice(location, tier_bytes))?;
            out.line(
                "nothing expires or is compacted until you run `laminarmq backup resume-expiry`",
            )?;
            if Report::of(&plan).security_flags.is_some() {
                out.line("users and ACLs are those of the point; repeat later removals and changes of passwords")?;
            }
        }
        Report::of(&plan).json(target, true)
    } else {
        planned.json(target, false)
    };
    if args.json.json {
        out.json(&extended(report, source, &next_offsets))?;
    }
    out.flush()?;
    Ok(writes)
}

fn warn_of_gap(args: &RecoverArgs, recovery: &PointRecovery) {
    let mut ends = recovery.partitions().iter().zip(recovery.next_offsets());
    if ends.any(|(partition, next_offset)| next_offset > partition.end_offset) {
        output::warn(Harmless::Decided, offset_gap_advice(args.offset_gap));
    }
}

fn backup_advice(location: &Location, tier_bytes: Option<u64>) -> String {
    match tier_bytes {
        Some(_) => format!(
            "all nodes need `--backup {}` and any --backup-key-file, because the older records of tiered topics are only there",
            shell_word(location)
        ),
        None => String::from(
            "unless this is a trial, add the flags --backup and --backup-key-file of the old nodes",
        ),
    }
}

/// Unless the flags name a point, an interrupted restore continues with its own.
async fn request(
    args: &RecoverArgs,
    location: &Location,
    target: &RecoveryTarget,
) -> Result<PointRequest, Failure> {
    let mut choice = args.choice.clone();
    if let Some((history, number)) =
        PointRecovery::interrupted_in(&target.directory).map_err(explain)?
    {
        let is_same = *choice.history.get_or_insert(history) == history;
        if is_same && choice.at.is_none() && choice.point.is_none() {
            output::note(format_args!(
                "continuing the interrupted restore of point {number}"
            ));
            choice.point = Some(number);
        }
    }
    let bucket = args.key.open(location)?;
    let (history, _, point) = choice.choose(&bucket).await?;
    serve::raise_open_files_limit();
    let limit = getrlimit(Resource::Nofile)
        .current
        .and_then(|it| usize::try_from(it).ok());
    Ok(PointRequest {
        location: location.clone(),
        bucket,
        history,
        point,
        target: target.clone(),
        gap: match args.offset_gap {
            Some(count) => OffsetGap::Fixed(count),
            None if args.no_offset_gap => OffsetGap::Omit,
            None => OffsetGap::Leave,
        },
        skipped_topics: args
            .skip_records
            .iter()
            .map(|it| it.trim().to_owned())
            .collect(),
        // The others are for the store, and for directories.
        open_files: limit.unwrap_or(usize::MAX) / 2,
        env: Env::system(),
    })
}

/// The point, as a line and as JSON.
fn describe(request: &PointRequest) -> (String, Value) {
    let point = &request.point.summary;
    let history = request.history.id.to_string();
    let kind = if point.is_complete() {
        "point"
    } else {
        "partial point"
    };
    let title = format!(
        "{} from {kind} {} of {}, history {history}",
        human::bytes(point.bytes),
        point.number,
        time_text(point.time_ms)
    );
    let source = json!({
        "history": history,
        "point": point.number,
        "time_ms": point.time_ms,
        "bytes": point.bytes,
        "complete": point.is_complete(),
    });
    (title, source)
}

fn print_plan(recovery: &PointRecovery, title: &str, out: &mut Out) -> Result<(), Failure> {
    let mut table = Table::new(&[
        ("TOPIC", Align::Left),
        ("PARTITION", Align::Right),
        ("START", Align::Right),
        ("END", Align::Right),
        ("NEXT", Align::Right),
    ]);
    let all = recovery.partitions().iter().zip(recovery.next_offsets());
    for (partition, next_offset) in all.filter(|(it, _)| !it.topic.starts_with("__")) {
        table.row([
            partition.topic.clone(),
            partition.partition.to_string(),
            partition.start_offset.to_string(),
            partition.end_offset.to_string(),
            next_offset.to_string(),
        ]);
    }
    out.table(&table)?;
    out.line("")?;
    out.line(title)?;
    if let Some(bytes) = recovery.tier_bytes() {
        out.line(format_args!(
            "{} in tiers stay in the backup, where the new cluster reads them",
            human::bytes(bytes)
        ))?;
    }
    out.flush()
}

async fn write(recovery: PointRecovery) -> Result<RecoveryPlan, Failure> {
    let downloading = Progress::new("download", Unit::Bytes, 0);
    let writing = OnceLock::new();
    let show = |bar: &Progress, progress: RecoveryProgress| {
        bar.set_length(progress.total);
        bar.set(progress.done);
    };
    let begin_writing = || {
        downloading.finish();
        Progress::new("write", Unit::Bytes, 0)
    };
    let written = recovery
        .write(&|it| show(&downloading, it), &|progress| {
            show(writing.get_or_init(begin_writing), progress);
        })
        .await;
    writing.get().unwrap_or(&downloading).finish();
    written.map_err(|error| match error {
        PointError::Backup(_) | PointError::Damaged(..) | PointError::Mark(_) => {
            explain(error).hint("the download is kept, and the same command continues it")
        }
        _ => explain(error),
    })
}

fn extended(mut report: Value, source: Value, next_offsets: &[u64]) -> Value {
    report["backup"] = source;
    for (place, offset) in next_offsets.iter().enumerate() {
        report["partitions"][place]["next_offset"] = json!(offset);
    }
    report
}

fn explain(error: PointError) -> Failure {
    match error {
        PointError::Recover(error) => super::explain(&error),
        error => Failure::failed(error),
    }
}
