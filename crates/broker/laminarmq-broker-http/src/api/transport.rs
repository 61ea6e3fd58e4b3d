//! Takes the requests of `laminarmq-admin` to the nodes on behalf of the caller, without a connection for clients.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use laminarmq_admin::{
    Admin, BrokerAddress, Channel, ClientError, ClientOptions, Isolation, Link, Node, Purpose,
    Reply, Security, Transport, Versions,
};
use laminarmq_broker_node::cluster::{RelayError, control};
use laminarmq_broker_node::limits::api::{LEADER_WAIT_MAX, NODE_WAIT_MAX};
use laminarmq_broker_services::metadata;
use laminarmq_kafka::messages::ApiVersionsRequest;
use laminarmq_kafka::{ApiKey, ErrorCode};
use tokio::sync::OnceCell;
use tokio::time::timeout;

use super::call::{CLIENT_ID, Call};
use super::problem::Problem;

impl Call {
    /// It caches metadata, so it serves one request.
    pub(super) fn admin(&self) -> Admin {
        let options = ClientOptions {
            connect_timeout: NODE_WAIT_MAX,
            query_timeout: NODE_WAIT_MAX,
            request_timeout: LEADER_WAIT_MAX,
            election_timeout: self.leader_wait.min(NODE_WAIT_MAX),
            delivery_timeout: self.leader_wait,
            isolation: Isolation::ReadUncommitted,
            security: Security::default(),
        };
        let transport = InProcess {
            call: self.clone(),
            channels: Mutex::default(),
        };
        Admin::new(Arc::new(transport), options)
    }

    async fn exchange_with(
        &self,
        node: i32,
        broker: &BrokerAddress,
        frame: Bytes,
    ) -> Result<Bytes, ClientError> {
        self.check_login()
            .map_err(|problem| ClientError::LoginEnded(problem.detail().to_owned()))?;
        // The request keeps its memory while it waits. A single node waits only for its own disk.
        let _stall = self
            .node()
            .cluster
            .has_port
            .then(|| self.accounts.dependency());
        let response = self.context().exchange(node, frame).await;
        response.map_err(|error| client_error(broker, &error))
    }
}

/// The result of the first request to a node. `Err`: the node hangs, and the operation does not wait for it again.
type Greeting = OnceCell<Result<Channel, ClientError>>;

struct InProcess {
    call: Call,
    /// Never locked across an await.
    channels: Mutex<BTreeMap<i32, Arc<Greeting>>>,
}

impl InProcess {
    async fn channel(&self, node: i32, broker: &BrokerAddress) -> Result<Channel, ClientError> {
        let greeting = {
            let mut channels = self.channels.lock().unwrap_or_else(PoisonError::into_inner);
            Arc::clone(channels.entry(node).or_default())
        };
        let greet = || async {
            // A quota may delay the caller on this node, which is known to run.
            if node == self.call.node().node_id {
                return self.negotiate(node, broker).await.map(Ok);
            }
            match timeout(NODE_WAIT_MAX, self.negotiate(node, broker)).await {
                Ok(result) => result.map(Ok),
                Err(_) => Ok(Err(client_error(broker, &RelayError::NotServed))),
            }
        };
        greeting.get_or_try_init(greet).await?.clone()
    }

    /// The node may run another version of laminarmq.
    async fn negotiate(&self, node: i32, broker: &BrokerAddress) -> Result<Channel, ClientError> {
        let request = ApiVersionsRequest::default();
        // No request of the caller has been sent yet, so none has had an effect.
        let response = self.call.context().send(node, &request).await;
        let response = response.map_err(|_| client_error(broker, &RelayError::NotServed))?;
        Ok(Channel::new(Arc::new(NodeLink {
            call: self.call.clone(),
            node,
            broker: broker.clone(),
            versions: Versions::of(&response),
        })))
    }
}

impl Transport for InProcess {
    fn any(&self, _: Vec<BrokerAddress>) -> Reply<'_, Channel> {
        Box::pin(async move {
            let own = metadata::advertised(self.call.context());
            let broker = BrokerAddress {
                host: own.host,
                port: own.port,
            };
            self.channel(self.call.node().node_id, &broker).await
        })
    }

    fn to<'a>(&'a self, node: &'a Node, _: Purpose) -> Reply<'a, Channel> {
        Box::pin(self.channel(node.id, &node.address))
    }

    fn open<'a>(&'a self, node: &'a Node, _: &'a ClientOptions) -> Reply<'a, Channel> {
        Box::pin(self.channel(node.id, &node.address))
    }

    fn control<'a>(
        &'a self,
        id: Option<i32>,
        address: &'a BrokerAddress,
        request: &'a control::Request,
    ) -> Reply<'a, Bytes> {
        let node = id.unwrap_or(self.call.node().node_id);
        Box::pin(self.call.exchange_with(node, address, request.encode()))
    }

    fn is_in_node(&self) -> bool {
        true
    }
}

struct NodeLink {
    call: Call,
    node: i32,
    broker: BrokerAddress,
    versions: Versions,
}

impl Link for NodeLink {
    fn broker(&self) -> &BrokerAddress {
        &self.broker
    }

    fn versions(&self) -> &Versions {
        &self.versions
    }

    fn client_id(&self) -> &'static str {
        CLIENT_ID
    }

    /// Each response is the result of its own call.
    fn next_correlation_id(&self) -> i32 {
        0
    }

    fn send(&self, _: ApiKey, _: i32, frame: Vec<Bytes>) -> Reply<'_, Bytes> {
        Box::pin(
            self.call
                .exchange_with(self.node, &self.broker, frame.concat().into()),
        )
    }
}

/// The conversion to a [`Problem`] reverses this.
fn client_error(broker: &BrokerAddress, error: &RelayError) -> ClientError {
    let detail = Problem::from(error.clone()).detail().to_owned();
    match error {
        RelayError::NotServed => ClientError::Unreachable {
            broker: broker.clone(),
            kind: io::ErrorKind::NotConnected,
            reason: String::from("no response"),
        },
        RelayError::Unconfirmed => ClientError::lost(broker, "no response"),
        RelayError::Outdated => control::ControlError::Unavailable(detail).into(),
        RelayError::TooLarge | RelayError::Invalid(_) => {
            let what = format!("cannot ask {broker}");
            ClientError::refused(what, ErrorCode::INVALID_REQUEST, Some(detail))
        }
    }
}
