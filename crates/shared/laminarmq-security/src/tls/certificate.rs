//! The facts of a certificate that the broker and its messages need.

use super::subject;
use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::CertificateDer;
use std::net::IpAddr;
use time::OffsetDateTime;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::x509::X509Version;

/// Parsed, but not verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificate {
    pub(super) der: CertificateDer<'static>,
    /// As Java renders it.
    pub subject: String,
    pub(super) issuer: String,
    pub not_before: i64,
    pub not_after: i64,
    /// The host names and IP addresses among the subject alternative names.
    pub hosts: Vec<String>,
    pub(super) public_key: Vec<u8>,
    pub(super) key_id: Option<Vec<u8>>,
    pub(super) issuer_key_id: Option<Vec<u8>>,
    pub(super) is_version_1: bool,
    pub(super) is_authority: bool,
    /// Whether the extended key usage allows it, or is absent.
    pub(super) for_servers: bool,
    pub(super) for_clients: bool,
}

impl Certificate {
    /// Ignores what follows the certificate, such as OpenSSL's trust settings.
    pub fn parse(der: &[u8]) -> Option<Self> {
        let (rest, parsed) = x509_parser::parse_x509_certificate(der).ok()?;
        let mut this = Self {
            der: der[..der.len() - rest.len()].to_vec().into(),
            subject: subject::render(parsed.subject()),
            issuer: subject::render(parsed.issuer()),
            not_before: parsed.validity().not_before.timestamp(),
            not_after: parsed.validity().not_after.timestamp(),
            hosts: Vec::new(),
            public_key: parsed.public_key().raw.to_vec(),
            key_id: None,
            issuer_key_id: None,
            is_version_1: parsed.version() == X509Version::V1,
            is_authority: parsed.is_ca(),
            for_servers: true,
            for_clients: true,
        };
        for extension in parsed.extensions() {
            match extension.parsed_extension() {
                ParsedExtension::SubjectAlternativeName(it) => {
                    this.hosts = it.general_names.iter().filter_map(host).collect();
                }
                ParsedExtension::SubjectKeyIdentifier(it) => this.key_id = Some(it.0.to_vec()),
                ParsedExtension::AuthorityKeyIdentifier(it) => {
                    this.issuer_key_id = it.key_identifier.as_ref().map(|it| it.0.to_vec());
                }
                ParsedExtension::ExtendedKeyUsage(it) => {
                    this.for_servers = it.any || it.server_auth;
                    this.for_clients = it.any || it.client_auth;
                }
                _ => {}
            }
        }
        Some(this)
    }

    pub fn der(&self) -> &[u8] {
        &self.der
    }

    pub fn pem(&self) -> String {
        let mut text = "-----BEGIN CERTIFICATE-----\n".to_owned();
        for line in self.der.chunks(48) {
            STANDARD.encode_string(line, &mut text);
            text.push('\n');
        }
        text + "-----END CERTIFICATE-----\n"
    }

    /// The start of the SHA-256 fingerprint, as 16 hexadecimal digits.
    pub fn id(&self) -> String {
        hex::encode(&digest(&SHA256, &self.der).as_ref()[..8])
    }

    pub fn is_valid_at(&self, now: i64) -> bool {
        (self.not_before..=self.not_after).contains(&now)
    }

    /// Compares names and key identifiers, not the signature.
    pub fn names_as_issuer(&self, issuer: &Self) -> bool {
        let ids = self.issuer_key_id.as_ref().zip(issuer.key_id.as_ref());
        self.issuer == issuer.subject && ids.is_none_or(|(wanted, id)| wanted == id)
    }

    /// The error continues "the certificate".
    pub(super) fn check_validity(&self, now: i64) -> Result<(), String> {
        if now > self.not_after {
            Err(format!("expired at {}; renew it", utc(self.not_after)))
        } else if now < self.not_before {
            let start = utc(self.not_before);
            Err(format!(
                "is not valid before {start}; check the clock of this machine"
            ))
        } else {
            Ok(())
        }
    }
}

fn host(name: &GeneralName<'_>) -> Option<String> {
    match *name {
        GeneralName::DNSName(name) => Some(name.escape_debug().to_string()),
        GeneralName::IPAddress(bytes) => (<[u8; 4]>::try_from(bytes).map(IpAddr::from))
            .or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from))
            .map(|it| it.to_string())
            .ok(),
        _ => None,
    }
}

/// Renders a time as `2030-01-31 12:00:00 UTC`.
pub fn utc(seconds: i64) -> String {
    let Ok(time) = OffsetDateTime::from_unix_timestamp(seconds) else {
        return format!("{seconds} s after 1970");
    };
    let (hour, minute, second) = time.to_hms();
    format!("{} {hour:02}:{minute:02}:{second:02} UTC", time.date())
}
