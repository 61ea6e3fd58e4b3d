//! Reads the keys of a provider from a file or a URL.

use super::KeySet;
use crate::tls::{self, Pem};
use std::fmt;
use std::fs::File;
use std::io::Read;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use ureq::http::Uri;
use ureq::tls::{Certificate, RootCerts, TlsConfig};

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

fn is_loopback(uri: &Uri) -> bool {
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|it: IpAddr| it.is_loopback())
}

fn download(uri: &Uri, ca: Option<&Path>) -> Result<Vec<u8>, String> {
    let mut config = ureq::Agent::config_builder()
        .timeout_global(Some(DOWNLOAD_WAIT_MAX))
        .http_status_as_error(false)
        .max_redirects(0);
    if is_loopback(uri) {
        config = config.proxy(None);
    }
    if uri.scheme_str() == Some("https") {
        let tls = TlsConfig::builder()
            .unversioned_rustls_crypto_provider(tls::provider())
            .root_certs(roots(ca)?);
        config = config.tls_config(tls.build());
    }
    let request = config.build().new_agent().get(uri);
    let response = request.call().map_err(|it| it.to_string())?;
    match response.status() {
        status if status.is_success() => read(response.into_body().into_reader()),
        status if status.is_redirection() => Err(format!(
            "the provider responds with {status}; redirects are not followed, so use the final URL"
        )),
        status => Err(format!("the provider responds with {status}")),
    }
}

fn roots(ca: Option<&Path>) -> Result<RootCerts, String> {
    let all = match ca {
        Some(path) => tls::authorities(&Pem::File(path.to_owned())).map_err(|it| it.to_string())?,
        None => rustls_native_certs::load_native_certs().certs,
    };
    if all.is_empty() {
        return Err("the system has no root certificates; install them, or set --oauth-ca".into());
    }
    let all = all.iter().map(|it| Certificate::from_der(it).to_owned());
    Ok(RootCerts::new_with_certs(&all.collect::<Vec<_>>()))
}

fn read(source: impl Read) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    match source.take(BYTES_MAX + 1).read_to_end(&mut bytes) {
        Ok(length) if length as u64 > BYTES_MAX => Err("it is larger than 1 MiB".to_owned()),
        Ok(_) => Ok(bytes),
        Err(error) => Err(error.to_string()),
    }
}
