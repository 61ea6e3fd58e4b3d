//! Requests that only one node can respond to, such as those for its own configs and directories.

use laminarmq_kafka::Request;

use super::cluster::Purpose;
use super::{Client, ClientError, Node};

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
