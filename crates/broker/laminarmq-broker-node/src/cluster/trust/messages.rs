//! What nodes send each other over TLS, besides the frames of links.

use crate::cluster::control::Request;
use bytes::Bytes;
use laminarmq_metadata::KeyBook;
use laminarmq_security::Stream;
use laminarmq_types::access::{Principal, PublicKey};
use laminarmq_types::ids::NodeId;
use serde::{Deserialize, Serialize};
use std::io;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownKeys {
    pub book: KeyBook,
    /// Whether plaintext is rejected although `book` may not require that yet, as in a cluster that was founded with security.
    pub(crate) began_secured: bool,
}

/// Follows an accepted greeting that opens no link. It and its response are framed like control requests, without their magic.
#[derive(Debug, Serialize, Deserialize)]
pub enum NodeRequest {
    /// Returns the [`KnownKeys`].
    Keys,
    /// Asks the leader of the metadata to register the key of the connection. Returns [`Registered`].
    Register {
        node: NodeId,
        directory: String,
    },
    Control(Request),
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Registered {
    Yes(KnownKeys),
    /// Another process runs as this node.
    InUse,
    /// The pass is valid, but this node cannot register a key now.
    Later(String),
}

/// A [`NodeRequest::Register`] whose connection has proved `pass`.
#[derive(Debug)]
pub struct Registration {
    pub node: NodeId,
    pub directory: String,
    pub key: PublicKey,
    pub pass: PublicKey,
}

/// A request on the port for nodes that needs the metadata.
#[derive(Debug)]
pub enum PortRequest {
    /// A control request without its length.
    Control(Principal, Bytes),
    Register(Registration),
}

/// Writes a greeting or a verdict.
pub(super) async fn write_short(stream: &mut Stream, message: &[u8]) -> io::Result<()> {
    let length = u8::try_from(message.len()).expect("GREETING_BYTES_MAX fits");
    stream.write_all(&[&[length], message].concat()).await?;
    stream.flush().await
}

pub(super) async fn read_short<T>(
    stream: &mut Stream,
    decode: impl FnOnce(&[u8]) -> Option<T>,
) -> io::Result<T> {
    let mut bytes = vec![0; stream.read_u8().await?.into()];
    stream.read_exact(&mut bytes).await?;
    decode(&bytes).ok_or_else(|| io::Error::other("the other end has sent an invalid greeting"))
}
