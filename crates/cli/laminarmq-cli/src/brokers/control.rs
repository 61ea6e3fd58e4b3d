//! Sends laminarmq's own requests to nodes, with the TLS and the login of the command.
//!
//! Only a laminarmq cluster that has finalized [`LEVEL_MIN`] gets them. Kafka has no such level, and would log them as errors.

use laminarmq_client::{
    BrokerAddress, Client, ClientError, ClientOptions, FeatureLevels, FrameConnection,
};
use laminarmq_control::limits::{CONTROL_WAIT_MAX, RESTORE_START_WAIT_MAX};
use laminarmq_control::messages::{ControlError, LEVEL_MIN, Request};
use laminarmq_control::restores::RestoreRequest;
use laminarmq_text::failure::Failure;
use serde::de::DeserializeOwned;

/// Whether the cluster takes these requests, for a command that also works without them.
pub(crate) async fn is_available(client: &Client) -> Result<bool, ClientError> {
    let levels = client.feature_levels().await?;
    Ok(levels.is_some_and(|levels| levels.finalized >= LEVEL_MIN))
}

/// As [`is_available`], but fails for a laminarmq cluster below the level, of which Kafka's protocol shows only a part.
pub(crate) async fn is_laminarmq(client: &Client) -> Result<bool, Failure> {
    match client.feature_levels().await? {
        Some(FeatureLevels { finalized, .. }) if finalized < LEVEL_MIN => {
            let broker = &client.seeds()[0];
            Err(Failure::failed(format_args!(
                "the cluster of {broker} has feature level {finalized}, and this command needs level {LEVEL_MIN}"
            ))
            .hint(
                "if all its nodes have version 0.4.0, run `laminarmq cluster finalize-upgrade`; otherwise use the command line of \
                 its version, or stop all its nodes and start them with this version",
            ))
        }
        levels => Ok(levels.is_some()),
    }
}

/// Fails unless the cluster takes these requests. `action` completes "the broker cannot".
pub(crate) async fn require(client: &Client, action: &str) -> Result<(), Failure> {
    if is_laminarmq(client).await? {
        return Ok(());
    }
    let broker = &client.seeds()[0];
    let what = format_args!("the broker {broker} cannot {action}");
    Err(Failure::failed(what).hint("check that the address is that of laminarmq, and not of Kafka"))
}

/// Sends a request to one node, once.
pub(crate) async fn call<T: DeserializeOwned>(
    client: &Client,
    node: &BrokerAddress,
    request: &Request,
) -> Result<T, ControlError> {
    call_with(client.options(), node, request).await
}

/// Sends a request to the node that the client is connected to, once.
pub(crate) async fn ask<T: DeserializeOwned>(
    client: &Client,
    request: &Request,
) -> Result<T, Failure> {
    let connection = client.any().await?;
    let response = call(client, connection.broker(), request).await;
    response.map_err(Failure::failed)
}

/// As [`call`], without a client.
pub(crate) async fn call_with<T: DeserializeOwned>(
    options: &ClientOptions,
    node: &BrokerAddress,
    request: &Request,
) -> Result<T, ControlError> {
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
    decode(node, &response)
}

pub(crate) fn decode<T: DeserializeOwned>(
    node: &BrokerAddress,
    response: &[u8],
) -> Result<T, ControlError> {
    serde_json::from_slice(response).map_err(|_| invalid_response(node))?
}

pub(crate) fn unanswered(node: &BrokerAddress, error: ClientError) -> ControlError {
    match error {
        ClientError::Lost { .. } => invalid_response(node),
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

fn invalid_response(node: &BrokerAddress) -> ControlError {
    ControlError::Unavailable(format!(
        "{node}: no valid response; check that it is a port of laminarmq for clients or nodes, in this version"
    ))
}
