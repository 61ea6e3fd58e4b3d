//! Keeps the pages of other sites out. Any of them can make a browser send requests to a port on loopback.

use axum::http::{HeaderMap, HeaderValue, header};
use laminarmq_broker_node::config::BrokerConfig;
use std::collections::BTreeSet;
use std::net::IpAddr;

#[derive(Debug)]
pub(super) struct Origins {
    hosts: BTreeSet<String>,
    allowed: BTreeSet<String>,
}

fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name).map(|it| it.to_str().unwrap_or("?"))
}

/// Top-level domains in which no site can register a name: those of Kubernetes and Docker, among others.
const PRIVATE_DOMAINS: [&str; 4] = ["svc", "local", "internal", "localhost"];

/// The header `Host` in lower case, without its port.
fn host_name(headers: &HeaderMap) -> Option<String> {
    let host = text(headers, "host")?;
    let name = match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next(),
        None => host.split(':').next(),
    };
    Some(name?.trim_end_matches('.').to_ascii_lowercase())
}

impl Origins {
    pub(super) fn new(config: &BrokerConfig) -> Self {
        let advertised = config
            .listeners()
            .into_iter()
            .filter_map(|it| it.advertise)
            .chain(config.http.clone());
        let hosts = advertised
            .map(|it| it.host.to_ascii_lowercase())
            .chain(config.http_api.hosts.iter().cloned());
        Self {
            hosts: hosts.collect(),
            allowed: config.http_api.origins.clone(),
        }
    }

    /// Rejects names that the owner of another site may point at this port (DNS rebinding). That is needed only for
    /// anonymous requests, because such a site has no credentials.
    pub(super) fn check_host(&self, headers: &HeaderMap) -> Result<(), &'static str> {
        let Some(name) = host_name(headers) else {
            return Ok(());
        };
        if name == "localhost" || name.parse::<IpAddr>().is_ok() || self.hosts.contains(&name) {
            Ok(())
        } else {
            Err(
                "the request has no login, and the broker does not know its host name; use localhost or an IP address, or add \
                 the name to --http-hosts",
            )
        }
    }

    /// As [`Self::check_host`], for metrics and probes. Monitoring uses names that the broker cannot know, such as that of a
    /// Compose service, so names that no site can own are accepted too.
    pub(super) fn check_monitoring_host(&self, headers: &HeaderMap) -> Result<(), &'static str> {
        let is_private = host_name(headers).is_some_and(|name| {
            let parts = name.rsplit_once('.');
            parts.is_none_or(|(_, domain)| PRIVATE_DOMAINS.contains(&domain))
        });
        if is_private {
            return Ok(());
        }
        self.check_host(headers)
    }

    /// Returns the origin if it is that of another site, and configured.
    pub(super) fn check_origin(
        &self,
        headers: &HeaderMap,
    ) -> Result<Option<HeaderValue>, &'static str> {
        let is_own = match (text(headers, "origin"), text(headers, "sec-fetch-site")) {
            (Some(origin), _) if self.allowed.contains(origin) => {
                return Ok(headers.get(header::ORIGIN).cloned());
            }
            // Only the browser sets this header, and it is right behind a proxy too.
            (_, Some(site)) => matches!(site, "same-origin" | "none"),
            (Some(origin), None) => origin
                .split_once("://")
                .zip(text(headers, "host"))
                .is_some_and(|((_, origin), host)| origin.eq_ignore_ascii_case(host)),
            (None, None) => true,
        };
        is_own.then_some(None).ok_or(
            "the request comes from a page of another site; add its origin to --http-origins",
        )
    }
}
