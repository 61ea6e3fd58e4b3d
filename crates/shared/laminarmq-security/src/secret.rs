//! Passwords and tokens, and the files that hold them.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use encoding_rs::UTF_8;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::{fmt, iter};
use zeroize::Zeroizing;

/// Large enough for the tokens of OAuth providers.
const SECRET_BYTES_MAX: u64 = 32 << 10;

/// Letters and digits need no quotes in any shell or configuration file. 24 of them have 142 bits.
const PASSWORD_CHARACTERS: usize = 24;

/// Text that is never printed by accident, is compared in constant time, and is overwritten when it is dropped.
#[derive(Clone, Eq)]
pub struct Secret(Zeroizing<String>);

/// Why a file has no usable secret. No variant shows its content.
#[derive(Debug, thiserror::Error)]
pub enum SecretFileError {
    #[error("cannot read {}: {source}", path.display())]
    Read { path: PathBuf, source: io::Error },
    #[error("{} {problem}", path.display())]
    Content {
        path: PathBuf,
        problem: &'static str,
    },
}

impl Secret {
    pub fn new(text: impl Into<String>) -> Self {
        Self(Zeroizing::new(text.into()))
    }

    pub fn generate() -> Self {
        let characters = iter::repeat_with(random::<64>).flatten().map(char::from);
        let usable = characters.filter(char::is_ascii_alphanumeric);
        Self::new(usable.take(PASSWORD_CHARACTERS).collect::<String>())
    }

    pub fn expose(&self) -> &str {
        &self.0
    }

    /// Reads a file with one line.
    pub fn read(path: &Path) -> Result<Self, SecretFileError> {
        let opened = File::open(path).map_err(|source| SecretFileError::Read {
            path: path.to_owned(),
            source,
        });
        Self::read_from(opened?, path)
    }

    /// Reads a file with one secret in each line that is not blank. It has at least one.
    pub fn read_lines(path: &Path) -> Result<Vec<Self>, SecretFileError> {
        let mut bytes = Zeroizing::new(Vec::new());
        let path = path.to_owned();
        let read = File::open(&path)
            .and_then(|file| file.take(SECRET_BYTES_MAX + 1).read_to_end(&mut bytes));
        match read {
            Ok(_) => Self::parse_lines(&bytes)
                .map_err(|problem| SecretFileError::Content { path, problem }),
            Err(source) => Err(SecretFileError::Read { path, source }),
        }
    }

    /// Reads one line, without a byte order mark and line ends. Spaces belong to it. `path` names the source in errors.
    pub fn read_from(source: impl Read, path: &Path) -> Result<Self, SecretFileError> {
        let mut bytes = Zeroizing::new(Vec::new());
        let path = path.to_owned();
        match source.take(SECRET_BYTES_MAX + 1).read_to_end(&mut bytes) {
            Ok(_) => {
                Self::parse(&bytes).map_err(|problem| SecretFileError::Content { path, problem })
            }
            Err(source) => Err(SecretFileError::Read { path, source }),
        }
    }

    fn parse(bytes: &[u8]) -> Result<Self, &'static str> {
        match checked_text(bytes)?
            .trim_start_matches('\u{feff}')
            .trim_matches(['\r', '\n'])
        {
            "" => Err("is empty"),
            line if line.contains(['\r', '\n']) => {
                Err("has several lines; it must contain only the secret")
            }
            line => Ok(Self::new(line)),
        }
    }

    fn parse_lines(bytes: &[u8]) -> Result<Vec<Self>, &'static str> {
        let text = checked_text(bytes)?;
        let mut secrets = Vec::new();
        for mut line in text.trim_start_matches('\u{feff}').split(['\r', '\n']) {
            if !secrets.is_empty() {
                // Each of several files that were joined may have had a byte order mark.
                line = line.trim_start_matches('\u{feff}');
            }
            if !line.trim().is_empty() {
                secrets.push(Self::new(line));
            }
        }
        if secrets.is_empty() {
            return Err("is empty");
        }
        Ok(secrets)
    }
}

fn checked_text(bytes: &[u8]) -> Result<Zeroizing<String>, &'static str> {
    if bytes.len() as u64 > SECRET_BYTES_MAX {
        return Err("is larger than 32 KiB; it must contain only the secret");
    }
    // Windows PowerShell redirects output as UTF-16, with a byte order mark.
    let (text, encoding, is_malformed) = UTF_8.decode(bytes);
    let text = Zeroizing::new(text.into_owned());
    if is_malformed || (encoding == UTF_8 && text.contains('\0')) {
        return Err("is not text in UTF-8; save it in that encoding");
    }
    Ok(text)
}

impl PartialEq for Secret {
    fn eq(&self, other: &Self) -> bool {
        verify_slices_are_equal(self.0.as_bytes(), other.0.as_bytes()).is_ok()
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}

/// Returns bytes for keys, salts and nonces. They never come from a seed, not even in tests.
pub fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    // The generator of AWS-LC takes 70 ms to seed itself, which would be most of the start of a broker without TLS.
    getrandom::fill(&mut bytes).expect("the operating system has random numbers");
    bytes
}

/// Replaces a file atomically and durably by one that only its owner can read. Creates its directory if that is missing.
pub fn write_private(path: &Path, content: &[u8]) -> io::Result<()> {
    let parent = path.parent().filter(|it| !it.as_os_str().is_empty());
    let directory = parent.unwrap_or(Path::new("."));
    if !directory.exists() {
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o755)
            .create(directory)?;
        File::open(directory.join(".."))?.sync_all()?;
    }
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(".tmp");
    // A leftover may have another mode, or be a link.
    let _ = fs::remove_file(&temporary);
    let mut file = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&temporary)?;
    file.write_all(content)?;
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    File::open(directory)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn files_as_editors_save_them_give_the_same_secret() {
        let utf16: Vec<u8> = "\u{feff}pä ss\r\n"
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect();
        let texts = ["pä ss", "pä ss\n", "pä ss\r\n\r\n", "\u{feff}pä ss\n"];
        for bytes in texts.map(str::as_bytes).into_iter().chain([&utf16[..]]) {
            assert_eq!(Secret::parse(bytes).unwrap().expose(), "pä ss");
        }
        for bytes in [&b"\n"[..], b"a\nb", b"p\xe4ss", b"p\0a\0", &[b'a'; 40_000]] {
            assert!(Secret::parse(bytes).is_err());
        }
    }

    #[test]
    fn a_private_file_replaces_a_readable_one() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("password");
        fs::write(&path, "old").unwrap();
        let secret = Secret::generate();
        write_private(&path, secret.expose().as_bytes()).unwrap();
        assert_eq!(
            fs::metadata(&path).unwrap().permissions().mode() & 0o777,
            0o600
        );
        assert_eq!(Secret::read(&path).unwrap(), secret);
        assert_ne!(Secret::generate(), secret);
        assert!(!format!("{secret:?}").contains(secret.expose()));
    }
}
