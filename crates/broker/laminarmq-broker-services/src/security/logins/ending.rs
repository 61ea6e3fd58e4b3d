//! When a login ends, for any protocol.

use super::{Ending, Identity, accounts};
use crate::security::audit::{self, Outcome};
use crate::{Caller, NodeContext, RequestContext};
use laminarmq_broker_node::base::env::pause;
use std::sync::Arc;
use std::time::Duration;

impl Ending {
    /// Audits that it has closed a connection or stopped a request.
    pub fn report(self, node: &NodeContext, caller: &Caller) {
        let detail = match self {
            Self::Expired => "expired",
            Self::Deleted => "user deleted",
            Self::PasswordReplaced => "password replaced",
        };
        audit::record_login(RequestContext::new(node, caller), Outcome::Ended, detail);
    }
}

impl Identity {
    /// `None` while it is valid.
    pub fn ending(&self, node: &NodeContext) -> Option<Ending> {
        if self.remaining(node.env.now_ms()) == Some(Duration::ZERO) {
            return Some(Ending::Expired);
        }
        accounts::ending(node, self)
    }

    /// Waits until it has an [ending](Self::ending).
    pub async fn ended(&self, node: &NodeContext) -> Ending {
        loop {
            if let Some(ending) = self.ending(node) {
                return ending;
            }
            match self.remaining(node.env.now_ms()) {
                Some(remaining) => pause(remaining).await,
                None => return revoked(node, self).await,
            }
        }
    }
}

/// Waits until the account of `identity` is deleted, or its password is replaced. A new one with the same name is another account.
pub async fn revoked(node: &NodeContext, identity: &Identity) -> Ending {
    let mut changes = node.security.logins.users_changed.subscribe();
    loop {
        if let Some(ending) = accounts::ending(node, identity) {
            return ending;
        }
        (changes.changed().await).expect("the node has the sender");
    }
}

/// Wakes the callers of [`revoked`] when users change.
pub async fn watch_users(node: Arc<NodeContext>) {
    let mut image = node.image.clone();
    let mut known = Arc::default();
    loop {
        let users = Arc::clone(&image.borrow_and_update().security().users);
        if !Arc::ptr_eq(&users, &known) {
            known = users;
            node.security.logins.users_changed.send_replace(());
        }
        if image.changed().await.is_err() {
            return;
        }
    }
}
