//! The client's side of TLS.

use super::error::rejection;
use super::trust::{Trust, verifies_signatures};
use super::{Certificate, Identity, Pem, TlsError, provider};
use crate::{ReadAhead, Stream};
use rustls::client::danger::{ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{ClientConfig, Error, RootCertStore};
use std::fmt;
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

const HOSTS_SHOWN_MAX: usize = 12;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientSettings {
    /// `None`: the authorities of the system.
    pub ca: Option<Pem>,
    pub certificate: Option<Pem>,
    /// `None`: it is in `certificate`.
    pub key: Option<Pem>,
    /// The chain is verified in any case.
    pub verify_host: bool,
}

impl Default for ClientSettings {
    fn default() -> Self {
        Self {
            ca: None,
            certificate: None,
            key: None,
            verify_host: true,
        }
    }
}

#[derive(Clone)]
pub struct Connector {
    config: Arc<ClientConfig>,
    verify_host: bool,
}

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connector").finish_non_exhaustive()
    }
}

impl Connector {
    /// Reads the files, and blocks meanwhile.
    pub fn new(settings: &ClientSettings) -> Result<Self, TlsError> {
        Self::at(settings, UnixTime::now().as_secs().cast_signed())
    }

    /// The client's certificate must be valid at `now`.
    pub(super) fn at(settings: &ClientSettings, now: i64) -> Result<Self, TlsError> {
        let identity = match (&settings.certificate, &settings.key) {
            (None, None) => None,
            (None, Some(_)) => {
                return Err(TlsError::new(
                    "a client key needs its certificate; pass that with --tls-cert",
                ));
            }
            (Some(certificate), key) => {
                let (certificate, key) = (certificate.read()?, key.as_ref().map(Pem::read));
                let key = key.transpose()?;
                Some(Identity::new(
                    &certificate,
                    key.as_ref().unwrap_or(&certificate),
                    now,
                )?)
            }
        };
        let trust = match &settings.ca {
            Some(ca) => Trust::new(ca.read()?.certificates()?),
            None => system_trust(),
        };
        let verify_host = settings.verify_host;
        let builder = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .expect("the provider has ciphers for both versions")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(Verifier { trust, verify_host }));
        let config = Arc::new(match identity {
            Some(identity) => builder.with_client_cert_resolver(identity.resolver()),
            None => builder.with_no_client_auth(),
        });
        Ok(Self {
            config,
            verify_host,
        })
    }

    pub fn config(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.config)
    }

    /// The caller sets the deadline. `host` is a name or an IP address, without a port.
    pub async fn connect(&self, host: &str, socket: TcpStream) -> Result<Stream, TlsError> {
        let bare = host.trim_start_matches('[').trim_end_matches(']');
        let name = match (ServerName::try_from(bare.to_owned()), socket.peer_addr()) {
            (Ok(name), _) => name,
            (Err(_), Ok(address)) if !self.verify_host => address.ip().into(),
            (Err(_), _) => {
                return Err(TlsError::new(format!(
                    "no certificate can be valid for the host {host:?}; connect by another name or by the IP address"
                )));
            }
        };
        let connected = TlsConnector::from(self.config())
            .connect(name, ReadAhead::new(socket))
            .await;
        (connected.map(Stream::tls)).map_err(|error| TlsError::of_client(&error))
    }
}

/// A system without authorities trusts no server, and the error of the handshake says what to do.
fn system_trust() -> Trust {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    Trust {
        roots: Arc::new(roots),
        listed: Vec::new(),
    }
}

#[derive(Debug)]
struct Verifier {
    trust: Trust,
    verify_host: bool,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let certificate = self.trust.verify(leaf, now, || {
            verify_server_cert_signed_by_trust_anchor(
                &ParsedCertificate::try_from(leaf)?,
                &self.trust.roots,
                intermediates,
                now,
                provider().signature_verification_algorithms.all,
            )
        })?;
        if self.verify_host {
            verify_server_name(&ParsedCertificate::try_from(leaf)?, host)
                .map_err(|_| wrong_host(&certificate, &host.to_str()))?;
        }
        Ok(ServerCertVerified::assertion())
    }

    verifies_signatures!();
}

fn wrong_host(certificate: &Certificate, host: &str) -> Error {
    let names = match &certificate.hosts[..] {
        [] => "has no subject alternative names".to_owned(),
        all if all.len() <= HOSTS_SHOWN_MAX => format!("names {}", all.join(", ")),
        all => format!("names {} and others", all[..HOSTS_SHOWN_MAX].join(", ")),
    };
    rejection(format!(
        "is not valid for {host}: it {names}, and the common name does not count; connect by a name that it has, or add this one to it"
    ))
}
