//! FindCoordinator: returns the coordinator of a consumer group or a transactional id. The first request creates the topic
//! `__consumer_offsets` or `__transaction_state`.

use super::error_codes::denial;
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::groups;
use laminarmq_broker_services::metadata::{Broker, brokers};
use laminarmq_broker_services::security::access::{Group, TransactionalId, op};
use laminarmq_broker_services::transactions;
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
    context: RequestContext<'_>,
    request: FindCoordinatorRequest,
    version: i16,
) -> FindCoordinatorResponse {
    let keys = if version < MANY_KEYS_FROM {
        std::slice::from_ref(&request.key)
    } else {
        &request.coordinator_keys[..]
    };
    let mut found = match request.key_type {
        KEY_TYPE_GROUP => of_groups(context, keys).await,
        KEY_TYPE_TRANSACTION => of_transactions(context, keys).await,
        other => {
            let why = format!("unknown coordinator type {other}");
            vec![Err((ErrorCode::INVALID_REQUEST, why)); keys.len()]
        }
    };
    if version < MANY_KEYS_FROM {
        return of_one(found.remove(0));
    }
    let coordinators = found.into_iter().zip(request.coordinator_keys);
    FindCoordinatorResponse {
        coordinators: coordinators.map(|(it, key)| with_key(it, key)).collect(),
        ..FindCoordinatorResponse::default()
    }
}

async fn of_groups(context: RequestContext<'_>, keys: &[String]) -> Vec<Result<Broker, Refused>> {
    let permits = keys
        .iter()
        .map(|it| context.permit(op::Describe, Group(&**it)));
    let permits: Vec<_> = permits.collect();
    let is_there = match permits.iter().flatten().next() {
        Some(permit) => groups::create_topic(context, *permit).await,
        None => Ok(()),
    };
    let is_there = is_there.map_err(|why| (ErrorCode::COORDINATOR_NOT_AVAILABLE, why));
    let brokers = brokers(context);
    let found = permits.into_iter().map(|permit| {
        let permit = permit.map_err(|denied| denial(&denied))?;
        is_there.clone()?;
        broker(&brokers, groups::coordinator(context, permit))
    });
    found.collect()
}

async fn of_transactions(
    context: RequestContext<'_>,
    keys: &[String],
) -> Vec<Result<Broker, Refused>> {
    let permits: Vec<_> = keys
        .iter()
        .map(|it| context.permit(op::Describe, TransactionalId(&**it)))
        .collect();
    let is_there = match permits.iter().flatten().next() {
        Some(permit) => transactions::create_topic(context, *permit).await,
        None => Ok(()),
    };
    let brokers = brokers(context);
    let found = permits.into_iter().map(|permit| {
        let permit = permit.map_err(|denied| denial(&denied))?;
        is_there
            .clone()
            .map_err(|why| (ErrorCode::COORDINATOR_NOT_AVAILABLE, why))?;
        broker(&brokers, transactions::coordinator(context, permit))
    });
    found.collect()
}

fn broker(brokers: &[Broker], coordinator: Option<i32>) -> Result<Broker, Refused> {
    let found = brokers.iter().find(|it| Some(it.id) == coordinator);
    found.cloned().ok_or_else(|| {
        let why = "the leader of the partition that stores this id is unknown; retry";
        (ErrorCode::COORDINATOR_NOT_AVAILABLE, why.to_owned())
    })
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

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_broker_node::config::HostPort;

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
