//! Sends and reads [control requests](laminarmq_control::messages).

use crate::config::HostPort;
use crate::limits::{CONTROL_RESPONSE_BYTES_MAX, CONTROL_WAIT_MAX, PEER_CONNECT_WAIT_MAX};
use crate::net::{HOW_TO_OPEN, resolve};
pub use laminarmq_control::messages::*;
pub use laminarmq_control::queues::{self, shares};
pub use laminarmq_control::{
    authorities, backup, explain, health, losses, mirrors, passwords, restores, tokens,
    topic_parts, usage,
};
use serde::de::DeserializeOwned;
use std::io;
use std::net::IpAddr;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// The start of what a port with TLS responds to plaintext.
const TLS_ALERT: [u8; 2] = [21, 3];

const NEEDS_TLS: &str = "the port has TLS: a secured cluster is joined with --secure and --join-token-file, at the port for nodes \
    of one of its nodes; `laminarmq cluster token` prints the token";

/// Reads a message of at most `max` bytes.
pub async fn read_frame(stream: &mut (impl AsyncRead + Unpin), max: u32) -> io::Result<Vec<u8>> {
    let length = stream.read_u32().await?;
    read_body(stream, length, max).await
}

async fn read_body(
    stream: &mut (impl AsyncRead + Unpin),
    length: u32,
    max: u32,
) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if length > max || stream.take(length.into()).read_to_end(&mut bytes).await? != length as usize
    {
        return Err(io::ErrorKind::InvalidData.into());
    }
    Ok(bytes)
}

pub(super) async fn connect(address: &HostPort) -> io::Result<TcpStream> {
    let mut result = Err(io::Error::other("the name has no address"));
    for address in resolve(address.host.clone(), address.port).await? {
        let connected = timeout(PEER_CONNECT_WAIT_MAX, TcpStream::connect(address)).await;
        result = connected.unwrap_or_else(|elapsed| Err(elapsed.into()));
        if result.is_ok() {
            break;
        }
    }
    result
}

/// Sends an encoded request, and reads the response.
pub(super) async fn exchange<T: DeserializeOwned>(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    request: &[u8],
) -> io::Result<Result<T, ControlError>> {
    stream.write_all(request).await?;
    stream.flush().await?;
    let response = match stream.read_u32().await {
        Ok(length) if length.to_be_bytes().starts_with(&TLS_ALERT) => {
            return Ok(Err(ControlError::Denied(NEEDS_TLS.to_owned())));
        }
        Ok(length) => read_body(stream, length, CONTROL_RESPONSE_BYTES_MAX).await,
        Err(error) => Err(error),
    };
    let response = response
        .ok()
        .and_then(|it| serde_json::from_slice(&it).ok());
    response.ok_or_else(|| {
        io::Error::other(format!(
            "no valid response; check that it is a port of laminarmq for clients or nodes, in this version; a secured cluster is \
             joined with --secure and --join-token-file, at its port for nodes; if this node has a public address \
             and the other one has no logins, {HOW_TO_OPEN}",
        ))
    })
}

/// Sends a request on a new connection without TLS. Also returns the local address of that.
pub async fn call<T: DeserializeOwned>(
    address: &HostPort,
    request: &Request,
) -> Result<(T, IpAddr), ControlError> {
    let calling = async {
        let mut stream = connect(address).await?;
        let local = stream.local_addr()?.ip().to_canonical();
        let response = exchange(&mut stream, &request.encode()).await?;
        io::Result::Ok(response.map(|value| (value, local)))
    };
    let exchanged = timeout(CONTROL_WAIT_MAX, calling)
        .await
        .unwrap_or_else(|elapsed| Err(elapsed.into()));
    exchanged.map_err(|error| ControlError::unavailable(format_args!("{address}: {error}")))?
}
