//! The frames of a login, without I/O.
//!
//! ```text
//! ApiVersions..  SaslHandshake v1  SaslAuthenticate..
//! ApiVersions..  SaslHandshake v0  messages without headers..
//! ```
//!
//! Any other frame ends the connection, and its body is not decoded.

use bytes::Bytes;
use laminarmq_broker_node::limits::security::logins::LOGIN_FRAME_BYTES_MAX;
use laminarmq_kafka::api::supported_range;
use laminarmq_kafka::messages::{
    ApiVersionsRequest, SaslAuthenticateResponse, SaslHandshakeResponse,
};
use laminarmq_kafka::{
    AnyRequest, ApiKey, DecodeError, EncodeError, ErrorCode, Reader, RequestHeader, encode_response,
};
use laminarmq_security::sasl::{Mechanism, oauth_bearer};
use laminarmq_types::time::millis;
use std::time::Duration;

const NOT_LOGGED_IN: &str =
    "this listener needs a login; set security.protocol and the SASL settings of the client";

#[derive(Debug)]
pub struct Exchange {
    mechanisms: Vec<Mechanism>,
    selected: Option<(Mechanism, Framing)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Framing {
    Requests,
    Bare,
}

#[derive(Debug)]
pub enum Step {
    /// The request is empty if its version is not supported.
    Versions(RequestHeader, ApiVersionsRequest),
    /// The response to a handshake.
    Selected(Vec<Bytes>),
    /// A message of the mechanism.
    Message(Mechanism, Bytes, Reply),
    /// The last response of the connection.
    Refused(Vec<Bytes>, Violation),
}

/// Encodes the response to a message of the mechanism. It has the header of the request, if that had one.
#[derive(Debug)]
pub struct Reply(Option<RequestHeader>);

#[derive(Debug, thiserror::Error)]
pub enum Violation {
    #[error("a frame of {0} bytes before the login; {NOT_LOGGED_IN}")]
    Length(usize),
    #[error("an invalid request before the login ({0}); {NOT_LOGGED_IN}")]
    Request(#[from] DecodeError),
    #[error("version {1} of {0} before the login; {NOT_LOGGED_IN}")]
    Api(ApiKey, i16),
    #[error("the client asks for the SASL mechanism {0:?}, which is not enabled")]
    Mechanism(String),
    #[error("{0} out of order during the login")]
    Order(ApiKey),
    #[error("cannot encode the response: {0}")]
    Encode(#[from] EncodeError),
}

impl Exchange {
    pub fn new(mechanisms: Vec<Mechanism>) -> Self {
        Self {
            mechanisms,
            selected: None,
        }
    }

    pub(super) fn check_length(length: usize) -> Result<(), Violation> {
        if length <= LOGIN_FRAME_BYTES_MAX as usize {
            Ok(())
        } else {
            Err(Violation::Length(length))
        }
    }

    /// Takes a frame without its length. Also returns its header, if it has one.
    pub fn step(&mut self, frame: Bytes) -> Result<(Option<RequestHeader>, Step), Violation> {
        Self::check_length(frame.len())?;
        if let Some((mechanism, Framing::Bare)) = self.selected {
            return Ok((None, Step::Message(mechanism, frame, Reply(None))));
        }
        let mut reader = Reader::new(frame);
        let header = RequestHeader::decode(&mut reader)?;
        let api = header.api_key;
        let version = header.api_version;
        let is_served = supported_range(api).is_some_and(|range| range.serves(version));
        let request = match api {
            ApiKey::ApiVersions if !is_served => AnyRequest::ApiVersions(Default::default()),
            ApiKey::ApiVersions | ApiKey::SaslHandshake | ApiKey::SaslAuthenticate if is_served => {
                AnyRequest::decode(&header, &mut reader)?
            }
            _ => return Err(Violation::Api(api, version)),
        };
        let step = match (request, self.selected) {
            (AnyRequest::ApiVersions(request), None) => Step::Versions(header.clone(), request),
            (AnyRequest::SaslHandshake(request), _) => self.select(&header, &request.mechanism)?,
            (AnyRequest::SaslAuthenticate(request), Some((mechanism, _))) => {
                Step::Message(mechanism, request.auth_bytes.0, Reply(Some(header.clone())))
            }
            (AnyRequest::SaslAuthenticate(_), None) => {
                let message = "SaslAuthenticate request received before a SaslHandshake request";
                let response = error(&header, ErrorCode::ILLEGAL_SASL_STATE, message)?;
                Step::Refused(response, Violation::Order(api))
            }
            _ => return Err(Violation::Order(api)),
        };
        Ok((Some(header), step))
    }

    fn select(&mut self, header: &RequestHeader, name: &str) -> Result<Step, EncodeError> {
        let respond = |error_code| {
            let response = SaslHandshakeResponse {
                error_code,
                mechanisms: self.mechanisms.iter().map(Mechanism::to_string).collect(),
            };
            encode_response(header, &response)
        };
        if self.selected.is_some() {
            let response = respond(ErrorCode::ILLEGAL_SASL_STATE)?;
            return Ok(Step::Refused(response, Violation::Order(header.api_key)));
        }
        let enabled = Mechanism::from_name(name).filter(|it| self.mechanisms.contains(it));
        let Some(mechanism) = enabled else {
            let response = respond(ErrorCode::UNSUPPORTED_SASL_MECHANISM)?;
            // The names of mechanisms have at most 20 characters.
            let violation = Violation::Mechanism(name.chars().take(20).collect());
            return Ok(Step::Refused(response, violation));
        };
        let response = respond(ErrorCode::NONE)?;
        self.selected = Some(match header.api_version {
            0 => (mechanism, Framing::Bare),
            _ => (mechanism, Framing::Requests),
        });
        Ok(Step::Selected(response))
    }
}

impl Reply {
    pub(crate) fn message(
        &self,
        message: Vec<u8>,
        lifetime: Option<Duration>,
    ) -> Result<Vec<Bytes>, EncodeError> {
        let Some(header) = &self.0 else {
            let length = u32::try_from(message.len()).expect("the broker's messages are short");
            return Ok(vec![[&length.to_be_bytes()[..], &message].concat().into()]);
        };
        let response = SaslAuthenticateResponse {
            error_code: ErrorCode::NONE,
            error_message: None,
            auth_bytes: message.into(),
            session_lifetime_ms: lifetime.map_or(0, |it| millis(it).cast_signed()),
        };
        encode_response(header, &response)
    }

    /// With Kafka's texts. Without headers there is no way to send an error.
    pub(crate) fn rejection(&self, mechanism: Mechanism) -> Result<Vec<Bytes>, EncodeError> {
        let message = match mechanism {
            Mechanism::Plain => "Authentication failed: Invalid username or password",
            Mechanism::OAuthBearer => oauth_bearer::INVALID_TOKEN,
            Mechanism::Scram(_) => &format!(
                "Authentication failed during authentication due to invalid credentials with SASL mechanism {mechanism}"
            ),
        };
        self.failure(message)
    }

    pub(crate) fn failure(&self, message: &str) -> Result<Vec<Bytes>, EncodeError> {
        match &self.0 {
            Some(header) => error(header, ErrorCode::SASL_AUTHENTICATION_FAILED, message),
            None => Ok(Vec::new()),
        }
    }
}

fn error(
    header: &RequestHeader,
    error_code: ErrorCode,
    message: &str,
) -> Result<Vec<Bytes>, EncodeError> {
    let response = SaslAuthenticateResponse {
        error_code,
        error_message: Some(message.to_owned()),
        ..SaslAuthenticateResponse::default()
    };
    encode_response(header, &response)
}
