//! Settings of the HTTP API and the console.

use super::HostPort;
use std::collections::BTreeSet;

/// Whether the HTTP port serves the API and the console, and to which pages of browsers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HttpApiConfig {
    /// `None`: they are on if a listener has logins, or if the port is on loopback and the data directory was created by a version
    /// that has them.
    pub enabled: Option<bool>,
    /// Without logins, the host names that requests may use besides `localhost` and the advertised ones. In lower case.
    pub hosts: BTreeSet<String>,
    /// The origins whose pages may use the API, such as `https://shop.example.com`. In lower case.
    pub origins: BTreeSet<String>,
}

impl HttpApiConfig {
    pub(super) fn is_on(&self, http: &HostPort, has_logins: bool, knows_api: bool) -> bool {
        self.enabled
            .unwrap_or(has_logins || http.is_loopback() && knows_api)
    }
}

#[cfg(test)]
mod tests {
    use crate::config::{BrokerConfig, SecurityProtocol};

    #[test]
    fn without_logins_it_is_on_only_on_loopback_for_a_new_directory() {
        for (address, is_loopback) in [
            ("localhost:1", true),
            ("[::1]:1", true),
            ("0.0.0.0:1", false),
            ("example.com:1", false),
        ] {
            let mut config = BrokerConfig {
                http: Some(address.parse().unwrap()),
                ..BrokerConfig::default()
            };
            assert_eq!(
                [true, false].map(|it| config.has_http_api(it)),
                [is_loopback, false],
                "{address}"
            );
            config.security.protocol = Some(SecurityProtocol::SaslPlaintext);
            assert!(config.has_http_api(false));
        }
    }
}
