//! The files of certificates, in the directory `security`. All methods block, and their errors name the file.
//!
//! ```text
//! ca.pem             the certificates of all authorities; everybody may read it
//! ca-NUMBER-ID.key   the key of an authority
//! server.key         the node's certificate with its key
//! certificates.pem   the certificates of `--tls-cert`, if that file has the key too; everybody may read it
//! ```

use laminarmq_metadata::{Authorities, StoredAuthority};
use laminarmq_security::tls::{Authority, Certificate, Content};
use laminarmq_security::{Secret, write_private};
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

const BUNDLE: &str = "ca.pem";
const COPY_WITHOUT_KEY: &str = "certificates.pem";
/// The only files of a data directory that other users may read.
pub(super) const PUBLIC_FILES: [&str; 2] = [BUNDLE, COPY_WITHOUT_KEY];

#[derive(Debug, Clone)]
pub struct AuthorityFiles(PathBuf);

pub fn certificate_of(stored: &StoredAuthority) -> Result<Certificate, String> {
    Certificate::parse(&stored.certificate).ok_or_else(|| {
        let number = stored.number;
        format!("the metadata has no valid certificate for authority {number}; replace it with `laminarmq cluster ca rotate`")
    })
}

impl AuthorityFiles {
    pub fn of(data_dir: &Path) -> Self {
        Self(data_dir.join("security"))
    }

    pub fn directory(&self) -> &Path {
        &self.0
    }

    pub fn bundle(&self) -> PathBuf {
        self.0.join(BUNDLE)
    }

    pub fn identity(&self) -> PathBuf {
        self.0.join("server.key")
    }

    /// The id keeps the keys of competing proposals apart.
    pub fn key(&self, stored: &StoredAuthority) -> PathBuf {
        let id = certificate_of(stored).map(|it| it.id()).unwrap_or_default();
        self.0.join(format!("ca-{}-{id}.key", stored.number))
    }

    /// Fails unless the file has the key of this certificate.
    pub fn read_key(&self, stored: &StoredAuthority) -> Result<Authority, String> {
        let certificate = certificate_of(stored)?;
        (Content::read(&self.key(stored)).and_then(|key| Authority::new(&certificate, &key)))
            .map_err(|error| error.to_string())
    }

    pub fn write_key(&self, stored: &StoredAuthority, key: &Secret) -> Result<(), String> {
        let path = self.key(stored);
        write_private(&path, key.expose().as_bytes())
            .map_err(|error| cannot("write", &path, &error))
    }

    pub fn write_identity(&self, pem: &Secret) -> Result<(), String> {
        let path = self.identity();
        write_private(&path, pem.expose().as_bytes())
            .map_err(|error| cannot("write", &path, &error))
    }

    /// Keeps keys with higher numbers: their proposals may still be committed.
    pub fn remove_obsolete_keys(&self, state: &Authorities) -> Result<(), String> {
        let current: Vec<_> = state.all().map(|it| self.key(it)).collect();
        let entries = fs::read_dir(&self.0).map_err(|error| cannot("list", &self.0, &error))?;
        for path in entries.flatten().map(|it| it.path()) {
            let is_decided = number_of(&path).is_some_and(|it| it <= state.highest_number());
            if is_decided && !current.contains(&path) {
                fs::remove_file(&path).map_err(|error| cannot("remove", &path, &error))?;
            }
        }
        Ok(())
    }

    pub fn bundle_has(&self, stored: &StoredAuthority) -> bool {
        (Content::read(&self.bundle()).and_then(|it| it.certificates())).is_ok_and(|all| {
            all.iter()
                .any(|certificate| certificate.der() == stored.certificate)
        })
    }

    /// Writes `ca.pem`.
    pub fn write_bundle(&self, state: &Authorities) -> Result<(), String> {
        let certificates = Vec::from_iter(state.all().filter_map(|it| certificate_of(it).ok()));
        self.write_public(&self.bundle(), &certificates)
    }

    /// Returns a copy of the file of `--tls-cert` that clients may get. `None`: they may get the file itself. A copy that exists is
    /// kept up to date, because settings name it.
    pub fn copy_without_key(&self, file: &Content) -> Result<Option<PathBuf>, String> {
        let path = self.0.join(COPY_WITHOUT_KEY);
        if !file.has_private_key() && !path.exists() {
            return Ok(None);
        }
        if Content::read(&path).is_ok_and(|it| it.has_private_key()) {
            return Err(format!(
                "{} has a private key, but the broker needs that name for a file without one; rename it",
                path.display()
            ));
        }
        self.write_public(&path, &file.certificates().map_err(|it| it.to_string())?)?;
        Ok(Some(path))
    }

    /// Writes nothing if the file is right, so that a start with a full disk works.
    fn write_public(&self, path: &Path, certificates: &[Certificate]) -> Result<(), String> {
        let text: String = certificates.iter().map(Certificate::pem).collect();
        if fs::read(path).is_ok_and(|it| it == text.as_bytes()) {
            return Ok(());
        }
        let aside = path.with_extension("pem.new");
        let write = || {
            fs::create_dir_all(&self.0)?;
            let mut file = File::create(&aside)?;
            file.write_all(text.as_bytes())?;
            // Whatever the umask is. Some file systems have no permissions.
            let _ = file.set_permissions(Permissions::from_mode(0o644));
            file.sync_all()?;
            fs::rename(&aside, path)
        };
        write().map_err(|error| cannot("write", path, &error))
    }
}

fn number_of(key: &Path) -> Option<u32> {
    let name = key.file_name()?.to_str()?;
    let (number, id) = name
        .strip_prefix("ca-")?
        .strip_suffix(".key")?
        .split_once('-')?;
    let is_id = id.len() == 16 && id.bytes().all(|it| it.is_ascii_hexdigit());
    number.parse().ok().filter(|_| is_id)
}

fn cannot(what: &str, path: &Path, error: &io::Error) -> String {
    format!(
        "cannot {what} {}: {error}; check the permissions and the free space of the data directory",
        path.display()
    )
}
