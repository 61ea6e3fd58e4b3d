//! A directory of trusted certificates, such as `/etc/ssl/certs`. Unlike for OpenSSL, the names of its files do not matter.

use super::pem::FILE_BYTES_MAX;
use super::{Content, TlsError};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// Ten times as many as a Linux distribution has.
const ENTRIES_MAX: usize = 4096;

/// The regular files of a directory, sorted. It follows links, and leaves out hidden files.
pub fn files_in(directory: &Path) -> Result<Vec<PathBuf>, TlsError> {
    let name = directory.display();
    let entries = directory
        .read_dir()
        .and_then(|it| it.take(ENTRIES_MAX + 1).collect::<Result<Vec<_>, _>>())
        .map_err(|error| TlsError::new(format!("cannot read {name}: {error}")))?;
    if entries.len() > ENTRIES_MAX {
        return Err(TlsError::new(format!(
            "{name} has more than {ENTRIES_MAX} files; it must contain only certificates"
        )));
    }
    let visible = entries
        .iter()
        .filter(|it| !it.file_name().as_encoded_bytes().starts_with(b"."));
    let mut files = Vec::from_iter(visible.map(|it| it.path()).filter(|it| it.is_file()));
    files.sort();
    Ok(files)
}

impl Content {
    /// Reads the certificates of all files. Other files are skipped, because such directories also have keys and revocation lists.
    pub fn read_directory(directory: &Path) -> Result<Self, TlsError> {
        let name = directory.display().to_string();
        let mut known = BTreeSet::new();
        let mut text = String::new();
        let mut first_error = None;
        for file in files_in(directory)? {
            match Self::read(&file).and_then(|it| it.certificates()) {
                Ok(all) => text.extend(
                    all.iter()
                        .filter(|it| known.insert(it.id()))
                        .map(|it| it.pem()),
                ),
                Err(error) => first_error = first_error.or(Some(error)),
            }
            if text.len() as u64 > FILE_BYTES_MAX {
                return Err(TlsError::new(format!(
                    "{name} has more than 4 MiB of certificates; remove some"
                )));
            }
        }
        if text.is_empty() {
            let cause = first_error.map_or("it has no files".to_owned(), |it| it.to_string());
            return Err(TlsError::new(format!(
                "the directory {name} has no certificate: {cause}"
            )));
        }
        Ok(Self::new(&name, text.as_bytes()))
    }
}
