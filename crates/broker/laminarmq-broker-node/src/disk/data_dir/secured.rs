//! What a data directory remembers about its security.

use super::error::DataDirError;
use super::names::SECURITY;
use super::{files, json, privacy};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::Path;

const SECURED: &str = "secured.json";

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
        privacy::create_searchable(&root.join(SECURITY))?;
        files::write_whole(&root.join(SECURITY), SECURED, &json::encode(self, true))
    }
}
