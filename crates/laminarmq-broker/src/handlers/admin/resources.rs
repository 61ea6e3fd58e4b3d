//! The resources that have configs, as the protocol names them.

use crate::context::Context;
use crate::limits::GROUP_ID_BYTES_MAX;
use laminarmq_core::topics::Resource;
use laminarmq_kafka::ErrorCode;

/// Resource types of configs in the protocol.
pub(super) const TOPIC: i8 = 2;
pub(super) const NODE: i8 = 4;
pub(super) const LOGGER: i8 = 8;
pub(super) const CLIENT_METRICS: i8 = 16;
pub(super) const GROUP: i8 = 32;

/// Error code and message.
pub(super) type Refused = (ErrorCode, String);

/// Parses another resource than a topic. The empty name of a broker stands for all nodes.
pub(super) fn resource_of(context: &Context, kind: i8, name: &str) -> Result<Resource, Refused> {
    let own = context.node_id.unsigned_abs();
    let why = match kind {
        NODE if name.is_empty() => return Ok(Resource::Broker(None)),
        NODE if name == own.to_string() => return Ok(Resource::Broker(Some(own))),
        LOGGER if name == own.to_string() => return Ok(Resource::Loggers(own)),
        GROUP if (1..=GROUP_ID_BYTES_MAX).contains(&name.len()) => {
            return Ok(Resource::Group(name.to_owned()));
        }
        NODE | LOGGER => format!("this is node {own}; send the request to node {name:?}"),
        GROUP => format!("a group id has 1 to {GROUP_ID_BYTES_MAX} bytes"),
        other => format!("unsupported resource type {other}"),
    };
    Err((ErrorCode::INVALID_REQUEST, why))
}
