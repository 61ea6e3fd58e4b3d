//! Takes a new connection through its TLS handshake and its first login.
//!
//! It uses none of the budgets of requests, and reads nothing beyond a frame: what a client sends after its login stays in
//! the stream.

use super::exchange::Exchange;
use super::{Link, Login, LoginEnd, Proof, Turn};
use crate::connections::connection::CloseReason;
use crate::connections::frame::FrameError;
use bytes::Bytes;
use laminarmq_broker_node::config::SecurityProtocol;
use laminarmq_broker_node::net::{ClientInfo, Seat, Waiting};
use laminarmq_broker_services::security::logins::{self, Failure, Identity};
use laminarmq_broker_services::{Caller, NodeContext, Origin};
use laminarmq_security::Stream;
use laminarmq_security::tls::{ClientAuth, Rejected, looks_like_tls};
use laminarmq_types::access::Principal;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// A connection whose requests may be served.
#[derive(Debug)]
pub(crate) struct Established {
    pub(crate) stream: Stream,
    /// `None`: the client is anonymous.
    pub(crate) proof: Option<Proof>,
}

/// `None`: the client has disconnected. The caller sets the deadline.
pub(crate) async fn establish(
    node: &NodeContext,
    socket: TcpStream,
    protocol: SecurityProtocol,
    client: &ClientInfo,
    seat: &Seat,
) -> Result<Option<Established>, CloseReason> {
    let remote = socket.peer_addr()?;
    let local = socket.local_addr()?;
    let origin = Origin::Listener { remote, local };
    let link = Link {
        node,
        remote,
        origin,
        client,
        seat: Some(seat),
    };
    // Probes of load balancers connect and send nothing.
    if socket.peek(&mut [0]).await? == 0 {
        return Ok(None);
    }
    seat.waits(Waiting::ForClient);
    let (mut stream, mut proof) = if protocol.has_tls() {
        handshake(link, socket, protocol).await?
    } else {
        (Stream::Plain(socket), None)
    };
    if protocol.has_sasl() {
        proof = log_in(link, &mut stream).await?;
        if proof.is_none() {
            return Ok(None);
        }
    }
    let principal =
        (proof.as_ref()).map_or(Principal::Anonymous, |it| it.identity.principal.clone());
    client.record_login(principal.clone());
    if let Some(proof) = &proof {
        logins::record_login(node, &Caller { principal, origin }, proof.method());
    }
    Ok(Some(Established { stream, proof }))
}

async fn handshake(
    link: Link<'_>,
    socket: TcpStream,
    protocol: SecurityProtocol,
) -> Result<(Stream, Option<Proof>), LoginEnd> {
    let node = link.node;
    let tls = &link.node.security.tls;
    let auth = if tls.has_client_ca() && !protocol.has_sasl() {
        ClientAuth::Required
    } else {
        ClientAuth::None
    };
    let fail = |failure: Failure| {
        failure.report(node, link.origin);
        LoginEnd::Failed
    };
    let (stream, certificate) = match tls.accept(socket, auth).await {
        Ok(accepted) => accepted,
        Err(Rejected { error, subject, .. })
            if auth == ClientAuth::Required && !error.is_transient() =>
        {
            return Err(fail(Failure::rejected(
                &subject.unwrap_or_default(),
                error.to_string(),
            )));
        }
        Err(rejected) => return Err(LoginEnd::Tls(rejected.error)),
    };
    let identity = certificate
        .as_ref()
        .map(|certificate| Identity::of_certificate(&node.config.security, certificate))
        .transpose()
        .map_err(fail)?;
    Ok((stream, identity.map(|it| Proof::new(node, it, None))))
}

async fn log_in(link: Link<'_>, stream: &mut Stream) -> Result<Option<Proof>, CloseReason> {
    let metrics = &link.node.metrics;
    let mut login = Login::new(link.node.security.logins.mechanisms(), None);
    link.waits(Waiting::ForClient);
    while let Some(frame) = read_frame(stream).await? {
        let arrived = metrics.now();
        let Turn { api, response, end } = login.step(link, frame).await?;
        link.waits(Waiting::ForClient);
        let response = response.concat();
        link.client.record_sent(response.len() as u64);
        stream.write_all(&response).await?;
        stream.flush().await?;
        let took = metrics.now().duration_since(arrived);
        metrics.requests.answered(api, took);
        match end {
            None => {}
            Some(Ok(proof)) => return Ok(Some(proof)),
            Some(Err(end)) => {
                let _ = stream.shutdown().await;
                return Err(end.into());
            }
        }
    }
    Ok(None)
}

async fn read_frame(stream: &mut Stream) -> Result<Option<Bytes>, CloseReason> {
    let mut length = [0; 4];
    let first = stream.read(&mut length).await?;
    if first == 0 {
        return Ok(None);
    }
    let cut = |_| FrameError::Cut;
    stream.read_exact(&mut length[first..]).await.map_err(cut)?;
    if looks_like_tls(&length) {
        return Err(FrameError::Tls.into());
    }
    let length = u32::from_be_bytes(length) as usize;
    Exchange::check_length(length).map_err(LoginEnd::from)?;
    let mut frame = vec![0; length];
    stream.read_exact(&mut frame).await.map_err(cut)?;
    Ok(Some(frame.into()))
}
