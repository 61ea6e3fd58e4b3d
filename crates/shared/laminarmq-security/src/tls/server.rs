//! The server's side of TLS.

use super::error::rejection;
use super::trust::{Trust, unix, verifies_signatures};
use super::{Certificate, Content, Identity, PrincipalRules, TlsError, provider};
use crate::{ReadAhead, Stream};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, ServerSessionMemoryCache, WebPkiClientVerifier};
use rustls::time_provider::TimeProvider;
use rustls::{CertificateError, DistinguishedName, Error, ServerConfig};
use std::cell::Cell;
use std::fmt;
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

/// About 300 bytes each.
const SESSIONS_MAX: usize = 1024;

/// Java rejects handshake messages above 32 KiB. Without the names of the authorities, clients send the certificate that they have.
const AUTHORITY_NAMES_BYTES_MAX: usize = 16 << 10;

tokio::task_local! {
    /// The subject that the client of the current handshake claims. rustls keeps nothing of a certificate that it has rejected.
    static CLAIMED_SUBJECT: Cell<Option<String>>;
}

/// The wall clock by which certificates of clients expire.
#[derive(Clone)]
pub struct Clock(pub Arc<dyn Fn() -> i64 + Send + Sync>);

impl fmt::Debug for Clock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Clock")
    }
}

impl TimeProvider for Clock {
    fn current_time(&self) -> Option<UnixTime> {
        Some(unix((self.0)()))
    }
}

/// Decides which certificates log in, and as which users.
#[derive(Debug)]
pub struct ClientAuthorities {
    trust: Trust,
    /// `None` if only certificates of single clients are listed.
    chains: Option<Arc<dyn ClientCertVerifier>>,
    names: Vec<DistinguishedName>,
    rules: PrincipalRules,
}

impl ClientAuthorities {
    /// Leaves out authorities that are limited to servers, as the cluster's own is: rustls would ignore that limit of a root.
    pub fn new(file: &Content, rules: PrincipalRules) -> Result<Self, TlsError> {
        let mut listed = file.certificates()?;
        listed.retain(|it| it.for_clients);
        if listed.is_empty() {
            return Err(file.error(
                "has only certificates that are limited to servers, as the ca.pem of `serve --secure` is; \
                 use the authority that issues the certificates of your clients",
            ));
        }
        let trust = Trust::new(listed);
        let mut names = trust.roots.subjects();
        let bytes: usize = names.iter().map(|it| it.as_ref().len()).sum();
        if bytes > AUTHORITY_NAMES_BYTES_MAX || names.len() < trust.listed.len() {
            names.clear();
        }
        let chains =
            WebPkiClientVerifier::builder_with_provider(Arc::clone(&trust.roots), provider());
        Ok(Self {
            chains: chains.build().ok(),
            trust,
            names,
            rules,
        })
    }

    pub fn certificates(&self) -> &[Certificate] {
        &self.trust.listed
    }
}

/// Whether a client must present a certificate. One that it presents must be valid in either case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientAuth {
    /// It is not asked for one.
    None,
    Optional,
    Required,
}

#[derive(Debug)]
struct Verifier {
    clients: Arc<ClientAuthorities>,
    auth: ClientAuth,
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        self.auth == ClientAuth::Required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.clients.names
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let subject = Certificate::parse(leaf).map(|it| it.subject);
        CLAIMED_SUBJECT.with(|it| it.set(Some(subject.unwrap_or_default())));
        let clients = &self.clients;
        let certificate = clients.trust.verify(leaf, now, || {
            let chains = clients
                .chains
                .as_ref()
                .ok_or(CertificateError::UnknownIssuer)?;
            chains
                .verify_client_cert(leaf, intermediates, now)
                .map(drop)
        })?;
        // Within the handshake, so that the client gets an alert.
        clients
            .rules
            .user(&certificate.subject)
            .map_err(rejection)?;
        Ok(ClientCertVerified::assertion())
    }

    verifies_signatures!();
}

/// What a client has proved in its handshake.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientCertificate {
    pub user: String,
    /// In milliseconds since the epoch.
    pub expires_ms: i64,
}

/// A failed handshake. The alert is written, but closing `socket` with unread bytes can make the client miss it.
#[derive(Debug)]
pub struct Rejected {
    pub error: TlsError,
    /// That of the client's certificate, if it has sent one. It is not verified.
    pub subject: Option<String>,
    pub socket: Option<TcpStream>,
}

#[derive(Debug, Clone)]
pub struct Acceptor {
    config: Arc<ServerConfig>,
    verifier: Option<Arc<Verifier>>,
}

impl Acceptor {
    /// Returns `None` if `auth` requires a certificate, and there are no authorities.
    ///
    /// If clients are asked for certificates, sessions are not resumed, so that each connection is checked against the current
    /// authorities and time.
    pub fn new(
        identity: &Identity,
        auth: ClientAuth,
        clients: Option<Arc<ClientAuthorities>>,
        clock: Clock,
    ) -> Option<Self> {
        let verifier = match (auth, clients) {
            (ClientAuth::None, _) | (ClientAuth::Optional, None) => None,
            (_, clients) => Some(Arc::new(Verifier {
                clients: clients?,
                auth,
            })),
        };
        let builder = ServerConfig::builder_with_details(provider(), Arc::new(clock))
            .with_safe_default_protocol_versions()
            .expect("the provider has ciphers for both versions");
        let mut config = match verifier.clone() {
            Some(verifier) => builder.with_client_cert_verifier(verifier),
            None => builder.with_no_client_auth(),
        }
        .with_cert_resolver(identity.resolver());
        config.ignore_client_order = true;
        if verifier.is_some() {
            config.session_storage = Arc::new(NoServerSessionStorage {});
            config.send_tls13_tickets = 0;
        } else {
            config.session_storage = ServerSessionMemoryCache::new(SESSIONS_MAX);
            config.send_tls13_tickets = 1;
        }
        let config = Arc::new(config);
        Some(Self { config, verifier })
    }

    /// The caller sets the deadline.
    pub async fn accept(
        &self,
        socket: TcpStream,
    ) -> Result<(Stream, Option<ClientCertificate>), Rejected> {
        let handshake = async {
            let accepting =
                TlsAcceptor::from(Arc::clone(&self.config)).accept(ReadAhead::new(socket));
            accepting
                .into_fallible()
                .await
                .map_err(|(error, socket)| Rejected {
                    error: TlsError::of_server(&error),
                    subject: CLAIMED_SUBJECT.with(Cell::take),
                    socket: socket.into_socket(),
                })
        };
        let stream = CLAIMED_SUBJECT.scope(Cell::default(), handshake).await?;
        let chain = stream.get_ref().1.peer_certificates();
        let client = chain.and_then(|it| self.client_of(it.first()?));
        let is_required = self
            .verifier
            .as_ref()
            .is_some_and(|it| it.client_auth_mandatory());
        assert!(
            client.is_some() || !is_required,
            "the verifier has found a user"
        );
        Ok((Stream::tls(stream), client))
    }

    fn client_of(&self, leaf: &[u8]) -> Option<ClientCertificate> {
        let rules = &self.verifier.as_ref()?.clients.rules;
        let certificate = Certificate::parse(leaf)?;
        Some(ClientCertificate {
            user: rules.user(&certificate.subject).ok()?,
            // It is valid until the end of that second.
            expires_ms: (certificate.not_after + 1).saturating_mul(1000),
        })
    }
}
