//! InitProducerId: assigns a unique producer id. The metadata group allocates ids to a node in blocks. Ids
//! that are unused when the broker stops are never used. A transactional id gets its producer from its coordinator.

use super::error_codes::{Fencing, change_code, denied, transaction_code};
use super::transactions;
use laminarmq_broker_services::security::access::{Cluster, op};
use laminarmq_broker_services::{RequestContext, producers};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::{InitProducerIdRequest, InitProducerIdResponse};
use laminarmq_types::transactions::{Producer, Protocol};

/// First version whose clients know `PRODUCER_FENCED`.
const FENCED_FROM: i16 = 4;

pub(super) async fn handle(
    context: RequestContext<'_>,
    request: &InitProducerIdRequest,
    version: i16,
) -> InitProducerIdResponse {
    if let Some(id) = &request.transactional_id {
        return match transactional(context, id, request, version).await {
            Ok(Producer { id, epoch }) => InitProducerIdResponse {
                producer_id: id,
                producer_epoch: epoch,
                ..InitProducerIdResponse::default()
            },
            Err(code) => failed(code),
        };
    }
    let permit = match context.permit(op::IdempotentWrite, Cluster) {
        Ok(permit) => permit,
        Err(error) => return failed(denied(&error)),
    };
    // An idempotent producer that sends its current id requests a new epoch. A new id serves the same
    // purpose, without storing the old ids.
    match producers::next_id(context, permit).await {
        Ok(producer_id) => InitProducerIdResponse {
            producer_id,
            ..InitProducerIdResponse::default()
        },
        Err(error) => failed(match change_code(&error) {
            // Producers retry on this error.
            ErrorCode::NOT_CONTROLLER => ErrorCode::COORDINATOR_NOT_AVAILABLE,
            code => code,
        }),
    }
}

async fn transactional(
    context: RequestContext<'_>,
    id: &str,
    request: &InitProducerIdRequest,
    version: i16,
) -> Result<Producer, ErrorCode> {
    let transactional = transactions::permit(context, id, Protocol::Classic)?;
    let current = match (request.producer_id, request.producer_epoch) {
        (-1, -1) => None,
        (id @ 0.., epoch @ 0..) => Some(Producer { id, epoch }),
        _ => return Err(ErrorCode::INVALID_REQUEST),
    };
    let next = transactional
        .init(context.node, request.transaction_timeout_ms, current)
        .await;
    next.map_err(|it| transaction_code(it, Fencing::of(version, FENCED_FROM)))
}

fn failed(error_code: ErrorCode) -> InitProducerIdResponse {
    let producer_epoch = -1;
    InitProducerIdResponse {
        error_code,
        producer_epoch,
        ..InitProducerIdResponse::default()
    }
}
