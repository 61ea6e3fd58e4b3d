//! TLS and logins of the [fake broker](super::fake_broker). Like Kafka, it closes a connection without a valid session.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use laminarmq_kafka::messages::{SaslAuthenticateResponse, SaslHandshakeResponse};
use laminarmq_kafka::{AnyRequest, ErrorCode, RequestHeader, encode_response};
use laminarmq_security::sasl::scram::{ClientFirst, Credential, ITERATIONS_MIN, Server};
use laminarmq_security::sasl::{Mechanism, oauth_bearer, plain};
use laminarmq_security::tls::testing::Ca;
use laminarmq_security::tls::{Acceptor, ClientAuth, Clock, Content, Identity};

use crate::clock;

/// The default has neither TLS nor logins.
#[derive(Debug, Clone, Default)]
pub(crate) struct Guard {
    pub(crate) tls: Option<Acceptor>,
    pub(crate) mechanisms: Vec<Mechanism>,
    /// The password of any user, and the only valid token.
    pub(crate) secret: String,
    pub(crate) lifetime: Option<Duration>,
    /// The mechanism of each successful login.
    pub(crate) logins: Vec<Mechanism>,
}

pub(crate) fn acceptor(ca: &Ca) -> Acceptor {
    let (issued, now) = (ca.server(&["127.0.0.1"]), || clock::wall_ms() / 1000);
    let [cert, key] = [issued.cert, issued.key].map(|it| Content::new("test", it.as_bytes()));
    let identity = Identity::new(&cert, &key, now()).expect("a valid pair");
    Acceptor::new(&identity, ClientAuth::None, None, Clock(Arc::new(now)))
        .expect("no client CA is needed")
}

/// The login of one connection.
#[derive(Default)]
pub(crate) struct Gate {
    mechanism: Option<Mechanism>,
    scram: Option<Server>,
    since: Option<Instant>,
}

pub(crate) enum Verdict {
    Serve,
    Respond(Vec<Bytes>),
    Close,
}

impl Verdict {
    pub(crate) fn into_response(self) -> Vec<Bytes> {
        match self {
            Self::Respond(response) => response,
            Self::Serve | Self::Close => Vec::new(),
        }
    }
}

impl Gate {
    pub(crate) fn check(
        &mut self,
        guard: &mut Guard,
        header: &RequestHeader,
        request: &AnyRequest,
    ) -> Verdict {
        let is_valid = |since| guard.lifetime.is_none_or(|it| clock::now() < since + it);
        let response = match request {
            AnyRequest::SaslHandshake(request) => {
                encode_response(header, &self.handshake(guard, &request.mechanism))
            }
            AnyRequest::SaslAuthenticate(request) => {
                encode_response(header, &self.authenticate(guard, &request.auth_bytes.0))
            }
            AnyRequest::ApiVersions(_) if self.since.is_none() => return Verdict::Serve,
            _ if guard.mechanisms.is_empty() || self.since.is_some_and(is_valid) => {
                return Verdict::Serve;
            }
            _ => return Verdict::Close,
        };
        Verdict::Respond(response.expect("a version of ours"))
    }

    fn handshake(&mut self, guard: &Guard, name: &str) -> SaslHandshakeResponse {
        *self = Self::default();
        self.mechanism = Mechanism::from_name(name).filter(|it| guard.mechanisms.contains(it));
        SaslHandshakeResponse {
            error_code: match self.mechanism {
                Some(_) => ErrorCode::NONE,
                None if guard.mechanisms.is_empty() => ErrorCode::ILLEGAL_SASL_STATE,
                None => ErrorCode::UNSUPPORTED_SASL_MECHANISM,
            },
            mechanisms: guard.mechanisms.iter().map(ToString::to_string).collect(),
        }
    }

    fn authenticate(&mut self, guard: &mut Guard, message: &[u8]) -> SaslAuthenticateResponse {
        let mechanism = self.mechanism.expect("a handshake comes first");
        let mut response = SaslAuthenticateResponse::default();
        let if_known =
            |secret: laminarmq_security::Secret| (secret.expose() == guard.secret).then(Vec::new);
        let last = match (mechanism, self.scram.take()) {
            (Mechanism::Plain, _) => if_known(plain::decode(message).expect("valid").password),
            (Mechanism::OAuthBearer, _) => {
                if_known(oauth_bearer::decode(message).expect("valid").token)
            }
            (Mechanism::Scram(_), Some(server)) => server.finish(message).ok(),
            (Mechanism::Scram(hash), None) => {
                let credential = Credential::from_password(hash, &guard.secret, ITERATIONS_MIN);
                let server = Server::new(ClientFirst::parse(message).expect("valid"), credential);
                response.auth_bytes = server.challenge().to_vec().into();
                self.scram = Some(server);
                return response;
            }
        };
        let Some(last) = last else {
            response.error_code = ErrorCode::SASL_AUTHENTICATION_FAILED;
            return response;
        };
        guard.logins.push(mechanism);
        self.since = Some(clock::now());
        let lifetime = guard.lifetime.unwrap_or_default().as_millis();
        response.session_lifetime_ms = lifetime.try_into().expect("short");
        response.auth_bytes = last.into();
        response
    }
}
