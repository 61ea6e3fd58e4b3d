//! `laminarmq cluster health`. The rules are those of [`laminarmq_control::health`].

mod disks;
mod nodes;
mod observe;

use std::collections::BTreeSet;
use std::time::Duration;

use laminarmq_client::clock;
use laminarmq_control::health::{Findings, Kind, Observation, PartitionView};
use laminarmq_control::messages::BlockedNode;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Out, human};
use serde_json::{Value, json};

use super::bootstrap::RETRY_PAUSE;
use super::{BrokerArgs, moves};
use crate::transactions::Open;
use observe::Survey;

pub(super) async fn run(
    brokers: &BrokerArgs,
    wait: Duration,
    as_json: bool,
) -> Result<(), Failure> {
    let (survey, found) = check_until_healthy(brokers, wait).await?;
    let mut out = Out::stdout();
    if as_json {
        out.json(&health_json(&survey, &found))?;
    } else {
        health_text(&survey.seen, &found, &mut out)?;
        print_remarks(&survey, &found, &mut out)?;
    }
    out.flush()?;
    if let Some(reason) = &survey.denial {
        output::warn(format_args!(
            "disks, memory and other users' topics were not checked: {reason}"
        ));
    }
    if found.is_healthy() {
        return Ok(());
    }
    Err(Failure::failed("the cluster is not healthy").hint(hint(&survey.seen, &found)))
}

fn hint(seen: &Observation, found: &Findings) -> &'static str {
    // A bootstrap broker has responded, so not all nodes can be down.
    if !seen.nodes.is_empty() && found.nodes.len() == seen.nodes.len() {
        return "a broker responds, but none at the addresses that its listener advertises; name another listener with -b, or correct \
                the advertised addresses";
    }
    found.hint()
}

/// Returns the last result. It also waits for brokers that do not accept connections yet.
async fn check_until_healthy(
    brokers: &BrokerArgs,
    wait: Duration,
) -> Result<(Survey, Findings), Failure> {
    let began = clock::now();
    loop {
        let result = check(brokers).await;
        let is_final = match &result {
            Ok((_, found)) => found.is_healthy(),
            Err(failure) => matches!(failure, Failure::Usage(_)),
        };
        if is_final || clock::now() - began >= wait {
            return result;
        }
        clock::pause(RETRY_PAUSE).await;
    }
}

async fn check(brokers: &BrokerArgs) -> Result<(Survey, Findings), Failure> {
    let survey = Survey::take(&brokers.connect().await?).await?;
    let found = Findings::of(&survey.seen);
    Ok((survey, found))
}

fn health_json(survey: &Survey, found: &Findings) -> Value {
    let down = found
        .nodes
        .iter()
        .map(|(node, reason)| json!({ "node": node, "reason": reason }));
    let backup = found
        .backups
        .best()
        .map(|(_, it)| json!({ "location": it.settings.location, "age_ms": it.age_ms }));
    json!({
        "healthy": found.is_healthy(),
        "problems": found.problems(),
        "reminders": found.reminders(),
        "backup": backup,
        "controller": survey.seen.controller,
        "nodes": survey.seen.nodes.len(),
        "nodes_down": down.collect::<Vec<_>>(),
        "broken_links": found.broken_links,
        "leaderless_partitions": found.leaders,
        "under_replicated_partitions": found.replicas,
        "partitions_without_directory": found.directories,
        "lagging_metadata_voters": found.voters,
        "shared_addresses": found.addresses,
        "blocked_nodes": found.blocked,
        "slow_disks": disks::slow_json(found),
        "corrupt_replicas": disks::corrupt_json(found),
        "unknown_disks": disks::unknown_json(found),
        "tls_between_nodes": survey.links.name(),
        "nodes_without_key": survey.links.without_key(),
        "long_transactions": survey.transactions.iter().map(Open::json).collect::<Vec<_>>(),
        "moving_partitions": survey.moving,
        "nodes_that_may_stop": may_stop(&survey.seen, found),
    })
}

/// Prints what is worth knowing in a healthy cluster too.
fn print_remarks(survey: &Survey, found: &Findings, out: &mut Out) -> Result<(), Failure> {
    if !survey.moving.is_empty() {
        let count = human::plural(survey.moving.len() as u64, "partition");
        out.line(format_args!(
            "  {count} moving: {}",
            survey.moving.join(" ")
        ))?;
    }
    for transaction in &survey.transactions {
        out.line(format_args!("  {}", transaction.summary()))?;
    }
    if let Some((_, report)) = found.backups.best() {
        let age = report.age_ms.map_or("none is known".to_owned(), |ms| {
            format!("{} ago", human::elapsed(ms / 1000))
        });
        out.line(format_args!("  last complete restore point: {age}"))?;
    }
    for reminder in found.reminders() {
        out.line(format_args!(
            "  {} {}",
            reminder.summary, reminder.next_step
        ))?;
    }
    survey.links.print(out)?;
    if survey.seen.nodes.len() > 1 {
        out.line(format_args!("  {}", advice(&survey.seen, found)))?;
    }
    Ok(())
}

fn has_detailed_lines(kind: Kind) -> bool {
    !matches!(
        kind,
        Kind::BrokenLink
            | Kind::SecondCluster
            | Kind::Compaction
            | Kind::ConnectionLimit
            | Kind::WaitingRequests
            | Kind::Clock
            | Kind::Certificate
            | Kind::FullDisk
            | Kind::LostRecords
            | Kind::FullShare
            | Kind::TooFewReplicas
            | Kind::Queue
            | Kind::Mirror
            | Kind::TieredStorage
            | Kind::Backup
            | Kind::Hidden
    )
}

fn health_text(seen: &Observation, found: &Findings, out: &mut Out) -> Result<(), Failure> {
    if found.is_healthy() {
        let nodes = human::plural(seen.nodes.len() as u64, "node");
        let partitions = human::plural(seen.partitions.len() as u64, "partition");
        return out.line(format_args!(
            "healthy: {nodes} responding, {partitions} with a leader and all replicas in sync"
        ));
    }
    out.line("not healthy")?;
    if found.controller {
        out.line("  no controller")?;
    }
    if !found.voters.is_empty() {
        out.line(format_args!(
            "  voters of the metadata that are not in sync: {}",
            moves::list(&found.voters)
        ))?;
    }
    for (node, reason) in &found.nodes {
        out.line(format_args!("  node {node} is down: {reason}"))?;
    }
    for problem in found.problems() {
        if !has_detailed_lines(problem.kind) {
            out.line(format_args!("  {} {}", problem.summary, problem.next_step))?;
        }
    }
    for line in disks::lines(found) {
        out.line(format_args!("  {line}"))?;
    }
    for (what, places) in [
        ("without a leader", &found.leaders),
        ("with replicas missing", &found.replicas),
    ] {
        if !places.is_empty() {
            let count = human::plural(places.len() as u64, "partition");
            out.line(format_args!("  {count} {what}: {}", places.join(" ")))?;
        }
    }
    for (node, places) in &found.directories {
        let count = human::plural(places.len() as u64, "partition");
        let places = places.join(" ");
        out.line(format_args!(
            "  {count} offline until the previous data directory of node {node} returns: {places}"
        ))?;
    }
    for shared in &found.addresses {
        out.line(format_args!("  {}", shared.problem()))?;
    }
    for BlockedNode { node, reason, .. } in &found.blocked {
        out.line(format_args!(
            "  the drain or removal of node {node} cannot end: {reason}"
        ))?;
    }
    Ok(())
}

/// A failing backup, tier or compaction, a limit that is too low and a disk that is too small for further replicas are no reason
/// against a restart, and often need one.
fn allows_restarts(found: &Findings) -> bool {
    found.problems().iter().all(|problem| {
        matches!(
            problem.kind,
            Kind::Backup
                | Kind::TieredStorage
                | Kind::Compaction
                | Kind::ConnectionLimit
                | Kind::TooFewReplicas
        )
    })
}

/// The partitions whose `min.insync.replicas` needs all of their in-sync replicas, although a majority does not.
fn without_spare_replica<'a>(
    seen: &'a Observation,
    found: &Findings,
) -> impl Iterator<Item = &'a PartitionView> {
    seen.partitions.iter().filter(|partition| {
        let min = found.min_in_sync.get(&partition.topic);
        let in_sync = partition.in_sync.len();
        in_sync >= 3 && min.is_some_and(|min| *min as usize >= in_sync)
    })
}

/// The nodes of which any one may stop now: each partition keeps a majority of its replicas and its `min.insync.replicas`, and the metadata a majority.
fn may_stop(seen: &Observation, found: &Findings) -> Vec<i32> {
    if !allows_restarts(found) {
        return Vec::new();
    }
    let all: Vec<_> = seen.nodes.keys().copied().collect();
    let voters = seen.members.as_ref().map_or_else(
        || all.clone(),
        |members| {
            members
                .registry
                .voters
                .iter()
                .map(|node| node.get())
                .collect()
        },
    );
    let groups = seen
        .partitions
        .iter()
        .map(|it| &it.in_sync)
        .chain([&voters]);
    let mut needed: BTreeSet<_> = groups.filter(|nodes| nodes.len() < 3).flatten().collect();
    needed.extend(without_spare_replica(seen, found).flat_map(|partition| &partition.in_sync));
    all.into_iter()
        .filter(|node| !needed.contains(node))
        .collect()
}

fn advice(seen: &Observation, found: &Findings) -> String {
    let may_stop = &may_stop(seen, found)[..];
    let blocked = without_spare_replica(seen, found).map(|partition| &partition.topic);
    let blocked = Vec::from_iter(BTreeSet::from_iter(blocked));
    match may_stop {
        _ if !allows_restarts(found) => String::from("no further node may stop now"),
        _ if !blocked.is_empty() => {
            let allowed = match may_stop {
                [] => String::from("no node may stop now"),
                some => format!("only one of the nodes {} may stop now", moves::list(some)),
            };
            let topics = moves::list(&blocked);
            format!("{allowed}: min.insync.replicas would block writes to {topics}; lower it first")
        }
        _ if may_stop.len() == seen.nodes.len() => String::from("any one node may stop now"),
        [] => String::from(
            "a node that stops takes partitions or the metadata offline: they have fewer than three replicas",
        ),
        some => format!(
            "one of the nodes {} may stop now; the others have data with fewer than three replicas",
            moves::list(some)
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_node_may_stop_that_min_insync_replicas_needs() {
        let seen = Observation {
            nodes: (1..=4).map(|node| (node, String::new())).collect(),
            partitions: vec![PartitionView {
                topic: "ledger".to_owned(),
                in_sync: vec![1, 2, 3],
                ..PartitionView::default()
            }],
            ..Observation::default()
        };
        let mut found = Findings::default();
        assert_eq!(advice(&seen, &found), "any one node may stop now");
        found.min_in_sync.insert("ledger".to_owned(), 3);
        assert_eq!(may_stop(&seen, &found), [4]);
        assert!(advice(&seen, &found).contains("block writes to ledger"));
    }
}
