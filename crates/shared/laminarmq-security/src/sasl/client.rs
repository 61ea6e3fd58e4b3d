//! The client's side of any mechanism.

use super::{Mechanism, SaslError, oauth_bearer, plain, scram};
use crate::Secret;

#[derive(Debug)]
pub struct Client(State);

#[derive(Debug)]
enum State {
    Plain,
    Scram(scram::Client),
    TokenSent,
    /// The server's reason.
    TokenRejected(String),
}

impl Client {
    /// Also returns the first message. For OAUTHBEARER, `secret` is the token, and `user` is ignored.
    pub fn start(mechanism: Mechanism, user: &str, secret: &Secret) -> (Self, Vec<u8>) {
        match mechanism {
            Mechanism::Plain => (Self(State::Plain), plain::encode(user, secret)),
            Mechanism::Scram(hash) => {
                let (client, first) = scram::Client::start(hash, user, secret);
                (Self(State::Scram(client)), first)
            }
            Mechanism::OAuthBearer => (Self(State::TokenSent), oauth_bearer::encode(secret)),
        }
    }

    /// Only SCRAM uses it.
    #[must_use]
    pub fn with_cache(self, cache: &scram::SaltedCache) -> Self {
        match self.0 {
            State::Scram(client) => Self(State::Scram(client.with_cache(cache))),
            _ => self,
        }
    }

    /// Takes the server's message, and returns the next one to send. `None`: the client is logged in.
    pub fn step(&mut self, message: &[u8]) -> Result<Option<Vec<u8>>, SaslError> {
        match &mut self.0 {
            State::Plain => Ok(None),
            State::Scram(client) => client.step(message),
            State::TokenSent if message.is_empty() => Ok(None),
            State::TokenSent => {
                self.0 = State::TokenRejected(String::from_utf8_lossy(message).into_owned());
                Ok(Some(oauth_bearer::ACKNOWLEDGMENT.to_vec()))
            }
            State::TokenRejected(reason) => Err(SaslError::Rejected(reason.clone())),
        }
    }
}
