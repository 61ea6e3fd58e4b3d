//! Copies a stored log to a new directory. Sealed segments never change, so their files are hard-linked where the file system
//! permits it; the other entries are appended one by one.

use super::candidate::Candidate;
use super::{Meter, RecoverError};
use laminarmq::limits::OPEN_FILES_DEFAULT;
use laminarmq::{Append, FileEnv, Log, LogOptions, OpenError, OpenFiles, poll_ready};
use laminarmq_broker_node::limits::BATCH_BYTES_MAX;
use laminarmq_replica::FLAG_ROLL;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt, chown};
use std::path::Path;

/// Number of bytes that are appended between two syncs. One sync of everything would block other writes to the disk.
const SYNC_EVERY: u64 = 64 << 20;

/// The user and the group that own the new files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Ownership {
    user: u32,
    group: u32,
}

impl Ownership {
    /// Returns the owner of the new files: that of the directory `new` if it exists, otherwise that of the old one. A broker does
    /// not run as root, but this command may.
    pub(super) fn for_new(new: &Path, old: &Path) -> Result<Self, RecoverError> {
        let of = |path| Self::of(path).map_err(|error| RecoverError::io("look at", path, error));
        if new.exists() {
            let owner = of(new)?;
            if owner.user != 0 {
                return Ok(owner);
            }
        }
        of(old)
    }

    fn of(path: &Path) -> io::Result<Self> {
        let found = fs::metadata(path)?;
        Ok(Self {
            user: found.uid(),
            group: found.gid(),
        })
    }

    /// Changes the owner of a new data directory and everything in it. Does nothing if this process may not do that.
    pub(super) fn apply(self, root: &Path) -> io::Result<()> {
        self.give_all(&root.join("topics"))?;
        let security = root.join("security");
        if security.exists() {
            self.give_all(&security)?;
        }
        self.give_files(root)?;
        self.give(root)
    }

    /// Changes the owner of the files that a new data directory has next to its topics. A file system may have others there.
    pub(super) fn give_files(self, root: &Path) -> io::Result<()> {
        let files = [
            "LOCK",
            "boot.json",
            "http-api",
            "http-api.json",
            "meta.json",
            "raft-state",
            "restore.json",
        ];
        let files = files.map(|name| root.join(name));
        files
            .iter()
            .filter(|path| path.exists())
            .try_for_each(|path| self.give(path))
    }

    pub(super) fn give_all(self, path: &Path) -> io::Result<()> {
        if path.is_dir() {
            for entry in fs::read_dir(path)? {
                self.give_all(&entry?.path())?;
            }
        }
        self.give(path)
    }

    pub(super) fn give(self, path: &Path) -> io::Result<()> {
        if Self::of(path)? == self {
            return Ok(());
        }
        match chown(path, Some(self.user), Some(self.group)) {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
            changed => changed,
        }
    }
}

/// Name of the file of a segment: `log` is its store, `index` its index.
pub(super) fn segment_file(base_index: u64, part: &str) -> String {
    format!("{base_index:020}.{part}")
}

/// For a log that rolls where its entries say so.
pub(super) fn log_options(initial_index: u64) -> LogOptions {
    LogOptions {
        initial_index,
        segment_bytes: u64::MAX,
        auto_roll: false,
        record_bytes_max: BATCH_BYTES_MAX.into(),
        ..LogOptions::default()
    }
}

/// Opens a log in a data directory that this process has locked, which [`Log::open_dir`] would reject as in use.
pub(super) fn open_log(dir: &Path, options: LogOptions) -> Result<Log, OpenError> {
    let env = FileEnv::sharing(dir, &OpenFiles::within(OPEN_FILES_DEFAULT)).map_err(|source| {
        OpenError::Io {
            what: format!("open the directory {}", dir.display()),
            source,
        }
    })?;
    poll_ready(Log::open_with(env, options))
}

/// A directory without a segment would count as one that has lost its records.
pub(super) fn create_empty_log(to: &Path) -> Result<(), RecoverError> {
    let created = open_log(to, log_options(1)).map(drop);
    created.map_err(|error| RecoverError::io("create a log in", to, io::Error::other(error)))
}

/// Copies the entries of `from` to a new log in the directory `to`, and appends `last`.
pub(super) fn copy_log(
    from: &Candidate,
    to: &Path,
    last: Vec<Append<'_>>,
    owner: Ownership,
    meter: &Meter<'_>,
) -> Result<(), RecoverError> {
    let start = from.start.index.get();
    let used = from.segments.iter().filter(|segment| {
        !segment.is_removed && segment.end_index > start && segment.base_index < from.end
    });
    let mut initial_index = start;
    for segment in used.take_while(|segment| from.can_share(segment)) {
        let base = segment.base_index;
        let share = |part: &str| {
            let name = segment_file(base, part);
            let (old, new) = (from.path.join(&name), to.join(&name));
            share_file(&old, &new, part == "log", owner)
                .map_err(|error| RecoverError::io("copy", &old, error))
        };
        // Without the index, opening the log rebuilds it.
        if !from.wrong_indexes.contains(&base) {
            share("index")?;
        }
        share("log")?;
        initial_index = initial_index.min(base);
        meter.add(segment.store_bytes);
    }
    let options = log_options(initial_index);
    let wrong = |error: &dyn std::fmt::Display| RecoverError::Write {
        path: to.to_owned(),
        reason: error.to_string(),
    };
    let mut log = open_log(to, options).map_err(|error| wrong(&error))?;
    let mut next = log.end_index();
    let mut unsynced = 0;
    let records = from.log.records(next).map_err(|error| RecoverError::Read {
        path: from.path.clone(),
        reason: error.to_string(),
    })?;
    for record in records.take(usize::try_from(from.end - next).unwrap_or(usize::MAX)) {
        let record = record.map_err(|error| RecoverError::Read {
            path: from.path.clone(),
            reason: error.to_string(),
        })?;
        assert_eq!(record.index, next, "records are contiguous");
        if record.flags & FLAG_ROLL != 0 {
            poll_ready(log.roll()).map_err(|error| wrong(&error))?;
        }
        let append = Append {
            term: record.term,
            kind: record.kind,
            flags: record.flags,
            key: record.key,
            timestamp: record.timestamp,
            value: &[&record.value],
        };
        poll_ready(log.append(append)).map_err(|error| wrong(&error))?;
        next += 1;
        unsynced += record.value.len() as u64;
        meter.add(record.value.len() as u64);
        if unsynced >= SYNC_EVERY {
            poll_ready(log.sync()).map_err(|error| wrong(&error))?;
            unsynced = 0;
        }
    }
    if next != from.end {
        return Err(RecoverError::Read {
            path: from.path.clone(),
            reason: format!("the log ends at entry {next}, before entry {}", from.end),
        });
    }
    for entry in last {
        poll_ready(log.append(entry)).map_err(|error| wrong(&error))?;
    }
    poll_ready(log.truncate_prefix(start)).map_err(|error| wrong(&error))?;
    poll_ready(log.close()).map_err(|error| wrong(&error))
}

/// Whether the sealed segment file `from` can get a hard link with the right owner. The file system may still refuse it.
pub(super) fn can_link(from: &Path, owner: Ownership) -> io::Result<bool> {
    Ok(Ownership::of(from)? == owner && !fs::metadata(from)?.permissions().readonly())
}

/// Copies a file, or links it if it never changes and already has the right owner.
fn share_file(from: &Path, to: &Path, is_immutable: bool, owner: Ownership) -> io::Result<()> {
    if is_immutable && can_link(from, owner)? && fs::hard_link(from, to).is_ok() {
        // A backup may have been written a moment ago.
        return File::open(to)?.sync_all();
    }
    let mut copy = File::create(to)?;
    io::copy(&mut File::open(from)?, &mut copy)?;
    // Now, so that the other replicas can link it.
    owner.give(to)?;
    copy.sync_all()
}
