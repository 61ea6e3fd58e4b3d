//! The resources that have configs, as the protocol names them.

use laminarmq_broker_node::limits::GROUP_ID_BYTES_MAX;
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::configs::ConfigResource;
use laminarmq_kafka::ErrorCode;
use laminarmq_metadata::topics::Resource;

/// Resource types of configs in the protocol.
pub(super) const TOPIC: i8 = 2;
pub(super) const NODE: i8 = 4;
pub(super) const LOGGER: i8 = 8;
pub(super) const CLIENT_METRICS: i8 = 16;
pub(super) const GROUP: i8 = 32;

/// Error code and message.
pub(super) type Refused = (ErrorCode, String);

/// The empty name of a broker stands for all nodes.
pub(super) fn resource_of(
    context: RequestContext<'_>,
    kind: i8,
    name: &str,
) -> Result<ConfigResource, Refused> {
    let own = context.node.node_id.unsigned_abs();
    let invalid = |why| Err((ErrorCode::INVALID_REQUEST, why));
    Ok(ConfigResource::Other(match kind {
        TOPIC => return Ok(ConfigResource::Topic(name.to_owned())),
        NODE if name.is_empty() => Resource::Broker(None),
        NODE if name == own.to_string() => Resource::Broker(Some(own)),
        LOGGER if name == own.to_string() => Resource::Loggers(own),
        GROUP if (1..=GROUP_ID_BYTES_MAX).contains(&name.len()) => Resource::Group(name.to_owned()),
        NODE | LOGGER => {
            return invalid(format!(
                "this is node {own}; send the request to node {name:?}"
            ));
        }
        GROUP => return invalid(format!("a group id has 1 to {GROUP_ID_BYTES_MAX} bytes")),
        other => return invalid(format!("unsupported resource type {other}")),
    }))
}
