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
