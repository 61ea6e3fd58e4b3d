//! Waits for a place at the limit of connections. The commands of laminarmq on the node's own machine have a few of their own.
//!
//! A local program can pose as a command. That gains it a place, but no right.

use laminarmq_broker_node::cluster::control::MAGIC;
use laminarmq_broker_node::net::{Activity, Admission, Place};
use laminarmq_security::Stream;
use std::sync::Arc;
use tokio::net::TcpStream;

/// The client id of the command line. That of a trim begins with it too.
const CLIENT_ID: &[u8] = b"laminarmq";

/// The position of the client id in a request: after its length, API key, version, correlation id, and the length of the id.
const CLIENT_ID_AT: usize = 14;

/// Consumes nothing of the stream. `None`: the client has disconnected without a request.
pub(super) async fn wait(
    admission: &Arc<Admission>,
    stream: &mut Stream,
    activity: Arc<Activity>,
) -> Option<Place> {
    let mut start = [0; CLIENT_ID_AT + CLIENT_ID.len()];
    tokio::select! {
        biased;
        place = admission.enter(Arc::clone(&activity)) => return Some(place),
        peeked = stream.peek(&mut start) => peeked.ok().filter(|length| *length > 0)?,
    };
    let is_command = start.ends_with(CLIENT_ID) || start[4..].starts_with(MAGIC);
    Some(if is_command && is_local(stream.socket()) {
        admission.enter_as_command(activity).await
    } else {
        admission.enter(activity).await
    })
}

fn is_local(socket: &TcpStream) -> bool {
    match (socket.peer_addr(), socket.local_addr()) {
        (Ok(remote), Ok(local)) => {
            remote.ip().to_canonical().is_loopback() || remote.ip() == local.ip()
        }
        _ => false,
    }
}
