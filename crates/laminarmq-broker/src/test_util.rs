//! Access to internals for the fuzzers of this crate. Enabled by the feature `test-util`; not part of the
//! product.

use std::panic::{RefUnwindSafe, UnwindSafe};

use bytes::Bytes;
use laminarmq_security::sasl::Mechanism;
use tokio::io::AsyncRead;

use laminarmq_broker_http::Authorization;
use laminarmq_broker_kafka::connections::frame::FrameReader;
use laminarmq_broker_kafka::connections::login::exchange::{Exchange, Step};
use laminarmq_broker_node::base::budget::{Account, Budget};
use laminarmq_broker_node::cluster::control::Resource;
use laminarmq_broker_node::cluster::peer;
use laminarmq_broker_node::limits::{BYTES_IN_FLIGHT_DEFAULT, IDLE_DEFAULT};

/// Reads request frames from a socket like a client connection.
#[derive(Debug)]
pub struct Frames<R>(FrameReader<R>);

// Part of the released interface. The automatic implementations are missing because the reader has a timer.
impl<R: UnwindSafe> UnwindSafe for Frames<R> {}
impl<R: RefUnwindSafe> RefUnwindSafe for Frames<R> {}

impl<R: AsyncRead + Unpin> Frames<R> {
    /// Creates a reader with the default limits and this maximum frame size.
    pub fn new(socket: R, frame_bytes_max: u32) -> Self {
        let budget = Budget::new(Resource::RequestMemory, BYTES_IN_FLIGHT_DEFAULT);
        let account = Account::open(&budget, None);
        Self(FrameReader::new(
            socket,
            frame_bytes_max,
            IDLE_DEFAULT,
            account,
        ))
    }

    /// Returns the next frame, or `None` at the end of the stream.
    ///
    /// # Errors
    ///
    /// Describes why no more frames can be read.
    pub async fn next(&mut self) -> Result<Option<Bytes>, String> {
        let frame = self.0.next().await.map_err(|error| error.to_string())?;
        Ok(frame.map(|frame| frame.bytes))
    }
}

/// Reads frames from a socket like a connection from another node.
#[derive(Debug)]
pub struct PeerFrames<R>(peer::frame::FrameReader<R>);

impl<R: AsyncRead + Unpin> PeerFrames<R> {
    /// Creates a reader with this maximum frame size.
    pub fn new(socket: R, frame_bytes_max: u32) -> Self {
        Self(peer::frame::FrameReader::new(socket, frame_bytes_max))
    }

    /// Returns the kind and the body of the next frame, or `None` at the end of the stream.
    ///
    /// # Errors
    ///
    /// Describes why no more frames can be read.
    pub async fn next(&mut self) -> Result<Option<(u8, Bytes)>, String> {
        let next = self.0.next(IDLE_DEFAULT).await;
        let frame = next.map_err(|error| error.to_string())?;
        Ok(frame.map(|frame| (frame.kind as u8, frame.body)))
    }
}

/// Decodes a frame from another node. Returns whether it is valid.
pub fn read_peer_frame(kind: u8, body: Bytes) -> bool {
    peer::reencode::read(kind, body)
}

/// Encodes again what [`read_peer_frame`] can decode.
pub fn rewrite_peer_frame(kind: u8, body: Bytes) -> Option<Vec<u8>> {
    peer::reencode::reencode(kind, body)
}

/// Passes frames to a connection that has not logged in, until it would be closed. Returns what each has led to: `versions`,
/// `selected`, `message` or `refused`.
pub fn login_steps(frames: impl IntoIterator<Item = Bytes>) -> Vec<&'static str> {
    let mut exchange = Exchange::new(Mechanism::ALL.to_vec());
    let mut steps = Vec::new();
    for frame in frames {
        match exchange.step(frame) {
            Ok((_, Step::Versions(..))) => steps.push("versions"),
            Ok((_, Step::Selected(_))) => steps.push("selected"),
            Ok((_, Step::Message(..))) => steps.push("message"),
            Ok((_, Step::Refused(..))) => return [steps, vec!["refused"]].concat(),
            Err(_) => break,
        }
    }
    steps
}

/// Parses the value of HTTP's header `Authorization`. Returns the user and the password, or only a token.
#[must_use]
pub fn http_credentials(value: &[u8]) -> Option<(Option<String>, String)> {
    Some(match Authorization::parse(value)? {
        Authorization::Basic { user, password } => (Some(user), password.expose().to_owned()),
        Authorization::Bearer(token) => (None, token.expose().to_owned()),
    })
}
