//! The client's side of TLS, for Kafka's protocol and for HTTP.

use super::error::{BROKER_FLAGS, rejection};
use super::followed::Followed;
use super::trust::{Trust, verifies_signatures};
use super::{Certificate, Content, Identity, Pem, ServerChain, TlsError, provider};
use crate::{ReadAhead, Stream};
use rustls::client::danger::{ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{ClientConfig, Error};
use std::fmt;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

const HOSTS_SHOWN_MAX: usize = 12;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientSettings {
    /// It may name a directory. `None`: the authorities of the system.
    pub ca: Option<Pem>,
    pub certificate: Option<Pem>,
    /// `None`: it is in `certificate`.
    pub key: Option<Pem>,
    /// The chain is verified in any case.
    pub verify_host: bool,
    /// For errors: the flags of these settings are this text with `-ca`, `-cert` and `-key`.
    pub flag_prefix: &'static str,
}

impl Default for ClientSettings {
    fn default() -> Self {
        Self {
            ca: None,
            certificate: None,
            key: None,
            verify_host: true,
            flag_prefix: BROKER_FLAGS,
        }
    }
}

impl ClientSettings {
    fn read_trust(&self) -> Result<Trust, TlsError> {
        let content = match &self.ca {
            None => return Ok(Trust::of_system()),
            Some(Pem::File(path)) if path.is_dir() => Content::read_directory(path)?,
            Some(ca) => ca.read()?,
        };
        Ok(Trust::new(content.certificates()?))
    }

    fn read_identity(&self, now: i64) -> Result<Option<Identity>, TlsError> {
        let prefix = self.flag_prefix;
        let certificate = self.certificate.as_ref().map(Pem::read).transpose()?;
        match (certificate, &self.key) {
            (None, None) => Ok(None),
            (None, Some(_)) => Err(TlsError::new(format!(
                "a client key needs its certificate; pass that with {prefix}-cert"
            ))),
            (Some(certificate), Some(key)) => {
                Identity::new(&certificate, &key.read()?, now).map(Some)
            }
            (Some(both), None) if both.has_private_key() => {
                Identity::new(&both, &both, now).map(Some)
            }
            (Some(certificate), None) => {
                certificate.certificates()?;
                Err(certificate.error(&format!("has a certificate, but no private key; pass the file of the key with {prefix}-key")))
            }
        }
    }
}

/// Each connection uses the files as they are then.
#[derive(Clone)]
pub struct Connector(Arc<Shared>);

struct Shared {
    settings: ClientSettings,
    loaded: Mutex<Loaded>,
    last_chain: LastChain,
}

struct Loaded {
    trust: Followed<Trust>,
    identity: Followed<Option<Identity>>,
    /// Made from the other fields when it is needed. A new one resumes no session of earlier files.
    config: Option<Arc<ClientConfig>>,
}

type LastChain = Arc<Mutex<Option<ServerChain>>>;

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connector").finish_non_exhaustive()
    }
}

impl Connector {
    /// Reads the files, and blocks meanwhile.
    pub fn new(settings: &ClientSettings) -> Result<Self, TlsError> {
        Self::at(settings, now())
    }

    /// The client's certificate must be valid at `now`.
    pub(super) fn at(settings: &ClientSettings, now: i64) -> Result<Self, TlsError> {
        let loaded = Loaded {
            identity: Followed::new(&[&settings.certificate, &settings.key], || {
                settings.read_identity(now)
            })?,
            trust: Followed::new(&[&settings.ca], || settings.read_trust())?,
            config: None,
        };
        Ok(Self(Arc::new(Shared {
            settings: settings.clone(),
            loaded: Mutex::new(loaded),
            last_chain: LastChain::default(),
        })))
    }

    pub fn settings(&self) -> &ClientSettings {
        &self.0.settings
    }

    /// The certificates of the server that was verified last.
    pub fn server_chain(&self) -> Option<ServerChain> {
        self.0.last_chain.lock().expect("no holder panics").clone()
    }

    /// Reads the files that have changed, and blocks meanwhile.
    pub fn config(&self) -> Arc<ClientConfig> {
        let Loaded {
            trust,
            identity,
            config,
        } = &mut *self.0.loaded.lock().expect("no holder panics");
        let has_new_trust = trust.refresh(|| self.settings().read_trust());
        let has_new_identity = identity.refresh(|| self.settings().read_identity(now()));
        if has_new_trust || has_new_identity {
            *config = None;
        }
        Arc::clone(config.get_or_insert_with(|| self.build(&trust.value, identity.value.as_ref())))
    }

    fn build(&self, trust: &Trust, identity: Option<&Identity>) -> Arc<ClientConfig> {
        let verifier = Verifier {
            trust: trust.clone(),
            verify_host: self.settings().verify_host,
            last_chain: Arc::clone(&self.0.last_chain),
        };
        let builder = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .expect("the provider has ciphers for both versions")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        Arc::new(match identity {
            Some(identity) => builder.with_client_cert_resolver(identity.resolver()),
            None => builder.with_no_client_auth(),
        })
    }

    /// The name that the certificate of `host` must have.
    pub(crate) fn server_name(&self, host: &str) -> Result<ServerName<'static>, TlsError> {
        let bare = host.trim_start_matches('[').trim_end_matches(']');
        match ServerName::try_from(bare.to_owned()) {
            Ok(name) => Ok(name),
            // An address is not sent to the server.
            Err(_) if !self.settings().verify_host => Ok(Ipv4Addr::UNSPECIFIED.into()),
            Err(_) => Err(TlsError::new(format!(
                "no certificate can be valid for the host {host:?}; connect by another name or by the IP address"
            ))),
        }
    }

    /// The caller sets the deadline. `host` is a name or an IP address, without a port.
    pub async fn connect(&self, host: &str, socket: TcpStream) -> Result<Stream, TlsError> {
        let connected = TlsConnector::from(self.config())
            .connect(self.server_name(host)?, ReadAhead::new(socket))
            .await;
        connected
            .map(Stream::tls)
            .map_err(|error| TlsError::of_client(&error, self.settings().flag_prefix))
    }
}

fn now() -> i64 {
    UnixTime::now().as_secs().cast_signed()
}

#[derive(Debug)]
struct Verifier {
    trust: Trust,
    verify_host: bool,
    last_chain: LastChain,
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
        let certificate = self.trust.verify_server(leaf, intermediates, now)?;
        if self.verify_host {
            verify_server_name(&ParsedCertificate::try_from(leaf)?, host)
                .map_err(|_| wrong_host(&certificate, &host.to_str()))?;
        }
        *self.last_chain.lock().expect("no holder panics") = Some(ServerChain {
            leaf: certificate,
            intermediates: intermediates
                .iter()
                .map(|it| it.clone().into_owned())
                .collect(),
        });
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
