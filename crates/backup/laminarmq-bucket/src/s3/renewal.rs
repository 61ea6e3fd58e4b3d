//! Keeps temporary credentials, and renews them.
//!
//! No request waits for the issuer, or fails with it, while the credentials are valid. At most one renewal is in progress.
//! Renewals begin after half of the lifetime, so the other half bridges an outage of the issuer.

use super::issuer::{Cause, Issuer, IssuerError};
use crate::limits::{CREDENTIALS_MARGIN, ISSUER_RETRY_PAUSE, RENEWAL_PAUSE};
use jiff::Timestamp;
use object_store::CredentialProvider;
use object_store::aws::AwsCredential;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

type Outcome = Result<Arc<AwsCredential>, IssuerError>;

#[derive(Clone)]
pub(super) struct TemporaryCredentials(Arc<Shared>);

struct Shared {
    issuer: Issuer,
    state: Mutex<State>,
    /// The outcome of the last renewal. It is locked during a renewal.
    last_outcome: tokio::sync::Mutex<Option<Outcome>>,
}

#[derive(Default)]
struct State {
    current: Option<Current>,
    /// The number of renewals that have ended.
    renewals: u64,
}

struct Current {
    credential: Arc<AwsCredential>,
    renewal_at: Timestamp,
    expiry: Timestamp,
}

impl TemporaryCredentials {
    pub(super) fn new(issuer: Issuer) -> Self {
        Self(Arc::new(Shared {
            issuer,
            state: Mutex::default(),
            last_outcome: tokio::sync::Mutex::default(),
        }))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn get(&self, now: Timestamp) -> Outcome {
        let renewals = self.state().renewals;
        match self.valid_credential(now) {
            Some(credential) => Ok(credential),
            None => self.renew(renewals, now).await,
        }
    }

    /// Also begins a renewal in the background if one is due.
    fn valid_credential(&self, now: Timestamp) -> Option<Arc<AwsCredential>> {
        let mut state = self.state();
        let renewals = state.renewals;
        let current = state.current.as_mut()?;
        if now + CREDENTIALS_MARGIN >= current.expiry {
            return None;
        }
        if now >= current.renewal_at {
            current.renewal_at = now + RENEWAL_PAUSE;
            let expiry = current.expiry;
            let credentials = self.clone();
            tokio::spawn(async move {
                if let Err(error) = credentials.renew(renewals, now).await {
                    tracing::warn!(%error, %expiry, "cannot renew the credentials of the backup, using the present ones until they expire");
                }
            });
        }
        Some(Arc::clone(&current.credential))
    }

    /// Returns the outcome of a renewal that has ended after the first `renewals`, so that waiting requests share one.
    #[expect(
        clippy::disallowed_methods,
        reason = "requests to a real server use the real time"
    )]
    async fn renew(&self, renewals: u64, now: Timestamp) -> Outcome {
        let mut last_outcome = self.0.last_outcome.lock().await;
        let has_newer = self.state().renewals > renewals;
        match &*last_outcome {
            Some(outcome) if has_newer => return outcome.clone(),
            Some(Err(_)) => tokio::time::sleep(ISSUER_RETRY_PAUSE).await,
            _ => {}
        }
        let shared = Arc::clone(&self.0);
        let fetched = tokio::task::spawn_blocking(move || shared.issuer.fetch(now))
            .await
            .unwrap_or_else(|error| Err(self.0.issuer.error(Cause::NoResponse(error.to_string()))));
        let mut state = self.state();
        state.renewals += 1;
        let outcome = fetched.map(|(credential, expiry)| {
            let credential = Arc::new(credential);
            state.current = Some(Current {
                credential: Arc::clone(&credential),
                renewal_at: now + now.duration_until(expiry) / 2,
                expiry,
            });
            credential
        });
        last_outcome.insert(outcome).clone()
    }
}

impl fmt::Debug for TemporaryCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TemporaryCredentials")
    }
}

#[async_trait::async_trait]
impl CredentialProvider for TemporaryCredentials {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let outcome = self.get(Timestamp::now()).await;
        outcome.map_err(|error| object_store::Error::Generic {
            store: "S3",
            source: Box::new(error),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::s3::issuer::Protocol;
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;

    /// An issuer that responds with these keys and their minutes of expiry, or else with the status 503.
    fn issuer(responses: Vec<Option<(&'static str, i64)>>) -> Issuer {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let uri = format!("http://{}", listener.local_addr().unwrap());
        std::thread::spawn(move || {
            for (response, connection) in responses.into_iter().zip(listener.incoming()) {
                let mut connection = connection.unwrap();
                let mut lines = BufReader::new(&connection).lines();
                while !lines.next().unwrap().unwrap().is_empty() {}
                let text = response.map_or("503 Busy\r\n\r\n".to_owned(), |(key, expiry)| {
                    let expiry = minute(expiry);
                    format!(
                        "200 OK\r\n\r\n{{\"AccessKeyId\":\"{key}\",\"SecretAccessKey\":\"s\",\"Expiration\":\"{expiry}\"}}"
                    )
                });
                write!(connection, "HTTP/1.0 {text}").unwrap();
            }
        });
        Issuer {
            uri: uri.parse().unwrap(),
            protocol: Protocol::Container {
                token_file: None,
                token: None,
            },
            ca: None,
        }
    }

    fn minute(number: i64) -> Timestamp {
        Timestamp::from_second(60 * number).unwrap()
    }

    #[test]
    fn credentials_outlast_their_issuer_until_they_expire() {
        let responses = vec![Some(("a", 60)), None, Some(("b", 120)), None, None];
        let credentials = TemporaryCredentials::new(issuer(responses));
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_time().build().unwrap();
        // Also waits for the renewal in the background, which has begun after the yield.
        let key_at = |number| {
            runtime.block_on(async {
                let outcome = credentials.get(minute(number)).await;
                tokio::task::yield_now().await;
                drop(credentials.0.last_outcome.lock().await);
                let key = outcome.map(|credential| credential.key_id.clone());
                (key.unwrap_or_default(), credentials.state().renewals)
            })
        };
        for (number, key, renewals) in [
            (0, "a", 1),
            (29, "a", 1),
            (31, "a", 2),
            (31, "a", 2),
            (59, "a", 3),
            (60, "b", 3),
            (119, "b", 4),
            (120, "", 5),
        ] {
            assert_eq!(key_at(number), (key.to_owned(), renewals), "{number}");
        }
    }
}
