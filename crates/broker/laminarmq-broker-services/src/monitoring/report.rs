//! Collects the findings of all features into this node's report of health.

use super::{health, waits};
use crate::security::access::{Cluster, Permit, op};
use crate::security::certificates;
use crate::{
    RequestContext, backup, clock_checks, compaction, configs, disks, membership, mirrors, queues,
    tiering,
};
use laminarmq_broker_node::limits::DISK_REPORT_WAIT_MAX;
use laminarmq_control::health::{Facts, NodeReport};
use tokio::time::timeout;

/// It waits only briefly for shards and coordinators, which may be blocked.
pub(crate) async fn report(
    context: RequestContext<'_>,
    _: Permit<op::Describe, Cluster>,
) -> NodeReport {
    let node = context.node;
    let id = node.node_id;
    let image = node.image();
    let mut of_node = disks::findings(context, &image).await;
    let coordinators = async {
        (
            health::full_shares(node).await,
            health::hidden(context).await,
        )
    };
    let (full_shares, hidden) = timeout(DISK_REPORT_WAIT_MAX, coordinators)
        .await
        .unwrap_or_default();
    of_node.extend(full_shares);
    of_node.extend(health::connection_limit(node));
    of_node.extend(health::second_cluster(node));
    of_node.extend(crate::founding::finding(node));
    of_node.extend(node.monitoring.start_file.finding());
    of_node.extend(waits::findings(node));
    of_node.extend(compaction::findings(context, &image).await);
    of_node.extend(clock_checks::report(node).map(|clock| clock.finding(id)));
    of_node.extend(certificates::findings(node));
    of_node.extend(queues::troubles::findings(context));
    of_node.extend(queues::schedules::monitoring::findings(context));
    of_node.extend(tiering::health::findings(context, &image));

    let mut findings = Vec::from_iter(of_node.into_iter().map(|finding| finding.at(id)));
    findings.extend(mirrors::findings(context));
    findings.extend(membership::replication_health::findings(context).await);
    NodeReport {
        node: id,
        findings,
        facts: Facts {
            unreachable: health::unreachable_peers(node),
            leaderless: health::leaderless_replicas(context),
            min_in_sync: health::high_min_in_sync(context),
            hidden,
            settings: configs::shared_settings(node),
            backup: backup::report(context),
            abandoned_backup: backup::abandoned_location(node),
            restored: backup::restored_topics(context),
        },
    }
}
