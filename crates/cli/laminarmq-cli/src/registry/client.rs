//! Blocking requests to the API of Confluent's Schema Registry.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use laminarmq_client::SecretSource;
use laminarmq_schema::{Definition, Fingerprint, Schema, Source, TooManyReferences};
use laminarmq_security::http::{Client, RequestError};
use laminarmq_text::failure::Failure;
use laminarmq_text::output;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use ureq::http::{Request, Response, StatusCode, header};

const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";
/// A route of the API that shares the port of the registry.
pub(crate) const EXPLANATION_PATH: &str = "v1/acls/explanation";
const RESPONSE_BYTES_MAX: u64 = 256 << 20;
/// The bounds of one wait after the status 429, and of all waits for one request.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(60);
const PAUSES_MAX: Duration = Duration::from_secs(300);
/// A pause of this length is announced.
const LONG_PAUSE: Duration = Duration::from_secs(5);
const NODE_CHANGES_MAX: usize = 10;
const NODE_CHANGE_PAUSE: Duration = Duration::from_secs(1);
/// Maximum number of subjects or versions in a list.
const LISTED_MAX: usize = 5_000_000;

pub(super) type FindAgain = Box<dyn Fn() -> Option<Registry> + Send>;

pub(crate) struct Registry {
    pub(super) client: Arc<Client>,
    /// Without a slash at its end.
    pub(super) url: String,
    pub(super) login: Option<Credentials>,
    /// That of the URL. The others start with it.
    pub(super) flag: &'static str,
    /// Finds the registry on another node, unless the user has named its URL.
    pub(super) find_again: Option<FindAgain>,
}

#[derive(Clone)]
pub(super) struct Credentials {
    /// `None`: the secret is a token.
    pub(super) user: Option<String>,
    pub(super) secret: SecretSource,
}

impl Credentials {
    /// The value of `Authorization`, with the secret that its file has now.
    fn header(&self) -> String {
        let secret = self.secret.get();
        match &self.user {
            Some(user) => format!(
                "Basic {}",
                STANDARD.encode(format!("{user}:{}", secret.expose()))
            ),
            None => format!("Bearer {}", secret.expose()),
        }
    }
}

#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct RegistryError {
    /// `None`: the registry has not rejected anything.
    pub(crate) code: Option<u32>,
    /// `None`: there was no response.
    pub(crate) status: Option<u16>,
    message: String,
}

impl RegistryError {
    fn other(message: String) -> Self {
        Self {
            code: None,
            status: None,
            message,
        }
    }

    pub(crate) fn is_outage(&self) -> bool {
        self.status.is_none_or(|status| status >= 500)
    }

    pub(crate) fn is_rejected_login(&self) -> bool {
        self.status == Some(401)
    }

    pub(crate) fn is_not_found(&self) -> bool {
        self.code.is_some_and(|it| it == 404 || it / 100 == 404)
    }
}

impl From<TooManyReferences> for RegistryError {
    fn from(error: TooManyReferences) -> Self {
        Self::other(error.to_string())
    }
}

impl From<RegistryError> for Failure {
    fn from(error: RegistryError) -> Self {
        Self::failed(&error).detail("error_code", error.code.into())
    }
}

/// A version of a subject.
#[derive(Debug, Deserialize)]
pub(crate) struct Registered {
    pub(crate) version: i32,
    pub(crate) id: u32,
    pub(crate) guid: Option<Fingerprint>,
    #[serde(flatten)]
    pub(crate) definition: Definition,
}

/// Escapes a part of a path.
pub(crate) fn segment(text: &str) -> impl std::fmt::Display {
    const ESCAPED: &percent_encoding::AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');
    utf8_percent_encode(text, ESCAPED)
}

impl Registry {
    /// Another handle for the same node.
    pub(crate) fn pinned(&self) -> Self {
        Self {
            client: Arc::clone(&self.client),
            url: self.url.clone(),
            login: self.login.clone(),
            flag: self.flag,
            find_again: None,
        }
    }

    pub(crate) fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, RegistryError> {
        self.send("GET", path, None)
    }

    /// For commands that run longer than a node may: repeats a failed read on another node.
    pub(crate) fn on_any_node<T>(
        &mut self,
        read: impl Fn(&Self) -> Result<T, RegistryError>,
    ) -> Result<T, RegistryError> {
        for _ in 0..NODE_CHANGES_MAX {
            match (read(self), &self.find_again) {
                (Err(error), Some(find)) if error.is_outage() => {
                    sleep(NODE_CHANGE_PAUSE);
                    if let Some(other) = find() {
                        *self = other;
                    }
                }
                (result, _) => return result,
            }
        }
        read(self)
    }

    /// Reads all pages of a list. A registry may end a page at any length.
    pub(crate) fn list<T: DeserializeOwned + Ord>(
        &self,
        path: &str,
    ) -> Result<BTreeSet<T>, RegistryError> {
        let mut items = BTreeSet::new();
        let separator = if path.contains('?') { '&' } else { '?' };
        let mut offset = 0;
        while offset <= LISTED_MAX {
            let known = items.len();
            let page: Vec<T> = self.get(&format!("{path}{separator}offset={offset}"))?;
            offset += page.len();
            items.extend(page);
            // A registry that has no pages repeats the whole list.
            if items.len() == known {
                return Ok(items);
            }
        }
        Err(RegistryError::other(format!(
            "{}/{path} lists more than {LISTED_MAX} items",
            self.url
        )))
    }

    /// Waits and repeats the request while the registry limits their rate.
    pub(crate) fn send<T: DeserializeOwned>(
        &self,
        method: &str,
        path: &str,
        body: Option<&Value>,
    ) -> Result<T, RegistryError> {
        let mut waited = Duration::ZERO;
        loop {
            let response = self
                .exchange(method, path, body)
                .map_err(|error| self.unreachable(&error))?;
            if response.status() != StatusCode::TOO_MANY_REQUESTS || waited >= PAUSES_MAX {
                let content = response
                    .status()
                    .is_success()
                    .then(|| serde_json::from_slice(response.body()).ok());
                return content.flatten().ok_or_else(|| self.rejection(&response));
            }
            let pause = retry_after(&response)
                .unwrap_or(waited)
                .clamp(PAUSE_MIN, PAUSE_MAX);
            if pause >= LONG_PAUSE {
                output::note(format_args!(
                    "{} limits the rate of requests; waiting {} s",
                    self.url,
                    pause.as_secs()
                ));
            }
            sleep(pause);
            waited += pause;
        }
    }

    fn rejection(&self, response: &Response<Vec<u8>>) -> RegistryError {
        let Self { url, flag, .. } = self;
        let status = response.status().as_u16();
        let body: Value = serde_json::from_slice(response.body()).unwrap_or_default();
        let code = body["error_code"]
            .as_u64()
            .and_then(|code| u32::try_from(code).ok());
        let message = match (status, code, body["message"].as_str()) {
            (401, _, message) => format!(
                "the schema registry at {url} rejects the login: {}; \
                 see {flag}-user, {flag}-token-file and {flag}-cert",
                message.unwrap_or("unauthorized")
            ),
            (_, Some(_), Some(message)) => message.to_owned(),
            (403 | 429 | 500.., ..) => {
                format!("{url} responds with the status {}", response.status())
            }
            _ => format!(
                "{url} responds with the status {status}, and not as a schema registry; \
                 check {flag} URL, and that the broker has --http-api true"
            ),
        };
        RegistryError {
            code: code.filter(|_| status != 401),
            status: Some(status),
            message,
        }
    }

    fn unreachable(&self, error: &RequestError) -> RegistryError {
        let hint = match error {
            RequestError::Tls(_) => String::new(),
            RequestError::Other(_) => format!(
                "; check the address, or name another with {} URL",
                self.flag
            ),
        };
        RegistryError::other(format!(
            "cannot reach the schema registry at {}: {error}{hint}",
            self.url
        ))
    }

    fn exchange(
        &self,
        method: &str,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Response<Vec<u8>>, RequestError> {
        // A node passes each request that accepts the media type of the registry to the registry.
        let accepted = if path.starts_with(EXPLANATION_PATH) {
            "application/json"
        } else {
            MEDIA_TYPE
        };
        let mut request = Request::builder()
            .method(method)
            .uri(format!("{}/{path}", self.url))
            .header("accept", accepted);
        if let Some(login) = &self.login {
            request = request.header("authorization", login.header());
        }
        let mut response = match body {
            Some(body) => self
                .client
                .send(request.header("content-type", MEDIA_TYPE), body.to_string()),
            None => self.client.send(request, ()),
        }?;
        let bytes = response
            .body_mut()
            .with_config()
            .limit(RESPONSE_BYTES_MAX)
            .read_to_vec();
        let bytes = bytes.map_err(|error| RequestError::Other(error.to_string()))?;
        Ok(response.map(|_| bytes))
    }

    /// Also finds a deleted version, by its number. Without one, it is the latest.
    pub(crate) fn version(
        &self,
        subject: &str,
        number: Option<i32>,
    ) -> Result<Registered, RegistryError> {
        let which = number.map_or("latest".to_owned(), |it| format!("{it}?deleted=true"));
        self.get(&format!("subjects/{}/versions/{which}", segment(subject)))
    }

    /// Fetches its references too. The inner error says why it is invalid.
    pub(crate) fn parse(
        &self,
        definition: Definition,
    ) -> Result<Result<Schema, String>, RegistryError> {
        let source = Source::resolve(Arc::new(definition), |reference| {
            self.version(&reference.subject, Some(reference.version))
                .map(|version| Arc::new(version.definition))
        })?;
        Ok(Schema::parse(&source))
    }
}

fn retry_after(response: &Response<Vec<u8>>) -> Option<Duration> {
    let text = response.headers().get(header::RETRY_AFTER)?.to_str().ok()?;
    text.trim().parse().ok().map(Duration::from_secs)
}

/// What the registry does not find counts as empty.
pub(crate) fn or_empty<T: Default>(result: Result<T, RegistryError>) -> Result<T, RegistryError> {
    match result {
        Err(error) if error.is_not_found() => Ok(T::default()),
        other => other,
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "the requests of this client block too"
)]
pub(crate) fn sleep(pause: Duration) {
    std::thread::sleep(pause);
}
