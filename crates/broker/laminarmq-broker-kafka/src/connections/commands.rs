//! Recognises the commands of laminarmq on the node's own machine, which get in at the limit of connections.
//!
//! A local program can pose as one. That gains it a place, but no right.

use laminarmq_broker_node::cluster::control::MAGIC;
use tokio::net::TcpStream;

/// The client id of the command line.
const CLIENT_ID: &str = "laminarmq";

/// The position of the client id in a request: after its length, API key, version and correlation id.
const CLIENT_ID_AT: usize = 12;

pub(super) fn is_local(socket: &TcpStream) -> bool {
    match (socket.peer_addr(), socket.local_addr()) {
        (Ok(remote), Ok(local)) => {
            remote.ip().to_canonical().is_loopback() || remote.ip() == local.ip()
        }
        _ => false,
    }
}

pub(super) fn has_client_id(id: &str) -> bool {
    id == CLIENT_ID
}

/// Waits for the first bytes of a plaintext connection, and returns whether they are those of a local command. It consumes nothing.
pub(super) async fn begins_on(socket: &TcpStream) -> bool {
    let mut start = [0; CLIENT_ID_AT + 2 + CLIENT_ID.len()];
    if !is_local(socket) || socket.peek(&mut start).await.is_err() {
        return false;
    }
    let (length, id) = start[CLIENT_ID_AT..].split_at(2);
    let is_own_id =
        length[0] == 0 && usize::from(length[1]) == id.len() && id == CLIENT_ID.as_bytes();
    is_own_id || start[4..].starts_with(MAGIC)
}
