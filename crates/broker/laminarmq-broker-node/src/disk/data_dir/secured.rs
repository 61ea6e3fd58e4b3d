//! What a data directory remembers about its security, and the permissions of its files.

use super::error::DataDirError;
use super::meta::Meta;
use super::names::SECURITY;
use super::partition::PartitionName;
use super::{DataDir, contents, files, json};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

const SECURED: &str = "secured.json";
const FIRST_START: &str = "first-start";

/// `security/secured.json`: the directory has been served with TLS or logins. It is never removed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Secured {
    version: u32,
    /// The flags of the last secured start that select protocols, certificates and logins.
    pub flags: String,
    /// The names of the listeners that were plaintext then.
    pub plaintext_listeners: BTreeSet<String>,
    pub has_logins: bool,
    /// The names of the listeners that had logins at the last start. Earlier versions ignore them, and write none.
    #[serde(default)]
    pub login_listeners: BTreeSet<String>,
}

impl Secured {
    pub fn new(flags: String, plaintext_listeners: BTreeSet<String>, has_logins: bool) -> Self {
        Self {
            version: json::VERSION,
            flags,
            plaintext_listeners,
            has_logins,
            login_listeners: BTreeSet::new(),
        }
    }

    pub fn with_login_listeners(self, login_listeners: BTreeSet<String>) -> Self {
        Self {
            login_listeners,
            ..self
        }
    }

    /// For a directory that is known to be secured, but not how.
    pub fn unknown() -> Self {
        Self::new("--secure".to_owned(), BTreeSet::new(), true)
    }

    /// A corrupt file counts too. Needs no lock: the file is replaced as a whole.
    pub fn read(root: &Path) -> Result<Option<Self>, DataDirError> {
        match json::read(&root.join(SECURITY).join(SECURED)) {
            Err(DataDirError::Damaged { .. } | DataDirError::OtherFormat { .. }) => {
                Ok(Some(Self::unknown()))
            }
            // Opening the directory explains this.
            Err(DataDirError::Io { source, .. }) if source.kind() == ErrorKind::NotADirectory => {
                Ok(None)
            }
            read => read,
        }
    }

    /// Writes nothing if the file has this content, so that a start with a full disk works.
    pub fn write(&self, root: &Path) -> Result<(), DataDirError> {
        if Self::read(root)?.as_ref() == Some(self) {
            return Ok(());
        }
        create_security_dir(root)?;
        files::write_whole(&root.join(SECURITY), SECURED, &json::encode(self, true))
    }
}

/// `security/first-start`: a secured start has created the directory, and no start has served clients from it yet. So no
/// earlier version has used it, however often that start was interrupted.
#[derive(Debug)]
pub struct FirstStart;

impl FirstStart {
    /// Marks the directory if it is new. Rejects one with other files, before anything is written to it.
    pub fn mark_if_new(root: &Path) -> Result<(), DataDirError> {
        contents::check(root)?;
        if Meta::read(root)?.is_some() {
            return Ok(());
        }
        if !root.exists() {
            files::create_dir_all(root)?;
            // Whatever the umask is, the clients of other users can reach `ca.pem`.
            set_mode(root, 0o711);
        }
        create_security_dir(root)?;
        files::write_whole(&root.join(SECURITY), FIRST_START, &[])
    }

    pub fn is_marked(root: &Path) -> bool {
        root.join(SECURITY).join(FIRST_START).exists()
    }

    pub fn finish(root: &Path) -> Result<(), DataDirError> {
        if Self::is_marked(root) {
            files::remove(&root.join(SECURITY), FIRST_START)
        } else {
            Ok(())
        }
    }
}

fn create_security_dir(root: &Path) -> Result<(), DataDirError> {
    let path = root.join(SECURITY);
    files::create_dir_all(&path)?;
    set_mode(&path, 0o755);
    Ok(())
}

impl DataDir {
    /// Lets only the owner read the metadata log. The directory also protects the files that are created later.
    pub fn make_metadata_private(&self) {
        let path = self.partition_path(&PartitionName::metadata());
        set_mode(&path, 0o700);
        for entry in fs::read_dir(&path).into_iter().flatten().flatten() {
            if entry.file_type().is_ok_and(|it| it.is_file()) {
                set_mode(&entry.path(), 0o600);
            }
        }
    }

    /// Lets only the owner read the records, also those that were written before the directory was secured.
    pub fn make_topics_private(&self) {
        set_mode(&self.topics(), 0o700);
    }
}

/// Only warns: some file systems have no permissions, and some volumes belong to another user.
fn set_mode(path: &Path, mode: u32) {
    match fs::set_permissions(path, Permissions::from_mode(mode)) {
        Err(error) if error.kind() != ErrorKind::NotFound => tracing::warn!(
            path = %path.display(),
            %error,
            "cannot set the mode {mode:o}; make sure that other users cannot read the data directory"
        ),
        _ => {}
    }
}
