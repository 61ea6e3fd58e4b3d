//! Names the leader of a partition in the errors of Produce, Fetch and the requests of share consumers (KIP-951), so that clients go there
//! without asking for metadata.
//!
//! A leader that hands over rejects requests a moment before its successor is elected, so a response waits briefly for that.

use super::Peer;
use laminarmq_broker_services::metadata::redirection::{Misdirected, redirections};
use laminarmq_broker_services::metadata::{Broker, brokers};
use laminarmq_broker_services::{RequestContext, TopicRef};
use laminarmq_kafka::messages::{
    FetchResponse, ProduceResponse, ShareAcknowledgeResponse, ShareFetchResponse, fetch, produce,
    share_acknowledge,
};
use laminarmq_kafka::{ErrorCode, Uuid};

/// First version of Produce with leader hints.
pub(super) const PRODUCE_FROM: i16 = 10;

pub(super) fn needs_hint(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::FENCED_LEADER_EPOCH
    )
}

fn misdirected(name: &str, id: Uuid, partition: i32, code: ErrorCode) -> Misdirected {
    Misdirected {
        topic: TopicRef::new(name.to_owned(), id),
        partition,
        is_elsewhere: code == ErrorCode::NOT_LEADER_OR_FOLLOWER,
    }
}

/// Returns the leader and its epoch for each partition, and the addresses of these leaders.
async fn find(
    context: RequestContext<'_>,
    peer: &Peer,
    partitions: &[Misdirected],
) -> (Vec<(i32, i32)>, Vec<Broker>) {
    let leaders = Box::pin(redirections(context, partitions, &peer.leader_patience)).await;
    let mut brokers = brokers(context);
    brokers.retain(|broker| leaders.iter().flatten().any(|(node, _)| *node == broker.id));
    let leaders = leaders
        .into_iter()
        .map(|leader| leader.filter(|(node, _)| brokers.iter().any(|broker| broker.id == *node)));
    (
        leaders
            .map(|leader| leader.map_or((-1, -1), |(node, term)| (node, term.leader_epoch())))
            .collect(),
        brokers,
    )
}

pub(super) async fn add_to_produce(
    context: RequestContext<'_>,
    peer: &Peer,
    response: &mut ProduceResponse,
) {
    let mut partitions = Vec::new();
    let mut hints = Vec::new();
    for topic in &mut response.responses {
        for it in topic
            .partition_responses
            .iter_mut()
            .filter(|it| needs_hint(it.error_code))
        {
            partitions.push(misdirected(
                &topic.name,
                topic.topic_id,
                it.index,
                it.error_code,
            ));
            hints.push(&mut it.current_leader);
        }
    }
    if hints.is_empty() {
        return;
    }
    let (leaders, brokers) = find(context, peer, &partitions).await;
    for (hint, (leader_id, leader_epoch)) in hints.into_iter().zip(leaders) {
        *hint = produce::LeaderIdAndEpoch {
            leader_id,
            leader_epoch,
        };
    }
    let endpoint = |broker: Broker| produce::NodeEndpoint {
        node_id: broker.id,
        host: broker.address.host,
        port: broker.address.port.into(),
        rack: broker.rack,
    };
    response.node_endpoints = brokers.into_iter().map(endpoint).collect();
}

pub(super) async fn add_to_fetch(
    context: RequestContext<'_>,
    peer: &Peer,
    response: &mut FetchResponse,
) {
    let mut partitions = Vec::new();
    let mut hints = Vec::new();
    for topic in &mut response.responses {
        for it in topic
            .partitions
            .iter_mut()
            .filter(|it| needs_hint(it.error_code))
        {
            partitions.push(misdirected(
                &topic.topic,
                topic.topic_id,
                it.partition_index,
                it.error_code,
            ));
            hints.push(&mut it.current_leader);
        }
    }
    if hints.is_empty() {
        return;
    }
    let (leaders, brokers) = find(context, peer, &partitions).await;
    for (hint, (leader_id, leader_epoch)) in hints.into_iter().zip(leaders) {
        *hint = fetch::LeaderIdAndEpoch {
            leader_id,
            leader_epoch,
        };
    }
    let endpoint = |broker: Broker| fetch::NodeEndpoint {
        node_id: broker.id,
        host: broker.address.host,
        port: broker.address.port.into(),
        rack: broker.rack,
    };
    response.node_endpoints = brokers.into_iter().map(endpoint).collect();
}

pub(super) async fn add_to_share_fetch(
    context: RequestContext<'_>,
    peer: &Peer,
    response: &mut ShareFetchResponse,
) {
    let mut wanted = Vec::new();
    for topic in &mut response.responses {
        for it in &mut topic.partitions {
            let mut codes = [it.error_code, it.acknowledge_error_code].into_iter();
            if let Some(code) = codes.find(|code| needs_hint(*code)) {
                let partition = misdirected("", topic.topic_id, it.partition_index, code);
                wanted.push((partition, &mut it.current_leader));
            }
        }
    }
    response.node_endpoints = fill_for_share_consumer(context, peer, wanted).await;
}

pub(super) async fn add_to_share_acknowledge(
    context: RequestContext<'_>,
    peer: &Peer,
    response: &mut ShareAcknowledgeResponse,
) {
    let mut wanted = Vec::new();
    for topic in &mut response.responses {
        for it in topic
            .partitions
            .iter_mut()
            .filter(|it| needs_hint(it.error_code))
        {
            let partition = misdirected("", topic.topic_id, it.partition_index, it.error_code);
            wanted.push((partition, &mut it.current_leader));
        }
    }
    response.node_endpoints = fill_for_share_consumer(context, peer, wanted).await;
}

/// Returns the addresses of the leaders.
async fn fill_for_share_consumer(
    context: RequestContext<'_>,
    peer: &Peer,
    wanted: Vec<(Misdirected, &mut share_acknowledge::LeaderIdAndEpoch)>,
) -> Vec<share_acknowledge::NodeEndpoint> {
    if wanted.is_empty() {
        return Vec::new();
    }
    let (partitions, hints): (Vec<_>, Vec<_>) = wanted.into_iter().unzip();
    let (leaders, brokers) = find(context, peer, &partitions).await;
    for (hint, leader) in hints.into_iter().zip(leaders) {
        (hint.leader_id, hint.leader_epoch) = leader;
    }
    let endpoint = |broker: Broker| share_acknowledge::NodeEndpoint {
        node_id: broker.id,
        host: broker.address.host,
        port: broker.address.port.into(),
        rack: broker.rack,
    };
    brokers.into_iter().map(endpoint).collect()
}
