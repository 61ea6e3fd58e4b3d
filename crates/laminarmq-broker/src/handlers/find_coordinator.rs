//! FindCoordinator: returns the coordinator of a consumer group. The first request creates the topic
//! `__consumer_offsets`.
//!
//! Transactions are not supported. Every node is the coordinator of all transactional ids: it reports that there are no
//! transactions, and rejects producers that want to begin one ([`super::init_producer_id`]).

use super::Peer;
use super::node::{Broker, brokers, leader};
use crate::context::Context;
use crate::limits::GROUP_SEGMENT_BYTES;
use laminarmq_core::groups::{GROUPS_PARTITIONS, partition_for};
use laminarmq_core::metadata::{CreateError, NewTopic};
use laminarmq_core::topics::GROUPS_TOPIC;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::find_coordinator::{
    Coordinator, KEY_TYPE_GROUP, KEY_TYPE_TRANSACTION,
};
use laminarmq_kafka::messages::{FindCoordinatorRequest, FindCoordinatorResponse};

/// First version with several keys per request.
const MANY_KEYS_FROM: i16 = 4;

/// Error code and message.
type Refused = (ErrorCode, String);

pub(super) async fn handle(
    context: &Context,
    peer: &Peer,
    request: FindCoordinatorRequest,
    version: i16,
) -> FindCoordinatorResponse {
    let is_there = match request.key_type {
        KEY_TYPE_GROUP => make_topic(context).await,
        KEY_TYPE_TRANSACTION => Ok(()),
        other => Err((
            ErrorCode::INVALID_REQUEST,
            format!("unknown coordinator type {other}"),
        )),
    };
    let brokers = brokers(context, peer);
    let find = |key: &str| {
        is_there.clone()?;
        if request.key_type == KEY_TYPE_TRANSACTION {
            return this_node(context, &brokers);
        }
        coordinator(context, &brokers, key)
    };
    if version < MANY_KEYS_FROM {
        return of_one(find(&request.key));
    }
    let keys = request.coordinator_keys.into_iter();
    let coordinators = keys.map(|key| with_key(find(&key), key));
    FindCoordinatorResponse {
        coordinators: coordinators.collect(),
        ..FindCoordinatorResponse::default()
    }
}

fn this_node(context: &Context, brokers: &[Broker]) -> Result<Broker, Refused> {
    let found = brokers.iter().find(|broker| broker.id == context.node_id);
    found.cloned().ok_or_else(|| {
        let why = "this node is not part of the cluster yet; retry";
        (ErrorCode::COORDINATOR_NOT_AVAILABLE, why.to_owned())
    })
}

/// The leader of the partition that stores the group.
fn coordinator(context: &Context, brokers: &[Broker], group: &str) -> Result<Broker, Refused> {
    let unknown = || {
        (
            ErrorCode::COORDINATOR_NOT_AVAILABLE,
            "the leader of the partition that stores this group is unknown; retry".to_owned(),
        )
    };
    let image = context.image();
    let topic = image.topic(GROUPS_TOPIC).ok_or_else(unknown)?;
    let partitions = &topic.topic.partitions;
    let partition = &partitions[partition_for(group, partitions.len())];
    let (leader, _) = leader(context, partition.group).ok_or_else(unknown)?;
    let found = brokers.iter().find(|broker| broker.id == leader);
    found.cloned().ok_or_else(unknown)
}

/// The response in versions with a single key.
fn of_one(found: Result<Broker, Refused>) -> FindCoordinatorResponse {
    let found = with_key(found, String::new());
    FindCoordinatorResponse {
        error_code: found.error_code,
        error_message: found.error_message,
        node_id: found.node_id,
        host: found.host,
        port: found.port,
        ..FindCoordinatorResponse::default()
    }
}

fn with_key(found: Result<Broker, Refused>, key: String) -> Coordinator {
    match found {
        Ok(Broker { id, address, .. }) => Coordinator {
            key,
            node_id: id,
            host: address.host,
            port: address.port.into(),
            error_message: None,
            ..Coordinator::default()
        },
        Err((error_code, why)) => Coordinator {
            key,
            node_id: -1,
            port: -1,
            error_code,
            error_message: Some(why),
            ..Coordinator::default()
        },
    }
}

/// Creates the topic `__consumer_offsets` if it does not exist. It always uses `flush=sync` and has no
/// retention limits, regardless of the defaults of the broker: the group coordinator truncates its log.
async fn make_topic(context: &Context) -> Result<(), Refused> {
    if context.image().topic(GROUPS_TOPIC).is_some() {
        return Ok(());
    }
    let settings = [
        ("flush", "sync".to_owned()),
        ("segment.bytes", GROUP_SEGMENT_BYTES.to_string()),
        ("retention.ms", "-1".to_owned()),
        ("retention.bytes", "-1".to_owned()),
    ];
    let requested = NewTopic {
        name: GROUPS_TOPIC.to_owned(),
        partitions: Some(GROUPS_PARTITIONS.cast_signed()),
        settings: settings
            .into_iter()
            .map(|(name, value)| (name.to_owned(), Some(value)))
            .collect(),
        internal: true,
        ..NewTopic::default()
    };
    let made = context
        .controller
        .create_topics(vec![requested], false)
        .await;
    let why = match made.map(|mut results| results.remove(0)) {
        // Another request created it concurrently.
        Ok(Ok(_) | Err(CreateError::Exists)) => return Ok(()),
        Ok(Err(error)) => error.to_string(),
        Err(error) => error.to_string(),
    };
    tracing::error!(
        why,
        "cannot create the topic __consumer_offsets: consumer groups are unavailable"
    );
    Err((ErrorCode::COORDINATOR_NOT_AVAILABLE, why))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::HostPort;

    #[test]
    fn both_response_forms_are_equivalent() {
        let here = Broker {
            rack: None,
            id: 1,
            address: HostPort {
                host: "h".to_owned(),
                port: 9092,
            },
        };
        let code = ErrorCode::COORDINATOR_NOT_AVAILABLE;
        let refused = Err((code, "why".to_owned()));
        for (found, node, error) in [(Ok(here), 1, ErrorCode::NONE), (refused, -1, code)] {
            let response = of_one(found.clone());
            assert_eq!((response.node_id, response.error_code), (node, error));
            assert!(response.coordinators.is_empty());
            let one = with_key(found, "a".to_owned());
            assert_eq!(
                (one.key.as_str(), one.node_id, one.error_code),
                ("a", node, error)
            );
            assert_eq!((one.host, one.port), (response.host, response.port));
        }
    }
}
