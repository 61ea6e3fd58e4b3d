//! The ways through a third node to each node that runs, but whose link to this one is broken.
//!
//! The requests of the HTTP API and of transactions take them. The replicas on the two nodes do not hear from each other until the link works again.

mod calls;
pub(super) mod search;

use laminarmq_types::ids::NodeId;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

/// See the module's documentation.
#[derive(Debug, Default)]
pub struct Detours {
    /// For an unreachable node, the node that reaches it.
    routes: Mutex<BTreeMap<NodeId, NodeId>>,
    /// The same for the nodes that have reported that they miss this one, with the tick of the report.
    reported: Mutex<BTreeMap<NodeId, (NodeId, u64)>>,
}

impl Detours {
    /// The node through which requests reach `target`, unless they take the direct link.
    pub fn via(&self, target: NodeId) -> Option<NodeId> {
        self.routes().get(&target).copied()
    }

    pub(super) fn exist(&self) -> bool {
        !self.routes().is_empty()
    }

    fn reported(&self) -> MutexGuard<'_, BTreeMap<NodeId, (NodeId, u64)>> {
        self.reported.lock().expect("no holder panics")
    }

    fn routes(&self) -> MutexGuard<'_, BTreeMap<NodeId, NodeId>> {
        self.routes.lock().expect("no holder panics")
    }
}
