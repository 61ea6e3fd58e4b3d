//! A private key with its chain of certificates.

use super::problems::VERSION_1;
use super::{Certificate, Content, TlsError, provider};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use std::fmt;
use std::sync::Arc;

/// More than verifiers accept.
const CHAIN_CERTIFICATES_MAX: usize = 10;

/// The key belongs to the first certificate, each certificate names the next one as its issuer, and all were valid when loaded.
#[derive(Clone)]
pub struct Identity {
    chain: Vec<Certificate>,
    /// The root of the chain, if the file has it. It is not sent, and need not be valid.
    root: Option<Certificate>,
    key: Arc<CertifiedKey>,
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Identity")
            .field(&self.leaf().subject)
            .finish()
    }
}

impl PartialEq for Identity {
    fn eq(&self, other: &Self) -> bool {
        self.chain == other.chain && self.root == other.root
    }
}

impl Identity {
    /// `certificates` may be in any order, and may be the same file as `key`.
    pub fn new(certificates: &Content, key: &Content, now: i64) -> Result<Self, TlsError> {
        let all = certificates.certificates()?;
        let signer = provider().key_provider.load_private_key(key.key()?);
        let signer = signer.map_err(|_| {
            key.error("has an unsupported key; use RSA with 2048 to 8192 bits, ECDSA with P-256, P-384 or P-521, or Ed25519")
        })?;
        let public_key = signer.public_key();
        let leaf = (all.iter())
            .filter(|it| public_key.as_deref() == Some(&it.public_key[..]))
            .max_by_key(|it| (it.is_valid_at(now), it.not_after));
        let leaf = leaf.ok_or_else(|| {
            TlsError::new(format!(
                "the key in {} does not match a certificate in {}; use the key for which the certificate was issued",
                key.name, certificates.name
            ))
        })?;
        let chain = chain(leaf, &all, now);
        for certificate in &chain {
            certificate.check_validity(now).map_err(|problem| {
                let subject = &certificate.subject;
                let file = &certificates.name;
                TlsError::new(format!("the certificate {subject:?} in {file} {problem}"))
            })?;
        }
        let sent = chain.iter().map(|it| it.der.clone()).collect();
        Ok(Self {
            key: Arc::new(CertifiedKey::new(sent, signer)),
            root: root(&chain, &all),
            chain,
        })
    }

    pub fn leaf(&self) -> &Certificate {
        &self.chain[0]
    }

    /// The chain, and its root if that is known.
    pub fn certificates(&self) -> impl Iterator<Item = &Certificate> {
        self.chain.iter().chain(&self.root)
    }

    /// When the first certificate of the chain expires.
    pub fn expiry(&self) -> i64 {
        (self.chain.iter()).fold(i64::MAX, |end, it| end.min(it.not_after))
    }

    /// Why some clients will reject it as the certificate of a server. The text continues "the certificate".
    pub fn flaw_as_server(&self) -> Option<&'static str> {
        let leaf = self.leaf();
        if leaf.is_version_1 {
            Some(VERSION_1)
        } else if !leaf.for_servers {
            Some("is not meant for servers; issue it again with `extendedKeyUsage=serverAuth`")
        } else if leaf.hosts.is_empty() {
            Some(
                "has no subject alternative names, and most clients ignore the common name; issue it again with `subjectAltName=DNS:HOST`",
            )
        } else {
            None
        }
    }

    pub(super) fn resolver(&self) -> Arc<SingleCertAndKey> {
        Arc::new(Arc::clone(&self.key).into())
    }
}

fn root(chain: &[Certificate], all: &[Certificate]) -> Option<Certificate> {
    let last = chain.last().filter(|last| !last.names_as_issuer(last))?;
    let roots = all
        .iter()
        .filter(|root| last.names_as_issuer(root) && root.names_as_issuer(root));
    roots.max_by_key(|root| root.not_after).cloned()
}

/// Leaves out the root, which the peer must have anyway, and expired cross-signatures beyond the leaf's issuer, which old bundles have.
fn chain(leaf: &Certificate, all: &[Certificate], now: i64) -> Vec<Certificate> {
    let mut chain = vec![leaf];
    for _ in 1..CHAIN_CERTIFICATES_MAX {
        let last = chain[chain.len() - 1];
        let best = (all.iter())
            .filter(|it| last.names_as_issuer(it) && !chain.contains(it))
            .max_by_key(|it| (it.is_valid_at(now), !it.names_as_issuer(it), it.not_after));
        match best {
            Some(it) if !it.names_as_issuer(it) && (chain.len() == 1 || it.is_valid_at(now)) => {
                chain.push(it);
            }
            _ => break,
        }
    }
    chain.into_iter().cloned().collect()
}
