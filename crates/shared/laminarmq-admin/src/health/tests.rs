use super::*;
use laminarmq_control::backup::{BackupReport, BackupSettings};
use laminarmq_control::health::{NodeReport, PartitionView, Severity};
use laminarmq_control::messages::{BlockedNode, ControlError, Description, NodeId, Registry};
use laminarmq_control::tokens::Adoption;

/// Healthy nodes from 1 on.
fn cluster(nodes: i32) -> Observation {
    let report = |node| NodeReport {
        node,
        ..NodeReport::default()
    };
    Observation {
        nodes: (1..=nodes)
            .map(|node| (node, format!("host:{node}")))
            .collect(),
        controller: Some(1),
        reports: (1..=nodes).map(|node| (node, report(node))).collect(),
        ..Observation::default()
    }
}

fn report(seen: &mut Observation, node: i32) -> &mut NodeReport {
    seen.reports.get_mut(&node).unwrap()
}

fn partition(replicas: &[i32]) -> PartitionView {
    PartitionView {
        topic: "t".to_owned(),
        leader: Some(replicas[0]),
        replicas: replicas.to_vec(),
        in_sync: replicas.to_vec(),
        ..PartitionView::default()
    }
}

fn kinds(seen: Observation) -> Vec<Kind> {
    Health::of(seen)
        .problems()
        .map(|problem| problem.kind)
        .collect()
}

#[test]
fn a_missing_directory_points_to_recovery() {
    let mut seen = cluster(3);
    seen.partitions.push(PartitionView {
        without_directory: vec![2],
        ..PartitionView::default()
    });
    let hint = Health::of(seen).hint();
    assert!(hint.contains("cluster recover") && !hint.contains("delete"));
}

#[test]
fn recovery_is_suggested_only_without_a_majority() {
    for (replicas, is_suggested) in [(vec![2, 1], true), (vec![2, 1, 3], false)] {
        let mut seen = cluster(3);
        seen.reports.clear();
        seen.silent.insert(2, String::new());
        seen.partitions.push(partition(&replicas));
        let health = Health::of(seen);
        let leaderless = health
            .problems()
            .find(|problem| problem.kind == Kind::Leaderless);
        for text in [health.hint(), leaderless.unwrap().next_step.as_str()] {
            assert_eq!(text.contains("cluster recover"), is_suggested, "{text}");
            assert!(!text.contains("delete"), "{text}");
        }
    }
}

#[test]
fn a_leader_that_does_not_respond_is_none() {
    let mut seen = cluster(3);
    seen.silent.insert(2, String::new());
    seen.partitions.push(partition(&[2]));
    assert_eq!(seen.leaderless(), ["t/0"]);
}

#[test]
fn a_node_without_a_report_is_a_problem() {
    for error in [ControlError::refused(""), ControlError::unavailable("")] {
        let mut seen = cluster(1);
        seen.add_response(1, Err(error.into()));
        assert_eq!(kinds(seen), [Kind::UnknownDisk]);
    }
}

#[test]
fn the_oldest_job_of_a_queue_is_named_only_while_a_disk_is_full() {
    let with_full_disks = |full_disks| {
        let mut seen = Observation {
            full_disks,
            ..cluster(2)
        };
        let oldest = Finding::new(Kind::Queue, "", "").about(Subject::OldestJob);
        report(&mut seen, 1).findings.push(oldest);
        kinds(seen)
    };
    assert_eq!(with_full_disks(vec![]), []);
    assert_eq!(with_full_disks(vec![2]), [Kind::FullDisk, Kind::Queue]);
}

#[test]
fn findings_about_the_cluster_count_once_and_those_about_replicas_at_the_controller() {
    let mut seen = cluster(2);
    let subject = Subject::ReplicationFactors {
        awaits_nodes: false,
    };
    let replicas = Finding::new(Kind::TooFewReplicas, "few", "").about(subject);
    let mirror = Finding::new(Kind::Mirror, "stopped", "");
    report(&mut seen, 1).findings = vec![mirror.clone()];
    report(&mut seen, 2).findings = vec![mirror, replicas];
    assert_eq!(kinds(seen), [Kind::Mirror]);
}

#[test]
fn blocked_removal_is_not_healthy() {
    let node = NodeId::ALONE;
    let mut seen = cluster(1);
    seen.members = Some(Description {
        cluster_id: String::new(),
        node,
        registry: Registry::of_founders([node]),
        voters_in_sync: vec![node],
        blocked: vec![BlockedNode {
            node,
            reason: String::new(),
            is_permanent: true,
        }],
    });
    let health = Health::of(seen);
    assert!(!health.is_healthy() && health.hint().contains("--cancel"));
}

#[test]
fn an_unfinished_adoption_of_tls_is_a_reminder() {
    let mut seen = cluster(3);
    seen.adoption = Some(Adoption::Incomplete(vec![NodeId::ALONE]));
    let health = Health::of(seen);
    assert!(health.is_healthy());
    assert_eq!(
        health.reminders().next().unwrap().kind,
        Kind::PlaintextLinks
    );
}

#[test]
fn link_is_broken_only_if_the_loss_is_mutual_or_a_third_node_gets_heartbeats() {
    let broken = |unreachable: [&[i32]; 3]| {
        let mut seen = cluster(3);
        for (node, others) in (1..).zip(unreachable) {
            report(&mut seen, node).facts.unreachable.extend(others);
        }
        Vec::from_iter(seen.broken_links())
    };
    assert_eq!(broken([&[2], &[1], &[]]), [(1, 2)]);
    assert_eq!(broken([&[], &[], &[1]]), [(1, 3)]);
    assert_eq!(broken([&[3], &[3], &[]]), []);
    assert_eq!(broken([&[3], &[3], &[1, 2]]), [(1, 3), (2, 3)]);
}

#[test]
fn a_restarted_follower_does_not_hide_a_problem_of_the_backup() {
    let mut seen = cluster(2);
    for (node, uptime_ms) in [(1, 0), (2, 3_600_000)] {
        report(&mut seen, node).facts.backup = Some(BackupReport {
            settings: BackupSettings {
                interval_ms: 60_000,
                ..BackupSettings::default()
            },
            is_leader: node == 2,
            uptime_ms,
            ..BackupReport::default()
        });
    }
    assert_eq!(kinds(seen), [Kind::Backup]);
}

#[test]
fn no_node_may_stop_that_min_insync_replicas_needs() {
    let mut seen = cluster(4);
    seen.partitions.push(partition(&[1, 2, 3]));
    report(&mut seen, 1)
        .facts
        .min_in_sync
        .insert("t".to_owned(), 3);
    assert_eq!(Health::of(seen).may_stop(), [4]);
}

#[test]
fn only_a_critical_problem_keeps_nodes_from_stopping() {
    for (severity, count) in [(Severity::Problem, 3), (Severity::Critical, 0)] {
        let mut seen = cluster(3);
        let finding = Finding::new(Kind::Queue, "", "").with_severity(severity);
        report(&mut seen, 1).findings.push(finding);
        assert_eq!(Health::of(seen).may_stop().len(), count);
    }
}
