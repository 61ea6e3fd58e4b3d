//! Certificates for the tests of all crates. Its functions panic instead of returning errors.

use super::{ClientSettings, Connector, Pem};
use crate::Secret;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose,
};
use std::fs;
use std::path::{Path, PathBuf};
use time::OffsetDateTime;

/// The start of 2001.
pub const LONG_AGO: i64 = 978_307_200;
/// The start of 2100.
pub const FAR_AHEAD: i64 = 4_102_444_800;

/// What a certificate says.
#[derive(Debug, Clone, Copy)]
pub struct Subject<'a> {
    /// As Java renders it, without escapes: `CN=alice,O=shop`.
    pub name: &'a str,
    /// With hosts it is for a server, without them for a client.
    pub hosts: &'a [&'a str],
    pub not_before: i64,
    pub not_after: i64,
}

impl Default for Subject<'_> {
    fn default() -> Self {
        Self {
            name: "CN=test",
            hosts: &[],
            not_before: LONG_AGO,
            not_after: FAR_AHEAD,
        }
    }
}

/// PEM text.
#[derive(Debug, Clone)]
pub struct Issued {
    pub cert: String,
    pub key: String,
}

#[derive(Debug)]
pub struct Ca {
    pem: String,
    pub(super) issuer: Issuer<'static, KeyPair>,
}

impl Ca {
    pub fn new(name: &str) -> Self {
        Self::below(None, name)
    }

    pub fn intermediate(&self, name: &str) -> Self {
        Self::below(Some(self), name)
    }

    fn below(parent: Option<&Self>, name: &str) -> Self {
        let name = &format!("CN={name}");
        let key = new_key();
        let mut params = Subject::named(name).params();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        params.extended_key_usages.clear();
        let signed = match parent {
            Some(parent) => params.signed_by(&key, &parent.issuer),
            None => params.self_signed(&key),
        };
        Self {
            pem: signed.expect("a certificate").pem(),
            issuer: Issuer::new(params, key),
        }
    }

    pub fn pem(&self) -> String {
        self.pem.clone()
    }

    /// Writes `STEM.pem`.
    pub fn write(&self, directory: &Path, stem: &str) -> PathBuf {
        write(directory.join(format!("{stem}.pem")), &self.pem)
    }

    pub fn server(&self, hosts: &[&str]) -> Issued {
        self.issue(&Subject {
            hosts,
            ..Subject::named("CN=server")
        })
    }

    pub fn client(&self, name: &str) -> Issued {
        self.issue(&Subject::named(name))
    }

    pub fn expired_client(&self, name: &str) -> Issued {
        self.issue(&Subject {
            not_after: LONG_AGO + 86_400,
            ..Subject::named(name)
        })
    }

    pub fn issue(&self, subject: &Subject<'_>) -> Issued {
        let key = new_key();
        let signed = subject.params().signed_by(&key, &self.issuer);
        Issued {
            cert: signed.expect("a certificate").pem(),
            key: key.serialize_pem(),
        }
    }

    /// Trusts this authority. It presents `client` even if that has expired.
    pub fn connector(&self, client: Option<&Issued>) -> Connector {
        connector(&self.pem, client)
    }
}

/// Trusts the authorities in `ca`. It presents `client` even if that has expired.
pub fn connector(ca: &str, client: Option<&Issued>) -> Connector {
    let text = |text: &str| Pem::Text(Secret::new(text));
    let settings = ClientSettings {
        ca: Some(text(ca)),
        certificate: client.map(|it| text(&it.cert)),
        key: client.map(|it| text(&it.key)),
        ..ClientSettings::default()
    };
    let start = |pem: &Pem| Some(pem.read().ok()?.certificates().ok()?[0].not_before);
    let now = settings.certificate.as_ref().and_then(start);
    Connector::at(&settings, now.unwrap_or(0)).expect("valid settings")
}

impl Issued {
    /// Writes `STEM.pem` and `STEM.key`.
    pub fn write(&self, directory: &Path, stem: &str) -> (PathBuf, PathBuf) {
        (
            write(directory.join(format!("{stem}.pem")), &self.cert),
            write(directory.join(format!("{stem}.key")), &self.key),
        )
    }
}

impl<'a> Subject<'a> {
    pub fn named(name: &'a str) -> Self {
        Self {
            name,
            ..Self::default()
        }
    }

    pub(super) fn params(&self) -> CertificateParams {
        let hosts: Vec<_> = self.hosts.iter().map(ToString::to_string).collect();
        let mut params = CertificateParams::new(hosts).expect("valid hosts");
        params.distinguished_name = DistinguishedName::new();
        for (keyword, value) in self.name.rsplit(',').filter_map(|it| it.split_once('=')) {
            let kind = match keyword {
                "CN" => DnType::CommonName,
                "OU" => DnType::OrganizationalUnitName,
                "O" => DnType::OrganizationName,
                "L" => DnType::LocalityName,
                "ST" => DnType::StateOrProvinceName,
                "C" => DnType::CountryName,
                other => panic!("the keyword {other} is not supported"),
            };
            params.distinguished_name.push(kind, value);
        }
        let time = |it| OffsetDateTime::from_unix_timestamp(it).expect("a valid time");
        (params.not_before, params.not_after) = (time(self.not_before), time(self.not_after));
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.extended_key_usages = vec![match self.hosts {
            [] => ExtendedKeyUsagePurpose::ClientAuth,
            _ => ExtendedKeyUsagePurpose::ServerAuth,
        }];
        params
    }
}

fn new_key() -> KeyPair {
    KeyPair::generate().expect("a key")
}

fn write(path: PathBuf, text: &str) -> PathBuf {
    fs::write(&path, text).expect("a writable directory");
    path
}
