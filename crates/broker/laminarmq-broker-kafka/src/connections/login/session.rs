//! A login that ends, because of its token, its certificate or `session_max`.
//!
//! - After the end, a connection can only log in again, with the same mechanism and as the same user. As in Kafka it stays
//!   open while it is idle, because clients log in again only when they have a request to send.
//! - A fetch gets no record from after the end: it stops waiting then, and one whose turn comes later closes the connection.
//! - The requests of a new login take their places among the others, so responses may be pending.

use super::{Link, Login, LoginEnd, Proof, Turn};
use crate::handlers::Peer;
use bytes::Bytes;
use laminarmq_broker_services::NodeContext;
use laminarmq_broker_services::security::logins::{self, Ending};
use laminarmq_kafka::ApiKey;
use laminarmq_security::sasl::Mechanism;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// The start of a SaslHandshake request of version 1. Version 0 cannot be mixed with other requests.
const HANDSHAKE: [u8; 4] = [0, ApiKey::SaslHandshake as u8, 0, 1];

/// Belongs to the reader of a connection.
#[derive(Debug)]
pub(crate) struct Session {
    mechanism: Option<Mechanism>,
    end: watch::Sender<Instant>,
    renewal: Option<Box<Login>>,
    /// Closes the connection once the response with the error is queued.
    failure: Option<LoginEnd>,
}

/// What the writer knows of a session.
#[derive(Debug)]
pub(crate) struct SessionEnd(watch::Receiver<Instant>);

impl Session {
    /// `None` if the login does not end.
    pub(crate) fn of(proof: &Proof) -> Option<Self> {
        Some(Self {
            mechanism: proof.mechanism,
            end: watch::Sender::new(proof.end?),
            renewal: None,
            failure: None,
        })
    }

    pub(crate) fn end(&self) -> SessionEnd {
        SessionEnd(self.end.subscribe())
    }

    /// Whether a frame is for [`Self::renew`]. Otherwise it may be served.
    pub(crate) fn takes(&self, frame: &[u8]) -> Result<bool, LoginEnd> {
        if self.renewal.is_some() || (self.mechanism.is_some() && frame.starts_with(&HANDSHAKE)) {
            return Ok(true);
        }
        if Instant::now() < *self.end.borrow() {
            Ok(false)
        } else {
            Err(Ending::Expired.into())
        }
    }

    /// Returns the response. [`Self::check`] must follow once it is queued.
    pub(crate) async fn renew(
        &mut self,
        node: &NodeContext,
        peer: &Peer,
        frame: Bytes,
    ) -> Result<(ApiKey, Vec<Bytes>), LoginEnd> {
        let caller = &peer.caller;
        let link = Link {
            node,
            remote: caller.address().expect("a connection has an address"),
            origin: caller.origin,
            client: &peer.activity.client,
            seat: None,
        };
        let mut login = self.renewal.take().unwrap_or_else(|| {
            let mechanisms = self.mechanism.into_iter().collect();
            Box::new(Login::new(mechanisms, Some(caller.principal.clone())))
        });
        let Turn { api, response, end } = login.step(link, frame).await?;
        match end {
            None => self.renewal = Some(login),
            Some(Ok(proof)) => {
                logins::record_login(node, caller, proof.method());
                let end = proof.end.expect("the same mechanism has the same limits");
                self.end.send_replace(end);
            }
            Some(Err(failure)) => self.failure = Some(failure),
        }
        Ok((api, response))
    }

    pub(crate) fn check(&mut self) -> Result<(), LoginEnd> {
        self.failure.take().map_or(Ok(()), Err)
    }
}

impl SessionEnd {
    pub(crate) fn has_passed(&self) -> bool {
        *self.0.borrow() <= Instant::now()
    }

    pub(crate) async fn passed(&mut self) {
        loop {
            let end = *self.0.borrow_and_update();
            // Without the reader the client is gone, which ends its fetches too.
            if !matches!(timeout_at(end, self.0.changed()).await, Ok(Ok(()))) {
                return;
            }
        }
    }
}
