//! The cluster's own certificate authority. It is limited to servers, and can have no authority below it.

use super::{Certificate, Content, Identity, TlsError};
use crate::{Secret, random};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PublicKeyData,
};
use rustls::pki_types::ServerName;
use std::fmt;
use std::ops::RangeInclusive;
use time::OffsetDateTime;

/// A certificate with its key.
pub struct Authority {
    certificate: Certificate,
    issuer: Issuer<'static, KeyPair>,
}

impl fmt::Debug for Authority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let subject = &self.certificate.subject;
        f.debug_tuple("Authority").field(subject).finish()
    }
}

impl Authority {
    /// Each authority has a name of its own, because some clients look for an issuer by name alone.
    pub fn generate(validity: RangeInclusive<i64>) -> Result<Self, TlsError> {
        let name = format!("laminarmq CA {}", hex::encode(random::<6>()));
        let mut params = params(&name, validity)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate().map_err(failed)?;
        let signed = params.self_signed(&key).map_err(failed)?;
        Ok(Self {
            certificate: Certificate::parse(signed.der()).ok_or_else(|| failed("it is invalid"))?,
            issuer: Issuer::new(params, key),
        })
    }

    /// Fails unless `key` has the key of `certificate`.
    pub fn new(certificate: &Certificate, key: &Content) -> Result<Self, TlsError> {
        let pair = KeyPair::try_from(&key.key()?).ok();
        let pair = pair.filter(|it| it.subject_public_key_info() == certificate.public_key);
        let pair = pair.ok_or_else(|| key.error("is not the key of the certificate authority"))?;
        Ok(Self {
            issuer: Issuer::from_ca_cert_der(&certificate.der, pair).map_err(failed)?,
            certificate: certificate.clone(),
        })
    }

    pub fn certificate(&self) -> &Certificate {
        &self.certificate
    }

    /// As PEM.
    pub fn key(&self) -> Secret {
        Secret::new(self.issuer.key().serialize_pem())
    }

    /// Returns a host as [`Certificate::hosts`] has it. `None`: a certificate cannot name it.
    pub fn host(host: &str) -> Option<String> {
        let bare = host.trim_start_matches('[').trim_end_matches([']', '.']);
        let without_zone = bare.split('%').next()?;
        let name = ServerName::try_from(without_zone).ok()?;
        Some(name.to_str().to_ascii_lowercase())
    }

    /// Makes a key and a server certificate for it. Returns them also as PEM.
    pub fn issue(
        &self,
        name: &str,
        hosts: &[String],
        validity: RangeInclusive<i64>,
    ) -> Result<(Identity, Secret), TlsError> {
        let start = *validity.start();
        let mut params = params(name, validity)?;
        params.subject_alt_names = CertificateParams::new(hosts)
            .map_err(failed)?
            .subject_alt_names;
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate().map_err(failed)?;
        let signed = params.signed_by(&key, &self.issuer).map_err(failed)?;
        let pem = Secret::new(signed.pem() + &key.serialize_pem());
        let content = Content::new("the new certificate", pem.expose().as_bytes());
        Ok((Identity::new(&content, &content, start)?, pem))
    }
}

/// The serial number is derived from the key, which is new for each certificate.
fn params(name: &str, validity: RangeInclusive<i64>) -> Result<CertificateParams, TlsError> {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.not_before = OffsetDateTime::from_unix_timestamp(*validity.start()).map_err(failed)?;
    params.not_after = OffsetDateTime::from_unix_timestamp(*validity.end()).map_err(failed)?;
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    Ok(params)
}

fn failed(error: impl fmt::Display) -> TlsError {
    TlsError::new(format!("cannot make a certificate: {error}"))
}
