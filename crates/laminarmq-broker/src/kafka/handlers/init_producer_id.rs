//! InitProducerId: assigns a unique producer id. The metadata group allocates ids to a node in blocks. Ids
//! that are unused when the broker stops are never used.

use super::error_codes::{change_code, denied};
use crate::services::security::access::{Cluster, op};
use crate::services::{RequestContext, producers};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::{InitProducerIdRequest, InitProducerIdResponse};

pub(super) async fn handle(
    context: RequestContext<'_>,
    request: &InitProducerIdRequest,
) -> InitProducerIdResponse {
    if request.transactional_id.is_some() {
        // Transactions are not supported. Clients retry on most errors, some of them forever. All clients
        // treat this error as fatal and report it to the user.
        return failed(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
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

fn failed(error_code: ErrorCode) -> InitProducerIdResponse {
    let producer_epoch = -1;
    InitProducerIdResponse {
        error_code,
        producer_epoch,
        ..InitProducerIdResponse::default()
    }
}
