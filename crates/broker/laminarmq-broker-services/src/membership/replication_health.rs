//! Reports the topics that have fewer replicas than they should.

use super::observe;
use super::replication::sample;
use crate::RequestContext;
use laminarmq_broker_node::cluster::ReplicaSizes;
use laminarmq_control::backup::TopicSample;
use laminarmq_control::health::{Finding, Kind, Subject};
use laminarmq_control::limits::{REMINDED_TOPICS_MAX, SAMPLED_TOPICS_MAX};
use laminarmq_metadata::balance::Shortage;
use std::collections::BTreeSet;

pub(crate) async fn findings(context: RequestContext<'_>) -> Vec<Finding> {
    let node = context.node;
    let image = node.image();
    let mut view = observe(node, &image, &ReplicaSizes::default());
    let mut shortages = view.shortages();
    // The sizes take a request to each node, and only tell what a partition waits for.
    if !shortages.is_empty() {
        let sizes = node.cluster.replica_sizes(&node.router).await;
        view = observe(node, &image, &sizes);
        shortages = view.shortages();
    }
    let (copying, waiting): (Vec<_>, Vec<_>) = shortages
        .iter()
        .partition(|shortage| shortage.awaited.is_empty());
    let topics_of = |shortages: &[&Shortage<'_>]| {
        let topics = shortages.iter().map(|shortage| shortage.topic);
        sample(context, topics, SAMPLED_TOPICS_MAX)
    };
    let mut found = Vec::new();
    if !waiting.is_empty() {
        found.push(describe_waiting(&waiting, &topics_of(&waiting)));
    }
    let subject = || Subject::ReplicationFactors {
        awaits_nodes: false,
    };
    if !copying.is_empty() {
        let topics = topics_of(&copying);
        let summary =
            format!("topics that lack replicas until they are copied to further nodes: {topics}");
        let step = "wait with `laminarmq cluster health --wait 10m`";
        found.push(Finding::new(Kind::TooFewReplicas, summary, step).about(subject()));
    }
    let (older, default) = view.older_intolerant_topics();
    let older = sample(context, older.into_iter(), REMINDED_TOPICS_MAX);
    if older.count > 0 {
        found.push(describe_older(&older, default).about(subject()));
    }
    found
}

/// These wait for nodes that lack space, or take no partitions now.
fn describe_waiting(waiting: &[&Shortage<'_>], topics: &TopicSample) -> Finding {
    let nodes = BTreeSet::from_iter(waiting.iter().flat_map(|shortage| &shortage.awaited));
    let bytes = (waiting.iter().map(|shortage| shortage.bytes)).fold(0, u64::saturating_add);
    let summary = format!(
        "topics that lack replicas until node {} is available and has space for {} MiB: {topics}",
        Vec::from_iter(nodes.into_iter().map(u32::to_string)).join(" or "),
        bytes.div_ceil(1 << 20)
    );
    let step = "add space or a node, or start the nodes that are down; to do with fewer replicas, choose their number with \
                `laminarmq topic alter-replication`";
    Finding::new(Kind::TooFewReplicas, summary, step)
        .about(Subject::ReplicationFactors { awaits_nodes: true })
}

/// Topics with one or two replicas, of which it was not recorded whether that was chosen. New topics get `default` replicas.
fn describe_older(older: &TopicSample, default: usize) -> Finding {
    // A shell leaves all characters of topic names alone, but a name may look like a flag.
    let has_dash = older.names.iter().any(|name| name.starts_with('-'));
    let names = older.names.join(" ");
    let step = match names.as_str() {
        "" => "repeat the check as an administrator".to_owned(),
        _ if has_dash => {
            format!("run `laminarmq topic alter-replication -r {default} -- {names}`")
        }
        _ => format!("run `laminarmq topic alter-replication {names} -r {default}`"),
    };
    let summary = format!(
        "older topics with one replica or two, which do not survive the loss of a node: {older}"
    );
    Finding::new(Kind::OlderReplicas, summary, step)
}
