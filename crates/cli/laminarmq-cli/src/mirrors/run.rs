//! `laminarmq mirror run`.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use laminarmq_client::clock;
use laminarmq_control::mirrors::{Direction, Remark};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, human};

use super::context::{Mirror, MirrorArgs, Role};
use super::duties::Duty;
use super::hold::Hold;
use super::limits::{SCAN_INTERVAL, SETTINGS_INTERVAL};
use super::nodes::Nodes;
use super::promote::late_records;
use super::schedules::{self, Pass};
use super::{configs, groups, lanes, report, shares, topics};
use crate::interrupt::Interrupt;
use crate::values::quantity::parse_duration;

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq mirror run -b kafka:9092 --to-brokers laminarmq:9092
  laminarmq mirror run -b kafka:9092 --to-brokers laminarmq:9092 --registry http://registry:8081
  laminarmq mirror run --profile main --to-profile standby --topics 'orders.*' --rate 20MiB

Every committed record keeps its partition, offset, timestamp and content. Mirrors can be read, and
reject producers until `laminarmq mirror promote`. All progress is stored in the destination, so the
command can be stopped and started at any time.";

#[derive(Debug, Args)]
pub(crate) struct RunArgs {
    /// The health of the destination fails while a topic is further behind
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = parse_duration)]
    max_lag: Duration,
    /// After a planned promotion: turn the former source topics into mirrors, and keep their records
    #[arg(long)]
    reverse: bool,
    #[command(flatten)]
    mirror: MirrorArgs,
}

pub(super) async fn run(args: &RunArgs) -> Result<(), Failure> {
    let direction = if args.reverse {
        Direction::Reverse
    } else {
        Direction::Forward
    };
    let mirror = Mirror::connect(&args.mirror, Role::Runner(direction)).await?;
    if args.reverse {
        Nodes::with_mirrors(mirror.source.client.clone()).await?;
    }
    let mut interrupt = Interrupt::listen()?;
    tokio::select! {
        () = interrupt.wait() => Ok(()),
        () = Box::pin(lanes::run(&mirror)) => Ok(()),
        () = report::run(&mirror, args.max_lag) => Ok(()),
        result = Box::pin(run_duties(&mirror)) => result,
    }
}

/// Returns only if the mirror can do nothing at its start. No topic of the target could show that.
async fn run_duties(mirror: &Mirror) -> Result<(), Failure> {
    let first = topics::follow(mirror).await;
    let count = mirror.followed.borrow().len();
    match &first {
        Ok(remarks)
            if count == 0
                && mirror.promoted.borrow().is_empty()
                && remarks.first().is_some_and(Remark::is_problem) =>
        {
            return Err(Failure::failed(&remarks[0].text));
        }
        Err(hold) if !hold.is_transient() => return Err(hold.clone().into()),
        _ => output::note(format_args!(
            "following {}, and waiting for new ones; `laminarmq mirror status` shows the lag",
            human::plural(count as u64, "topic")
        )),
    }
    mirror
        .duties
        .borrow_mut()
        .record(Duty::Topics, first, mirror.started_ms(), mirror.now_ms());
    let mut first_work = BTreeMap::new();
    let mut known_groups = groups::Known::default();
    let mut known_shares = shares::Known::default();
    let scans = async {
        clock::pause(SCAN_INTERVAL).await;
        mirror
            .repeat(Duty::Topics, SCAN_INTERVAL, async || {
                topics::follow(mirror).await
            })
            .await;
    };
    let configs = mirror.repeat(Duty::Configs, SETTINGS_INTERVAL, async || {
        configs::follow(mirror).await
    });
    let groups = mirror.repeat(Duty::Groups, SCAN_INTERVAL / 2, async || {
        groups::follow(mirror, &mut known_groups).await
    });
    let shares = mirror.repeat(Duty::Shares, SCAN_INTERVAL / 2, async || {
        Box::pin(shares::follow(mirror, &mut known_shares)).await
    });
    let group_configs = mirror.repeat(Duty::GroupConfigs, SETTINGS_INTERVAL, async || {
        shares::follow_configs(mirror).await
    });
    let schedules = mirror.repeat(Duty::Schedules, SETTINGS_INTERVAL, async || {
        Box::pin(schedules::follow(mirror, Pass::Ordinary)).await
    });
    let schemas = mirror.repeat(Duty::Schemas, SETTINGS_INTERVAL, async || {
        mirror.follow_schemas().await
    });
    let grants = mirror.repeat(Duty::Grants, SETTINGS_INTERVAL, async || {
        mirror.follow_grants().await
    });
    let promoted = mirror.repeat(Duty::Promoted, SETTINGS_INTERVAL, async || {
        watch_promoted(mirror, &mut first_work).await
    });
    tokio::join!(
        scans,
        configs,
        groups,
        shares,
        group_configs,
        schedules,
        schemas,
        grants,
        promoted
    );
    Ok(())
}

/// `first_work` is what this process has first found in the source of each promoted queue.
async fn watch_promoted(
    mirror: &Mirror,
    first_work: &mut BTreeMap<[u8; 16], BTreeMap<String, shares::Work>>,
) -> Result<Vec<Remark>, Hold> {
    let promoted = mirror.promoted.borrow().clone();
    let mut late = late_records(mirror, &promoted).await?;
    first_work.retain(|id, _| promoted.iter().any(|view| view.topic_id == *id));
    for view in promoted
        .iter()
        .filter(|view| view.is_queue && mirror.copies_jobs())
    {
        // The source may have deleted the queue.
        let Ok(work) = shares::work_in(mirror, view).await else {
            continue;
        };
        if work.values().any(|it| it.has_workers)
            || *first_work
                .entry(view.topic_id)
                .or_insert_with(|| work.clone())
                != work
        {
            late.push(format!(
                "workers still use the promoted queue `{}` in the source, so its jobs may run twice; move them, and delete it there",
                view.topic
            ));
        }
    }
    Ok(late.into_iter().map(Remark::problem).collect())
}
