//! How requests reach the nodes.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use laminarmq_control::messages as control;
use laminarmq_kafka::messages::{MetadataRequest, MetadataResponse};
use laminarmq_kafka::schema::Wire as _;
use laminarmq_kafka::{ApiKey, ErrorCode, Request, decode_response, encode_request};

use crate::{BrokerAddress, ClientError, ClientOptions, Node, Versions};

/// Brokers with an earlier version of Metadata name outdated leader epochs during a reassignment (KAFKA-9212).
const RELIABLE_EPOCHS_VERSION: i16 = 9;

pub type Reply<'a, T> = BoxFuture<'a, Result<T, ClientError>>;

/// Purpose of a connection. Responses arrive in the order of the requests, so a delayed response (a fetch that waits
/// for records, a produce request that waits for replicas) must not block queries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Purpose {
    Queries,
    Records,
    Groups,
}

/// Takes requests to nodes, on behalf of one user. It repeats nothing, and each of its waits is limited. It returns a channel only
/// to a node that has responded.
pub trait Transport: Send + Sync {
    /// `known` are the addresses in the latest metadata.
    fn any(&self, known: Vec<BrokerAddress>) -> Reply<'_, Channel>;

    /// All callers with the same purpose may share the channel.
    fn to<'a>(&'a self, node: &'a Node, purpose: Purpose) -> Reply<'a, Channel>;

    /// Requests of other callers do not delay those on this channel.
    fn open<'a>(&'a self, node: &'a Node, options: &'a ClientOptions) -> Reply<'a, Channel>;

    /// Returns the JSON of the response. Without `id`, the address is that of a channel from [`Self::any`].
    fn control<'a>(
        &'a self,
        id: Option<i32>,
        address: &'a BrokerAddress,
        request: &'a control::Request,
    ) -> Reply<'a, Bytes>;

    /// Whether it is part of a node. Then the cluster takes control requests, and warnings would reach only the node's log.
    fn is_in_node(&self) -> bool;
}

/// The part of a [`Transport`] that exchanges Kafka's frames with one node.
pub trait Link: Send + Sync {
    fn broker(&self) -> &BrokerAddress;

    fn versions(&self) -> &Versions;

    fn client_id(&self) -> &'static str;

    fn next_correlation_id(&self) -> i32;

    /// Takes a frame with its length, and returns the response without.
    fn send(&self, api: ApiKey, correlation_id: i32, frame: Vec<Bytes>) -> Reply<'_, Bytes>;

    /// Takes the field `throttle_time_ms` of each response.
    fn note_throttle(&self, _milliseconds: i32) {}

    /// False after the connection was lost.
    fn is_alive(&self) -> bool {
        true
    }
}

/// Sends typed requests to one node, each once.
#[derive(Clone)]
pub struct Channel(Arc<dyn Link>);

impl fmt::Debug for Channel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Channel").field(self.broker()).finish()
    }
}

impl Channel {
    pub fn new(link: Arc<impl Link + 'static>) -> Self {
        Self(link)
    }

    pub fn broker(&self) -> &BrokerAddress {
        self.0.broker()
    }

    /// The version in which `R` is sent.
    pub fn version<R: Request>(&self) -> Result<i16, ClientError> {
        self.0.versions().pick::<R>(self.broker())
    }

    pub(crate) fn client_id(&self) -> &'static str {
        self.0.client_id()
    }

    pub(crate) fn is_alive(&self) -> bool {
        self.0.is_alive()
    }

    pub async fn call<R: Request>(&self, request: &R) -> Result<R::Response, ClientError> {
        self.call_as(self.client_id(), request).await
    }

    pub(crate) async fn call_as<R: Request>(
        &self,
        client_id: &str,
        request: &R,
    ) -> Result<R::Response, ClientError> {
        let version = self.version::<R>()?;
        let correlation_id = self.0.next_correlation_id();
        let frame = encode_request(version, correlation_id, Some(client_id), request)?;
        let frame = self.0.send(R::KEY, correlation_id, frame).await?;
        let (_, response) = decode_response::<R>(frame, version).map_err(|source| {
            let broker = self.broker().clone();
            ClientError::Decode { broker, source }
        })?;
        self.0.note_throttle(response.throttle_time_ms());
        Ok(response)
    }

    /// Fails with a retriable error while the broker knows no cluster, as Kafka with ZooKeeper after each start. Leaves out leader
    /// epochs that may be outdated.
    pub async fn metadata(
        &self,
        request: &MetadataRequest,
    ) -> Result<MetadataResponse, ClientError> {
        let mut response = self.call(request).await?;
        if response.brokers.is_empty() {
            let what = format!("{} is starting, and has no metadata yet", self.broker());
            return Err(ClientError::refused(
                what,
                ErrorCode::LEADER_NOT_AVAILABLE,
                None,
            ));
        }
        if self.version::<MetadataRequest>()? < RELIABLE_EPOCHS_VERSION {
            for partition in response
                .topics
                .iter_mut()
                .flat_map(|topic| &mut topic.partitions)
            {
                partition.leader_epoch = -1;
            }
        }
        Ok(response)
    }
}
