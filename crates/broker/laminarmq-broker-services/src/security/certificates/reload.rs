//! Reads the configured PEM files again when they change.
//!
//! - Contents are compared, not times: Kubernetes replaces links, and other tools keep the times.
//! - A change counts once two checks have seen it, so a file that is being written is neither used nor reported.
//! - What is in use stays until the files are valid again.

use super::notice::{Notice, expiry};
use crate::NodeContext;
use crate::security::limits::certificates::{CHECK_INTERVAL, EXPIRY_WARNING_SECONDS};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_broker_node::config::Certificates;
use laminarmq_broker_node::disk::authority_files::AuthorityFiles;
use laminarmq_broker_node::net::tls::{ServerTls, read, read_authorities};
use laminarmq_security::tls::{Content, Identity, TlsError, utc};
use std::path::Path;
use std::sync::Arc;

/// The checks of one setting's files.
#[derive(Debug, Default)]
struct Watch {
    seen: Vec<Result<Content, TlsError>>,
    is_applied: bool,
    problem: Notice,
    expiry: Notice,
    flaw: Notice,
    copy: Notice,
}

pub async fn watch_files(node: Arc<NodeContext>) {
    let mut watches = <(Watch, Watch)>::default();
    loop {
        let node = Arc::clone(&node);
        let checked = blocking(move || {
            let settings = &node.config.security;
            if let Some(Certificates::Files { cert, key }) = &settings.certificates {
                watches.0.check_identity(&node, cert, key);
            }
            if let Some(path) = &settings.client_ca {
                watches.1.check_clients(&node.security.tls, path);
            }
            watches
        });
        let Some(checked) = checked.await else { return };
        watches = checked;
        pause(CHECK_INTERVAL).await;
    }
}

impl Watch {
    /// Repeats `apply` until it succeeds, because a certificate can become valid by waiting.
    fn poll(
        &mut self,
        found: Vec<Result<Content, TlsError>>,
        what: &str,
        apply: impl FnOnce(&[Content]) -> Result<(), TlsError>,
    ) {
        if found != self.seen {
            (self.seen, self.is_applied) = (found, false);
        } else if !self.is_applied {
            let contents: Result<Vec<_>, _> = found.into_iter().collect();
            let error = contents.and_then(|it| apply(&it)).err();
            self.is_applied = error.is_none();
            (self.problem).set(error.map(|error| format!("keeping the current {what}: {error}")));
        }
    }

    fn check_identity(&mut self, node: &NodeContext, cert: &Path, key: &Path) {
        let tls = &node.security.tls;
        let file = cert.display();
        let mut copy_error = None;
        self.poll(vec![read(cert), read(key)], "certificate", |contents| {
            let new = Identity::new(&contents[0], &contents[1], tls.now())?;
            // First, so that commands trust the new certificate as soon as it is served.
            copy_error = AuthorityFiles::of(&node.config.data_dir)
                .copy_without_key(&contents[0])
                .err();
            if tls.identity().as_ref() != Some(&new) {
                let expires = utc(new.expiry());
                tls.set_identity(new);
                tracing::info!(%file, expires, "loaded a new certificate");
            }
            Ok(())
        });
        self.is_applied &= copy_error.is_none();
        self.copy.set(copy_error);
        let Some(identity) = tls.identity() else {
            return;
        };
        let end = identity.expiry();
        node.metrics.security.certificate_expiry.set(end);
        let warning = EXPIRY_WARNING_SECONDS.min((end - identity.leaf().not_before) / 5);
        self.expiry.set(expiry(end, tls.now(), warning).map(|when| {
            format!("the certificate from {file} {when}; replace the file, which needs no restart")
        }));
        let flaw = identity.flaw_as_server();
        (self.flaw)
            .set(flaw.map(|it| format!("clients may reject the certificate in {file}: it {it}")));
    }

    fn check_clients(&mut self, tls: &ServerTls, path: &Path) {
        let file = path.display();
        self.poll(
            vec![read_authorities(path)],
            "authorities of clients",
            |contents| {
                let new = tls.parse_clients(&contents[0])?;
                if tls
                    .clients()
                    .is_none_or(|trusted| trusted.certificates() != new.certificates())
                {
                    let certificates = new.certificates().len();
                    tls.set_clients(new);
                    tracing::info!(%file, certificates, "loaded new authorities of clients");
                }
                Ok(())
            },
        );
        let Some(clients) = tls.clients() else { return };
        let first = clients.certificates().iter().min_by_key(|it| it.not_after);
        self.expiry.set(first.and_then(|certificate| {
            let when = expiry(certificate.not_after, tls.now(), EXPIRY_WARNING_SECONDS)?;
            Some(format!(
                "the certificate {:?} in {file} {when}; replace or remove it",
                certificate.subject
            ))
        }));
    }
}
