//! Requests that only one node can respond to, such as those for its own configs and directories.

use std::time::Duration;

use bytes::Bytes;
use laminarmq_kafka::Request;
use tokio::time::timeout;

use super::cluster::Purpose;
use super::frames::{FrameReader, write_pieces};
use super::{BrokerAddress, Client, ClientError, ClientOptions, Node, transport};

impl Client {
    /// Sends a request to this node, once.
    pub async fn ask_node<R: Request>(
        &self,
        node: &Node,
        request: &R,
    ) -> Result<R::Response, ClientError> {
        let connection = self.to(&node.address, Purpose::Queries).await?;
        connection.call(request).await
    }
}

/// Sends a frame with its length on a new connection, and returns the next frame without its length. It is for requests
/// outside of Kafka's protocol, whose responses have no correlation id.
pub async fn exchange_frame(
    broker: &BrokerAddress,
    options: &ClientOptions,
    frame: Bytes,
    patience: Duration,
) -> Result<Bytes, ClientError> {
    let unreachable = |reason| ClientError::Unreachable {
        broker: broker.clone(),
        reason,
    };
    let silent = |after: Duration| unreachable(format!("no response within {} s", after.as_secs()));
    let connected = timeout(options.connect_timeout, transport::connect(broker)).await;
    let connected = connected.map_err(|_| silent(options.connect_timeout))?;
    let mut stream = connected.map_err(|error| unreachable(error.to_string()))?;
    let exchange = async {
        write_pieces(&mut stream, vec![frame]).await?;
        let response = FrameReader::new(stream).next().await?;
        response.ok_or_else(|| std::io::Error::other("closed by the broker"))
    };
    let exchanged = timeout(patience, exchange).await;
    let exchanged = exchanged.map_err(|_| silent(patience))?;
    exchanged.map_err(|error| ClientError::Lost {
        broker: broker.clone(),
        reason: error.to_string(),
    })
}
