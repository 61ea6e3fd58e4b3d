//! The identity of a client in a request that one node passes to another.

use crate::{Caller, NodeContext, Origin, Principal, RequestContext};
use bytes::Bytes;
use laminarmq_broker_node::cluster::Forwarded;
use laminarmq_metadata::access::Enforcement;

impl RequestContext<'_> {
    /// `None`: the caller has no address.
    pub fn to_forward(self, frame: Bytes) -> Option<Forwarded> {
        let authorizer = &self.node.security.authorizer;
        let principal = &self.caller.principal;
        let mut request = Forwarded {
            listener: self.listener().name.clone(),
            client: self.caller.address()?,
            login: None,
            frame,
        };
        if authorizer.enforcement() != Enforcement::Off || *principal == Principal::Broker {
            let enforcement = if self.caller.origin.enforces() {
                Enforcement::Enforce
            } else {
                authorizer.enforcement_for(principal)
            };
            request.set_login(principal.clone(), enforcement);
        }
        Some(request)
    }
}

impl NodeContext {
    /// `None`: this node does not apply the ACLs to that principal as the sender does, so it must not serve the request.
    pub fn principal_of(&self, request: &Forwarded) -> Option<Principal> {
        match &request.login {
            Some(it) => (it.enforcement == self.security.authorizer.enforcement_for(&it.principal))
                .then(|| it.principal.clone()),
            None => Some(Principal::Anonymous),
        }
    }

    /// Like [`Self::principal_of`], for a request that no other node can serve. While a cluster is being secured, some nodes only
    /// log denials; the stricter of the two nodes then decides.
    pub fn relayed_caller(&self, request: &Forwarded) -> Option<Caller> {
        let (principal, enforcement) = match &request.login {
            Some(it) => (it.principal.clone(), it.enforcement),
            None => (Principal::Anonymous, Enforcement::Off),
        };
        let own = self.security.authorizer.enforcement_for(&principal);
        let can_decide = own != Enforcement::Off || enforcement != Enforcement::Enforce;
        let origin = Origin::Relayed {
            remote: request.client,
            enforcement,
        };
        can_decide.then_some(Caller { principal, origin })
    }
}
