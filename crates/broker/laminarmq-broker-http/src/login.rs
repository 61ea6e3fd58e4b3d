//! The login of one request. It ends as that of a connection of Kafka's protocol does, and has the same lines in the audit log.

use super::authorization::Authorization;
use super::peer::{Peer, Transport};
use axum::http::{HeaderMap, header};
use laminarmq_broker_node::base::budget::Accounts;
use laminarmq_broker_node::limits::HTTP_LOGIN_WAIT_MAX;
use laminarmq_broker_node::net::ClientInfo;
use laminarmq_broker_services::security::audit::{self, Outcome};
use laminarmq_broker_services::security::logins::{self, Ending, Identity, LoginError};
use laminarmq_broker_services::{Caller, NodeContext, Origin, RequestContext};
use laminarmq_security::Secret;
use laminarmq_security::tls::ClientCertificate;
use laminarmq_types::access::Principal;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::time::timeout;

/// In the audit log, the method of a client that `--open-http` admits.
const NO_LOGIN: &str = "no login";

/// Who a client says that it is.
pub(super) enum Claim {
    Certificate(ClientCertificate),
    Header(Authorization),
    /// From the cookie of the console.
    Session(Secret),
}

impl Claim {
    /// Several headers count as none: a proxy may have looked at another one.
    pub(super) fn of(headers: &HeaderMap) -> Option<Self> {
        let mut values = headers.get_all(header::AUTHORIZATION).iter();
        let value = values.next().filter(|_| values.next().is_none())?;
        Authorization::parse(value.as_bytes()).map(Self::Header)
    }

    /// For the audit log.
    fn method(&self) -> &'static str {
        match self {
            Self::Certificate(_) => "certificate",
            Self::Session(_) => "session",
            Self::Header(Authorization::Basic { .. }) => "Basic",
            Self::Header(Authorization::Bearer(_)) => "Bearer",
        }
    }

    async fn verify(&self, node: &NodeContext, remote: SocketAddr) -> Result<Identity, LoginError> {
        let verifying = Box::pin(async {
            match self {
                Self::Session(sealed) => logins::verify_session(node, remote, sealed).await,
                Self::Certificate(it) => logins::verify_certificate(node, remote, it).await,
                Self::Header(Authorization::Basic { user, password }) => {
                    logins::verify_password(node, remote, user, password).await
                }
                Self::Header(Authorization::Bearer(token)) => {
                    logins::verify_token(node, remote, token).await
                }
            }
        });
        timeout(HTTP_LOGIN_WAIT_MAX, verifying)
            .await
            .unwrap_or(Err(LoginError::Busy("there are too many logins")))
    }
}

/// Its connection counts as busy until it is dropped.
pub(super) struct Login {
    peer: Arc<Peer>,
    /// `None`: the client is anonymous.
    proof: Option<Proof>,
}

struct Proof {
    claim: Claim,
    identity: Identity,
}

impl Login {
    pub(super) async fn begin(
        node: &NodeContext,
        peer: Arc<Peer>,
        claim: Option<Claim>,
    ) -> Result<Self, LoginError> {
        let proof = match claim {
            Some(claim) => Some(Proof {
                identity: claim.verify(node, peer.remote).await?,
                claim,
            }),
            None => None,
        };
        peer.activity.begin();
        let login = Self { peer, proof };
        login.audit(node);
        Ok(login)
    }

    fn audit(&self, node: &NodeContext) {
        let caller = self.caller();
        let is_new = |method| self.peer.begins_login(&caller.principal, method);
        match self.proof.as_ref().map(|it| it.claim.method()) {
            Some(method) if is_new(method) => logins::record_login(node, &caller, method),
            None if node.config.security.open_http && is_new(NO_LOGIN) => {
                audit::record_login(
                    RequestContext::new(node, &caller),
                    Outcome::WouldBeDenied,
                    NO_LOGIN,
                );
            }
            Some(_) | None => {}
        }
    }

    pub(super) fn claim(&self) -> Option<&Claim> {
        self.proof.as_ref().map(|proof| &proof.claim)
    }

    pub(super) fn accounts(&self, node: &NodeContext) -> &Accounts {
        self.peer.accounts(node)
    }

    pub(super) fn client(&self) -> &ClientInfo {
        &self.peer.activity.client
    }

    /// Lets the connection write the response without checking for a rest of the body, which takes a turn of the runtime.
    pub(super) fn record_end_of_body(&self) {
        self.peer.has_read_body.store(true, Ordering::Relaxed);
    }

    pub(super) fn has_tls(&self) -> bool {
        matches!(self.peer.transport, Transport::Tls(_))
    }

    pub(super) fn caller(&self) -> Caller {
        Caller {
            principal: self
                .proof
                .as_ref()
                .map_or(Principal::Anonymous, |it| it.identity.principal.clone()),
            origin: Origin::Http {
                remote: self.peer.remote,
            },
        }
    }

    /// Fails if the login has ended, and audits that.
    pub(super) fn check(&self, node: &NodeContext) -> Result<(), Ending> {
        let ending = self.proof.as_ref().and_then(|it| it.identity.ending(node));
        ending
            .inspect(|it| it.report(node, &self.caller()))
            .map_or(Ok(()), Err)
    }

    /// Waits for the end of the login, and audits it.
    pub(super) async fn ended(&self, node: &NodeContext) -> Ending {
        let Some(proof) = &self.proof else {
            return std::future::pending().await;
        };
        let ending = proof.identity.ended(node).await;
        ending.report(node, &self.caller());
        ending
    }

    /// Verifies the credentials again, for a client that cannot renew its session itself. It fails after a change of the password.
    pub(super) async fn renew(&self, node: &NodeContext) -> Result<(), LoginError> {
        match &self.proof {
            Some(proof) => proof.claim.verify(node, self.peer.remote).await.map(drop),
            None => Ok(()),
        }
    }
}

impl Drop for Login {
    fn drop(&mut self) {
        self.peer.activity.end();
    }
}
