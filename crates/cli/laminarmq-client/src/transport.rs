//! Opens connections to brokers. Whatever must happen before the first request belongs here, so that it applies to the
//! asynchronous connections and to the [blocking](crate::blocking) ones.
//!
//! A broker that expects another protocol just closes the connection. A second connection then finds out which one it
//! expects, for the error message alone: it carries neither credentials nor a request of the caller.

use std::time::Duration;

use bytes::{Buf as _, Bytes};
use laminarmq_admin::Versions;
use laminarmq_kafka::messages::{ApiVersionsRequest, SaslHandshakeRequest};
use laminarmq_kafka::{ErrorCode, Message, decode_response, encode_request};
use laminarmq_security::Stream;
use laminarmq_security::sasl::Mechanism;
use laminarmq_security::sasl::scram::Hash;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::frames::{FrameReader, write_pieces};
use crate::session::{self, Session};
use crate::{BrokerAddress, CLIENT_ID, ClientError, ClientOptions, SecurityError};

/// Time for a second connection that finds out why the first one was closed.
const DIAGNOSIS_WAIT_MAX: Duration = Duration::from_secs(2);

/// A connection that is ready for requests.
pub(crate) struct Opened {
    pub(crate) stream: Stream,
    pub(crate) session: Option<Session>,
}

/// A connection with one request at a time.
struct Line<'a> {
    broker: &'a BrokerAddress,
    stream: Stream,
}

/// Connects, requests the supported API versions, and logs in. The kernel accepts connections of a process that hangs, so
/// only the response shows that the broker is alive.
pub(crate) async fn open(
    broker: &BrokerAddress,
    options: &ClientOptions,
) -> Result<(Opened, Versions), ClientError> {
    let opened = open_once(broker, options).await;
    let security = &options.security;
    if let (Err(ClientError::Security { error, .. }), Some(login)) = (&opened, &security.login)
        && let SecurityError::Mechanism { offered, .. } = &**error
        && login.fall_back(offered, security.is_verified())
    {
        // A broker closes the connection after a failed handshake.
        return open_once(broker, options).await;
    }
    opened
}

/// As [`open`], but sends nothing unless it has to log in: the peer may be no broker.
pub(crate) async fn open_silently(
    broker: &BrokerAddress,
    options: &ClientOptions,
) -> Result<Opened, ClientError> {
    if options.security.login.is_some() {
        return Ok(open(broker, options).await?.0);
    }
    let line = within(broker, options.connect_timeout, Line::dial(broker, options)).await?;
    Ok(Opened {
        stream: line.stream,
        session: None,
    })
}

async fn open_once(
    broker: &BrokerAddress,
    options: &ClientOptions,
) -> Result<(Opened, Versions), ClientError> {
    let greeting = async {
        let mut line = Line::dial(broker, options).await?;
        let versions = line.ask_versions().await?;
        Ok((line, versions))
    };
    let greeted = within(broker, options.connect_timeout, greeting).await;
    let (mut line, versions) = greeted.map_err(ClientError::before_first_response)?;
    let login = options.security.login.as_ref();
    let session = login.map(|login| Session::new(broker, login, &versions));
    let mut session = session.transpose()?;
    if let Some(session) = &mut session {
        // Brokers delay the response to a wrong password.
        within(broker, options.request_timeout, line.log_in(session)).await?;
    }
    let stream = line.stream;
    Ok((Opened { stream, session }, versions))
}

/// A connection for requests outside of Kafka's protocol, whose responses have no correlation id.
pub struct FrameConnection {
    broker: BrokerAddress,
    opened: Opened,
}

impl FrameConnection {
    pub async fn open(
        broker: &BrokerAddress,
        options: &ClientOptions,
    ) -> Result<Self, ClientError> {
        Ok(Self {
            broker: broker.clone(),
            opened: open_silently(broker, options).await?,
        })
    }

    pub fn broker(&self) -> &BrokerAddress {
        &self.broker
    }

    /// Sends a frame with its length, and returns the next frame without its length. The connection is returned only with a
    /// response, so that a late one cannot be taken for that of another request.
    pub async fn exchange(
        self,
        frame: Bytes,
        patience: Duration,
    ) -> Result<(Self, Bytes), ClientError> {
        let Self { broker, opened } = self;
        let Opened {
            stream,
            mut session,
        } = opened;
        let mut line = Line {
            broker: &broker,
            stream,
        };
        let exchanging = async {
            if let Some(session) = session.as_mut().filter(|session| session.is_due()) {
                line.log_in(session).await?;
            }
            line.exchange(vec![frame]).await
        };
        let response = within(&broker, patience, exchanging).await?;
        let opened = Opened {
            stream: line.stream,
            session,
        };
        Ok((Self { broker, opened }, response))
    }
}

/// Returns the error for a broker that takes logins, after it has closed a connection without one.
pub(crate) async fn missing_login(
    broker: &BrokerAddress,
    options: &ClientOptions,
) -> Option<ClientError> {
    let asking = async {
        let request = session::handshake(Mechanism::Scram(Hash::Sha512))?;
        Line::dial(broker, options).await?.exchange(request).await
    };
    let frame = within(broker, DIAGNOSIS_WAIT_MAX, asking).await.ok()?;
    let (_, response) =
        decode_response::<SaslHandshakeRequest>(frame, session::HANDSHAKE_VERSION).ok()?;
    let offered = Some(response.mechanisms).filter(|it| !it.is_empty())?;
    Some(SecurityError::NeedsLogin { offered }.at(broker))
}

async fn speaks_plaintext(broker: &BrokerAddress) -> bool {
    let asking = async {
        let stream = Stream::Plain(connect(broker).await?);
        Line { broker, stream }.ask_versions().await
    };
    within(broker, DIAGNOSIS_WAIT_MAX, asking).await.is_ok()
}

async fn connect(broker: &BrokerAddress) -> Result<TcpStream, ClientError> {
    let connected = TcpStream::connect((broker.host.as_str(), broker.port)).await;
    // Requests are written completely; Nagle's algorithm would only delay them.
    let connected = connected.and_then(|stream| stream.set_nodelay(true).map(|()| stream));
    connected.map_err(|error| ClientError::unreachable(broker, &error))
}

async fn within<T>(
    broker: &BrokerAddress,
    patience: Duration,
    work: impl Future<Output = Result<T, ClientError>>,
) -> Result<T, ClientError> {
    // Boxed, because the state of a handshake would be a part of every future that may connect.
    timeout(patience, Box::pin(work)).await.unwrap_or_else(|_| {
        Err(ClientError::Unreachable {
            broker: broker.clone(),
            kind: std::io::ErrorKind::TimedOut,
            reason: format!("no response within {} s", patience.as_secs()),
        })
    })
}

impl<'a> Line<'a> {
    async fn dial(broker: &'a BrokerAddress, options: &ClientOptions) -> Result<Self, ClientError> {
        let socket = connect(broker).await?;
        let Some(tls) = &options.security.tls else {
            let stream = Stream::Plain(socket);
            return Ok(Self { broker, stream });
        };
        let error = match tls.connect(&broker.host, socket).await {
            Ok(stream) => return Ok(Self { broker, stream }),
            Err(error) => error,
        };
        if !error.is_transient() {
            return Err(SecurityError::Tls(error).at(broker));
        }
        Err(if speaks_plaintext(broker).await {
            SecurityError::NoTls.at(broker)
        } else {
            ClientError::lost(broker, error.to_string())
        })
    }

    async fn exchange(&mut self, request: Vec<Bytes>) -> Result<Bytes, ClientError> {
        let broker = self.broker;
        // After a failed write, the reason of the broker may still be there to read.
        let written = write_pieces(&mut self.stream, request).await;
        match FrameReader::new(&mut self.stream).next().await {
            Ok(Some(frame)) => Ok(frame),
            Ok(None) if written.is_ok() => Err(ClientError::lost(broker, "closed by the broker")),
            Ok(None) => Err(ClientError::lost(broker, "reset by the broker")),
            Err(error) => Err(ClientError::broken(broker, &error)),
        }
    }

    /// Requests the supported API versions, in the newest request version. An old broker rejects it with a version 0
    /// response; then the oldest version is used.
    async fn ask_versions(&mut self) -> Result<Versions, ClientError> {
        let request = ApiVersionsRequest {
            client_software_name: String::from(CLIENT_ID),
            client_software_version: String::from(env!("CARGO_PKG_VERSION")),
        };
        let mut version = ApiVersionsRequest::VERSIONS.max;
        let request = encode_request(version, 0, Some(CLIENT_ID), &request)?;
        let mut frame = self.exchange(request).await?;
        // The response header of this API is the same in all versions, and so is the error code that follows it.
        let code = frame.get(4..6).map_or(0, |mut code| code.get_i16());
        if ErrorCode(code) == ErrorCode::UNSUPPORTED_VERSION {
            version = 0;
            let request = encode_request(0, 0, Some(CLIENT_ID), &ApiVersionsRequest::default())?;
            frame = self.exchange(request).await?;
        }
        let broker = self.broker.clone();
        match decode_response::<ApiVersionsRequest>(frame, version) {
            Ok((0, response)) if response.error_code.is_none() => Ok(Versions::of(&response)),
            Ok((0, response)) => {
                let what = format!("{broker} does not return its API versions");
                Err(ClientError::refused(what, response.error_code, None))
            }
            Ok((id, _)) => {
                let reason = format!("a response to request {id} instead of 0");
                Err(ClientError::lost(&broker, reason))
            }
            Err(source) => Err(ClientError::Decode { broker, source }),
        }
    }

    async fn log_in(&mut self, session: &mut Session) -> Result<(), ClientError> {
        let secret = session.login.secret().await;
        let (mut dialog, mut request) = session.begin(&secret)?;
        while let Some(next) = dialog.step(self.exchange(request).await?)? {
            request = next;
        }
        Ok(())
    }
}
