//! The client's side of SCRAM.

use super::{
    Credential, Hash, ITERATIONS_MAX, ITERATIONS_MIN, attribute, from_base64, generate_nonce,
    salted_password, to_base64, xor,
};
use crate::Secret;
use crate::sasl::{SaslError, gs2, text};
use aws_lc_rs::constant_time::verify_slices_are_equal;
use std::fmt;
use std::sync::{Arc, Mutex};
use zeroize::Zeroizing;

/// The last salted password, so that many connections of one user derive it once. Clones share it.
#[derive(Clone, Default)]
pub struct SaltedCache(Arc<Mutex<Option<(Inputs, Salted)>>>);

/// The hash, the password, the salt and the iterations.
type Inputs = (Hash, Secret, Vec<u8>, u32);
type Salted = Zeroizing<Vec<u8>>;

impl SaltedCache {
    fn derive(&self, inputs: Inputs) -> Salted {
        let mut last = self.0.lock().expect("no holder panics");
        last.take_if(|(known, _)| *known != inputs);
        let (_, salted) = last.get_or_insert_with(|| {
            let salted = salted_password(inputs.0, inputs.1.expose(), &inputs.2, inputs.3);
            (inputs, salted)
        });
        salted.clone()
    }
}

impl fmt::Debug for SaltedCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SaltedCache(..)")
    }
}

pub struct Client {
    hash: Hash,
    password: Secret,
    cache: SaltedCache,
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
            cache: SaltedCache::default(),
            nonce,
            first,
            server_signature: None,
        };
        (client, message)
    }

    #[must_use]
    pub fn with_cache(self, cache: &SaltedCache) -> Self {
        let cache = cache.clone();
        Self { cache, ..self }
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
        let salted = (self.cache).derive((hash, self.password.clone(), salt.clone(), iterations));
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
