//! Decides which single requests the port for nodes serves to whom.

use super::control::{self, ControlError, Request};
use super::nodes::KnownNodes;
use super::peer::AnswerFuture;
use super::trust::{
    KnownKeys, NodeRequest, ONLY_WITH_KEY, PortRequest, Registered, Registration, Trust, Visitor,
};
use bytes::Bytes;
use laminarmq_types::access::Principal;
use serde::Serialize;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

/// Returns `None` once the node has stopped.
pub(super) type Respond = dyn Fn(SocketAddr, PortRequest) -> Option<AnswerFuture> + Send + Sync;

pub(super) struct PortRequests {
    nodes: Arc<KnownNodes>,
    trust: Arc<Trust>,
    /// Empty until the node serves.
    pub(super) respond: OnceLock<Box<Respond>>,
}

fn ready<T: Serialize>(response: &Result<T, ControlError>) -> AnswerFuture {
    let bytes = control::frame(&[], response);
    Box::pin(async { bytes })
}

fn denied(reason: &str) -> AnswerFuture {
    ready::<()>(&Err(ControlError::Denied(reason.to_owned())))
}

impl PortRequests {
    pub(super) fn new(nodes: Arc<KnownNodes>, trust: Arc<Trust>) -> Self {
        let respond = OnceLock::new();
        Self {
            nodes,
            trust,
            respond,
        }
    }

    /// Handles a control request without TLS.
    pub(super) fn plaintext(&self, remote: SocketAddr, bytes: Bytes) -> AnswerFuture {
        if self.trust.with(KnownKeys::requires_tls) {
            return denied(ONLY_WITH_KEY);
        }
        let principal = match Request::decode(&bytes) {
            Some(Request::Locate) => return ready(&Ok(self.nodes.location())),
            _ if self.trust.own_key().is_none() => Principal::Anonymous,
            // A node that has no key yet needs it after the loss of its disk, whatever the ACLs say.
            Some(Request::Describe) => Principal::Candidate,
            _ => return denied(ONLY_WITH_KEY),
        };
        self.pass_on(remote, PortRequest::Control(principal, bytes))
            .unwrap_or_else(not_ready)
    }

    pub(super) fn secured(
        &self,
        remote: SocketAddr,
        visitor: Visitor,
        bytes: &[u8],
    ) -> AnswerFuture {
        let keys = || self.trust.with(KnownKeys::clone);
        let Ok(request) = serde_json::from_slice(bytes) else {
            let reason = "the node does not understand the request; check the versions";
            return ready::<()>(&Err(ControlError::refused(reason)));
        };
        let (principal, request) = match (request, visitor) {
            (NodeRequest::Keys, _) => return ready(&Ok(keys())),
            (NodeRequest::Control(Request::Locate), _) => return ready(&Ok(self.nodes.location())),
            (NodeRequest::Register { node, .. }, Visitor::Node(known)) if known == node => {
                return ready(&Ok(Registered::Yes(keys())));
            }
            (NodeRequest::Register { node, directory }, Visitor::Candidate { key, pass }) => {
                let registration = Registration {
                    node,
                    directory,
                    key,
                    pass,
                };
                let later = || {
                    ready(&Ok(Registered::Later(
                        "the other nodes are starting".to_owned(),
                    )))
                };
                let response = self.pass_on(remote, PortRequest::Register(registration));
                return response.unwrap_or_else(later);
            }
            (NodeRequest::Control(request), Visitor::Node(node)) => {
                (Principal::Node(node), request)
            }
            (
                NodeRequest::Control(request @ (Request::Describe | Request::Join { .. })),
                Visitor::Candidate { .. },
            ) => (Principal::Candidate, request),
            _ => return denied("the request needs the registered key of a node"),
        };
        let bytes = request.encode().slice(size_of::<u32>()..);
        self.pass_on(remote, PortRequest::Control(principal, bytes))
            .unwrap_or_else(not_ready)
    }

    fn pass_on(&self, remote: SocketAddr, request: PortRequest) -> Option<AnswerFuture> {
        self.respond.get()?(remote, request)
    }
}

fn not_ready() -> AnswerFuture {
    ready::<()>(&Err(ControlError::unavailable("the node is not ready")))
}

impl std::fmt::Debug for PortRequests {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PortRequests").finish_non_exhaustive()
    }
}
