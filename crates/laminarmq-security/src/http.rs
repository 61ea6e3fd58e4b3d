//! A blocking HTTP client with the TLS of this crate.

use crate::tls::{self, Pem};
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;
use ureq::Agent;
use ureq::http::Uri;
use ureq::tls::{Certificate, RootCerts, TlsConfig};

pub(crate) fn is_loopback(uri: &Uri) -> bool {
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|it: IpAddr| it.is_loopback())
}

/// Returns a client for the server of `uri`. It follows no redirects. Without `ca`, which the user names with `flag`, it trusts the
/// authorities of the system.
pub fn agent(
    uri: &Uri,
    (ca, flag): (Option<&Path>, &str),
    wait: Duration,
) -> Result<Agent, String> {
    let mut config = Agent::config_builder()
        .timeout_global(Some(wait))
        .http_status_as_error(false)
        .max_redirects(0);
    if is_loopback(uri) {
        config = config.proxy(None);
    }
    if uri.scheme_str() == Some("https") {
        let tls = TlsConfig::builder()
            .unversioned_rustls_crypto_provider(tls::provider())
            .root_certs(roots(ca, flag)?);
        config = config.tls_config(tls.build());
    }
    Ok(config.build().new_agent())
}

fn roots(ca: Option<&Path>, flag: &str) -> Result<RootCerts, String> {
    let all = match ca {
        Some(path) => tls::authorities(&Pem::File(path.to_owned())).map_err(|it| it.to_string())?,
        None => rustls_native_certs::load_native_certs().certs,
    };
    if all.is_empty() {
        return Err(format!(
            "the system has no root certificates; install them, or set {flag}"
        ));
    }
    let all = all.iter().map(|it| Certificate::from_der(it).to_owned());
    Ok(RootCerts::new_with_certs(&all.collect::<Vec<_>>()))
}
