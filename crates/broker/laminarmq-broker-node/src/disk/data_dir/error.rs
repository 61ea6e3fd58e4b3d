use crate::disk::space::lacks_inodes;
use laminarmq::FailedSync;
use std::io;
use std::path::{Path, PathBuf};

/// Why a data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// Another process has the directory open.
    #[error(
        "the data directory {} is in use by another process ({}); stop it, or choose another \
         directory with --data-dir",
        path.display(), holder(.pid)
    )]
    InUse {
        /// The directory.
        path: PathBuf,
        /// Process id in its `LOCK` file.
        pid: Option<u32>,
    },
    /// It was written by another version: a newer one, or one from before the first stable format.
    #[error(
        "{} has format version {found}, but this program knows version {known}; start the program \
         that wrote it, or choose another directory",
        path.display()
    )]
    OtherFormat {
        /// The file with the version.
        path: PathBuf,
        /// Version found.
        found: u32,
        /// Supported version.
        known: u32,
    },
    /// It belongs to another cluster.
    #[error(
        "the data directory {} belongs to cluster {found}, but this node is configured for cluster {wanted}; \
         choose another directory with --data-dir, or name the cluster with --cluster-id {found}",
        path.display()
    )]
    OtherCluster {
        /// The directory.
        path: PathBuf,
        /// The cluster that it belongs to.
        found: String,
        /// The configured cluster.
        wanted: String,
    },
    /// It belongs to a single node, and this node is configured for a cluster.
    #[error(
        "the data directory {} was created by a single-node broker and cannot join a cluster; \
         choose another directory with --data-dir, or start it with --cluster-listen alone and let the other nodes join it",
        path.display()
    )]
    Alone {
        /// The directory.
        path: PathBuf,
    },
    /// It belongs to a node of a cluster, and this node is configured as a single node.
    #[error(
        "the data directory {} belongs to node {node} of a cluster; name its nodes with --cluster or --join, or choose \
         another directory with --data-dir",
        path.display()
    )]
    OfCluster {
        /// The directory.
        path: PathBuf,
        /// The node.
        node: i32,
    },
    /// It belongs to another node.
    #[error(
        "the data directory {} belongs to node {found}, and this is node {wanted}; choose another \
         directory with --data-dir, or start the node with --node-id {found}",
        path.display()
    )]
    OtherNode {
        /// The directory.
        path: PathBuf,
        /// The node that it belongs to.
        found: i32,
        /// The configured node.
        wanted: i32,
    },
    /// `meta.json` is missing, but there are partitions.
    #[error(
        "{} is missing, but the directory already holds {found:?}; this is not an empty directory and \
         not a complete data directory: restore the file, or choose another directory",
        path.display()
    )]
    MetaMissing {
        /// The file that is missing.
        path: PathBuf,
        /// The first entry that was found.
        found: String,
    },
    /// The directory of the cluster metadata is missing.
    #[error("{} is missing: it holds the cluster metadata (topics and partitions); restore it, or start a node of a cluster with an empty data directory", path.display())]
    MetadataMissing {
        /// The missing directory.
        path: PathBuf,
    },
    /// A file is corrupt.
    #[error("{} is corrupt: {reason}", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// Human-readable reason.
        reason: String,
    },
    /// An I/O error.
    #[error("cannot {what} {}: {source}", path.display())]
    Io {
        /// The operation that failed, as a verb.
        what: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The recovery of a cluster has not finished writing it.
    #[error(
        "the data directory {} is incomplete: `laminarmq cluster recover` has not finished; run that command again",
        path.display()
    )]
    Unfinished {
        /// The directory.
        path: PathBuf,
    },
    /// A recovery would write to a directory that already has data.
    #[error(
        "the directory {} already has the data of a broker, and was not changed; name a new or empty directory with --data-dir",
        path.display()
    )]
    HasData {
        /// The directory.
        path: PathBuf,
    },
    /// A directory to recover from is not a data directory.
    #[error("{} does not exist, so this is not the data directory of a broker; {}", path.display(), data_inside(inside))]
    NoData {
        /// The file that is missing.
        path: PathBuf,
        /// The data directories in this directory.
        inside: Vec<PathBuf>,
    },
    /// It is not a data directory, and contains other files.
    #[error(
        "the directory {} holds other files ({}) and no data of laminarmq; nothing was written to it; choose an empty or new \
         directory with --data-dir, or move these files away",
        path.display(), quoted(found, *more)
    )]
    Foreign {
        /// The directory.
        path: PathBuf,
        /// Names of some of these files.
        found: Vec<String>,
        /// Whether there are more files.
        more: bool,
    },
    /// The directory belongs to Apache Kafka.
    #[error(
        "{} has the data of Apache Kafka, which laminarmq cannot read, and has not changed; give laminarmq an empty directory or \
         volume; to keep the records, run Kafka beside it, and move each topic with `laminarmq topic copy` (docs/guides/moving-from-kafka.md)",
        path.display()
    )]
    OfKafka {
        /// The directory.
        path: PathBuf,
    },
    /// The directory of a partition belongs to another topic, because the file system ignores case.
    #[error(
        "{} and {there:?} are the same directory: the file system ignores case; delete one of the two topics, or move the data \
         directory to a file system that does not",
        path.display()
    )]
    SameName {
        /// The requested directory.
        path: PathBuf,
        /// Its name on disk.
        there: String,
    },
}

impl DataDirError {
    #[doc(hidden)]
    pub fn io(what: &'static str, path: &Path, source: io::Error) -> Self {
        let is_of_sync = matches!(source.get_ref(), Some(inner) if inner.is::<FailedSync>());
        // The system has one error for blocks and for inodes. A sync needs no inode, and must keep its mark.
        let has_no_inodes = source.kind() == io::ErrorKind::StorageFull
            && !is_of_sync
            && path
                .ancestors()
                .find(|path| path.exists())
                .is_some_and(lacks_inodes);
        let source = if has_no_inodes {
            io::Error::new(
                source.kind(),
                format!("the file system has no free inodes: {source}"),
            )
        } else {
            source
        };
        Self::Io {
            what,
            path: path.to_owned(),
            source,
        }
    }
}

/// Formats file names, escaped.
fn quoted(names: &[String], more: bool) -> String {
    let mut names: Vec<_> = names.iter().map(|name| format!("{name:?}")).collect();
    if more {
        names.push("...".to_owned());
    }
    names.join(", ")
}

/// The next step if a directory is not a data directory, but `inside` are.
fn data_inside(inside: &[PathBuf]) -> String {
    match inside {
        [] => String::from("check the path"),
        [first, ..] => format!("did you mean {}?", first.display()),
    }
}

fn holder(pid: &Option<u32>) -> String {
    pid.map_or_else(|| "unknown pid".to_owned(), |pid| format!("pid {pid}"))
}
