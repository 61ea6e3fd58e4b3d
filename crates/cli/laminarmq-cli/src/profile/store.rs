//! Reads and writes the file of profiles.
//!
//! - Only the user can read the file, and enter a directory that is created for it.
//! - The file is replaced by a rename, so readers need no lock. Writers hold the lock of `profiles.toml.lock`.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Once;

use laminarmq_text::encoding;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless};

/// Maximum size of the file: thousands of profiles.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The path of the file. Empty and relative variables are ignored, as the XDG Base Directory Specification requires.
pub(super) fn path() -> Option<PathBuf> {
    let directory = |name| {
        std::env::var_os(name)
            .map(PathBuf::from)
            .filter(|path| path.is_absolute())
    };
    let base = directory("XDG_CONFIG_HOME").or_else(|| Some(directory("HOME")?.join(".config")))?;
    Some(base.join("laminarmq/profiles.toml"))
}

/// Returns the text of the file, which is empty if there is none.
pub(super) fn read(path: &Path) -> Result<String, Failure> {
    let cannot_read = |why: String| {
        Failure::usage(format_args!("cannot read {}: {why}", path.display()))
            .hint("correct the file of profiles, or name the brokers with -b HOST:PORT")
    };
    let mut bytes = Vec::new();
    let read =
        File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
    match read.and_then(check_size) {
        Ok(()) => encoding::decode_file(&bytes).map_err(cannot_read),
        // A service may have `/dev/null` as its home, or that of another user, which it cannot enter.
        Err(error) if error.kind() == ErrorKind::NotFound || !directory_of(path).is_dir() => {
            Ok(String::new())
        }
        Err(error) => Err(cannot_read(error.to_string())),
    }
}

/// An editor or a copy may have changed the mode.
pub(super) fn warn_if_readable(path: &Path) {
    static WARNING: Once = Once::new();
    if fs::metadata(path).is_ok_and(|it| it.permissions().mode() & 0o044 != 0) {
        let path = path.display();
        WARNING.call_once(|| {
            output::warn(
                Harmless::Advice,
                format_args!("other users can read the passwords in {path}; run `chmod 600` on it"),
            );
        });
    }
}

fn check_size(bytes: usize) -> io::Result<()> {
    if bytes as u64 > FILE_BYTES_MAX {
        return Err(io::Error::other("it exceeds the limit of 1 MiB"));
    }
    Ok(())
}

/// The right to replace the file. Other writers wait until it is dropped.
pub(super) struct Writer<'a> {
    path: &'a Path,
    _lock: File,
}

impl<'a> Writer<'a> {
    pub(super) fn lock(path: &'a Path) -> Result<Self, Failure> {
        let lock = || {
            DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(directory_of(path))?;
            let mut options = File::options();
            options.create(true).append(true).mode(0o600);
            let file = options.open(path.with_added_extension("lock"))?;
            file.lock()?;
            Ok(Self { path, _lock: file })
        };
        lock().map_err(|error| cannot_write(path, &error))
    }

    /// If the file is a symbolic link, its target is replaced.
    pub(super) fn write(&self, text: &str) -> Result<(), Failure> {
        let target = fs::canonicalize(self.path).unwrap_or_else(|_| self.path.to_owned());
        let written = check_size(text.len()).and_then(|()| replace(&target, text));
        written.map_err(|error| cannot_write(self.path, &error))
    }

    /// Writes `text` to a second file, and returns its path.
    pub(super) fn back_up(&self, text: &str) -> Result<PathBuf, Failure> {
        let backup = self.path.with_added_extension("bak");
        replace(&backup, text).map_err(|error| cannot_write(&backup, &error))?;
        Ok(backup)
    }
}

fn replace(path: &Path, text: &str) -> io::Result<()> {
    let new = path.with_added_extension("new");
    // A writer that was killed may have left it. If it stays, the creation reports that.
    let _ = fs::remove_file(&new);
    let mut file = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&new)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    fs::rename(new, path)?;
    File::open(directory_of(path))?.sync_all()
}

fn directory_of(path: &Path) -> &Path {
    path.parent().expect("the path ends in a file name")
}

fn cannot_write(path: &Path, error: &io::Error) -> Failure {
    Failure::failed(format_args!("cannot write {}: {error}", path.display()))
        .hint("check its directory, or choose another with XDG_CONFIG_HOME")
}
