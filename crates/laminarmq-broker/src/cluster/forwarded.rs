//! A request of a client that one node passes to another, and its handler there.
//!
//! ```text
//! Forward   u32 length, the name of the listener; u32 length, the address of the client as text; the request without its length
//!           response  the response with its length; empty if the receiver does not serve the request
//! ```

use super::peer::AnswerFuture;
use bytes::{Buf, BufMut, Bytes};
use std::net::SocketAddr;
use std::sync::OnceLock;

/// A request of a client.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Forwarded {
    /// The name of the listener that has received it.
    pub(crate) listener: String,
    pub(crate) client: SocketAddr,
    pub(crate) frame: Bytes,
}

impl Forwarded {
    pub(super) fn encode(&self) -> Bytes {
        let mut bytes = Vec::new();
        for text in [&self.listener, &self.client.to_string()] {
            bytes.put_u32_le(u32::try_from(text.len()).expect("a name or an address"));
            bytes.put_slice(text.as_bytes());
        }
        bytes.put_slice(&self.frame);
        bytes.into()
    }

    /// `None`: invalid input.
    fn decode(mut bytes: Bytes) -> Option<Self> {
        let mut text = || {
            let length = bytes.try_get_u32_le().ok()? as usize;
            let text = (length <= bytes.len()).then(|| bytes.split_to(length))?;
            String::from_utf8(text.to_vec()).ok()
        };
        Some(Self {
            listener: text()?,
            client: text()?.parse().ok()?,
            frame: bytes,
        })
    }
}

type Handler = Box<dyn Fn(Forwarded) -> Option<AnswerFuture> + Send + Sync>;

/// Serves the requests that other nodes forward. Empty until this node serves clients.
#[derive(Default)]
pub(crate) struct ForwardedHandler(OnceLock<Handler>);

impl std::fmt::Debug for ForwardedHandler {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ForwardedHandler")
    }
}

impl ForwardedHandler {
    pub(crate) fn set(
        &self,
        respond: impl Fn(Forwarded) -> Option<AnswerFuture> + Send + Sync + 'static,
    ) {
        let first = self.0.set(Box::new(respond));
        assert!(first.is_ok(), "a node begins to serve once");
    }

    pub(super) fn respond(&self, request: Bytes) -> Option<AnswerFuture> {
        self.0.get()?(Forwarded::decode(request)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_round_trips_and_rejects_a_short_header() {
        let request = Forwarded {
            listener: "inside".to_owned(),
            client: "[::1]:7".parse().unwrap(),
            frame: Bytes::from_static(b"frame"),
        };
        let bytes = request.encode();
        for cut in 0..bytes.len() - request.frame.len() {
            assert_eq!(Forwarded::decode(bytes.slice(..cut)), None);
        }
        assert_eq!(Forwarded::decode(bytes), Some(request));
    }
}
