//! TLS for the listeners of clients and for the HTTP port. A change of certificates affects only new connections.

use crate::base::env::Env;
use crate::config::{BrokerConfig, Certificates};
use crate::disk::authority_files::AuthorityFiles;
use crate::limits::security::logins::{ALERT_DRAIN_BYTES_MAX, ALERT_WAIT_MAX};
use laminarmq_security::Stream;
use laminarmq_security::tls::{
    Acceptor, Authority, ClientAuthorities, ClientCertificate, Clock, Content, Identity,
    PrincipalRules, Rejected, TlsError,
};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

pub use laminarmq_security::tls::ClientAuth;

/// The node's current certificate, and the authorities of its clients.
#[derive(Debug)]
pub struct ServerTls {
    clock: Clock,
    rules: PrincipalRules,
    bundle: Option<PathBuf>,
    current: Mutex<Current>,
}

/// The acceptors are made from the other two fields.
#[derive(Debug, Default)]
struct Current {
    identity: Option<Identity>,
    clients: Option<Arc<ClientAuthorities>>,
    /// By [`ClientAuth`].
    acceptors: [Option<Acceptor>; 3],
}

impl ServerTls {
    /// Reads the configured files. The error says what to do.
    pub fn new(config: &BrokerConfig, env: &Env) -> Result<Self, String> {
        let settings = &config.security;
        let env = env.clone();
        let rules = PrincipalRules::parse(&settings.principal_rules);
        let mut this = Self {
            clock: Clock(Arc::new(move || env.now_ms() / 1000)),
            rules: rules.map_err(|error| format!("--tls-principal-rules: {error}"))?,
            bundle: None,
            current: Mutex::default(),
        };
        if !config.has_tls() {
            return Ok(this);
        }
        if let Some(path) = &settings.client_ca {
            let clients = read_authorities(path).and_then(|it| this.parse_clients(&it));
            this.set_clients(clients.map_err(|error| format!("--tls-client-ca: {error}"))?);
        }
        match &settings.certificates {
            None => {
                return Err("TLS needs a certificate; pass --tls-cert and --tls-key, or --secure to have one made".to_owned());
            }
            Some(Certificates::Files { cert, key }) => {
                let identity = this.read_identity(cert, key);
                this.set_identity(
                    identity.map_err(|error| format!("--tls-cert, --tls-key: {error}"))?,
                );
            }
            Some(Certificates::Managed { .. }) => {
                let files = AuthorityFiles::of(&config.data_dir);
                this.bundle = Some(files.bundle());
                // That of the last run serves HTTP until the metadata is replayed.
                let path = files.identity();
                let identity = (this.read_identity(&path, &path)).or_else(|_| interim(this.now()));
                this.set_identity(identity.map_err(|error| error.to_string())?);
            }
        }
        Ok(this)
    }

    /// The caller sets the deadline.
    pub async fn accept(
        &self,
        socket: TcpStream,
        auth: ClientAuth,
    ) -> Result<(Stream, Option<ClientCertificate>), Rejected> {
        let acceptor = self.current().acceptors[auth as usize].clone();
        let acceptor = acceptor.ok_or_else(|| Rejected {
            error: TlsError::new("TLS is not configured for this port"),
            subject: None,
            socket: None,
        })?;
        // Boxed, so that a connection does not keep the space of its handshake.
        let mut rejected = match Box::pin(acceptor.accept(socket)).await {
            Ok(accepted) => return Ok(accepted),
            Err(rejected) => rejected,
        };
        if let Some(socket) = rejected
            .socket
            .take()
            .filter(|_| !rejected.error.is_transient())
        {
            let _ = tokio::time::timeout(ALERT_WAIT_MAX, drain(socket)).await;
        }
        Err(rejected)
    }

    pub fn has_client_ca(&self) -> bool {
        self.current().clients.is_some()
    }

    /// The host names and IP addresses for which the certificate is valid.
    pub fn names(&self) -> Vec<String> {
        (self.identity()).map_or_else(Vec::new, |it| it.leaf().hosts.clone())
    }

    /// The file that clients must trust, if the cluster has its own authority.
    pub fn connect_ca(&self) -> Option<PathBuf> {
        self.bundle.clone()
    }

    pub fn identity(&self) -> Option<Identity> {
        self.current().identity.clone()
    }

    pub fn clients(&self) -> Option<Arc<ClientAuthorities>> {
        self.current().clients.clone()
    }

    /// In seconds since the epoch.
    pub fn now(&self) -> i64 {
        (self.clock.0)()
    }

    fn read_identity(&self, cert: &Path, key: &Path) -> Result<Identity, TlsError> {
        Identity::new(&read(cert)?, &read(key)?, self.now())
    }

    pub fn parse_clients(&self, file: &Content) -> Result<ClientAuthorities, TlsError> {
        ClientAuthorities::new(file, self.rules.clone())
    }

    pub fn set_identity(&self, identity: Identity) {
        self.change(|current| current.identity = Some(identity));
    }

    pub fn set_clients(&self, clients: ClientAuthorities) {
        self.change(|current| current.clients = Some(Arc::new(clients)));
    }

    fn change(&self, change: impl FnOnce(&mut Current)) {
        let current = &mut *self.current();
        change(current);
        if let Some(identity) = &current.identity {
            for auth in [ClientAuth::None, ClientAuth::Optional, ClientAuth::Required] {
                let clients = current.clients.clone();
                let clock = self.clock.clone();
                current.acceptors[auth as usize] = Acceptor::new(identity, auth, clients, clock);
            }
        }
    }

    fn current(&self) -> MutexGuard<'_, Current> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns a certificate that no client trusts. Probes that verify nothing, as those of Kubernetes, can then reach a node that waits for
/// its cluster.
fn interim(now: i64) -> Result<Identity, TlsError> {
    let validity = now..=now + 86_400;
    let hosts = ["localhost".to_owned()];
    let authority = Authority::generate(validity.clone())?;
    Ok(authority
        .issue("laminarmq is starting", &hosts, validity)?
        .0)
}

/// Blocks. Rejects a pipe: it could be read only once, and opening it again would hang.
pub fn read(path: &Path) -> Result<Content, TlsError> {
    if path.metadata().is_ok_and(|it| !it.is_file()) {
        let path = path.display();
        return Err(TlsError::new(format!(
            "{path} is not a regular file; pass the path of a PEM file"
        )));
    }
    Content::read(path)
}

/// Like [`read`], for a file or a directory.
pub fn read_authorities(path: &Path) -> Result<Content, TlsError> {
    if path.is_dir() {
        Content::read_directory(path)
    } else {
        read(path)
    }
}

/// Closing a socket with unread bytes resets the connection. The client would then miss the alert, and retry forever.
async fn drain(mut socket: TcpStream) -> std::io::Result<u64> {
    socket.shutdown().await?;
    tokio::io::copy(
        &mut socket.take(ALERT_DRAIN_BYTES_MAX),
        &mut tokio::io::sink(),
    )
    .await
}
