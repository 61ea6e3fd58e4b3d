//! `laminarmq cluster health`, which prints the result of [`Health::check`].

mod disks;

use std::collections::BTreeSet;
use std::time::Duration;

use laminarmq_admin::health::{FindingView, Health, Observation};
use laminarmq_client::clock;
use laminarmq_control::health::Kind;
use laminarmq_control::messages::BlockedNode;
use laminarmq_control::tokens::Adoption;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless, Out, human};
use serde_json::{Value, json};

use super::bootstrap::RETRY_PAUSE;
use super::{BrokerArgs, moves};
use crate::transactions::Open;

/// The kinds that the text describes in more detail than their summaries.
const DETAILED: [Kind; 12] = [
    Kind::NoController,
    Kind::LaggingVoter,
    Kind::NodeDown,
    Kind::SlowDisk,
    Kind::Corrupt,
    Kind::UnknownDisk,
    Kind::Leaderless,
    Kind::UnderReplicated,
    Kind::MissingDirectory,
    Kind::SharedAddress,
    Kind::BlockedNode,
    Kind::OverdueTransaction,
];

pub(super) fn parse_kind(text: &str) -> Result<Kind, &'static str> {
    let kind = serde_json::from_value(text.trim().into()).ok();
    kind.filter(|kind| json!(kind) == text.trim())
        .ok_or("the kinds are those of `laminarmq cluster health --json`, such as node_down")
}

/// Without kinds in `only`, all problems count.
fn passes(health: &Health, only: &[Kind]) -> bool {
    !(health.problems()).any(|problem| only.is_empty() || only.contains(&problem.kind))
}

pub(super) async fn run(
    brokers: &BrokerArgs,
    wait: Duration,
    only: &[Kind],
    as_json: bool,
) -> Result<(), Failure> {
    let health = check_until_healthy(brokers, wait, only).await?;
    let mut out = Out::stdout();
    if as_json {
        out.json(&health_json(&health))?;
    } else {
        health_text(&health, &mut out)?;
        print_remarks(&health, &mut out)?;
    }
    out.flush()?;
    if let Some(reason) = health.seen.denials.values().next() {
        output::warn(
            Harmless::Found,
            format_args!("disks, memory and other users' topics were not checked: {reason}"),
        );
    }
    if passes(&health, only) {
        return Ok(());
    }
    Err(Failure::failed("the cluster is not healthy").hint(health.hint()))
}

/// Returns the last result. It also waits for brokers that do not accept connections yet.
async fn check_until_healthy(
    brokers: &BrokerArgs,
    wait: Duration,
    only: &[Kind],
) -> Result<Health, Failure> {
    let began = clock::now();
    loop {
        let result = check(brokers).await;
        let is_final = match &result {
            Ok(health) => passes(health, only),
            Err(failure) => matches!(failure, Failure::Usage(_)),
        };
        if is_final || clock::now() - began >= wait {
            return result;
        }
        clock::pause(RETRY_PAUSE).await;
    }
}

async fn check(brokers: &BrokerArgs) -> Result<Health, Failure> {
    let client = brokers.connect().await?;
    Ok(Health::check(&client).await?)
}

fn long_transactions(seen: &Observation) -> Vec<Open> {
    Open::all(seen.transactions.clone())
}

fn reasons_json<'a>(reasons: impl IntoIterator<Item = (&'a i32, &'a String)>) -> Value {
    let describe = |(node, reason)| json!({ "node": node, "reason": reason });
    reasons.into_iter().map(describe).collect()
}

fn health_json(health: &Health) -> Value {
    let seen = &health.seen;
    let backup = (seen.backup()).map(
        |(_, report)| json!({ "location": report.settings.location, "age_ms": report.age_ms }),
    );
    let tls = seen.adoption.as_ref().map(|adoption| match adoption {
        Adoption::Plaintext => "off",
        Adoption::Incomplete(_) => "incomplete",
        Adoption::Complete => "required",
    });
    json!({
        "healthy": health.is_healthy(),
        "problems": FindingView::list(health.problems()),
        "reminders": FindingView::list(health.reminders()),
        "backup": backup,
        "controller": seen.controller,
        "nodes": seen.nodes.len(),
        "nodes_down": reasons_json(&seen.silent),
        "broken_links": seen.broken_links(),
        "leaderless_partitions": seen.leaderless(),
        "under_replicated_partitions": seen.under_replicated(),
        "partitions_without_directory": seen.without_directory(),
        "lagging_metadata_voters": seen.lagging_voters(),
        "shared_addresses": seen.shared_addresses(),
        "blocked_nodes": seen.blocked(),
        "slow_disks": disks::slow_json(seen),
        "corrupt_replicas": disks::corrupt_json(seen),
        "unknown_disks": reasons_json(&seen.unreported),
        "tls_between_nodes": tls,
        "nodes_without_key": seen.without_key(),
        "long_transactions": Vec::from_iter(long_transactions(seen).iter().map(Open::json)),
        "moving_partitions": seen.moving,
        "nodes_that_may_stop": health.may_stop(),
    })
}

/// Prints what is worth knowing in a healthy cluster too.
fn print_remarks(health: &Health, out: &mut Out) -> Result<(), Failure> {
    let seen = &health.seen;
    print_partitions("moving", &seen.moving, out)?;
    for transaction in long_transactions(seen) {
        out.line(format_args!("  {}", transaction.summary()))?;
    }
    if let Some((_, report)) = seen.backup() {
        let age = report.age_ms.map_or("none is known".to_owned(), |ms| {
            format!("{} ago", human::elapsed(ms / 1000))
        });
        out.line(format_args!("  last complete restore point: {age}"))?;
    }
    for reminder in health.reminders() {
        out.line(format_args!("  {reminder}"))?;
    }
    if seen.nodes.len() > 1 {
        out.line(format_args!("  {}", advice(health)))?;
    }
    Ok(())
}

fn print_partitions(what: &str, names: &[String], out: &mut Out) -> Result<(), Failure> {
    if names.is_empty() {
        return Ok(());
    }
    let count = human::plural(names.len() as u64, "partition");
    out.line(format_args!("  {count} {what}: {}", names.join(" ")))
}

fn health_text(health: &Health, out: &mut Out) -> Result<(), Failure> {
    let seen = &health.seen;
    if health.is_healthy() {
        let nodes = human::plural(seen.nodes.len() as u64, "node");
        let partitions = human::plural(seen.partitions.len() as u64, "partition");
        return out.line(format_args!(
            "healthy: {nodes} responding, {partitions} with a leader and all replicas in sync"
        ));
    }
    out.line("not healthy")?;
    if seen.lacks_controller() {
        out.line("  no controller")?;
    }
    let voters = moves::list(&seen.lagging_voters());
    if !voters.is_empty() {
        out.line(format_args!(
            "  voters of the metadata that are not in sync: {voters}"
        ))?;
    }
    for (node, reason) in &seen.silent {
        out.line(format_args!("  node {node} is down: {reason}"))?;
    }
    for problem in health
        .problems()
        .filter(|problem| !DETAILED.contains(&problem.kind))
    {
        out.line(format_args!("  {problem}"))?;
    }
    for line in disks::lines(seen) {
        out.line(format_args!("  {line}"))?;
    }
    print_partitions("without a leader", &seen.leaderless(), out)?;
    print_partitions("with replicas missing", &seen.under_replicated(), out)?;
    for (node, names) in seen.without_directory() {
        let what = format!("offline until the previous data directory of node {node} returns");
        print_partitions(&what, &names, out)?;
    }
    for shared in seen.shared_addresses() {
        out.line(format_args!("  {}", shared.problem()))?;
    }
    for BlockedNode { node, reason, .. } in seen.blocked() {
        out.line(format_args!(
            "  the drain or removal of node {node} cannot end: {reason}"
        ))?;
    }
    Ok(())
}

fn advice(health: &Health) -> String {
    let may_stop = &health.may_stop()[..];
    let blocked = health
        .without_spare_replica()
        .map(|partition| &partition.topic);
    let blocked = Vec::from_iter(BTreeSet::from_iter(blocked));
    match may_stop {
        _ if !health.allows_restarts() => String::from("no further node may stop now"),
        _ if !blocked.is_empty() => {
            let allowed = match may_stop {
                [] => String::from("no node may stop now"),
                some => format!("only {} may stop now", one_of(some)),
            };
            let topics = moves::list(&blocked);
            format!("{allowed}: min.insync.replicas would block writes to {topics}; lower it first")
        }
        _ if may_stop.len() == health.seen.nodes.len() => String::from("any one node may stop now"),
        [] => String::from(
            "a node that stops takes partitions or the metadata offline: they have fewer than three replicas",
        ),
        some => format!(
            "{} may stop now; the others have data with fewer than three replicas",
            one_of(some)
        ),
    }
}

fn one_of(nodes: &[i32]) -> String {
    match nodes {
        [node] => format!("node {node}"),
        _ => format!("one of the nodes {}", moves::list(nodes)),
    }
}
