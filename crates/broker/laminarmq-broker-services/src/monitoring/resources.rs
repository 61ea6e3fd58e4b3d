//! Reports the memory shares and the replicas of a node.

use super::search::matches;
use crate::security::access::{Topic, op};
use crate::{NodeContext, RequestContext, metadata};
use laminarmq_broker_node::cluster::control::usage::{
    MemoryShare, ReplicaQuery, ReplicaUsage, Resources,
};
use laminarmq_broker_node::config::Memory;
use laminarmq_broker_node::limits::api::LISTED_MAX;
use laminarmq_broker_node::limits::{MEMORY_FIXED_BYTES, PARTITION_MEMORY_BYTES};
use laminarmq_broker_node::metrics::resident_bytes;

pub(super) fn of_node(node: &NodeContext) -> Resources {
    Resources {
        memory_bytes: node.config.limits.memory,
        resident_bytes: resident_bytes(),
        shares: shares(node),
        connections: node.clients.admission.count(),
        connections_max: node.clients.limit.connections,
    }
}

/// The shares that are limited in bytes, without those of features that are off.
fn shares(node: &NodeContext) -> Vec<MemoryShare> {
    let all = measured_shares(node)
        .into_iter()
        .chain(planned_shares(node));
    all.filter(|share| share.limit_bytes > 0).collect()
}

/// The shares whose use is counted.
fn measured_shares(node: &NodeContext) -> Vec<MemoryShare> {
    let share = |name: &str, (used_bytes, limit_bytes)| MemoryShare {
        name: name.to_owned(),
        limit_bytes,
        used_bytes: Some(used_bytes),
    };
    let limits = &node.config.limits;
    let budgets = &node.budgets;
    let requests = (budgets.requests.used_bytes(), limits.bytes_in_flight.into());
    let fetch_responses = (
        budgets.responses.used_bytes(),
        limits.fetch_bytes_in_flight.into(),
    );
    let session_bytes = u64::from(node.memory.session_bytes);
    let free_session_bytes = budgets.session_bytes.available_permits() as u64;
    let fetch_sessions = (
        session_bytes.saturating_sub(free_session_bytes),
        session_bytes,
    );
    let shards = node.router.shards();
    let replicas = shards.iter().map(|shard| shard.partitions).sum();
    let bytes_of = |partitions: usize| partitions as u64 * PARTITION_MEMORY_BYTES;
    let catalog = &node.schemas.catalog;
    let schemas = (catalog.read().bytes() as u64, catalog.bytes_max() as u64);
    let tiers = node.tiering.counters();
    vec![
        share("requests", requests),
        share("fetch_responses", fetch_responses),
        share("fetch_sessions", fetch_sessions),
        share(
            "partitions",
            (bytes_of(replicas), bytes_of(limits.partitions)),
        ),
        share("groups", node.metrics.group_memory.usage()),
        share("producers", node.metrics.producer_memory.usage()),
        share("transactions", node.metrics.transaction_memory.usage()),
        share("schemas", schemas),
        share("tier_cache", (tiers.cache_bytes, tiers.cache_bytes_max)),
    ]
}

/// The shares of which only the limit is known.
fn planned_shares(node: &NodeContext) -> Vec<MemoryShare> {
    let share = |name: &str, limit_bytes| MemoryShare {
        name: name.to_owned(),
        limit_bytes,
        used_bytes: None,
    };
    let config = &node.config;
    vec![
        share("program", MEMORY_FIXED_BYTES),
        share("queues", Memory::of_queues(config)),
        share("tail_cache", config.limits.tail_cache_bytes),
        share(
            "index_cache",
            Memory::caches_of_shard(config, 1).index_bytes,
        ),
        share("journal", Memory::of_pieces(config) as u64),
        share("compaction", node.memory.compaction_bytes),
        share("backup", node.memory.backup_bytes as u64),
    ]
}

/// The replicas that the metadata places on a node, by topic and partition. Only of topics that the caller may describe.
pub fn replicas(context: RequestContext<'_>, node: i32, query: &ReplicaQuery) -> Vec<ReplicaUsage> {
    let image = context.node.image();
    let after = query
        .after
        .as_ref()
        .map(|(topic, number)| (&**topic, *number));
    let mut topics = Vec::from_iter(image.topics().filter(|topic| {
        let name = &*topic.topic.name;
        after < Some((name, i32::MAX)) && matches(name, &query.search)
    }));
    topics.sort_unstable_by_key(|topic| &topic.topic.name);
    let limit = query.limit.min(LISTED_MAX + 1);
    let mut rows = Vec::new();
    for topic in topics {
        let Some(permit) = context.may_in(&image, op::Describe, Topic(&**topic)) else {
            continue;
        };
        let name = &topic.topic.name;
        let placed = &topic.topic.partitions;
        let states = metadata::describe_partitions(context, permit, 0..placed.len());
        for ((partition, placed), state) in (0..).zip(placed).zip(states) {
            if rows.len() == limit {
                return rows;
            }
            if after < Some((name, partition)) && state.replicas.contains(&node) {
                let route = context.node.router.route(placed.group);
                let local = route.filter(|_| node == context.node.node_id);
                rows.push(ReplicaUsage {
                    topic: name.clone(),
                    partition,
                    leader: state.leader.ok().map(|(leader, _)| leader),
                    is_in_sync: state.in_sync.contains(&node),
                    bytes: local.map(|route| route.watch.status().log_bytes),
                });
            }
        }
    }
    rows
}
