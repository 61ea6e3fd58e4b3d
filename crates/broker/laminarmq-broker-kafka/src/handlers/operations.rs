//! The authorized operations that several responses contain, as bit fields of Kafka's operation codes.

use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::security::access::{Cluster, op};
use laminarmq_metadata::access::Resource;

const NOT_REQUESTED: i32 = i32::MIN;

pub(super) fn operations(context: RequestContext<'_>, asked: bool, of: &impl Resource) -> i32 {
    if asked {
        context.operations(of)
    } else {
        NOT_REQUESTED
    }
}

/// A caller that may not describe the cluster learns of no operation on it, as in Kafka.
pub(super) fn cluster_operations(context: RequestContext<'_>, asked: bool) -> i32 {
    if asked && context.may(op::Describe, Cluster).is_none() {
        0
    } else {
        operations(context, asked, &Cluster)
    }
}
