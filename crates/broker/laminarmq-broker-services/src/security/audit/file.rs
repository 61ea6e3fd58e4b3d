//! The file of the audit log. All functions block.
//!
//! - A regular file has mode 600 and whole lines, and is rotated to `NAME.1`, `NAME.2` and so on. If another program moves,
//!   deletes or truncates it, the next lines are in the file that has its name.
//! - Anything else, such as a pipe or the output of the process, is only written to.

use crate::security::limits::throttles::{AUDIT_FILE_BYTES_MAX, AUDIT_OLD_FILES};
use std::collections::VecDeque;
use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

const MODE: u32 = 0o600;

#[derive(Debug)]
pub(super) struct AuditFile {
    file: File,
    /// The name of a regular file, without links.
    path: Option<PathBuf>,
    bytes_max: u64,
}

impl AuditFile {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let bytes_max = AUDIT_FILE_BYTES_MAX;
        let (file, path) = match own_output(path) {
            Some(file) => (file, None),
            None => {
                let file = open(path)?;
                let path = file.metadata()?.is_file().then(|| path.canonicalize());
                (file, path.transpose()?)
            }
        };
        Ok(Self {
            file,
            path,
            bytes_max,
        })
    }

    /// Removes the lines that it has written.
    pub(super) fn write(&mut self, lines: &mut VecDeque<String>) -> io::Result<()> {
        let Some(path) = &self.path else {
            // One write per line, which other writers of a pipe do not split.
            while let Some(line) = lines.front() {
                self.file.write_all(line.as_bytes())?;
                lines.pop_front();
            }
            return Ok(());
        };
        if !is_at(&self.file, path) {
            self.file = open(path)?;
        }
        while let Some(line) = lines.front() {
            let length = self.file.metadata()?.len();
            if length > 0 && length + line.len() as u64 > self.bytes_max {
                self.file.sync_data()?;
                rotate(path)?;
                self.file = open(path)?;
                continue;
            }
            if let Err(error) = self.file.write_all(line.as_bytes()) {
                // A full disk may have taken a part of the line.
                let _ = self.file.set_len(length);
                return Err(error);
            }
            lines.pop_front();
        }
        self.file.sync_data()
    }
}

/// Returns the standard output or error, if the path leads there. It cannot be opened by a name if it is a socket.
fn own_output(path: &Path) -> Option<File> {
    let outputs = [
        io::stdout().as_fd().try_clone_to_owned(),
        io::stderr().as_fd().try_clone_to_owned(),
    ];
    let mut outputs = outputs.into_iter().flatten().map(File::from);
    outputs.find(|it| is_at(it, path))
}

fn is_at(file: &File, path: &Path) -> bool {
    let identity = |metadata: io::Result<Metadata>| {
        metadata
            .map(|metadata| (metadata.dev(), metadata.ino()))
            .ok()
    };
    identity(file.metadata()).is_some_and(|it| Some(it) == identity(fs::metadata(path)))
}

fn open(path: &Path) -> io::Result<File> {
    let mut file = (File::options().append(true).create(true).mode(MODE)).open(path)?;
    let metadata = file.metadata()?;
    if !metadata.is_file() {
        return Ok(file);
    }
    if metadata.mode() & 0o777 != MODE
        && let Err(error) = file.set_permissions(Permissions::from_mode(MODE))
    {
        tracing::warn!(%error, path = %path.display(), "cannot give the audit log the mode 600; check who can read it");
    }
    // A crash may have left a part of a line.
    let mut last = *b"\n";
    if let Some(end) = metadata.len().checked_sub(1) {
        let _ = File::open(path).and_then(|it| it.read_exact_at(&mut last, end));
    }
    if last != *b"\n" {
        let _ = file.write_all(b"\n");
    }
    Ok(file)
}

/// Moves the old files up to the first free number, so that an attempt that fails and is repeated deletes nothing more.
fn rotate(path: &Path) -> io::Result<()> {
    let numbered = |number: u32| match number {
        0 => path.to_owned(),
        _ => path.with_added_extension(number.to_string()),
    };
    let free = (1..AUDIT_OLD_FILES).find(|it| !numbered(*it).exists());
    let mut moves = (0..free.unwrap_or(AUDIT_OLD_FILES)).rev();
    moves.try_for_each(|it| fs::rename(numbered(it), numbered(it + 1)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(file: &mut AuditFile, line: &str) {
        file.write(&mut [format!("{line}\n")].into()).unwrap();
    }

    #[test]
    fn rotation_keeps_the_newest_files_private() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("audit.log");
        let mut file = AuditFile::open(&path).unwrap();
        file.bytes_max = 6;
        (10..40).for_each(|n| write(&mut file, &n.to_string()));
        let read = |name| fs::read_to_string(dir.path().join(name)).unwrap();
        assert_eq!(read("audit.log"), "38\n39\n");
        assert_eq!(read("audit.log.7"), "24\n25\n");
        let files = fs::read_dir(dir.path()).unwrap();
        let modes = files.map(|it| it.unwrap().metadata().unwrap().mode() & 0o777);
        assert_eq!(modes.collect::<Vec<_>>(), [MODE; 8]);
    }

    #[test]
    fn lines_are_whole_after_a_crash_and_follow_the_name() {
        let dir = tempfile::tempdir().unwrap();
        let [path, old] = ["audit.log", "old"].map(|it| dir.path().join(it));
        fs::write(&path, "cut").unwrap();
        let mut file = AuditFile::open(&path).unwrap();
        write(&mut file, "first");
        fs::rename(&path, &old).unwrap();
        write(&mut file, "second");
        assert_eq!(fs::read_to_string(&old).unwrap(), "cut\nfirst\n");
        assert_eq!(fs::metadata(&old).unwrap().mode() & 0o777, MODE);
        assert_eq!(fs::read_to_string(&path).unwrap(), "second\n");
        fs::write(&path, "").unwrap();
        write(&mut file, "third");
        assert_eq!(fs::read_to_string(&path).unwrap(), "third\n");
    }

    #[test]
    fn standard_output_is_never_rotated() {
        assert_eq!(
            AuditFile::open(Path::new("/dev/stdout")).unwrap().path,
            None
        );
    }
}
