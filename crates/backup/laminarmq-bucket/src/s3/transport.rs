//! Sends the requests of `object_store` with the HTTP client that the rest of the program uses.

use super::silence::SilenceLimit;
use super::xml;
use crate::limits::{
    REQUEST_TIME_MAX, SILENCE_MAX, SMALL_REQUEST_BYTES_MAX, SMALL_REQUEST_SILENCE_MAX,
};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use laminarmq_backup::limits::TIER_OBJECT_BYTES_MAX;
use laminarmq_security::http::{Client, RequestError, Timeouts};
use laminarmq_security::tls::{ClientSettings, Pem};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse,
    HttpResponseBody, HttpService,
};
use std::collections::BTreeMap;
use std::future::ready;
use std::io::Read;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use ureq::http::{Method, Request, StatusCode, Uri, request, response};

/// Errors of TLS name flags with this prefix. A variable takes the place of the one for authorities.
const FLAG_PREFIX: &str = "--store";

/// By server and longest silence.
type Clients = BTreeMap<(String, Duration), Arc<Client>>;

#[derive(Debug, Clone)]
pub(super) struct Transport {
    /// `None`: the authorities of the system.
    ca: Option<PathBuf>,
    clients: Arc<Mutex<Clients>>,
    small_requests: Arc<SilenceLimit>,
    large_requests: Arc<SilenceLimit>,
    /// Lists and deletions, which can keep a store busy for much longer.
    bulk_requests: Arc<SilenceLimit>,
}

impl Transport {
    pub(super) fn new(ca: Option<PathBuf>) -> Self {
        Self {
            ca,
            clients: Arc::default(),
            small_requests: Arc::new(SilenceLimit::up_to(SMALL_REQUEST_SILENCE_MAX)),
            bulk_requests: Arc::new(SilenceLimit::up_to(SMALL_REQUEST_SILENCE_MAX)),
            large_requests: Arc::new(SilenceLimit::up_to(SILENCE_MAX)),
        }
    }

    fn client(&self, uri: &Uri, silence: Duration) -> Result<Arc<Client>, RequestError> {
        let mut clients = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (server(uri).to_owned(), silence);
        if !clients.contains_key(&key) {
            let tls = tls_settings(self.ca.clone());
            let timeouts = Timeouts {
                total: REQUEST_TIME_MAX,
                silence: Some(silence),
            };
            clients.insert(
                key.clone(),
                Arc::new(Client::with_timeouts(uri, &tls, timeouts).map_err(RequestError::Tls)?),
            );
        }
        Ok(Arc::clone(&clients[&key]))
    }

    /// Blocks.
    #[expect(
        clippy::disallowed_methods,
        reason = "the timeouts of sockets use the real time"
    )]
    fn exchange(&self, head: &request::Parts, body: &Bytes) -> Result<HttpResponse, RequestError> {
        let limit = if body.len() > SMALL_REQUEST_BYTES_MAX {
            &self.large_requests
        } else if head.uri.query().is_some() {
            &self.bulk_requests
        } else {
            &self.small_requests
        };
        let silence = limit.current();
        let began = Instant::now();
        let result = self.send(head, body, silence);
        match result {
            Ok(_) => limit.succeeded(began.elapsed()),
            Err(_) => limit.failed(began.elapsed(), silence),
        }
        result
    }

    fn send(
        &self,
        head: &request::Parts,
        body: &Bytes,
        silence: Duration,
    ) -> Result<HttpResponse, RequestError> {
        let client = self.client(&head.uri, silence)?;
        let mut request = Request::builder().method(&head.method).uri(&head.uri);
        for (name, value) in &head.headers {
            request = request.header(name, value);
        }
        let response = match head.method {
            Method::PUT | Method::POST => client.send(request, &body[..]),
            _ => client.send(request, ()),
        };
        let uri = &head.uri;
        let query = uri.query().unwrap_or_default();
        let (mut head, body) = response?.into_parts();
        let announced = body
            .content_length()
            .and_then(|it| usize::try_from(it).ok());
        let mut content = Vec::with_capacity(announced.unwrap_or(0).min(TIER_OBJECT_BYTES_MAX));
        let read = body
            .into_reader()
            .take(TIER_OBJECT_BYTES_MAX as u64)
            .read_to_end(&mut content);
        if let Err(error) = read {
            let error = RequestError::Other(error.to_string());
            if head.status != StatusCode::PARTIAL_CONTENT {
                return Err(error);
            }
            let body = interrupted_body(content, http_error(uri, &error));
            return Ok(HttpResponse::from_parts(head, body));
        }
        if head.status == StatusCode::OK && xml::parameter(query, "list-type").is_some() {
            let page = xml::own_names(&String::from_utf8_lossy(&content), query);
            content = page
                .map_err(|error| RequestError::Other(error.to_string()))?
                .into_bytes();
        }
        name_region(&mut head, &mut content);
        Ok(HttpResponse::from_parts(head, content.into()))
    }
}

/// A body that fails after `content`, so that the reader can request only the rest.
fn interrupted_body(content: Vec<u8>, error: HttpError) -> HttpResponseBody {
    let received = Full::new(Bytes::from(content)).map_err(|never| match never {});
    HttpResponseBody::new(received.with_trailers(ready(Some(Err(error)))))
}

/// `ca` is the file of `AWS_CA_BUNDLE`.
pub(super) fn tls_settings(ca: Option<PathBuf>) -> ClientSettings {
    ClientSettings {
        ca: ca.map(Pem::File),
        certificate: None,
        key: None,
        verify_host: true,
        flag_prefix: FLAG_PREFIX,
    }
}

pub(super) fn reason_of(error: &RequestError) -> String {
    error
        .to_string()
        .replace(&format!("{FLAG_PREFIX}-ca"), "AWS_CA_BUNDLE")
}

fn http_error(uri: &Uri, error: &RequestError) -> HttpError {
    let reason = reason_of(error);
    // This kind is always retried, which is safe for each request of a backup.
    HttpError::new_boxed(
        HttpErrorKind::Request,
        format!("{}: {reason}", server(uri)).into(),
    )
}

/// Moves the region of the bucket from the header of an error to its body. `object_store` drops headers, and the body of a redirect.
fn name_region(head: &mut response::Parts, body: &mut Vec<u8>) {
    if [
        StatusCode::MOVED_PERMANENTLY,
        StatusCode::TEMPORARY_REDIRECT,
    ]
    .contains(&head.status)
    {
        head.status = StatusCode::BAD_REQUEST;
        body.extend(b"<Code>PermanentRedirect</Code>");
    }
    if head.status == StatusCode::BAD_REQUEST
        && let Some(region) = head.headers.get("x-amz-bucket-region")
    {
        body.extend([b"<Region>", region.as_bytes(), b"</Region>"].concat());
    }
}

pub(super) fn server(uri: &Uri) -> &str {
    uri.authority().map_or("", |it| it.as_str())
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (head, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        let transport = self.clone();
        let exchanging = tokio::task::spawn_blocking(move || {
            let result = transport.exchange(&head, &body);
            result.map_err(|error| http_error(&head.uri, &error))
        });
        exchanging
            .await
            .map_err(|error| HttpError::new(HttpErrorKind::Unknown, error))?
    }
}
