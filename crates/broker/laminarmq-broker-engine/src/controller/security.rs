//! Publishes users, ACLs, quotas and keys to the rest of the node.

use super::service::Controller;
use std::sync::Arc;

impl Controller {
    pub(super) fn publish_security(&self) {
        let state = self.metadata.state();
        self.wiring
            .cluster
            .trust
            .follow(&state.security().node_keys);
        let image = &self.wiring.image;
        image.send_modify(|image| Arc::make_mut(image).set_security(state));
    }
}
