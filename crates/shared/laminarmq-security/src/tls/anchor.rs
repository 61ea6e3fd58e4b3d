//! Finds out which certificates another client must have to trust a server.

use super::Certificate;
use super::trust::Trust;
use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;

/// The certificates that a server has presented.
#[derive(Debug, Clone)]
pub struct ServerChain {
    pub(super) leaf: Certificate,
    pub(super) intermediates: Vec<CertificateDer<'static>>,
}

/// The trusted certificate at which a chain ends, the best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Anchor {
    Root,
    /// Java and Go accept it, and OpenSSL does not.
    Intermediate,
    /// The server's own, which has no issuer. A renewal replaces it.
    SelfSigned,
    /// The server's own, without its issuer. A renewal replaces it, and OpenSSL does not accept it.
    Pinned,
}

impl ServerChain {
    /// The best anchor among these certificates. `None`: a client with them rejects the server.
    pub fn anchor_in(&self, trusted: &[Certificate]) -> Option<Anchor> {
        let others = || {
            trusted
                .iter()
                .filter(|certificate| **certificate != self.leaf)
                .cloned()
        };
        let roots = others().filter(|it| it.names_as_issuer(it));
        if self.is_trusted_by(&Trust::new(roots.collect()), trusted) {
            Some(Anchor::Root)
        } else if self.is_trusted_by(&Trust::new(others().collect()), &[]) {
            Some(Anchor::Intermediate)
        } else if !trusted.contains(&self.leaf) {
            None
        } else if self.leaf.names_as_issuer(&self.leaf) {
            Some(Anchor::SelfSigned)
        } else {
            Some(Anchor::Pinned)
        }
    }

    /// Whether the authorities of the system trust the server. It blocks.
    pub fn is_public(&self) -> bool {
        self.is_trusted_by(&Trust::of_system(), &[])
    }

    /// `host` is a name or an IP address, without brackets.
    pub fn is_valid_for(&self, host: &str) -> bool {
        match (
            ParsedCertificate::try_from(&self.leaf.der),
            ServerName::try_from(host),
        ) {
            (Ok(leaf), Ok(name)) => verify_server_name(&leaf, &name).is_ok(),
            _ => false,
        }
    }

    /// The subject of the authority that has signed the last certificate.
    pub fn last_issuer(&self) -> String {
        let last = self
            .intermediates
            .last()
            .and_then(|it| Certificate::parse(it));
        last.as_ref().unwrap_or(&self.leaf).issuer.clone()
    }

    fn is_trusted_by(&self, trust: &Trust, further: &[Certificate]) -> bool {
        let mut intermediates = self.intermediates.clone();
        intermediates.extend(further.iter().map(|it| it.der.clone()));
        trust
            .verify_server(&self.leaf.der, &intermediates, UnixTime::now())
            .is_ok()
    }
}
