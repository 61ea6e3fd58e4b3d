//! Sends a control request over a connection of its own.

use bytes::Bytes;
use laminarmq_admin::invalid_control_response;
use laminarmq_control::limits::{CONTROL_WAIT_MAX, RESTORE_START_WAIT_MAX};
use laminarmq_control::messages::{ControlError, Request};
use laminarmq_control::restores::RestoreRequest;

use crate::{BrokerAddress, ClientError, ClientOptions, FrameConnection};

/// Returns the JSON of the response.
pub async fn exchange(
    options: &ClientOptions,
    node: &BrokerAddress,
    request: &Request,
) -> Result<Bytes, ControlError> {
    let wait = match request {
        Request::Restore(RestoreRequest::Start(_) | RestoreRequest::MoveGroup(_)) => {
            RESTORE_START_WAIT_MAX
        }
        _ => CONTROL_WAIT_MAX,
    };
    let exchanging = async {
        let connection = FrameConnection::open(node, options).await?;
        connection.exchange(request.encode(), wait).await
    };
    let (_, response) = exchanging.await.map_err(|error| unanswered(node, error))?;
    Ok(response)
}

pub fn unanswered(node: &BrokerAddress, error: ClientError) -> ControlError {
    match error {
        ClientError::Lost { .. } => invalid_control_response(node),
        ClientError::Unreachable { reason, .. } => {
            ControlError::Unavailable(format!("{node}: {reason}"))
        }
        error if error.retriable() => ControlError::Unavailable(error.to_string()),
        error => ControlError::Denied(match error.hint() {
            Some(hint) => format!("{error}: {hint}"),
            None => error.to_string(),
        }),
    }
}
