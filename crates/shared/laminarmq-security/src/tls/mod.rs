//! Certificates and TLS configurations. Times are seconds since the epoch.

mod anchor;
mod authority;
mod certificate;
mod client;
mod directory;
mod error;
mod followed;
mod identity;
mod pem;
mod principal;
mod problems;
mod provider;
mod server;
mod subject;
#[doc(hidden)]
pub mod testing;
#[cfg(test)]
mod tests;
mod trust;

pub use anchor::{Anchor, ServerChain};
pub use authority::Authority;
pub use certificate::{Certificate, utc};
pub use client::{ClientSettings, Connector};
pub use directory::files_in;
pub use error::{TlsError, explain};
pub use identity::Identity;
pub use pem::{Content, Pem};
pub use principal::PrincipalRules;
pub use provider::provider;
pub use server::{Acceptor, ClientAuth, ClientAuthorities, ClientCertificate, Clock, Rejected};
pub use subject::{SubjectFlaw, subject_flaw};

/// Whether a connection starts with a TLS handshake or alert. As the length of a frame, these bytes would mean more than 300 MiB.
pub fn looks_like_tls(first_bytes: &[u8]) -> bool {
    matches!(first_bytes, [0x15 | 0x16, 3, ..])
}
