//! Reads the keys of a provider from a file or a URL.

use super::KeySet;
use crate::Secret;
use crate::http::{Client, is_loopback};
use crate::tls::{ClientSettings, Pem};
use std::fmt;
use std::fs::File;
use std::io::Read;
use std::path::PathBuf;
use std::time::Duration;
use ureq::http::{Request, StatusCode, Uri, header, request};

const BYTES_MAX: u64 = 1 << 20;

/// For the whole request, from resolving the name to the last byte.
const DOWNLOAD_WAIT_MAX: Duration = Duration::from_secs(5);

#[derive(Debug, Clone)]
pub struct KeySource(Location);

#[derive(Debug, Clone)]
enum Location {
    File(PathBuf),
    Url { uri: Uri, files: Box<UrlFiles> },
}

/// What a download needs besides its URL. Each download reads them again.
#[derive(Debug, Clone, Default)]
pub struct UrlFiles {
    /// `None`: the authorities of the system.
    pub ca: Option<PathBuf>,
    pub certificate: Option<PathBuf>,
    pub key: Option<PathBuf>,
    pub bearer_token: Option<PathBuf>,
}

impl KeySource {
    /// Reads nothing yet. The error does not repeat `location`, which may contain a password.
    pub fn new(location: &str, files: UrlFiles) -> Result<Self, &'static str> {
        let path = location.strip_prefix("file://");
        if let Some(path) = path.or((!location.contains("://")).then_some(location)) {
            return Ok(Self(Location::File(path.into())));
        }
        let uri: Uri = location.parse().map_err(|_| "it is not a valid URL")?;
        if uri.authority().is_some_and(|it| it.as_str().contains('@')) {
            return Err("the URL must not contain a user or a password");
        }
        match uri.scheme_str() {
            Some("https") => {}
            Some("http") if is_loopback(&uri) => {}
            _ => {
                return Err(
                    "the URL must start with https://, because an attacker who changes the keys can log in as anyone; \
                     http:// is allowed for loopback addresses",
                );
            }
        }
        Ok(Self(Location::Url {
            uri,
            files: Box::new(files),
        }))
    }

    pub fn is_file(&self) -> bool {
        matches!(self.0, Location::File(_))
    }

    /// Blocks.
    pub fn load(&self) -> Result<KeySet, String> {
        let json = match &self.0 {
            Location::File(path) => read(File::open(path).map_err(|it| it.to_string())?),
            Location::Url { uri, files } => download(uri, files),
        };
        KeySet::parse(&json?)
    }
}

impl fmt::Display for KeySource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Location::File(path) => path.display().fmt(f),
            Location::Url { uri, .. } => {
                // A query may contain a secret.
                let text = uri.to_string();
                f.write_str(text.split('?').next().unwrap_or_default())
            }
        }
    }
}

impl UrlFiles {
    fn tls(&self) -> ClientSettings {
        ClientSettings {
            ca: self.ca.clone().map(Pem::File),
            certificate: self.certificate.clone().map(Pem::File),
            key: self.key.clone().map(Pem::File),
            verify_host: true,
            flag_prefix: "--oauth",
        }
    }

    fn request(&self, uri: &Uri) -> Result<request::Builder, String> {
        let mut request = Request::get(uri);
        if let Some(path) = &self.bearer_token {
            let token =
                Secret::read(path).map_err(|error| format!("--oauth-token-file: {error}"))?;
            let token = token.expose().trim().trim_start_matches("Bearer ");
            request = request.header(header::AUTHORIZATION, format!("Bearer {token}"));
        }
        Ok(request)
    }
}

fn download(uri: &Uri, files: &UrlFiles) -> Result<Vec<u8>, String> {
    let client = Client::new(uri, &files.tls(), DOWNLOAD_WAIT_MAX).map_err(|it| it.to_string())?;
    let response = client
        .send(files.request(uri)?, ())
        .map_err(|it| it.to_string())?;
    match response.status() {
        status if status.is_success() => read(response.into_body().into_reader()),
        status if status.is_redirection() => Err(format!(
            "the provider responds with {status}; redirects are not followed, so use the final URL"
        )),
        status @ (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) => Err(format!(
            "the provider responds with {status}; pass a token that it accepts with --oauth-token-file"
        )),
        status => Err(format!("the provider responds with {status}")),
    }
}

fn read(source: impl Read) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    match source.take(BYTES_MAX + 1).read_to_end(&mut bytes) {
        Ok(length) if length as u64 > BYTES_MAX => Err("it is larger than 1 MiB".to_owned()),
        Ok(_) => Ok(bytes),
        Err(error) => Err(error.to_string()),
    }
}
