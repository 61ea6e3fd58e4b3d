//! Verifies passwords that clients send as they are, against the SCRAM credentials. That takes milliseconds, so it runs on a
//! few threads, and a success is remembered for a short time.

use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_broker_node::limits::security::logins::{
    PASSWORD_JOBS_MAX, VERIFIED_PASSWORD_LIFETIME, VERIFIED_PASSWORDS_MAX,
};
use laminarmq_security::Secret;
use laminarmq_security::sasl::KeyedHash;
use laminarmq_security::sasl::scram::Credential;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::Semaphore;

#[derive(Debug)]
pub(super) struct Passwords {
    jobs: Arc<Semaphore>,
    /// Addresses with too many failures share one of the jobs, so that they cannot delay the others.
    suspects: Arc<Semaphore>,
    hash: KeyedHash,
    /// The hashes of passwords with the credentials that they match, and when each is forgotten.
    verified: Mutex<HashMap<[u8; 32], Duration>>,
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
    pub(super) async fn derive(
        &self,
        password: Secret,
        credentials: [Credential; 2],
        is_suspect: bool,
    ) -> Option<Option<Credential>> {
        let turn = if is_suspect {
            Some(Arc::clone(&self.suspects).acquire_owned().await.ok()?)
        } else {
            None
        };
        let job = Arc::clone(&self.jobs).acquire_owned().await.ok()?;
        blocking(move || {
            // The thread holds them, because it goes on if the client disconnects.
            let _permits = (turn, job);
            (credentials.into_iter())
                .find(|credential| credential.verify_password(password.expose()))
        })
        .await
    }

    pub(super) fn recalls(
        &self,
        password: &Secret,
        credential: &Credential,
        now: Duration,
    ) -> bool {
        let key = self.key(password, credential);
        self.verified().get(&key).is_some_and(|end| now < *end)
    }

    pub(super) fn remember(&self, password: &Secret, credential: &Credential, now: Duration) {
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
