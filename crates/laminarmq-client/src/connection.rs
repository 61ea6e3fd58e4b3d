//! A connection to a broker, with pipelined requests.
//!
//! Kafka responds in the order of the requests, so a connection has two queues in the same order: frames to send, and
//! callers that wait for responses. Two tasks own the two halves of the socket. A caller may be cancelled at any time
//! without affecting the others. After any error (connection closed, frame too long, unexpected correlation id) the
//! whole connection is closed, and all callers receive the same reason.
//!
//! `waiting` is always a prefix of the sent requests: the caller is queued before its response can be read.

use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crate::BrokerAddress;
use bytes::{Buf as _, Bytes};
use laminarmq_kafka::messages::{ApiVersionsRequest, ApiVersionsResponse};
use laminarmq_kafka::{ApiKey, ErrorCode, Request, decode_response, encode_request};
use tokio::io::BufReader;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::frames::{FrameReader, write_pieces};
use super::versions::Versions;
use super::{CLIENT_ID, ClientError, ClientOptions, transport};

/// Maximum number of requests that are queued or in flight; further callers wait.
const IN_FLIGHT_MAX: usize = 64;
/// Size of the read buffer; small responses share a read.
const READ_BUFFER_BYTES: usize = 64 * 1024;

/// A caller that waits for the response with this correlation id.
#[derive(Debug)]
struct Waiting {
    correlation_id: i32,
    answer: oneshot::Sender<Bytes>,
}

/// A frame to send, and the caller that waits for its response (none for `acks=0`).
#[derive(Debug)]
struct Outgoing {
    pieces: Vec<Bytes>,
    waiting: Option<Waiting>,
}

/// A connection whose supported API versions are known. Dropping it closes the socket.
#[derive(Debug)]
pub struct Connection {
    broker: BrokerAddress,
    versions: Versions,
    outgoing: mpsc::Sender<Outgoing>,
    next_correlation_id: AtomicI32,
    /// The reason why the connection was lost.
    lost: Arc<OnceLock<String>>,
    query_timeout: Duration,
    request_timeout: Duration,
    tasks: [JoinHandle<()>; 2],
}

impl Connection {
    /// Connects, and requests the supported API versions. The kernel accepts connections of a process that hangs, so
    /// only the response shows that the broker is alive.
    pub(super) async fn open(
        broker: &BrokerAddress,
        options: &ClientOptions,
    ) -> Result<Self, ClientError> {
        let opened = timeout(options.connect_timeout, Self::dial(broker, options)).await;
        opened.unwrap_or_else(|_| {
            let seconds = options.connect_timeout.as_secs();
            Err(ClientError::Unreachable {
                broker: broker.clone(),
                reason: format!("no response within {seconds} s"),
            })
        })
    }

    async fn dial(broker: &BrokerAddress, options: &ClientOptions) -> Result<Self, ClientError> {
        let stream = transport::connect(broker).await;
        let stream = stream.map_err(|error| ClientError::Unreachable {
            broker: broker.clone(),
            reason: error.to_string(),
        })?;
        let (read, write) = stream.into_split();
        let (outgoing, to_write) = mpsc::channel(IN_FLIGHT_MAX);
        let (waiting, to_answer) = mpsc::channel(IN_FLIGHT_MAX);
        let lost = Arc::new(OnceLock::new());
        let tasks = [
            tokio::spawn(write_all(write, to_write, waiting, Arc::clone(&lost))),
            tokio::spawn(answer_all(read, to_answer, Arc::clone(&lost))),
        ];
        let mut connection = Self {
            broker: broker.clone(),
            versions: Versions::default(),
            outgoing,
            next_correlation_id: AtomicI32::new(0),
            lost,
            query_timeout: options.query_timeout,
            request_timeout: options.request_timeout,
            tasks,
        };
        connection.versions = Versions::of(&connection.ask_versions().await?);
        Ok(connection)
    }

    /// Requests the supported API versions, in the newest request version. An old broker rejects it with a version 0
    /// response; then the oldest version is used.
    async fn ask_versions(&self) -> Result<ApiVersionsResponse, ClientError> {
        let request = ApiVersionsRequest {
            client_software_name: String::from(CLIENT_ID),
            client_software_version: String::from(env!("CARGO_PKG_VERSION")),
        };
        let newest = <ApiVersionsRequest as laminarmq_kafka::Message>::VERSIONS.max;
        let frame = self.exchange(CLIENT_ID, &request, newest).await?;
        // The response header of this API is the same in all versions, and so is the error code that follows it.
        let code = frame.get(4..6).map_or(0, |mut code| code.get_i16());
        let response = if ErrorCode(code) == ErrorCode::UNSUPPORTED_VERSION {
            let frame = self
                .exchange(CLIENT_ID, &ApiVersionsRequest::default(), 0)
                .await?;
            self.decode::<ApiVersionsRequest>(frame, 0)?
        } else {
            self.decode::<ApiVersionsRequest>(frame, newest)?
        };
        if response.error_code.is_none() {
            return Ok(response);
        }
        Err(ClientError::refused(
            format!("{} does not return its API versions", self.broker),
            response.error_code,
            None,
        ))
    }

    pub fn broker(&self) -> &BrokerAddress {
        &self.broker
    }

    pub fn versions(&self) -> &Versions {
        &self.versions
    }

    /// False after the connection was lost.
    pub(super) fn is_alive(&self) -> bool {
        self.lost.get().is_none() && !self.outgoing.is_closed()
    }

    /// Sends a request and waits for its response.
    pub async fn call<R: Request>(&self, request: &R) -> Result<R::Response, ClientError> {
        self.call_as(CLIENT_ID, request).await
    }

    /// As [`Self::call`], with another client id.
    pub(super) async fn call_as<R: Request>(
        &self,
        client_id: &str,
        request: &R,
    ) -> Result<R::Response, ClientError> {
        let version = self.versions.pick::<R>(&self.broker)?;
        let frame = self.exchange(client_id, request, version).await?;
        self.decode::<R>(frame, version)
    }

    /// Sends a request without a response.
    pub(super) async fn send_unanswered<R: Request>(&self, request: &R) -> Result<(), ClientError> {
        let version = self.versions.pick::<R>(&self.broker)?;
        let correlation_id = self.correlation_id();
        let pieces = encode_request(version, correlation_id, Some(CLIENT_ID), request)?;
        let outgoing = Outgoing {
            pieces,
            waiting: None,
        };
        self.outgoing.send(outgoing).await.map_err(|_| self.loss())
    }

    async fn exchange<R: Request>(
        &self,
        client_id: &str,
        request: &R,
        version: i16,
    ) -> Result<Bytes, ClientError> {
        let correlation_id = self.correlation_id();
        let pieces = encode_request(version, correlation_id, Some(client_id), request)?;
        let (answer, answered) = oneshot::channel();
        let outgoing = Outgoing {
            pieces,
            waiting: Some(Waiting {
                correlation_id,
                answer,
            }),
        };
        let exchange = async {
            self.outgoing
                .send(outgoing)
                .await
                .map_err(|_| self.loss())?;
            answered.await.map_err(|_| self.loss())
        };
        let after = if is_query(R::KEY) {
            self.query_timeout
        } else {
            self.request_timeout
        };
        timeout(after, exchange).await.unwrap_or_else(|_| {
            // Responses arrive in order, so all other callers are blocked too.
            self.give_up();
            Err(ClientError::Timeout {
                broker: self.broker.clone(),
                api: R::KEY,
                after,
            })
        })
    }

    /// Closes the connection. The next caller opens a new one, possibly to another broker.
    pub(super) fn give_up(&self) {
        let _ = self.lost.set(String::from("no response"));
        for task in &self.tasks {
            task.abort();
        }
    }

    fn decode<R: Request>(&self, frame: Bytes, version: i16) -> Result<R::Response, ClientError> {
        decode_response::<R>(frame, version)
            .map(|(_, response)| response)
            .map_err(|source| ClientError::Decode {
                broker: self.broker.clone(),
                source,
            })
    }

    fn correlation_id(&self) -> i32 {
        self.next_correlation_id.fetch_add(1, Ordering::Relaxed)
    }

    fn loss(&self) -> ClientError {
        let reason = self.lost.get().map_or("closed", String::as_str);
        ClientError::Lost {
            broker: self.broker.clone(),
            reason: reason.to_owned(),
        }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        for task in &self.tasks {
            task.abort();
        }
    }
}

/// Whether a broker responds immediately, without writing or waiting.
fn is_query(api: ApiKey) -> bool {
    matches!(
        api,
        ApiKey::ApiVersions
            | ApiKey::Metadata
            | ApiKey::DescribeCluster
            | ApiKey::DescribeConfigs
            | ApiKey::DescribeLogDirs
            | ApiKey::ListOffsets
            | ApiKey::ListGroups
            | ApiKey::DescribeGroups
            | ApiKey::OffsetFetch
    )
}

/// Writes frames until the connection is dropped or fails.
async fn write_all(
    mut stream: OwnedWriteHalf,
    mut outgoing: mpsc::Receiver<Outgoing>,
    waiting: mpsc::Sender<Waiting>,
    lost: Arc<OnceLock<String>>,
) {
    while let Some(Outgoing {
        pieces,
        waiting: caller,
    }) = outgoing.recv().await
    {
        if let Some(caller) = caller
            && waiting.send(caller).await.is_err()
        {
            return; // The reader ended and has told why.
        }
        if let Err(error) = write_pieces(&mut stream, pieces).await {
            let _ = lost.set(error.to_string());
            return;
        }
    }
}

/// Passes each response to the next waiting caller. When this returns, the channels of the remaining callers are
/// closed.
async fn answer_all(
    stream: OwnedReadHalf,
    mut waiting: mpsc::Receiver<Waiting>,
    lost: Arc<OnceLock<String>>,
) {
    let mut frames = FrameReader::new(BufReader::with_capacity(READ_BUFFER_BYTES, stream));
    let reason = loop {
        let frame = match frames.next().await {
            Ok(Some(frame)) => frame,
            Ok(None) => break String::from("closed by the broker"),
            Err(error) => break error.to_string(),
        };
        let Ok(caller) = waiting.try_recv() else {
            break String::from("a response without a request");
        };
        let Some(got) = frame.first_chunk().map(|id| i32::from_be_bytes(*id)) else {
            break String::from("a response without a correlation id");
        };
        if got != caller.correlation_id {
            let want = caller.correlation_id;
            break format!("a response to request {got} instead of {want}");
        }
        // A cancelled caller does not affect the connection.
        let _ = caller.answer.send(frame);
    };
    let _ = lost.set(reason);
}

#[cfg(test)]
#[path = "connection_tests.rs"]
mod tests;
