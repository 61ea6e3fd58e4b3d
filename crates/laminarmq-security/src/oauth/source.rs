//! Reads the keys of a provider from a file or a URL.

use super::KeySet;
use crate::http::{agent, is_loopback};
use std::fmt;
use std::fs::File;
use std::io::Read;

use std::path::{Path, PathBuf};
use std::time::Duration;
use ureq::http::Uri;

const BYTES_MAX: u64 = 1 << 20;

/// For the whole request, from resolving the name to the last byte.
const DOWNLOAD_WAIT_MAX: Duration = Duration::from_secs(5);

#[derive(Debug, Clone)]
pub struct KeySource(Location);

#[derive(Debug, Clone)]
enum Location {
    File(PathBuf),
    /// Without `ca`, the authorities of the system are trusted.
    Url {
        uri: Uri,
        ca: Option<PathBuf>,
    },
}

impl KeySource {
    /// Reads nothing yet. The error does not repeat `location`, which may contain a password.
    pub fn new(location: &str, ca: Option<&Path>) -> Result<Self, &'static str> {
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
        let ca = ca.map(Path::to_owned);
        Ok(Self(Location::Url { uri, ca }))
    }

    pub fn is_file(&self) -> bool {
        matches!(self.0, Location::File(_))
    }

    /// Blocks.
    pub fn load(&self) -> Result<KeySet, String> {
        let json = match &self.0 {
            Location::File(path) => read(File::open(path).map_err(|it| it.to_string())?),
            Location::Url { uri, ca } => download(uri, ca.as_deref()),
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

fn download(uri: &Uri, ca: Option<&Path>) -> Result<Vec<u8>, String> {
    let request = agent(uri, (ca, "--oauth-ca"), DOWNLOAD_WAIT_MAX)?.get(uri);
    let response = request.call().map_err(|it| it.to_string())?;
    match response.status() {
        status if status.is_success() => read(response.into_body().into_reader()),
        status if status.is_redirection() => Err(format!(
            "the provider responds with {status}; redirects are not followed, so use the final URL"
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
