//! Applies the system calls of a traced program to a [`Disk`].
//!
//! Every call that can change a directory is traced ([`CALLS`]). A call that is not modelled is an error, and
//! so is an unknown descriptor: a model that misses a change would prove nothing. Errors that remain possible
//! (in positions and names) are found by a comparison with the real directory afterwards.

mod arguments;
mod changes;

use std::collections::HashMap;
use std::fmt;
use std::path::Path;

use super::disk::{Change, Disk, Entry, Extent, Inode};
use crate::strace::{Argument, Call, Step, Trace};
use arguments::{call_path, descriptor, number_of, returned, text_of};

/// The traced system calls: those that change files, names or descriptors, or could, and those that send.
pub(crate) const CALLS: &str = "\
    open,openat,openat2,creat,mkdir,mkdirat,mknod,mknodat,symlink,symlinkat,link,linkat,\
    rename,renameat,renameat2,unlink,unlinkat,rmdir,open_by_handle_at,\
    write,writev,pwrite64,pwritev,pwritev2,sendfile,splice,copy_file_range,\
    truncate,ftruncate,fallocate,ioctl,mmap,lseek,\
    fsync,fdatasync,sync,syncfs,sync_file_range,\
    close,close_range,dup,dup2,dup3,fcntl,\
    sendto,sendmsg,sendmmsg,io_uring_setup,io_uring_enter,io_submit,\
    chdir,fchdir,chroot,clone,clone3,fork,vfork,execve";

/// A call that is not modelled, or that contradicts the model.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Unmodelled {
    line: usize,
    call: String,
    why: &'static str,
}

impl fmt::Display for Unmodelled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { line, call, why } = self;
        write!(f, "line {line} of the trace: {call}: {why}")
    }
}

impl std::error::Error for Unmodelled {}

/// The effect of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mark {
    /// None on the disk.
    Other,
    /// A call that changes files or names begins.
    Change,
    /// The same for a write to a segment that bypasses the page cache. The device has a cache too, so it needs a sync like any other.
    DirectWrite,
    SyncBegins,
    SyncEnded,
}

/// A simulated bug of the broker, which a check must find.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum SyncBug {
    /// No bug: all syncs are effective.
    #[default]
    None,
    /// Files whose path contains this text are never synced.
    NoSync(&'static str),
    /// A sync of these files covers only the data that the previous sync should have covered.
    LateSync(&'static str),
    /// Directories are never synced.
    NoNames,
}

/// An open file description.
#[derive(Debug, Clone)]
struct Open {
    inode: Inode,
    cursor: usize,
    appends: bool,
    is_direct: bool,
}

/// A running program and its disk. The root of the model is the directory in which the program was started.
#[derive(Debug)]
pub(crate) struct Machine {
    pub(crate) disk: Disk,
    /// The real path of the root.
    root: String,
    bug: SyncBug,
    /// For [`SyncBug::LateSync`], by file: the changes that the previous sync was to cover.
    late: HashMap<Inode, u64>,
    /// The descriptors of files below the root, as indexes into `open`.
    descriptors: HashMap<i32, usize>,
    open: Vec<Open>,
    /// The syncs in progress, by call, and the changes that they cover.
    syncs: HashMap<usize, (Extent, u64)>,
    /// The names that calls in progress remove, by call. The disk no longer has them, but another thread may still open them.
    vanishing: HashMap<usize, (Entry, Inode)>,
    /// The files that the opens in progress have found, by call.
    opening: HashMap<usize, Inode>,
    /// Number of calls of earlier programs, which keeps tickets unique.
    calls_before: u64,
    started: bool,
}

type Done<T> = Result<T, &'static str>;

impl Machine {
    pub(crate) fn new(root: &Path, bug: SyncBug) -> Self {
        Self {
            disk: Disk::new(),
            root: root.to_str().expect("paths are UTF-8").to_owned(),
            bug,
            late: HashMap::new(),
            descriptors: HashMap::new(),
            open: Vec::new(),
            syncs: HashMap::new(),
            vanishing: HashMap::new(),
            opening: HashMap::new(),
            calls_before: 0,
            started: false,
        }
    }

    /// Starts another program on the same disk. The previous program, which has this trace, must have ended.
    pub(crate) fn restart(&mut self, trace: &Trace) {
        self.calls_before += trace.calls.len() as u64;
        self.descriptors.clear();
        self.open.clear();
        self.syncs.clear();
        self.vanishing.clear();
        self.opening.clear();
        self.started = false;
    }

    /// Applies one step.
    pub(crate) fn step(&mut self, trace: &Trace, step: Step) -> Result<Mark, Unmodelled> {
        let (Step::Enter(number) | Step::Exit(number)) = step;
        let call = &trace.calls[number];
        let done = match step {
            // The program was killed during this call; the real directory shows later which effect it had.
            Step::Enter(_) if call.result.is_none() => self.enter(number, call).or(Ok(Mark::Other)),
            Step::Enter(_) => self.enter(number, call),
            Step::Exit(_) => self.exit(number, call),
        };
        done.map_err(|why| Unmodelled {
            line: call.line,
            call: call.name.clone(),
            why,
        })
    }

    fn ticket(&self, number: usize) -> u64 {
        self.calls_before + number as u64
    }

    #[expect(clippy::too_many_lines, reason = "older than the limit")]
    fn enter(&mut self, number: usize, call: &Call) -> Done<Mark> {
        if call.result.is_some_and(|result| result < 0) {
            return match call.name.as_str() {
                "fsync" | "fdatasync" | "sync" | "syncfs" if self.is_below_root(call, 0)? => {
                    Err("a sync failed")
                }
                _ => Ok(Mark::Other),
            };
        }
        match call.name.as_str() {
            "write" | "writev" | "pwrite64" | "pwritev" | "pwritev2" => self.write(number, call),
            "truncate" => match self.path(call, None, 0)? {
                Some(path) => {
                    let inode = self.existing(&path)?;
                    self.change(number, inode, Change::SetLength(number_of(call, 1)?))
                }
                None => Ok(Mark::Other),
            },
            "ftruncate" => match self.opened(call, 0)? {
                Some(open) => {
                    let inode = self.open[open].inode;
                    self.change(number, inode, Change::SetLength(number_of(call, 1)?))
                }
                None => Ok(Mark::Other),
            },
            "fallocate" => self.allocate(number, call),
            "open" => self.create_at_open(number, call, None, 0),
            "openat" => self.create_at_open(number, call, Some(0), 1),
            "mkdir" => self.make_directory(number, call, None, 0),
            "mkdirat" => self.make_directory(number, call, Some(0), 1),
            "unlink" | "rmdir" => self.unlink(number, call, None, 0),
            "unlinkat" => self.unlink(number, call, Some(0), 1),
            "rename" => self.rename(number, call, (None, 0), (None, 1)),
            "renameat" => self.rename(number, call, (Some(0), 1), (Some(2), 3)),
            "renameat2" => {
                let flags = text_of(call, 4)?;
                if flags != "0" && flags != "RENAME_NOREPLACE" {
                    return Err("a rename with these flags is not modelled");
                }
                self.rename(number, call, (Some(0), 1), (Some(2), 3))
            }
            "link" => self.link(number, call, (None, 0), (None, 1)),
            "linkat" => self.link(number, call, (Some(0), 1), (Some(2), 3)),
            "fsync" | "fdatasync" => match self.opened(call, 0)? {
                Some(open) => {
                    let inode = self.open[open].inode;
                    let now = self.disk.exits();
                    let covers = match self.bug {
                        SyncBug::NoSync(path) if call.target().contains(path) => None,
                        SyncBug::LateSync(path) if call.target().contains(path) => {
                            Some(self.late.insert(inode, now).unwrap_or(0))
                        }
                        SyncBug::NoNames if self.disk.length(inode).is_none() => None,
                        _ => Some(now),
                    };
                    if let Some(exits) = covers {
                        self.syncs.insert(number, (Extent::One(inode), exits));
                    }
                    Ok(Mark::SyncBegins)
                }
                None => Ok(Mark::Other),
            },
            "sync" | "syncfs" => {
                if call.name == "syncfs" && !self.is_below_root(call, 0)? {
                    return Err("it may concern another file system");
                }
                self.syncs.insert(number, (Extent::All, self.disk.exits()));
                Ok(Mark::SyncBegins)
            }
            // It guarantees nothing after a power loss.
            "sync_file_range" => Ok(Mark::Other),
            "close" => {
                // When the call begins: once the number is free, another thread may get it.
                if self.opened(call, 0)?.is_some() {
                    self.descriptors.remove(&descriptor(call, 0)?);
                }
                Ok(Mark::Other)
            }
            "lseek" | "dup" | "dup2" | "dup3" => Ok(Mark::Other),
            "fcntl" => match text_of(call, 1)? {
                "F_SETFL" if self.is_below_root(call, 0)? => Err("it may change how writes work"),
                _ => Ok(Mark::Other),
            },
            "mmap" => {
                let writes = text_of(call, 2)?.contains("PROT_WRITE")
                    && text_of(call, 3)?.contains("MAP_SHARED");
                if writes && self.is_below_root(call, 4)? {
                    return Err("writes through a memory mapping are not traced");
                }
                Ok(Mark::Other)
            }
            "ioctl" if !self.is_below_root(call, 0)? => Ok(Mark::Other),
            "close_range" => {
                let (first, last) = (number_of(call, 0)?, number_of(call, 1)?);
                let within = |&number: &i32| {
                    usize::try_from(number).is_ok_and(|number| (first..=last).contains(&number))
                };
                self.descriptors.retain(|number, _| !within(number));
                Ok(Mark::Other)
            }
            "sendto" | "sendmsg" => Ok(Mark::Other),
            "clone" | "clone3" => {
                let shares = |argument: &Argument| argument.text.contains("CLONE_FILES");
                if call.arguments.iter().any(shares) {
                    Ok(Mark::Other)
                } else {
                    Err("a second process is not modelled")
                }
            }
            "execve" if !self.started => {
                self.started = true;
                Ok(Mark::Other)
            }
            "creat" | "mknod" | "symlink" => self.only_outside(call, None, call_path(call)),
            "openat2" | "mknodat" => self.only_outside(call, Some(0), 1),
            "symlinkat" => self.only_outside(call, Some(1), 2),
            _ => Err("this call is not modelled"),
        }
    }

    fn exit(&mut self, number: usize, call: &Call) -> Done<Mark> {
        if !call.succeeded() {
            return Ok(Mark::Other);
        }
        match call.name.as_str() {
            "fsync" | "fdatasync" | "sync" | "syncfs" => {
                if let Some((extent, exits)) = self.syncs.remove(&number) {
                    self.disk.synced(extent, exits);
                    return Ok(Mark::SyncEnded);
                }
                Ok(Mark::Other)
            }
            "open" => self.opens(number, call, None, 0),
            "openat" => self.opens(number, call, Some(0), 1),
            "dup" | "dup2" | "dup3" => self.duplicates(call),
            "fcntl" if text_of(call, 1)?.starts_with("F_DUPFD") => self.duplicates(call),
            "lseek" => {
                if let Some(open) = self.opened(call, 0)? {
                    self.open[open].cursor = returned(call)?;
                }
                Ok(Mark::Other)
            }
            _ => {
                self.vanishing.remove(&number);
                self.disk.end(self.ticket(number));
                Ok(Mark::Other)
            }
        }
    }
}

#[cfg(test)]
mod tests;
