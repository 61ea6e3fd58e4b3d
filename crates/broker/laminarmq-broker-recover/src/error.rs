use laminarmq_broker_node::disk::data_dir::DataDirError;
use std::io;
use std::path::{Path, PathBuf};

/// Why a cluster cannot be recovered.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// A directory cannot be used.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// A broker uses one of the directories.
    #[error(
        "a broker is using the data directory {}{}; stop it first",
        path.display(), pid.map_or_else(String::new, |pid| format!(" (pid {pid})"))
    )]
    Running {
        /// The directory.
        path: PathBuf,
        /// Process id of the broker.
        pid: Option<u32>,
    },
    /// The same directory was given twice.
    #[error("{} and {} are the same directory; name each directory once", first.display(), second.display())]
    Twice {
        /// The first path.
        first: PathBuf,
        /// The second path.
        second: PathBuf,
    },
    /// The directories belong to different clusters.
    #[error(
        "{} belongs to cluster {first_id}, and {} to cluster {second_id}; recover each cluster by itself",
        first.display(), second.display()
    )]
    OtherCluster {
        /// A directory.
        first: PathBuf,
        /// Its cluster.
        first_id: String,
        /// A directory of another cluster.
        second: PathBuf,
        /// The other cluster.
        second_id: String,
    },
    /// Two directories have the same cluster id, and different topics with the same group ids.
    #[error(
        "{} and {} do not belong together: the same partition belongs to different topics; leave out the one that is from another \
         cluster, or from before the cluster was restored from a backup",
        first.display(), second.display()
    )]
    OtherHistory {
        /// A directory.
        first: PathBuf,
        /// The other directory.
        second: PathBuf,
    },
    /// The new directory is in one of the old ones.
    #[error(
        "the new data directory {} is one of the old ones or in it ({}), and those must not change; choose another one with --data-dir",
        new.display(), old.display()
    )]
    Inside {
        /// The new directory.
        new: PathBuf,
        /// The old one.
        old: PathBuf,
    },
    /// No directory has usable cluster metadata.
    #[error(
        "none of the directories has the cluster metadata (topics/__cluster_metadata-0){}; add the directory of another node",
        list(notes)
    )]
    NoMetadata {
        /// Why those that exist cannot be read.
        notes: Vec<String>,
    },
    /// The cluster metadata cannot be applied.
    #[error("the cluster metadata in {}, entry {index}: {reason}", path.display())]
    Metadata {
        /// Directory of the metadata log.
        path: PathBuf,
        /// Log index of the entry.
        index: u64,
        /// Human-readable reason.
        reason: String,
    },
    /// A log that could be read before cannot be read now.
    #[error("cannot read the log in {}: {reason}", path.display())]
    Read {
        /// Directory of the log.
        path: PathBuf,
        /// Human-readable reason.
        reason: String,
    },
    /// A log cannot be written.
    #[error("cannot write the log in {}: {reason}", path.display())]
    Write {
        /// Directory of the log.
        path: PathBuf,
        /// Human-readable reason.
        reason: String,
    },
    /// There is not enough space for the copy.
    #[error(
        "the recovered data needs {needed} bytes in {}, and {free} bytes are free; free some space, or choose a directory on the \
         file system of the old ones, which shares most of the data",
        path.display()
    )]
    Space {
        /// The new directory.
        path: PathBuf,
        /// Bytes that are needed.
        needed: u64,
        /// Bytes that are free.
        free: u64,
    },
    /// Another I/O error.
    #[error("cannot {what} {}: {source}", path.display())]
    Io {
        /// The operation that failed.
        what: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
}

impl RecoverError {
    pub(super) fn io(what: &'static str, path: &Path, source: io::Error) -> Self {
        Self::Io {
            what,
            path: path.to_owned(),
            source,
        }
    }
}

fn list(notes: &[String]) -> String {
    notes.iter().map(|note| format!(": {note}")).collect()
}
