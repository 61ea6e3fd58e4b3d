//! Handles a connection to another node: its handshake, its writer, and the pongs and responses that it reads.

use super::NodeId;
use super::calls::{Answer, CALL_OVERHEAD};
use super::frame::{Frame, FrameError, FrameKind, FrameReader, seal};
use super::handshake::{HandshakeError, Hello, Identity, Reason};
use super::shared::{Node, Plan, Shared};
use super::writer::{Batch, Pings, Writer};
use crate::cluster::trust::{Credential, GreetingError};
use crate::limits::{PEER_CALL_BYTES_MAX, PEER_HELLO_BYTES_MAX, PEER_HELLO_WAIT_MAX};
use crate::net::BufList;
use bytes::Buf;
use laminarmq_replica::codec::GatherWriter;
use laminarmq_security::{ReadHalf, Stream, WriteHalf};
use laminarmq_shard::envelope::Lane;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::sync::watch;
use tokio::time::timeout;

/// Maximum size of a frame received on a connection that this node opened.
#[expect(
    clippy::cast_possible_truncation,
    reason = "limits.rs holds that a call is smaller than a frame, whose length is a u32"
)]
const BACK_BYTES_MAX: u32 = (PEER_CALL_BYTES_MAX + CALL_OVERHEAD + 1) as u32;

/// Why a connection could not be established, or was lost.
#[derive(Debug, thiserror::Error)]
pub(super) enum LinkError {
    #[error("cannot resolve the host name: {0}")]
    Unresolved(String),
    #[error("no address of the host name works: {0}")]
    Everywhere(String),
    #[error("cannot reach the node: {0}")]
    Connect(io::Error),
    #[error("timed out waiting for a response from the node")]
    Silent,
    #[error("refused: {0}")]
    Refused(HandshakeError),
    #[error("wrong node: {0}")]
    Wrong(HandshakeError),
    #[error(transparent)]
    Greeting(#[from] GreetingError),
    #[error("the other end is not a laminarmq node")]
    NoHello,
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error("the node closed the connection")]
    Closed,
    #[error("write timeout: the node does not read from the connection")]
    Stalled,
    #[error("cannot write to the node: {0}")]
    Write(io::Error),
    #[error("unexpected frame: {0:?}")]
    Unexpected(FrameKind),
}

impl LinkError {
    /// The message of a node that rejects this process until it is started with other settings or another version.
    pub(super) fn rejection(&self) -> Option<&str> {
        match self {
            Self::Refused(HandshakeError {
                reason: Reason::Duplicate | Reason::Version | Reason::Secured,
                text,
            }) => Some(text),
            _ => None,
        }
    }
}

/// A connection after a successful handshake.
#[derive(Debug)]
pub(super) struct Outgoing {
    reader: FrameReader<ReadHalf>,
    socket: WriteHalf,
    /// Highest feature level that the other node supports.
    pub(super) feature_level: u16,
    credential: Credential,
}

/// Performs the handshake on a new connection.
pub(super) async fn handshake(
    (stream, credential): (Stream, Credential),
    us: &Identity,
    to: NodeId,
    lane: Lane,
) -> Result<Outgoing, LinkError> {
    let (read, mut socket) = stream.into_split();
    let mut body = GatherWriter::new();
    let mut out = GatherWriter::new();
    Hello::new(us, to, lane).encode(&mut body);
    seal(FrameKind::Hello, &mut body, &mut out);
    write(&mut socket, &mut out, PEER_HELLO_WAIT_MAX).await?;
    let mut reader = FrameReader::new(read, PEER_HELLO_BYTES_MAX);
    let Some(Frame { kind, body }) = reader.next(PEER_HELLO_WAIT_MAX).await? else {
        return Err(LinkError::Closed);
    };
    match kind {
        FrameKind::Hello => {
            let hello = Hello::decode(body).ok_or(LinkError::NoHello)?;
            if hello.node != to {
                let text = format!("it is node {}, not node {to}", hello.node);
                return Err(LinkError::Wrong(HandshakeError::wrong_node(text)));
            }
            hello.check(us).map_err(LinkError::Wrong)?;
            reader.set_max(BACK_BYTES_MAX);
            Ok(Outgoing {
                reader,
                socket,
                feature_level: hello.feature_level,
                credential,
            })
        }
        FrameKind::Refusal => {
            let error = HandshakeError::decode(body).ok_or(LinkError::NoHello)?;
            Err(LinkError::Refused(error))
        }
        _ => Err(LinkError::NoHello),
    }
}

impl Outgoing {
    /// Sends queued messages until the connection is lost, the plan changes, or the keys no longer admit it.
    pub(super) async fn run(
        self,
        shared: &Shared,
        node: &Node,
        lane: Lane,
        plan: &mut watch::Receiver<Plan>,
    ) -> Result<(), LinkError> {
        let Self {
            mut reader,
            socket,
            credential,
            ..
        } = self;
        let pings = Pings::new();
        let writer = Writer {
            socket,
            shared,
            node,
            lane,
            pings: &pings,
            batch: Batch::default(),
        };
        tokio::select! {
            // After a pause of this process, the pongs that have arrived count before any timeout.
            biased;
            end = read_all(&mut reader, shared, node, lane, &pings) => end,
            end = writer.run(plan) => end,
            () = shared.us.trust.distrusts(shared.us.node, node.id, credential) => Ok(()),
        }
    }
}

async fn read_all(
    reader: &mut FrameReader<ReadHalf>,
    shared: &Shared,
    node: &Node,
    lane: Lane,
    pings: &Pings,
) -> Result<(), LinkError> {
    loop {
        // No timeout here: pings detect an unresponsive node.
        let frame = reader.next(Duration::MAX).await?;
        let frame = frame.ok_or(LinkError::Closed)?;
        match frame.kind {
            FrameKind::Pong => {
                if pings.record_pong(shared.env.monotonic()) {
                    node.lane(lane).queue.wake();
                }
            }
            FrameKind::Answer if lane != Lane::Bulk => {
                let answer = Answer::decode(frame.body);
                node.lane(lane)
                    .calls
                    .answered(answer.ok_or(LinkError::Unexpected(frame.kind))?);
            }
            other => return Err(LinkError::Unexpected(other)),
        }
    }
}

/// Writes all bytes. Fails if the peer accepts no byte for `stall`.
pub(super) async fn write<W: AsyncWrite + Unpin>(
    socket: &mut W,
    out: &mut GatherWriter,
    stall: Duration,
) -> Result<(), LinkError> {
    let mut pieces = BufList::new(out.take());
    while pieces.has_remaining() {
        let written = timeout(stall, socket.write_buf(&mut pieces))
            .await
            .map_err(|_| LinkError::Stalled)?
            .map_err(LinkError::Write)?;
        if written == 0 {
            return Err(LinkError::Write(io::ErrorKind::WriteZero.into()));
        }
    }
    // TLS keeps what the socket has not accepted yet.
    let flushed = timeout(stall, socket.flush()).await;
    flushed
        .map_err(|_| LinkError::Stalled)?
        .map_err(LinkError::Write)
}
