//! Finds the nodes that keep a cluster from requiring TLS between its nodes.
//!
//! Such a cluster counts as healthy: scripts wait for that before they restart the next node.

use laminarmq_client::Client;
use laminarmq_control::messages::{NodeId, Request};
use laminarmq_control::tokens::{Adoption, TokenRequest};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::Out;

use crate::brokers::control;
use crate::moves;

/// `None`: a single node, or Kafka.
pub(super) struct Links(Option<Adoption>);

impl Links {
    pub(super) async fn find(client: &Client, has_registry: bool) -> Self {
        if !has_registry {
            return Self(None);
        }
        let request = Request::Token(TokenRequest::Adoption);
        Self(control::ask(client, &request).await.ok())
    }

    pub(super) fn name(&self) -> Option<&'static str> {
        self.0.as_ref().map(|adoption| match adoption {
            Adoption::Plaintext => "off",
            Adoption::Incomplete(_) => "incomplete",
            Adoption::Complete => "required",
        })
    }

    pub(super) fn without_key(&self) -> &[NodeId] {
        match &self.0 {
            Some(Adoption::Incomplete(nodes)) => nodes,
            _ => &[],
        }
    }

    pub(super) fn print(&self, out: &mut Out) -> Result<(), Failure> {
        match self.without_key() {
            [] => Ok(()),
            nodes => out.line(format_args!(
                "  the adoption of security is incomplete, so the ports for nodes still accept plaintext; nodes without a key: {}; \
                 restart each with --secure and --join-token-file",
                moves::list(nodes)
            )),
        }
    }
}
