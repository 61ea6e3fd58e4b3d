//! A client connection. One task reads, decodes and starts the requests in order; another one writes the responses in
//! the same order.
//!
//! - At most `requests_in_flight` produce requests with one batch are pending, and as many others. At either limit, no more are read.
//! - Produce requests are read only as fast as they are acknowledged.
//! - A request holds its memory until it has run, and a batch until it is in the log.
//! - A request that must wait for its quota is not read before its turn.
//! - An invalid request closes its connection, after the responses to earlier requests were written.

use super::admission;
use super::batches::Batches;
use super::frame::{Frame, FrameError, FrameReader};
use super::login::LoginEnd;
use super::login::pending::Established;
use super::login::session::Session;
use super::outgoing::{Received, WriteError};
use super::pacing::Pacing;
use super::writer::{self, Queued, Work};
use crate::handlers::lists::{self, RequestError};
use crate::handlers::{
    self, Answer, FrameMemory, HeaderCheck, Peer, ShareConnection, Started, forwarding,
};
use bytes::Bytes;
use futures_util::stream::{FuturesUnordered, StreamExt};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::base::movable::Movable;
use laminarmq_broker_node::base::supervisor::propagate;
use laminarmq_broker_node::cluster::control;
use laminarmq_broker_node::limits::security::logins::DELETED_USER_DRAIN;
use laminarmq_broker_node::metrics::Moment;
use laminarmq_broker_node::net::{Activity, Opening};
use laminarmq_broker_services::security::logins::{self, Ending, Identity};
use laminarmq_broker_services::security::throttles;
use laminarmq_broker_services::{Caller, NodeContext, Origin, RequestContext, respond_to_control};
use laminarmq_kafka::frame::LEN_BYTES;
use laminarmq_kafka::single_produce::SingleProduce;
use laminarmq_kafka::{ApiKey, DecodeError, Reader, RequestHeader};
use laminarmq_security::ReadHalf;
use laminarmq_types::access::Principal;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};
use tokio::task::{AbortHandle, JoinError};

/// Why the broker closed a connection.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CloseReason {
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error(transparent)]
    Request(#[from] RequestError),
    #[error("unsupported version {version} of {api}")]
    Version { api: ApiKey, version: i16 },
    #[error("cannot use the socket: {0}")]
    Socket(#[from] io::Error),
    #[error(transparent)]
    Answer(#[from] WriteError),
    #[error(transparent)]
    Login(#[from] LoginEnd),
}

impl From<DecodeError> for CloseReason {
    fn from(error: DecodeError) -> Self {
        Self::Request(error.into())
    }
}

impl CloseReason {
    /// The `reason` label of `laminarmq_connections_closed_total`.
    pub(super) fn word(&self) -> &'static str {
        match self {
            Self::Frame(error) => error.word(),
            Self::Request(_) => "bad_request",
            Self::Version { .. } => "unsupported_version",
            Self::Socket(_) => "socket",
            Self::Answer(error) => error.word(),
            Self::Login(end) => end.word(),
        }
    }

    fn ending(&self) -> Option<Ending> {
        match self {
            Self::Login(LoginEnd::Ended(it))
            | Self::Answer(WriteError::Login(LoginEnd::Ended(it))) => Some(*it),
            _ => None,
        }
    }
}

pub(super) async fn serve(
    Established { stream, proof }: Established,
    context: Arc<NodeContext>,
    activity: Arc<Activity>,
    shares: Arc<ShareConnection>,
) -> Result<(), CloseReason> {
    let remote = stream.socket().peer_addr()?;
    let local = stream.socket().local_addr()?;
    let time = context.env.monotonic();
    activity.client.record_opening(Opening {
        remote,
        local,
        time,
    });
    let (read, write) = stream.into_split();
    let (queue, queued) = mpsc::channel(context.config.limits.requests_in_flight);
    let (hangup, gone) = watch::channel(false);
    let (request_pending, is_pending) = watch::channel(false);
    let session = proof.as_ref().and_then(Session::of);
    let identity = proof.as_ref().map(|it| &it.identity);
    let peer = Peer {
        caller: Caller {
            principal: identity.map_or(Principal::Anonymous, |it| it.principal.clone()),
            origin: Origin::Listener { remote, local },
        },
        gone,
        request_pending: is_pending,
        meter: Arc::default(),
        fetch_session: Arc::default(),
        shares: Some(shares),
        leader_patience: Arc::default(),
        accounts: context.budgets.open(Some(&activity)),
        activity,
    };
    let writer = tokio::spawn(Movable::new(writer::run(
        write,
        queued,
        Arc::clone(&context),
        peer.clone(),
        request_pending,
        session.as_ref().map(Session::end),
    )));
    let _writer = AbortOnDrop(writer.abort_handle());
    let serving = async {
        let reading = read_requests(read, queue, &context, &peer, identity, session).await;
        // Cancels fetches that wait for data on behalf of this client.
        let _ = hangup.send(true);
        let writing = outcome(writer.await);
        reading?;
        Ok(writing?)
    };
    // The reader stops by itself, so that a user who deletes itself gets the response. But it may be waiting for the client.
    let overdue = async {
        let ending = revoked(&context, identity).await;
        pause(DELETED_USER_DRAIN).await;
        ending
    };
    let served = tokio::select! { biased; ending = overdue => Err(LoginEnd::from(ending).into()),
    served = serving => served, };
    if let Some(ending) = served.as_ref().err().and_then(CloseReason::ending) {
        ending.report(&context, &peer.caller);
    }
    served
}

async fn revoked(node: &NodeContext, identity: Option<&Identity>) -> Ending {
    match identity {
        Some(identity) => logins::revoked(node, identity).await,
        None => std::future::pending().await,
    }
}

/// Ends the writer, which has one half of the socket, when the connection is cancelled.
struct AbortOnDrop(AbortHandle);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Returns the result of the writer task, which a runtime that shuts down may have cancelled. Its panic is propagated.
fn outcome(joined: Result<Result<(), WriteError>, JoinError>) -> Result<(), WriteError> {
    propagate(joined).unwrap_or(Ok(()))
}

/// Reads requests until the client disconnects or sends invalid data, or the broker stops.
async fn read_requests(
    socket: ReadHalf,
    queue: mpsc::Sender<Queued>,
    context: &Arc<NodeContext>,
    peer: &Peer,
    identity: Option<&Identity>,
    mut session: Option<Session>,
) -> Result<(), CloseReason> {
    let limits = &context.config.limits;
    let account = peer.accounts.requests.clone();
    let frames = FrameReader::new(socket, limits.frame_bytes, limits.idle, account);
    let mut frames = frames.counting(Arc::clone(&peer.activity));
    let mut pacing = Pacing::new();
    let mut batches = Batches::new(context, &queue);
    let mut end = pin!(polled_if_woken(end_of_reading(context, &queue, identity)));
    // Checks for shutdown, reads the clock and wakes the shards once per read from the socket, not once per frame.
    loop {
        let first = tokio::select! {
            biased;
            end = &mut end => return end,
            frame = admission::next_frame(&mut frames, context, peer, &queue) => frame?,
        };
        let Some((mut frame, is_alone)) = first else {
            return Ok(());
        };
        let arrived = context.metrics.now();
        batches.begin(is_alone);
        loop {
            let bytes = frame.bytes.len();
            let is_of_login = (session.as_ref()).map_or(Ok(false), |it| it.takes(&frame.bytes));
            let mut api = ApiKey::Produce;
            if matches!(is_of_login, Ok(false))
                && let Some(request) = SingleProduce::parse(&frame.bytes)
            {
                let (of_client, batch) =
                    batches.receive(peer, (&frame.bytes, frame.memory), &request);
                if throttles::is_on(context) {
                    Box::pin(batches.run.add_metered(of_client, peer, request, batch)).await;
                } else if let Some(rest) = batches.run.add(of_client, request, batch) {
                    batches.pending.complete(rest, arrived).await;
                }
            } else {
                if !batches.pass_on(arrived).await {
                    return Ok(());
                }
                let login = if is_of_login? { session.as_mut() } else { None };
                // Boxed, so that each connection does not hold the state of the largest handler.
                let starting =
                    Box::pin(start(context, peer, (frame.into(), arrived), login, &queue));
                let Some(started) = starting.await? else {
                    return Ok(());
                };
                api = started;
            }
            let is_paced = pacing.count(api, bytes);
            if (is_paced || batches.is_full()) && !batches.pass_on(arrived).await {
                return Ok(());
            }
            if is_paced {
                tokio::select! {
                    biased;
                    () = pacing.wait(&context.env, &queue, arrived) => {}
                    end = &mut end => return end,
                }
            }
            let Some(next) = (!throttles::is_on(context))
                .then(|| frames.ready())
                .flatten()
            else {
                break;
            };
            frame = next;
        }
        if !batches.pass_on(arrived).await {
            return Ok(());
        }
    }
}

/// A task polls all of its futures whenever one of them wakes it. This spares one that is costly to poll, and rarely ready.
async fn polled_if_woken<F: Future>(future: F) -> F::Output {
    let output = FuturesUnordered::from_iter([future]).next().await;
    output.expect("the set has a future")
}

/// Waits until the broker stops, the writer ends, or the login is revoked.
async fn end_of_reading(
    context: &Arc<NodeContext>,
    queue: &mpsc::Sender<Queued>,
    identity: Option<&Identity>,
) -> Result<(), CloseReason> {
    let mut stopping = context.stopping.clone();
    tokio::select! {
        _ = stopping.wait_for(|stop| *stop) => Ok(()),
        () = queue.closed() => Ok(()),
        ending = revoked(context, identity) => Err(LoginEnd::from(ending).into()),
    }
}

/// Decodes any other request, starts it, and queues it for the writer. `login` is set if the request renews that. `None`: the writer has ended.
async fn start(
    context: &NodeContext,
    peer: &Peer,
    (Frame { bytes, memory }, arrived): (Frame, Moment),
    mut login: Option<&mut Session>,
    queue: &mpsc::Sender<Queued>,
) -> Result<Option<ApiKey>, CloseReason> {
    let (api, work) = match &mut login {
        Some(session) => {
            let (api, response) = Box::pin(session.renew(context, peer, bytes)).await?;
            (api, Work::Other(Box::new(Answer::from(response).into())))
        }
        None => start_other(context, peer, bytes, FrameMemory::reserved(memory)).await?,
    };
    let has_large_response = work.holds_response();
    let request = Received { api, arrived };
    if !(Queued { work, request }).send_to(queue).await {
        return Ok(None);
    }
    login.map_or(Ok(()), Session::check)?;
    if has_large_response {
        peer.accounts.responses.wait_below_limit().await;
    }
    Ok(Some(api))
}

async fn start_other(
    context: &NodeContext,
    peer: &Peer,
    frame: Bytes,
    mut memory: FrameMemory,
) -> Result<(ApiKey, Work), CloseReason> {
    (peer.activity.client).record_received((LEN_BYTES + frame.len()) as u64);
    if frame.starts_with(control::MAGIC) {
        let context = RequestContext::new(context, &peer.caller).with_client(&peer.activity.client);
        let answer = Answer::from(vec![respond_to_control(context, &frame).await]).charged_to(peer);
        // Not one of the APIs that the metrics count.
        return Ok((ApiKey::Envelope, Work::Other(Box::new(answer.into()))));
    }
    let mut reader = Reader::new(frame.clone());
    let header = RequestHeader::decode(&mut reader)?;
    peer.activity.client.record_id(header.client_id.as_deref());
    let api = header.api_key;
    context.metrics.requests.received(api);
    let started = match handlers::check_header(&header, &reader) {
        HeaderCheck::Served => {
            let responses = &peer.accounts.responses;
            let request =
                lists::decode(context, &header, &mut reader, &mut memory, responses).await?;
            let of_client = RequestContext::new(context, &peer.caller);
            match forwarding::forward(of_client, &request, frame).await {
                Some(answer) => Started::from(answer.charged_to(peer)),
                None => handlers::start(context, peer, header, request, memory).await,
            }
        }
        HeaderCheck::Answer(answer) => Started::from(answer),
        HeaderCheck::Close => return Err(not_served(&header)),
    };
    Ok((api, Work::Other(Box::new(started))))
}

fn not_served(header: &RequestHeader) -> CloseReason {
    CloseReason::Version {
        api: header.api_key,
        version: header.api_version,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn cancelled_writer_is_no_error() {
        let writer = tokio::spawn(std::future::pending());
        writer.abort();
        let joined = writer.await;
        assert!(joined.is_err());
        assert!(outcome(joined).is_ok());
        let failed = outcome(Ok(Err(WriteError::Stalled)));
        assert!(matches!(failed, Err(WriteError::Stalled)));
    }

    #[tokio::test]
    #[should_panic(expected = "as it was")]
    async fn writer_panic_is_propagated() {
        let _ = outcome(tokio::spawn(async { panic!("as it was") }).await);
    }
}
