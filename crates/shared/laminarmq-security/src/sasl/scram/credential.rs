//! What is derived from a password.

use super::ITERATIONS_DEFAULT;
use crate::random;
use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::{digest, hmac, pbkdf2};
use std::fmt;
use std::num::NonZeroU32;
use zeroize::Zeroizing;

/// Salts look like those of Kafka's tools, so that an invented salt looks like any real one.
const SALT_CHARACTERS: usize = 25;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Hash {
    Sha256,
    Sha512,
}

impl Hash {
    pub const ALL: [Self; 2] = [Self::Sha256, Self::Sha512];

    /// The length of salted passwords and of keys.
    pub fn output_bytes(self) -> usize {
        match self {
            Self::Sha256 => 32,
            Self::Sha512 => 64,
        }
    }

    pub(super) fn hmac(self, key: &[u8], message: &[u8]) -> Vec<u8> {
        let algorithm = match self {
            Self::Sha256 => hmac::HMAC_SHA256,
            Self::Sha512 => hmac::HMAC_SHA512,
        };
        let tag = hmac::sign(&hmac::Key::new(algorithm, key), message);
        tag.as_ref().to_vec()
    }

    pub(super) fn digest(self, bytes: &[u8]) -> Vec<u8> {
        let algorithm = match self {
            Self::Sha256 => &digest::SHA256,
            Self::Sha512 => &digest::SHA512,
        };
        digest::digest(algorithm, bytes).as_ref().to_vec()
    }

    pub(super) fn client_key(self, salted_password: &[u8]) -> Zeroizing<Vec<u8>> {
        self.hmac(salted_password, b"Client Key").into()
    }
}

/// PBKDF2, which takes milliseconds. The result is as secret as the password.
pub fn salted_password(
    hash: Hash,
    password: &str,
    salt: &[u8],
    iterations: u32,
) -> Zeroizing<Vec<u8>> {
    let algorithm = match hash {
        Hash::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
        Hash::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
    };
    let iterations = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
    let mut salted = Zeroizing::new(vec![0; hash.output_bytes()]);
    pbkdf2::derive(
        algorithm,
        iterations,
        salt,
        password.as_bytes(),
        &mut salted,
    );
    salted
}

pub fn generate_salt() -> Vec<u8> {
    base36(&random::<SALT_CHARACTERS>()).into_bytes()
}

/// One character per byte, with about five of its bits.
pub(super) fn base36(bytes: &[u8]) -> String {
    let digits = bytes.iter().map(|it| u32::from(it % 36));
    digits.filter_map(|it| char::from_digit(it, 36)).collect()
}

/// What a server stores of a password.
#[derive(Clone, PartialEq, Eq)]
pub struct Credential {
    pub hash: Hash,
    pub iterations: u32,
    pub salt: Vec<u8>,
    pub stored_key: Vec<u8>,
    pub server_key: Vec<u8>,
}

impl Credential {
    /// With a new salt.
    pub fn from_password(hash: Hash, password: &str, iterations: u32) -> Self {
        let salt = generate_salt();
        let salted = salted_password(hash, password, &salt, iterations);
        Self::from_salted_password(hash, &salted, &salt, iterations)
    }

    pub fn from_salted_password(hash: Hash, salted: &[u8], salt: &[u8], iterations: u32) -> Self {
        Self {
            hash,
            iterations,
            salt: salt.to_vec(),
            stored_key: hash.digest(&hash.client_key(salted)),
            server_key: hash.hmac(salted, b"Server Key"),
        }
    }

    /// Stands in for a user who does not exist. Its salt depends only on the arguments, and no password matches it.
    pub fn decoy(hash: Hash, key: &[u8; 32], user: &str) -> Self {
        let salt = base36(&hash.hmac(key, user.as_bytes())[..SALT_CHARACTERS]);
        let unknown = || random::<64>()[..hash.output_bytes()].to_vec();
        Self {
            hash,
            iterations: ITERATIONS_DEFAULT,
            salt: salt.into_bytes(),
            stored_key: unknown(),
            server_key: unknown(),
        }
    }

    /// Takes as long as [`salted_password`].
    pub fn verify_password(&self, password: &str) -> bool {
        let salted = salted_password(self.hash, password, &self.salt, self.iterations);
        self.has_client_key(&self.hash.client_key(&salted))
    }

    /// What a client derives from its password to log in. The credential has only a hash of it.
    pub fn client_key_of(&self, password: &str) -> Zeroizing<Vec<u8>> {
        self.hash.client_key(&salted_password(
            self.hash,
            password,
            &self.salt,
            self.iterations,
        ))
    }

    pub fn has_client_key(&self, client_key: &[u8]) -> bool {
        verify_slices_are_equal(&self.hash.digest(client_key), &self.stored_key).is_ok()
    }
}

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Credential(..)")
    }
}
