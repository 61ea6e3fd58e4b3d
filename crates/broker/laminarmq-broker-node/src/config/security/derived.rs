//! What follows from the settings of security and the listeners together.

use super::SecurityProtocol;
use crate::config::BrokerConfig;
use std::path::PathBuf;

impl BrokerConfig {
    pub(super) fn any_protocol(&self, test: impl Fn(SecurityProtocol) -> bool) -> bool {
        let mut listeners = self.listeners().into_iter();
        listeners.any(|it| test(self.security.protocol_of(&it.name)))
    }

    /// Whether a listener has TLS or logins. The links between nodes are then secured too.
    #[must_use]
    pub fn is_secured(&self) -> bool {
        self.any_protocol(|it| it != SecurityProtocol::Plaintext)
    }

    /// Whether a listener has TLS.
    #[must_use]
    pub fn has_tls(&self) -> bool {
        self.any_protocol(SecurityProtocol::has_tls)
    }

    /// Whether a listener has SASL.
    #[must_use]
    pub fn has_sasl(&self) -> bool {
        self.any_protocol(SecurityProtocol::has_sasl)
    }

    /// Whether a listener has logins. ACLs then apply on all ports.
    #[must_use]
    pub fn has_logins(&self) -> bool {
        self.any_protocol(|it| self.has_logins_with(it))
    }

    /// Whether the clients of a listener with this protocol log in.
    #[doc(hidden)]
    pub fn has_logins_with(&self, protocol: SecurityProtocol) -> bool {
        protocol.has_sasl() || (protocol.has_tls() && self.security.client_ca.is_some())
    }

    /// Whether the listener with this name serves public addresses.
    #[doc(hidden)]
    pub fn is_listener_public(&self, name: &str) -> bool {
        // A secured broker needs `NAME=plaintext` just to keep a listener. Securing a broker must not open that listener further.
        let is_opened = !self.is_secured() && self.security.listener_protocols.contains_key(name);
        is_opened
            || self.is_node_port_public()
            || self.has_logins_with(self.security.protocol_of(name))
    }

    /// Whether the HTTP port serves public addresses.
    #[doc(hidden)]
    pub fn is_http_public(&self) -> bool {
        self.is_open_to_everyone() || (self.has_logins() && !self.security.open_http)
    }

    /// Whether the port for nodes serves public addresses while it requires no key. The listeners then do too.
    #[doc(hidden)]
    pub fn is_node_port_public(&self) -> bool {
        self.is_open_to_everyone() || self.security.open_listeners
    }

    fn is_open_to_everyone(&self) -> bool {
        self.security.open_network || self.security.protocol == Some(SecurityProtocol::Plaintext)
    }

    /// The directory with the keys, certificates and passwords of this node.
    #[must_use]
    pub fn security_dir(&self) -> PathBuf {
        self.data_dir.join("security")
    }

    /// The file with the password that this node has generated for the user `admin`. Only one node of a cluster has it.
    #[must_use]
    pub fn generated_password_file(&self) -> PathBuf {
        self.security_dir().join("admin.password")
    }

    /// The settings with which commands on this machine connect and log in, in the format of Kafka's clients.
    #[must_use]
    pub fn operator_file(&self) -> PathBuf {
        self.security_dir().join("operator.properties")
    }
}

#[cfg(test)]
mod tests {
    use super::SecurityProtocol::{Plaintext, SaslPlaintext, Ssl};
    use super::*;

    #[test]
    fn only_logins_or_an_explicit_setting_open_a_port_to_public_addresses() {
        for (protocol, has_client_ca, open_http, expected) in [
            (None, false, false, [false, false]),
            (Some(Plaintext), false, false, [true, true]),
            (Some(Ssl), false, false, [false, false]),
            (Some(Ssl), true, false, [true, true]),
            (Some(SaslPlaintext), false, false, [true, true]),
            (Some(SaslPlaintext), false, true, [true, false]),
        ] {
            let mut config = BrokerConfig::default();
            config.security.protocol = protocol;
            config.security.client_ca = has_client_ca.then(PathBuf::new);
            config.security.open_http = open_http;
            let public = [config.is_listener_public(""), config.is_http_public()];
            assert_eq!(public, expected, "{:?}", config.security);
        }
    }
}
