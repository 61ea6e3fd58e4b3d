//! The broker's side of a SASL mechanism: it takes the messages of a client until they prove an identity.

use super::{Failure, Identity, accounts, verify};
use crate::NodeContext;
use laminarmq_security::sasl::scram::{ClientFirst, Server};
use laminarmq_security::sasl::{Mechanism, SaslError, oauth_bearer, plain};
use laminarmq_types::access::Principal;
use std::net::IpAddr;

/// What the broker waits for.
#[derive(Debug)]
pub enum Conversation {
    First(Mechanism),
    ScramProof(Box<Server>),
}

/// The result of a valid message. Both variants have the response.
#[derive(Debug)]
pub enum Progress {
    Challenge(Vec<u8>, Conversation),
    Proved(Vec<u8>, Identity),
}

impl Conversation {
    pub async fn step(
        self,
        node: &NodeContext,
        address: IpAddr,
        message: &[u8],
    ) -> Result<Progress, Failure> {
        match self {
            Self::First(Mechanism::Plain) => {
                let login = plain::decode(message)?;
                let identity = verify::password(node, address, &login.user, &login.password);
                Ok(Progress::Proved(Vec::new(), identity.await?))
            }
            Self::First(Mechanism::Scram(hash)) => {
                let first = ClientFirst::parse(message)?;
                let credential = accounts::credential(node, first.user(), hash);
                let server = Box::new(Server::new(first, credential));
                let challenge = server.challenge().to_vec();
                Ok(Progress::Challenge(challenge, Self::ScramProof(server)))
            }
            Self::ScramProof(server) => {
                let user = server.user();
                let credential = server.credential();
                let signature = server.finish(message).map_err(|error| match error {
                    SaslError::WrongProof => accounts::rejection(node, user, Some(credential.hash)),
                    other => Failure::rejected(user, other.to_string()),
                })?;
                let identity = accounts::identity(node, user, credential)?;
                Ok(Progress::Proved(signature, identity))
            }
            Self::First(Mechanism::OAuthBearer) => {
                let login = oauth_bearer::decode(message)?;
                let identity = verify::token(node, address, &login.token).await?;
                let claimed = login.authorization_id.map(|it| Principal::User(it.into()));
                if claimed.is_some_and(|it| it != identity.principal) {
                    return Err(SaslError::OtherAuthorizationId.into());
                }
                Ok(Progress::Proved(Vec::new(), identity))
            }
        }
    }
}
