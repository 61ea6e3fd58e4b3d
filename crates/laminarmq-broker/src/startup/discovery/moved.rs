//! Lets other nodes find one whose address has changed, if `--join` names its port for clients.
//!
//! That port is closed until the node has a quorum, which it never gets if all nodes have moved. So such a node responds there to
//! [`Request::Locate`] while it waits for the others. It closes the connections of clients at once, so that they try another node.

use laminarmq_broker_node::cluster::control::{self, ControlError, Location, Request};
use laminarmq_broker_node::limits::JOIN_RETRY_WAIT;
use laminarmq_broker_node::net::{OpenForNow, Port};
use std::convert::Infallible;
use std::future::pending;
use std::io;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Connections are served one at a time.
const BACKLOG: i32 = 16;

/// More than the length of the only request.
const REQUEST_BYTES_MAX: u32 = 64;

/// Runs `waiting`. Meanwhile the ports report `location`, if there is one.
pub(crate) async fn announce_during<T>(
    location: Option<Location>,
    ports: &[Port],
    waiting: impl Future<Output = T>,
) -> T {
    let Some(location) = location else {
        return waiting.await;
    };
    tokio::select! {
        done = waiting => done,
        never = announce(&location, ports) => match never {},
    }
}

async fn announce(location: &Location, ports: &[Port]) -> Infallible {
    let Err(error) = serve(location, ports).await;
    tracing::warn!(
        %error,
        "cannot report the new address of this node on its port for clients; give --join of the other nodes its port for nodes"
    );
    pending().await
}

async fn serve(location: &Location, ports: &[Port]) -> io::Result<Infallible> {
    let open = OpenForNow::open(ports, BACKLOG)?;
    loop {
        match open.sockets.accept().await {
            // A node that gets no response asks again.
            Ok((stream, _)) => drop(timeout(JOIN_RETRY_WAIT, respond(stream, location)).await),
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
            Err(error) => return Err(error),
        }
    }
}

async fn respond(mut stream: TcpStream, location: &Location) -> io::Result<()> {
    let request = control::read_frame(&mut stream, REQUEST_BYTES_MAX).await?;
    if let Some(Request::Locate) = Request::decode(&request) {
        let response = control::frame(&[], &Ok::<_, ControlError>(location));
        stream.write_all(&response).await?;
    }
    Ok(())
}
