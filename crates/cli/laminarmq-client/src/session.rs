//! The requests of a login, without I/O: a handshake, then the messages of the mechanism.
//!
//! A broker may limit a session. The client then logs in again on the same connection, before its next request, so that
//! the requests keep their order.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use laminarmq_admin::Versions;
use laminarmq_kafka::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use laminarmq_kafka::{ApiKey, ErrorCode, Request, decode_response, encode_request};
use laminarmq_security::Secret;
use laminarmq_security::sasl::{self, Mechanism};

use crate::{BrokerAddress, CLIENT_ID, ClientError, Login, SecurityError, clock};

/// The first version after which the messages of the mechanism have request headers.
pub(crate) const HANDSHAKE_VERSION: i16 = 1;
/// Of all requests of a login, of which only one is in flight.
pub(crate) const CORRELATION_ID: i32 = i32::MAX;
/// A session is renewed after this part of its lifetime. The rest is for the requests in flight.
const RENEWAL_FRACTION: f64 = 0.7;

/// The login of one connection.
#[derive(Debug)]
pub(crate) struct Session {
    pub(crate) broker: BrokerAddress,
    pub(crate) login: Arc<Login>,
    mechanism: Mechanism,
    /// Of SaslAuthenticate.
    version: i16,
    /// `None`: the session does not end.
    renew_at: Option<Instant>,
}

/// A login in progress.
pub(crate) struct Dialog<'a> {
    session: &'a mut Session,
    client: sasl::Client,
    /// The first message of the mechanism, while the handshake is in flight.
    first: Option<Vec<u8>>,
}

impl Session {
    pub(crate) fn new(
        broker: &BrokerAddress,
        login: &Arc<Login>,
        versions: &Versions,
    ) -> Result<Self, ClientError> {
        let version = versions.pick::<SaslAuthenticateRequest>(broker);
        Ok(Self {
            broker: broker.clone(),
            login: Arc::clone(login),
            mechanism: login.mechanism(),
            version: version.map_err(|_| SecurityError::NoSasl.at(broker))?,
            renew_at: None,
        })
    }

    pub(crate) fn is_due(&self) -> bool {
        self.renew_at.is_some_and(|at| clock::now() >= at)
    }

    /// Also returns the first frame to send.
    pub(crate) fn begin(
        &mut self,
        secret: &Secret,
    ) -> Result<(Dialog<'_>, Vec<Bytes>), ClientError> {
        let user = self.login.user().unwrap_or_default();
        let (client, first) = sasl::Client::start(self.mechanism, user, secret);
        let frame = handshake(self.mechanism)?;
        let dialog = Dialog {
            client: client.with_cache(&self.login.salted),
            first: Some(first),
            session: self,
        };
        Ok((dialog, frame))
    }

    fn decode<R: Request>(&self, frame: Bytes, version: i16) -> Result<R::Response, ClientError> {
        let broker = || self.broker.clone();
        match decode_response::<R>(frame, version) {
            Ok((CORRELATION_ID, response)) => Ok(response),
            Ok((id, _)) => Err(ClientError::lost(
                &broker(),
                format!("a response to request {id} during a login"),
            )),
            Err(source) => Err(ClientError::Decode {
                broker: broker(),
                source,
            }),
        }
    }

    fn rejected(&self, reason: String) -> ClientError {
        let error = SecurityError::Rejected {
            user: self.login.user().map(String::from),
            mechanism: self.mechanism,
            reason,
        };
        error.at(&self.broker)
    }

    fn failed(&self, api: ApiKey, code: ErrorCode, message: Option<String>) -> ClientError {
        match code {
            ErrorCode::SASL_AUTHENTICATION_FAILED => {
                self.rejected(message.unwrap_or_else(|| code.to_string()))
            }
            ErrorCode::ILLEGAL_SASL_STATE if api == ApiKey::SaslHandshake => {
                SecurityError::NoSasl.at(&self.broker)
            }
            _ => ClientError::refused(format!("cannot log in to {}", self.broker), code, message),
        }
    }
}

impl Dialog<'_> {
    /// Takes a response without its length, and returns the next frame to send. `None`: the client is logged in.
    pub(crate) fn step(&mut self, frame: Bytes) -> Result<Option<Vec<Bytes>>, ClientError> {
        let next = match self.first.take() {
            Some(first) => self.check_handshake(frame).map(|()| Some(first))?,
            None => self.authenticate(frame)?,
        };
        let encode = |message: Vec<u8>| {
            let request = SaslAuthenticateRequest {
                auth_bytes: message.into(),
            };
            encode_request(
                self.session.version,
                CORRELATION_ID,
                Some(CLIENT_ID),
                &request,
            )
        };
        Ok(next.map(encode).transpose()?)
    }

    fn check_handshake(&self, frame: Bytes) -> Result<(), ClientError> {
        let session = &*self.session;
        let response = session.decode::<SaslHandshakeRequest>(frame, HANDSHAKE_VERSION)?;
        match response.error_code {
            ErrorCode::NONE => Ok(()),
            ErrorCode::UNSUPPORTED_SASL_MECHANISM => {
                let error = SecurityError::Mechanism {
                    wanted: session.mechanism,
                    offered: response.mechanisms,
                };
                Err(error.at(&session.broker))
            }
            code => Err(session.failed(ApiKey::SaslHandshake, code, None)),
        }
    }

    fn authenticate(&mut self, frame: Bytes) -> Result<Option<Vec<u8>>, ClientError> {
        let session = &mut *self.session;
        let response = session.decode::<SaslAuthenticateRequest>(frame, session.version)?;
        if !response.error_code.is_none() {
            let code = response.error_code;
            let message = response.error_message;
            return Err(session.failed(ApiKey::SaslAuthenticate, code, message));
        }
        let lifetime = u64::try_from(response.session_lifetime_ms).ok();
        let lifetime = lifetime.filter(|it| *it > 0).map(Duration::from_millis);
        session.renew_at =
            lifetime.and_then(|it| clock::now().checked_add(it.mul_f64(RENEWAL_FRACTION)));
        let next = self.client.step(&response.auth_bytes.0);
        next.map_err(|error| session.rejected(error.to_string()))
    }
}

pub(crate) fn handshake(mechanism: Mechanism) -> Result<Vec<Bytes>, ClientError> {
    let request = SaslHandshakeRequest {
        mechanism: mechanism.name().to_owned(),
    };
    Ok(encode_request(
        HANDSHAKE_VERSION,
        CORRELATION_ID,
        Some(CLIENT_ID),
        &request,
    )?)
}
