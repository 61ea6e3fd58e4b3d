//! Verifies passwords that clients send as they are, against the SCRAM credentials. That takes milliseconds, so it runs on a
//! few threads, and a success is remembered for a short time.

use super::{Failure, Identity, accounts};
use crate::base::supervisor::blocking;
use crate::limits::security::logins::{
    PASSWORD_JOBS_MAX, VERIFICATION_WAIT_MAX, VERIFIED_PASSWORD_LIFETIME, VERIFIED_PASSWORDS_MAX,
};
use crate::services::NodeContext;
use laminarmq_security::Secret;
use laminarmq_security::sasl::KeyedHash;
use laminarmq_security::sasl::scram::{Credential, Hash};
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::timeout;

#[derive(Debug)]
pub(super) struct Passwords {
    jobs: Arc<Semaphore>,
    /// Addresses with too many failures share one of the jobs, so that they cannot delay the others.
    suspects: Arc<Semaphore>,
    hash: KeyedHash,
    /// The hashes of passwords with the credentials that they match, and when each is forgotten.
    verified: Mutex<HashMap<[u8; 32], Duration>>,
}

pub(super) async fn verify(
    node: &NodeContext,
    address: IpAddr,
    name: &str,
    password: &Secret,
) -> Result<Identity, Failure> {
    let (logins, now) = (&node.security.logins, node.env.monotonic());
    let passwords = &logins.passwords;
    // Kafka's API can give a user another password for each mechanism.
    let credentials = Hash::ALL.map(|hash| accounts::credential(node, name, hash));
    if let Some(known) = (credentials.iter()).find(|it| passwords.recalls(password, it, now)) {
        return accounts::identity(node, name, known);
    }
    let is_suspect = logins.failures.is_beyond_limit(address, now);
    let deriving = passwords.derive(password.clone(), credentials, is_suspect);
    match timeout(VERIFICATION_WAIT_MAX, deriving).await {
        Ok(Some(Some(matching))) => {
            passwords.remember(password, &matching, now);
            accounts::identity(node, name, &matching)
        }
        Ok(Some(None)) => Err(accounts::rejection(node, name, None)),
        Ok(None) | Err(_) => Err(Failure::Busy("too many passwords wait to be verified")),
    }
}

impl Passwords {
    pub(super) fn new() -> Self {
        Self {
            jobs: Arc::new(Semaphore::new(PASSWORD_JOBS_MAX)),
            suspects: Arc::new(Semaphore::new(1)),
            hash: KeyedHash::generate(),
            verified: Mutex::default(),
        }
    }

    /// Returns the credential that matches, if any. `None`: the runtime is shutting down.
    async fn derive(
        &self,
        password: Secret,
        credentials: [Credential; 2],
        is_suspect: bool,
    ) -> Option<Option<Credential>> {
        let turn = match is_suspect {
            true => Some(Arc::clone(&self.suspects).acquire_owned().await.ok()?),
            false => None,
        };
        let job = Arc::clone(&self.jobs).acquire_owned().await.ok()?;
        blocking(move || {
            // The thread holds them, because it goes on if the client disconnects.
            let _permits = (turn, job);
            (credentials.into_iter()).find(|it| it.verify_password(password.expose()))
        })
        .await
    }

    fn recalls(&self, password: &Secret, credential: &Credential, now: Duration) -> bool {
        let key = self.key(password, credential);
        self.verified().get(&key).is_some_and(|end| now < *end)
    }

    fn remember(&self, password: &Secret, credential: &Credential, now: Duration) {
        let key = self.key(password, credential);
        let mut verified = self.verified();
        if verified.len() >= VERIFIED_PASSWORDS_MAX {
            verified.clear();
        }
        verified.insert(key, now + VERIFIED_PASSWORD_LIFETIME);
    }

    fn key(&self, password: &Secret, credential: &Credential) -> [u8; 32] {
        let password = password.expose().as_bytes();
        self.hash.of(&[password, &credential.stored_key])
    }

    fn verified(&self) -> MutexGuard<'_, HashMap<[u8; 32], Duration>> {
        self.verified.lock().expect("no holder panics")
    }
}
