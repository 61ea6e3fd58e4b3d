//! Chooses the authorities that printed settings name. Their file is copied to other machines, so it has no private key, and it
//! outlasts the renewal of the broker's certificate.

use std::path::{Path, PathBuf};

use laminarmq_client::Tls;
use laminarmq_security::tls::{Anchor, Content, Pem, ServerChain, files_in};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless};

use super::settings::Library;

const HINT: &str = "name the certificate of the root authority with --ca-file FILE";

#[derive(Debug)]
pub(super) enum Trust {
    /// Also without TLS.
    System,
    File(PathBuf, Anchor),
    /// Neither the system nor a file without a key trusts the broker.
    Unknown,
}

impl Trust {
    /// `tls` is that of the command, which has connected. `given` is the file of `--ca-file`.
    pub(super) fn choose(tls: Option<&Tls>, given: Option<&Path>) -> Result<Self, Failure> {
        let chain = tls.and_then(Tls::server_chain);
        if let Some(path) = given {
            return Self::of_file(path, chain.as_ref())
                .map_err(|why| Failure::usage(format_args!("--ca-file: {why}")));
        }
        let (Some(chain), Some(own)) = (chain, tls.and_then(|it| it.settings().ca.as_ref())) else {
            return Ok(Self::System);
        };
        let candidates = files_of(own)
            .into_iter()
            .filter_map(|it| Self::of_file(&it, Some(&chain)).ok());
        Ok(match candidates.min_by_key(Self::anchor) {
            Some(root @ Self::File(_, Anchor::Root | Anchor::SelfSigned)) => root,
            _ if chain.is_public() => Self::System,
            other => other.unwrap_or(Self::Unknown),
        })
    }

    /// Without a chain, the command has used a listener without TLS, and the file is taken to be right.
    fn of_file(path: &Path, chain: Option<&ServerChain>) -> Result<Self, String> {
        let name = path.display();
        if path.exists() && !path.is_file() {
            return Err(format!(
                "{name} is not a regular file; pass the path of a PEM file"
            ));
        }
        let content = Content::read(path).map_err(|it| it.to_string())?;
        let certificates = content.certificates().map_err(|it| it.to_string())?;
        if content.has_private_key() {
            return Err(format!(
                "{name} has a private key, which clients must not get; pass a file with certificates only"
            ));
        }
        if !content.is_plain_pem() {
            return Err(format!(
                "clients cannot read {name}; save it as PEM in ASCII, as `openssl x509 -in FILE -out ca.pem` does"
            ));
        }
        let anchor = match chain {
            None => Anchor::Root,
            Some(chain) => chain.anchor_in(&certificates).ok_or_else(|| {
                format!(
                    "{name} lacks the authority of the broker's certificate, {:?}; if that is an intermediate authority, \
                     append it to the broker's --tls-cert",
                    chain.last_issuer()
                )
            })?,
        };
        let absolute =
            std::path::absolute(path).map_err(|error| format!("cannot resolve {name}: {error}"))?;
        Ok(Self::File(absolute, anchor))
    }

    fn anchor(&self) -> Option<Anchor> {
        match self {
            Self::System => Some(Anchor::Root),
            Self::File(_, anchor) => Some(*anchor),
            Self::Unknown => None,
        }
    }

    pub(super) fn file(&self) -> Option<String> {
        match self {
            Self::File(path, _) => Some(path.display().to_string()),
            Self::System | Self::Unknown => None,
        }
    }

    /// Fails if the settings of `--for` would not connect, now or after a renewal. Without that flag it only warns, because a
    /// script may want just the password.
    pub(super) fn check(&self, asked: Option<Library>) -> Result<(), Failure> {
        let problem = match (self.anchor(), asked) {
            (Some(Anchor::Root), _)
            | (Some(Anchor::Intermediate), None | Some(Library::Java | Library::Go)) => {
                return Ok(());
            }
            (Some(Anchor::SelfSigned), _) => {
                output::warn(
                    Harmless::Advice,
                    "the broker's certificate is self-signed, so clients need the new file after each renewal",
                );
                return Ok(());
            }
            (Some(Anchor::Intermediate), _) => {
                "only an intermediate authority of the broker's certificate is known, and this client needs the root"
            }
            (Some(Anchor::Pinned), _) => {
                "only the broker's own certificate is known, and clients need its authority"
            }
            (None, _) => {
                "clients need the authority of the broker's certificate, and no PEM file without a key is known to have it"
            }
        };
        if asked.is_some() {
            return Err(Failure::usage(problem).hint(format_args!("nothing was changed; {HINT}")));
        }
        output::warn(
            Harmless::Advice,
            format_args!("{problem}; correct the settings, and next time {HINT}"),
        );
        Ok(())
    }
}

fn files_of(ca: &Pem) -> Vec<PathBuf> {
    match ca.path() {
        Some(path) if path.is_dir() => files_in(path).unwrap_or_default(),
        path => Vec::from_iter(path.map(Path::to_owned)),
    }
}

/// A command on the machine of a single node connects even if the certificate lacks the address that clients get.
pub(super) fn warn_about_host(tls: Option<&Tls>, hosts: &[&str]) {
    if let (Some(chain), [host]) = (tls.and_then(Tls::server_chain), hosts)
        && !chain.is_valid_for(host)
    {
        output::warn(
            Harmless::Advice,
            format_args!(
                "the broker's certificate is not valid for {host}, so clients will reject it; start the broker with one of its names \
             as --advertise, and put that into the settings"
            ),
        );
    }
}
