//! A connection to a broker, with pipelined requests.
//!
//! Kafka responds in the order of the requests, so a connection has two queues in the same order: frames to send, and
//! callers that wait for responses. Two tasks own the two halves of the socket. A caller may be cancelled at any time
//! without affecting the others. After any error (connection closed, frame too long, unexpected correlation id) the
//! whole connection is closed, and all callers receive the same reason.
//!
//! `waiting` is always a prefix of the sent requests: the caller is queued before its response can be read.

use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use crate::BrokerAddress;
use bytes::Bytes;
use laminarmq_admin::{Channel, Link, Reply, Versions};
use laminarmq_kafka::schema::Wire as _;
use laminarmq_kafka::{ApiKey, Request, decode_response, encode_request};
use laminarmq_security::{ReadHalf, WriteHalf};
use tokio::io::BufReader;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::timeout_at;

use super::frames::{FrameReader, write_pieces};
use super::session::{self, Session};
use super::{CLIENT_ID, ClientError, ClientOptions, Throttle, clock, transport};

/// Maximum number of requests that are queued or in flight; further callers wait.
const IN_FLIGHT_MAX: usize = 64;
/// Size of the read buffer; small responses share a read.
const READ_BUFFER_BYTES: usize = 64 * 1024;
/// A command that is throttled for this long would seem to hang.
const THROTTLE_REPORTED_MIN: Duration = Duration::from_secs(5);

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
    loss: Arc<Loss>,
    options: ClientOptions,
    throttle: Mutex<Throttle>,
    /// Until the first response, if there was no login.
    may_need_login: AtomicBool,
    /// A request without a response was sent, so the broker may throttle the connection without saying so.
    has_unanswered: AtomicBool,
    tasks: [JoinHandle<()>; 2],
}

/// The reason why a connection was lost. The first one stays.
#[derive(Debug)]
struct Loss {
    broker: BrokerAddress,
    error: OnceLock<ClientError>,
}

impl Loss {
    fn set(&self, error: ClientError) {
        let _ = self.error.set(error);
    }

    fn get(&self) -> ClientError {
        let known = self.error.get().cloned();
        known.unwrap_or_else(|| ClientError::lost(&self.broker, "closed"))
    }
}

impl Connection {
    pub(super) async fn open(
        broker: &BrokerAddress,
        options: &ClientOptions,
    ) -> Result<Self, ClientError> {
        let (opened, versions) = transport::open(broker, options).await?;
        let (read, stream) = opened.stream.into_split();
        let (outgoing, to_write) = mpsc::channel(IN_FLIGHT_MAX);
        let (waiting, to_answer) = mpsc::channel(IN_FLIGHT_MAX);
        let loss = Arc::new(Loss {
            broker: broker.clone(),
            error: OnceLock::new(),
        });
        let writer = Writer {
            stream,
            waiting,
            loss: Arc::clone(&loss),
        };
        let may_need_login = AtomicBool::new(opened.session.is_none());
        let tasks = [
            tokio::spawn(writer.write_all(to_write, opened.session)),
            tokio::spawn(answer_all(read, to_answer, Arc::clone(&loss))),
        ];
        Ok(Self {
            broker: broker.clone(),
            versions,
            outgoing,
            next_correlation_id: AtomicI32::new(1),
            loss,
            options: options.clone(),
            throttle: Mutex::default(),
            may_need_login,
            has_unanswered: AtomicBool::new(false),
            tasks,
        })
    }

    pub(super) async fn open_channel(
        broker: &BrokerAddress,
        options: &ClientOptions,
    ) -> Result<Channel, ClientError> {
        Ok(Channel::new(Arc::new(Self::open(broker, options).await?)))
    }

    pub fn broker(&self) -> &BrokerAddress {
        &self.broker
    }

    pub fn versions(&self) -> &Versions {
        &self.versions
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
        let correlation_id = self.next_correlation_id();
        let pieces = encode_request(version, correlation_id, Some(client_id), request)?;
        let frame = self.exchange(R::KEY, correlation_id, pieces).await?;
        let response = self.decode::<R>(frame, version)?;
        self.note_throttle(response.throttle_time_ms());
        Ok(response)
    }

    /// A broker that requires a login closes the connection at the first request that needs one.
    async fn explain(&self, error: ClientError) -> ClientError {
        if matches!(error, ClientError::Lost { .. }) && self.may_need_login.load(Ordering::Relaxed)
        {
            let missing = Box::pin(transport::missing_login(&self.broker, &self.options)).await;
            return missing.unwrap_or(error);
        }
        error
    }

    fn throttle(&self) -> MutexGuard<'_, Throttle> {
        self.throttle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends a request without a response.
    pub(super) async fn send_unanswered<R: Request>(&self, request: &R) -> Result<(), ClientError> {
        let version = self.versions.pick::<R>(&self.broker)?;
        let correlation_id = self.next_correlation_id();
        let pieces = encode_request(version, correlation_id, Some(CLIENT_ID), request)?;
        let outgoing = Outgoing {
            pieces,
            waiting: None,
        };
        self.has_unanswered.store(true, Ordering::Relaxed);
        self.outgoing
            .send(outgoing)
            .await
            .map_err(|_| self.loss.get())
    }

    /// Not generic, so that it is compiled once for all requests.
    async fn exchange(
        &self,
        api: ApiKey,
        correlation_id: i32,
        pieces: Vec<Bytes>,
    ) -> Result<Bytes, ClientError> {
        let frame = match self.exchange_in_time(api, correlation_id, pieces).await {
            Ok(frame) => frame,
            Err(error) => return Err(self.explain(error).await),
        };
        if api != ApiKey::ApiVersions {
            self.may_need_login.store(false, Ordering::Relaxed);
        }
        Ok(frame)
    }

    async fn exchange_in_time(
        &self,
        api: ApiKey,
        correlation_id: i32,
        pieces: Vec<Bytes>,
    ) -> Result<Bytes, ClientError> {
        let (answer, answered) = oneshot::channel();
        let outgoing = Outgoing {
            pieces,
            waiting: Some(Waiting {
                correlation_id,
                answer,
            }),
        };
        let mut exchange = pin!(async {
            let sent = self.outgoing.send(outgoing).await;
            sent.map_err(|_| self.loss.get())?;
            answered.await.map_err(|_| self.loss.get())
        });
        let after = if is_query(api) && !self.has_unanswered.load(Ordering::Relaxed) {
            self.options.query_timeout
        } else {
            self.options.request_timeout
        };
        let start = clock::now();
        // Responses to earlier requests may postpone the deadline.
        let deadline = || self.throttle().deadline(start, after);
        loop {
            let until = deadline();
            match timeout_at(until.into(), &mut exchange).await {
                Ok(result) => return result,
                Err(_) if deadline() > until => {}
                Err(_) => break,
            }
        }
        // Responses arrive in order, so all other callers are blocked too.
        self.give_up();
        Err(ClientError::Timeout {
            broker: self.broker.clone(),
            api,
            after,
        })
    }

    /// Closes the connection. The next caller opens a new one, possibly to another broker.
    pub(super) fn give_up(&self) {
        self.may_need_login.store(false, Ordering::Relaxed);
        self.loss
            .set(ClientError::lost(&self.broker, "no response"));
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
}

impl Link for Connection {
    fn broker(&self) -> &BrokerAddress {
        &self.broker
    }

    fn versions(&self) -> &Versions {
        &self.versions
    }

    fn client_id(&self) -> &'static str {
        CLIENT_ID
    }

    fn next_correlation_id(&self) -> i32 {
        self.next_correlation_id.fetch_add(1, Ordering::Relaxed)
    }

    fn send(&self, api: ApiKey, correlation_id: i32, frame: Vec<Bytes>) -> Reply<'_, Bytes> {
        Box::pin(self.exchange(api, correlation_id, frame))
    }

    fn note_throttle(&self, milliseconds: i32) {
        static IS_REPORTED: AtomicBool = AtomicBool::new(false);
        let mut throttle = self.throttle();
        throttle.extend(milliseconds);
        let remaining = throttle.remaining();
        if remaining >= THROTTLE_REPORTED_MIN && !IS_REPORTED.swap(true, Ordering::Relaxed) {
            let broker = &self.broker;
            let seconds = remaining.as_secs();
            tracing::warn!("a quota is exceeded: {broker} delays this client by {seconds} s");
        }
    }

    fn is_alive(&self) -> bool {
        self.loss.error.get().is_none() && !self.outgoing.is_closed()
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

/// The half of a connection that sends.
struct Writer {
    stream: WriteHalf,
    waiting: mpsc::Sender<Waiting>,
    loss: Arc<Loss>,
}

impl Writer {
    /// Writes frames until the connection is dropped or fails. Only this task can renew the session, since no other
    /// request may be sent during a login.
    async fn write_all(
        mut self,
        mut outgoing: mpsc::Receiver<Outgoing>,
        mut session: Option<Session>,
    ) {
        while let Some(next) = outgoing.recv().await {
            if let Some(session) = session.as_mut().filter(|it| it.is_due())
                && let Err(error) = self.renew(session).await
            {
                return self.loss.set(error);
            }
            if let Err(error) = self.write(next).await {
                return self.loss.set(error);
            }
        }
    }

    async fn write(&mut self, Outgoing { pieces, waiting }: Outgoing) -> Result<(), ClientError> {
        if let Some(caller) = waiting {
            let queued = self.waiting.send(caller).await;
            queued.map_err(|_| self.loss.get())?;
        }
        let written = write_pieces(&mut self.stream, pieces).await;
        written.map_err(|error| ClientError::broken(&self.loss.broker, &error))
    }

    /// The timeout of the caller whose request waits limits it.
    async fn renew(&mut self, session: &mut Session) -> Result<(), ClientError> {
        let secret = session.login.secret().await;
        let (mut dialog, first) = session.begin(&secret)?;
        let mut next = Some(first);
        while let Some(pieces) = next {
            let (answer, answered) = oneshot::channel();
            let waiting = Some(Waiting {
                correlation_id: session::CORRELATION_ID,
                answer,
            });
            self.write(Outgoing { pieces, waiting }).await?;
            next = dialog.step(answered.await.map_err(|_| self.loss.get())?)?;
        }
        Ok(())
    }
}

/// Passes each response to the next waiting caller. When this returns, the channels of the remaining callers are
/// closed.
async fn answer_all(stream: ReadHalf, mut waiting: mpsc::Receiver<Waiting>, loss: Arc<Loss>) {
    let mut frames = FrameReader::new(BufReader::with_capacity(READ_BUFFER_BYTES, stream));
    let reason = loop {
        let frame = match frames.next().await {
            Ok(Some(frame)) => frame,
            Ok(None) => break String::from("closed by the broker"),
            Err(error) => return loss.set(ClientError::broken(&loss.broker, &error)),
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
    loss.set(ClientError::lost(&loss.broker, reason));
}

#[cfg(test)]
#[path = "connection_tests.rs"]
mod tests;
