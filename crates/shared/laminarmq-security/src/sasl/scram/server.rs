//! The server's side of SCRAM.

use super::{Credential, attribute, from_base64, generate_nonce, to_base64, xor};
use crate::sasl::{SaslError, gs2, text};
use zeroize::Zeroizing;

/// The server keeps the first message until the second arrives. Names and nonces are far shorter.
const FIRST_BYTES_MAX: usize = 2048;

/// The first message of a client.
#[derive(Debug)]
pub struct ClientFirst {
    header: String,
    /// The message without its header.
    bare: String,
    user: String,
    nonce: String,
}

impl ClientFirst {
    pub fn parse(message: &[u8]) -> Result<Self, SaslError> {
        if message.len() > FIRST_BYTES_MAX {
            return Err(SaslError::Malformed("it is longer than 2048 bytes"));
        }
        let (header, bare) = gs2::split(text(message)?)?;
        let mut attributes = bare.split(',');
        let user = gs2::unescape(attribute(&mut attributes, "n=")?)?;
        let nonce = attribute(&mut attributes, "r=")?;
        if nonce.is_empty() || !nonce.bytes().all(|it| it.is_ascii_graphic()) {
            return Err(SaslError::Malformed("the nonce is not printable"));
        }
        // With this extension the name is not that of a user. Others are ignored.
        if attributes.any(|it| it.eq_ignore_ascii_case("tokenauth=true")) {
            return Err(SaslError::Malformed("delegation tokens are not supported"));
        }
        if header.authorization_id.is_some_and(|it| it != user) {
            return Err(SaslError::OtherAuthorizationId);
        }
        Ok(Self {
            header: header.text.to_owned(),
            bare: bare.to_owned(),
            user,
            nonce: nonce.to_owned(),
        })
    }

    pub fn user(&self) -> &str {
        &self.user
    }
}

/// A server that waits for the client's proof.
#[derive(Debug)]
pub struct Server {
    first: ClientFirst,
    credential: Credential,
    /// The client's nonce, followed by the server's.
    nonce: String,
    challenge: String,
}

impl Server {
    pub fn new(first: ClientFirst, credential: Credential) -> Self {
        Self::with_nonce(first, credential, &generate_nonce())
    }

    /// For tests and fuzzers, whose runs must be identical.
    #[doc(hidden)]
    pub fn with_nonce(first: ClientFirst, credential: Credential, own: &str) -> Self {
        let nonce = [&first.nonce, own].concat();
        let salt = to_base64(&credential.salt);
        let iterations = credential.iterations;
        Self {
            challenge: format!("r={nonce},s={salt},i={iterations}"),
            first,
            credential,
            nonce,
        }
    }

    pub fn user(&self) -> &str {
        &self.first.user
    }

    pub fn credential(&self) -> &Credential {
        &self.credential
    }

    /// The response to the first message.
    pub fn challenge(&self) -> &[u8] {
        self.challenge.as_bytes()
    }

    /// Verifies the client's last message, and returns the response.
    pub fn finish(&self, message: &[u8]) -> Result<Vec<u8>, SaslError> {
        let (last, proof) = (text(message)?.rsplit_once(",p="))
            .ok_or(SaslError::Malformed("the proof is missing"))?;
        let mut attributes = last.split(',');
        let binding = from_base64(attribute(&mut attributes, "c=")?)?;
        // Some clients leave their authorization id out here. It equals the user, which is signed.
        if binding != self.first.header.as_bytes() && binding != gs2::HEADER.as_bytes() {
            return Err(SaslError::Malformed("the channel binding is wrong"));
        }
        let nonce = attribute(&mut attributes, "r=")?;
        // librdkafka before 2.6.1 sends its own nonce once more in front.
        if nonce != self.nonce && nonce.strip_prefix(&self.first.nonce) != Some(&self.nonce) {
            return Err(SaslError::Malformed("the nonce is wrong"));
        }
        let proof = from_base64(proof)?;
        let hash = self.credential.hash;
        let signed = format!("{},{},{last}", self.first.bare, self.challenge);
        let signature = hash.hmac(&self.credential.stored_key, signed.as_bytes());
        let client_key = Zeroizing::new(xor(&proof, &signature));
        if proof.len() != signature.len() || !self.credential.has_client_key(&client_key) {
            return Err(SaslError::WrongProof);
        }
        let signature = hash.hmac(&self.credential.server_key, signed.as_bytes());
        Ok(format!("v={}", to_base64(&signature)).into_bytes())
    }
}
