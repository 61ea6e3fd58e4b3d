//! Control requests of commands that have no operation in `laminarmq-admin`, or that address a node which is not in the metadata.

use laminarmq_admin::Admin;
pub(crate) use laminarmq_admin::decode_control as decode;
use laminarmq_client::control::exchange;
pub(crate) use laminarmq_client::control::unanswered;
use laminarmq_client::{BrokerAddress, ClientError};
use laminarmq_control::messages::{ControlError, Request};
use laminarmq_text::failure::Failure;
use serde::de::DeserializeOwned;

/// Fails unless the cluster takes these requests. `action` completes "the broker cannot".
pub(crate) async fn require(admin: &Admin, action: &str) -> Result<(), Failure> {
    let Err(error) = admin.require_control().await else {
        return Ok(());
    };
    let ClientError::NotLaminarmq { broker } = &error else {
        return Err(error.into());
    };
    let failure = Failure::failed(format_args!("the broker {broker} cannot {action}"));
    Err(failure.hint(error.hint().unwrap_or_default()))
}

/// Sends a request to an address, once, without checking that the cluster takes it.
pub(crate) async fn call<T: DeserializeOwned>(
    admin: &Admin,
    node: &BrokerAddress,
    request: &Request,
) -> Result<T, ControlError> {
    decode(node, &exchange(admin.options(), node, request).await?)
}
