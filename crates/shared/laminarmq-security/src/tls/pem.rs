//! Finds certificates and keys in PEM and DER, and names the formats that need a conversion.

use super::{Certificate, TlsError};
use crate::Secret;
use encoding_rs::UTF_8;
use rustls::pki_types::PrivateKeyDer;
use std::fmt;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use x509_parser::certification_request::X509CertificationRequest;
use x509_parser::prelude::FromDer;
use zeroize::Zeroizing;

/// Ten times the root certificates of a Linux distribution.
pub(super) const FILE_BYTES_MAX: u64 = 4 << 20;

const BEGIN: &str = "-----BEGIN ";

const JKS: &str = "is a Java keystore (JKS); convert it with `keytool -importkeystore -srckeystore FILE -destkeystore store.p12 \
    -deststoretype PKCS12`, then `openssl pkcs12 -in store.p12 -nodes -out store.pem`";
const PKCS12: &str =
    "is a PKCS#12 keystore; convert it with `openssl pkcs12 -in FILE -nodes -out store.pem`";
const PKCS7: &str =
    "is a PKCS#7 bundle; convert it with `openssl pkcs7 -print_certs -in FILE -out chain.pem`";
const ENCRYPTED: &str =
    "has an encrypted key; decrypt it with `openssl pkey -in FILE -out plain.key`";
const REQUEST: &str =
    "is a certificate signing request; use the certificate that the authority has issued for it";
const PUBLIC_KEY: &str = "has only a public key; use the certificate and the private key";
const OTHER_KEY: &str =
    "has a key for SSH or DSA; TLS needs RSA, ECDSA or Ed25519, as `openssl genpkey` makes them";

/// Where certificates or a key come from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Pem {
    File(PathBuf),
    Text(Secret),
}

/// The bytes of a [`Pem`], and its name for messages.
#[derive(Clone, PartialEq, Eq)]
pub struct Content {
    pub(super) name: String,
    bytes: Zeroizing<Vec<u8>>,
}

#[derive(Default)]
struct Items {
    certificates: Vec<Certificate>,
    keys: Vec<PrivateKeyDer<'static>>,
    /// What is there instead, in case the caller finds nothing.
    unusable: Option<&'static str>,
}

impl Pem {
    pub fn read(&self) -> Result<Content, TlsError> {
        match self {
            Self::File(path) => Content::read(path),
            Self::Text(text) => Ok(Content::new("the PEM text", text.expose().as_bytes())),
        }
    }

    pub fn path(&self) -> Option<&Path> {
        match self {
            Self::File(path) => Some(path),
            Self::Text(_) => None,
        }
    }
}

impl fmt::Debug for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Content").field(&self.name).finish()
    }
}

impl Content {
    pub fn new(name: &str, bytes: &[u8]) -> Self {
        Self {
            name: name.to_owned(),
            bytes: bytes.to_vec().into(),
        }
    }

    pub fn read(path: &Path) -> Result<Self, TlsError> {
        if path.to_string_lossy().contains("-----BEGIN") {
            return Err(TlsError::new(
                "a path is expected, but this is PEM text; save it in a file, and pass the path of that",
            ));
        }
        let mut this = Self::new(&path.display().to_string(), &[]);
        File::open(path)
            .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut this.bytes))
            .map_err(|error| TlsError::new(format!("cannot read {}: {error}", this.name)))?;
        if this.bytes.len() as u64 > FILE_BYTES_MAX {
            return Err(
                this.error("is larger than 4 MiB; it must contain only certificates and a key")
            );
        }
        Ok(this)
    }

    pub(super) fn error(&self, problem: &str) -> TlsError {
        TlsError::new(format!("{} {problem}", self.name))
    }

    /// Returns at least one.
    pub fn certificates(&self) -> Result<Vec<Certificate>, TlsError> {
        let items = self.items()?;
        if !items.certificates.is_empty() {
            return Ok(items.certificates);
        }
        Err(self.error(match items.unusable {
            None | Some(ENCRYPTED) if !items.keys.is_empty() || items.unusable.is_some() => {
                "has a private key, but no certificate; check that the files of the certificate and the key are not swapped"
            }
            Some(problem) => problem,
            None => "has no certificate; it must contain `-----BEGIN CERTIFICATE-----` in UTF-8",
        }))
    }

    /// Whether it may have a private key, also an encrypted or damaged one.
    pub fn has_private_key(&self) -> bool {
        let text = decode(&self.bytes);
        if text.contains(BEGIN) && !text.contains('\0') {
            return text.contains("PRIVATE KEY");
        }
        let certificates = self.certificates().unwrap_or_default();
        certificates.iter().map(|it| it.der.len()).sum::<usize>() != self.bytes.len()
    }

    /// Whether it has a certificate in the one form that all clients read.
    pub fn is_plain_pem(&self) -> bool {
        String::from_utf8_lossy(&self.bytes)
            .lines()
            .any(|it| it.trim_end() == "-----BEGIN CERTIFICATE-----")
    }

    pub(super) fn key(&self) -> Result<PrivateKeyDer<'static>, TlsError> {
        let mut items = self.items()?;
        items.keys.dedup();
        if items.keys.len() > 1 {
            return Err(
                self.error("has several private keys; keep only the one of the certificate")
            );
        }
        let problem = items.unusable.unwrap_or(if items.certificates.is_empty() {
            "has no private key; it must contain `-----BEGIN PRIVATE KEY-----` or the like in UTF-8"
        } else {
            "has a certificate, but no private key; pass the file of the key with --tls-key"
        });
        items.keys.pop().ok_or_else(|| self.error(problem))
    }

    fn items(&self) -> Result<Items, TlsError> {
        parse(&self.bytes).map_err(|problem| self.error(problem))
    }
}

/// Honours a byte order mark. Text outside the blocks may have any encoding.
fn decode(bytes: &[u8]) -> Zeroizing<String> {
    Zeroizing::new(UTF_8.decode(bytes).0.into_owned())
}

fn parse(bytes: &[u8]) -> Result<Items, &'static str> {
    if let [0xfe, 0xed, 0xfe, 0xed, ..] | [0xce, 0xce, 0xce, 0xce, ..] = bytes {
        return Err(JKS);
    }
    let text = decode(bytes);
    if text.contains(BEGIN) {
        parse_text(&text)
    } else if text.trim().is_empty() {
        Err("is empty")
    } else if text.trim_start().starts_with("LS0tLS1CRUdJT") {
        Err("is PEM that was encoded once more; decode it with `base64 -d`")
    } else {
        parse_binary(bytes)
    }
}

fn parse_text(text: &str) -> Result<Items, &'static str> {
    const INCOMPLETE: &str =
        "is incomplete: a `-----BEGIN` line has no `-----END` line; copy it again";
    const CORRUPT: &str = "is corrupt: the text between `-----BEGIN` and `-----END` cannot be decoded; copy it again, \
        without escapes such as `\\n`";
    if text.contains('\0') {
        return Err("has zero bytes, as if a part of it were UTF-16; save all of it as UTF-8");
    }
    // The parser takes the text before a blank line for headers, which only an encrypted key has.
    let is_kept = |line: &&str| !line.trim().is_empty() || text.contains("Proc-Type:");
    let lines = Zeroizing::new(String::from_iter(
        text.split_inclusive('\n').filter(is_kept),
    ));
    let blocks = pem::parse_many(&*lines).map_err(|_| {
        // In Java properties, the headers of an encrypted key are on the line of its data.
        if text.contains("Proc-Type:") {
            ENCRYPTED
        } else {
            CORRUPT
        }
    })?;
    // The parser skips a last block that has no end.
    if blocks.len() < text.matches(BEGIN).count() {
        return Err(INCOMPLETE);
    }
    let mut items = Items::default();
    for block in blocks {
        let label = block.tag().to_owned();
        let is_encrypted = block.headers().get("Proc-Type").is_some();
        let der = Zeroizing::new(block.into_contents());
        match label.as_str() {
            "CERTIFICATE" | "X509 CERTIFICATE" | "TRUSTED CERTIFICATE" => {
                let certificate = Certificate::parse(&der).ok_or(CORRUPT)?;
                items.certificates.push(certificate);
            }
            "ENCRYPTED PRIVATE KEY" => items.unusable = Some(ENCRYPTED),
            _ if is_encrypted => items.unusable = Some(ENCRYPTED),
            "PRIVATE KEY" | "RSA PRIVATE KEY" | "EC PRIVATE KEY" => {
                items.keys.push(private_key(&der).ok_or(CORRUPT)?);
            }
            "OPENSSH PRIVATE KEY" | "DSA PRIVATE KEY" => items.unusable = Some(OTHER_KEY),
            "CERTIFICATE REQUEST" | "NEW CERTIFICATE REQUEST" => items.unusable = Some(REQUEST),
            "PUBLIC KEY" | "RSA PUBLIC KEY" => items.unusable = Some(PUBLIC_KEY),
            "PKCS7" => items.unusable = Some(PKCS7),
            _ => {}
        }
    }
    Ok(items)
}

fn private_key(der: &[u8]) -> Option<PrivateKeyDer<'static>> {
    PrivateKeyDer::try_from(der).ok().map(|key| key.clone_key())
}

fn parse_binary(mut bytes: &[u8]) -> Result<Items, &'static str> {
    /// The start of the identifiers of PKCS#5 and PKCS#7, without their last two numbers.
    const PKCS: [u8; 7] = [0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01];
    let mut items = Items::default();
    while let Some(certificate) = Certificate::parse(bytes) {
        bytes = &bytes[certificate.der.len()..];
        items.certificates.push(certificate);
    }
    if !items.certificates.is_empty() {
        return Ok(items);
    }
    if X509CertificationRequest::from_der(bytes).is_ok() {
        return Err(REQUEST);
    }
    let head = &bytes[..bytes.len().min(32)];
    let standard = head.windows(8).find(|it| it.starts_with(&PKCS));
    match standard.map(|it| it[7]) {
        Some(7) if head.windows(3).any(|it| it == [2, 1, 3]) => return Err(PKCS12),
        Some(7) => return Err(PKCS7),
        Some(5 | 12) => return Err(ENCRYPTED),
        _ => items.keys.extend(private_key(bytes)),
    }
    Ok(items)
}
