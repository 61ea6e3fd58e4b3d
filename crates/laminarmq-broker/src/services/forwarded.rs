//! The identity of a client in a request that one node passes to another.

use super::{NodeContext, Principal, RequestContext};
use crate::cluster::Forwarded;
use bytes::Bytes;
use laminarmq_core::access::Enforcement;

impl RequestContext<'_> {
    /// `None`: the caller has no address.
    pub(crate) fn to_forward(self, frame: Bytes) -> Option<Forwarded> {
        let (authorizer, principal) = (&self.node.security.authorizer, &self.caller.principal);
        let mut request = Forwarded {
            listener: self.listener().name.clone(),
            client: self.caller.address()?,
            login: None,
            frame,
        };
        if authorizer.enforcement() != Enforcement::Off || *principal == Principal::Broker {
            request.set_login(principal.clone(), authorizer.enforcement_for(principal));
        }
        Some(request)
    }
}

impl NodeContext {
    /// `None`: this node does not apply the ACLs to that principal as the sender does, so it must not serve the request.
    pub(crate) fn principal_of(&self, request: &Forwarded) -> Option<Principal> {
        match &request.login {
            Some(it) => (it.enforcement == self.security.authorizer.enforcement_for(&it.principal))
                .then(|| it.principal.clone()),
            None => Some(Principal::Anonymous),
        }
    }
}
