//! Whether a local replica follows its leader closely, according to the last report of that leader.

use crate::RequestContext;
use crate::metadata::{in_sync, leader};
use laminarmq_replica::GroupId;

/// Whether this node leads the group, or its leader has reported this node as in sync.
pub(super) fn is_in_sync(context: RequestContext<'_>, group: GroupId) -> bool {
    leader(context, group).is_some_and(|leader| {
        let nodes = in_sync(context, group, leader);
        nodes.iter().any(|node| node.get() == context.node.node_id)
    })
}
