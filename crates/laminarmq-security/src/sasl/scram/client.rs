//! The client's side of SCRAM.

use super::{
    Credential, Hash, ITERATIONS_MAX, ITERATIONS_MIN, attribute, from_base64, generate_nonce,
    salted_password, to_base64, xor,
};
use crate::Secret;
use crate::sasl::{SaslError, gs2, text};
use aws_lc_rs::constant_time::verify_slices_are_equal;
use std::fmt;

pub struct Client {
    hash: Hash,
    password: Secret,
    nonce: String,
    /// The first message without its header.
    first: String,
    /// Known once the proof is sent.
    server_signature: Option<Vec<u8>>,
}

impl Client {
    /// Also returns the first message.
    pub fn start(hash: Hash, user: &str, password: &Secret) -> (Self, Vec<u8>) {
        Self::with_nonce(hash, user, password, generate_nonce())
    }

    pub(super) fn with_nonce(
        hash: Hash,
        user: &str,
        password: &Secret,
        nonce: String,
    ) -> (Self, Vec<u8>) {
        let first = format!("n={},r={nonce}", gs2::escape(user));
        let message = [gs2::HEADER, &first].concat().into_bytes();
        let client = Self {
            hash,
            password: password.clone(),
            nonce,
            first,
            server_signature: None,
        };
        (client, message)
    }

    /// Takes the server's message, and returns the next one to send. `None`: both sides have proved the password.
    pub fn step(&mut self, message: &[u8]) -> Result<Option<Vec<u8>>, SaslError> {
        let message = text(message)?;
        if let Some(reason) = message.strip_prefix("e=") {
            return Err(SaslError::Rejected(reason.to_owned()));
        }
        let Some(expected) = &self.server_signature else {
            return self.prove(message).map(Some);
        };
        let signature = from_base64(attribute(&mut message.split(','), "v=")?)?;
        match verify_slices_are_equal(&signature, expected) {
            Ok(()) => Ok(None),
            Err(_) => Err(SaslError::WrongServerSignature),
        }
    }

    fn prove(&mut self, challenge: &str) -> Result<Vec<u8>, SaslError> {
        let mut attributes = challenge.split(',');
        let nonce = attribute(&mut attributes, "r=")?;
        let salt = from_base64(attribute(&mut attributes, "s=")?)?;
        let iterations = (attribute(&mut attributes, "i=")?.parse())
            .map_err(|_| SaslError::Malformed("the iterations are not a number"))?;
        if nonce.strip_prefix(&self.nonce).is_none_or(str::is_empty) {
            return Err(SaslError::Malformed("the server did not extend the nonce"));
        }
        // Few iterations would make the proof cheap to attack, and many would occupy the client.
        if !(ITERATIONS_MIN..=ITERATIONS_MAX).contains(&iterations) {
            return Err(SaslError::Iterations(iterations));
        }
        let hash = self.hash;
        let salted = salted_password(hash, self.password.expose(), &salt, iterations);
        let credential = Credential::from_salted_password(hash, &salted, &salt, iterations);
        let last = format!("c={},r={nonce}", to_base64(gs2::HEADER.as_bytes()));
        let signed = format!("{},{challenge},{last}", self.first);
        let signature = hash.hmac(&credential.stored_key, signed.as_bytes());
        let proof = to_base64(&xor(&hash.client_key(&salted), &signature));
        self.server_signature = Some(hash.hmac(&credential.server_key, signed.as_bytes()));
        Ok(format!("{last},p={proof}").into_bytes())
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Client(..)")
    }
}
