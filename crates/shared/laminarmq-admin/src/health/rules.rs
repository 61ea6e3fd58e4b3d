//! The rules that need more than one node's view.

use super::{Observation, join};
use laminarmq_control::health::{Finding, Hidden, Kind, Subject, is_overdue, name_some};
use laminarmq_control::messages::BlockedNode;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub(super) fn apply(seen: &Observation) -> Vec<Finding> {
    let mut found = reported(seen);
    add_full_disks(seen, &mut found);
    if !found
        .iter()
        .any(|finding| matches!(finding.subject, Subject::Space))
    {
        found.retain(|finding| !matches!(finding.subject, Subject::OldestJob));
    }
    found.extend(nodes(seen));
    found.extend(members(seen));
    found.extend(partitions(seen));
    found.extend(overdue_transactions(seen));
    found.extend(hidden(seen));
    found.extend(different_settings(seen));
    found.extend(seen.backup_findings());
    found
}

/// The findings of the nodes, those about the cluster only once.
fn reported(seen: &Observation) -> Vec<Finding> {
    let controller = seen
        .controller
        .filter(|node| seen.reports.contains_key(node));
    let placer = controller.or(seen.reports.keys().next().copied());
    let mut summaries = BTreeSet::new();
    let mut found = Vec::new();
    for (node, report) in &seen.reports {
        for finding in &report.findings {
            let counts = match finding.subject {
                Subject::ReplicationFactors { .. } => placer == Some(*node),
                _ => finding.node.is_some() || summaries.insert(&finding.summary),
            };
            if counts {
                found.push(finding.clone());
            }
        }
    }
    found
}

fn add_full_disks(seen: &Observation, found: &mut Vec<Finding>) {
    for &node in &seen.full_disks {
        // The node has named the cause, if that is a lack of inodes.
        let is_known =
            |finding: &Finding| finding.kind == Kind::FullDisk && finding.node == Some(node);
        if !found.iter().any(is_known) {
            let summary = format!("the disk of node {node} is full");
            let step = "add space, trim or delete topics, or shorten their retention";
            found.push(
                Finding::new(Kind::FullDisk, summary, step)
                    .at(node)
                    .about(Subject::Space),
            );
        }
    }
}

fn nodes(seen: &Observation) -> Vec<Finding> {
    let mut found = Vec::new();
    for &node in seen.silent.keys() {
        let summary = format!("node {node} does not respond");
        let step = "start the node, and check its log and its version";
        found.push(Finding::new(Kind::NodeDown, summary, step).at(node));
    }
    for (&node, reason) in &seen.unreported {
        let summary = format!("the state of the disk of node {node} is unknown: {reason}");
        found.push(Finding::new(Kind::UnknownDisk, summary, "check its log").at(node));
    }
    for (&node, reason) in &seen.denials {
        let summary = format!("the disk and the memory of node {node} were not checked: {reason}");
        let finding = Finding::new(
            Kind::Hidden,
            summary,
            "repeat the check as an administrator",
        );
        found.push(finding.at(node).problem_if(false));
    }
    for (one, other) in seen.broken_links() {
        let summary = format!("nodes {one} and {other} run, but the link between them is broken");
        let step = "check the network and the firewalls between their ports for nodes; stop no further node";
        found.push(Finding::new(Kind::BrokenLink, summary, step));
    }
    for shared in seen.shared_addresses() {
        let step = "give each node an address of its own";
        found.push(Finding::new(Kind::SharedAddress, shared.problem(), step));
    }
    found
}

fn members(seen: &Observation) -> Vec<Finding> {
    let mut found = Vec::new();
    if seen.lacks_controller() {
        let step = "start a majority of the nodes";
        found.push(Finding::new(
            Kind::NoController,
            "there is no controller",
            step,
        ));
    }
    for node in seen.lagging_voters() {
        let summary = format!("node {node} is not in sync with the metadata");
        let step = "start the node, or wait until it has caught up; stop no further node";
        found.push(Finding::new(Kind::LaggingVoter, summary, step).at(node));
    }
    for BlockedNode { node, reason, .. } in seen.blocked() {
        let summary = format!("the drain or removal of node {node} cannot end: {reason}");
        let step = "resolve that, or make the node active again";
        found.push(Finding::new(Kind::BlockedNode, summary, step).at(node.get()));
    }
    if !seen.without_key().is_empty() {
        let summary = format!(
            "the adoption of security is incomplete, so the ports for nodes still accept plaintext; nodes without a key: {}",
            join(seen.without_key(), ",")
        );
        let step = "restart each with --secure and --join-token-file";
        found.push(Finding::new(Kind::PlaintextLinks, summary, step));
    }
    found
}

fn partitions(seen: &Observation) -> Vec<Finding> {
    let mut found = Vec::new();
    for (node, names) in seen.without_directory() {
        let title = format!("partitions that wait for the previous data directory of node {node}");
        let step = "restart the node with it; if it is lost, see `laminarmq cluster recover`";
        let finding = Finding::of_partitions(Kind::MissingDirectory, title, &names, step);
        found.extend(finding.map(|finding| finding.at(node)));
    }

    let leaderless = seen.leaderless();
    let step = if seen.has_lost_majority() {
        "start the nodes that are down, or repair the network to them; if they are lost, see `laminarmq cluster recover`"
    } else if seen.silent.is_empty() {
        "resolve the other problems, or wait for the elections"
    } else {
        "start the nodes that are down, or wait for the elections"
    };
    let title = "partitions without a leader";
    found.extend(Finding::of_partitions(
        Kind::Leaderless,
        title,
        &leaderless,
        step,
    ));

    let leaderless = BTreeSet::from_iter(leaderless);
    let mut behind = seen.under_replicated();
    behind.retain(|name| !leaderless.contains(name));
    let step = if seen.silent.is_empty() && !seen.broken_links().is_empty() {
        "repair the broken links; stop no further node"
    } else {
        "start the nodes that are down, or wait until they have caught up; stop no further node"
    };
    let title = "partitions with replicas missing";
    found.extend(Finding::of_partitions(
        Kind::UnderReplicated,
        title,
        &behind,
        step,
    ));
    found
}

fn overdue_transactions(seen: &Observation) -> Option<Finding> {
    let millis = |count: i64| Duration::from_millis(count.try_into().unwrap_or(0));
    let mut ids = Vec::new();
    for (_, state) in &seen.transactions {
        let age = millis(seen.now_ms.saturating_sub(state.transaction_start_time_ms));
        if is_overdue(age, millis(state.transaction_timeout_ms.into())) {
            ids.push(format!("{:?}", state.transactional_id));
        }
    }
    ids.sort_unstable();
    let summary = name_some("transactions that are open beyond their timeout", &ids)?;
    let step = "check the leaders and the disks of their partitions";
    Some(Finding::new(Kind::OverdueTransaction, summary, step))
}

fn hidden(seen: &Observation) -> Option<Finding> {
    let mut all = Hidden::default();
    for (_, facts) in seen.facts() {
        all.leaderless = all.leaderless.max(facts.hidden.leaderless);
        all.under_replicated = all.under_replicated.max(facts.hidden.under_replicated);
        all.overdue = all.overdue.saturating_add(facts.hidden.overdue);
    }
    let summary = format!(
        "among what this user may not describe, {} partitions have no leader, {} have replicas missing, and {} transactions are open \
         beyond their timeout",
        all.leaderless, all.under_replicated, all.overdue
    );
    let step = "repeat the check as an administrator";
    (all != Hidden::default()).then(|| Finding::new(Kind::Hidden, summary, step))
}

fn different_settings(seen: &Observation) -> Vec<Finding> {
    let mut settings = BTreeMap::<_, BTreeMap<_, Vec<i32>>>::new();
    for (node, facts) in seen.facts() {
        for (name, value) in &facts.settings {
            settings
                .entry(name)
                .or_default()
                .entry(value)
                .or_default()
                .push(node);
        }
    }
    settings.retain(|_, values| values.len() > 1);
    let mut found = Vec::new();
    for (name, values) in settings {
        let values =
            (values.iter()).map(|(value, nodes)| format!("{value:?} on {}", join(nodes, ", ")));
        let summary = format!("the nodes differ in {name}: {}", join(values, "; "));
        found.push(Finding::new(
            Kind::DifferentSettings,
            summary,
            "give all of them the same value",
        ));
    }
    found
}
